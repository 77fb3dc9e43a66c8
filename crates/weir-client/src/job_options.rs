//! The options of a group that give its jobs priorities and outcomes.

use std::time::Duration;

use bytes::Bytes;
use weir_proto::v1;

use crate::IntoBytes;
use crate::pages;
use crate::policy::ms;

/// The options of a [`Policy`](crate::Policy) that give jobs priorities and outcomes. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobOptions {
    /// The field whose value is an entry's level, from 1 to 5. Higher levels are delivered first.
    pub priority_by: Option<Bytes>,
    /// For how long the group remembers how each job has ended.
    pub keep_outcomes: Option<Duration>,
}

impl JobOptions {
    /// Delivers by the level in this field: 5 first, 1 last. A missing or invalid value counts as 3. A policy can't also
    /// have an order by key.
    #[must_use]
    pub fn priority_by(self, field: impl IntoBytes) -> Self {
        Self { priority_by: Some(field.into_bytes()), ..self }
    }

    /// Remembers for this long how each job has ended.
    #[must_use]
    pub fn keep_outcomes(self, time: Duration) -> Self {
        Self { keep_outcomes: Some(time), ..self }
    }
}

impl From<JobOptions> for v1::JobOptions {
    fn from(options: JobOptions) -> Self {
        Self {
            priority_by: String::new(),
            priority_by_bytes: options.priority_by.unwrap_or_default(),
            keep_outcomes_ms: options.keep_outcomes.map_or(0, ms),
        }
    }
}

impl From<v1::JobOptions> for JobOptions {
    fn from(options: v1::JobOptions) -> Self {
        let field = pages::name(options.priority_by, options.priority_by_bytes);
        let time = Duration::from_millis(options.keep_outcomes_ms);
        Self {
            priority_by: (!field.is_empty()).then_some(field),
            keep_outcomes: (!time.is_zero()).then_some(time),
        }
    }
}
