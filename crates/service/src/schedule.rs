//! The check of a scheduled entry that every port makes. Its shard checks the name, and how far ahead
//! it is due. No I/O.

use std::ops::Range;

use streams::schedule::{Schedule, When};

use super::failure::CallFailure;

/// Unix times in seconds since 2001. As milliseconds they lie before 1974, so the entry would be
/// appended at once.
const UNIX_SECONDS: Range<u64> = 1_000_000_000..100_000_000_000;

/// The client must correct its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the due time looks like seconds; it must be a Unix time in milliseconds")]
pub struct DueTimeInSeconds;

impl From<DueTimeInSeconds> for CallFailure {
    fn from(slip: DueTimeInSeconds) -> Self {
        Self::invalid("DUE_TIME_IN_SECONDS", slip.to_string())
    }
}

pub fn check(schedule: &Schedule) -> Result<(), DueTimeInSeconds> {
    match schedule.when {
        When::AtMs(ms) if UNIX_SECONDS.contains(&ms) => Err(DueTimeInSeconds),
        When::InMs(_) | When::AtMs(_) => Ok(()),
    }
}
