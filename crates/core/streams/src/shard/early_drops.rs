//! The streams that have lately forgotten request ids before their duration was over, for status and
//! metrics. This is in no checkpoint, and no reply depends on it.

use bytes::Bytes;

use crate::api::limits::SURPLUS_ID_MS;

/// The most streams that `EarlyDrops` lists.
const STREAMS_MAX: usize = 8;

/// The last time that a stream has forgotten a request id to make room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyDrop {
    pub key: Bytes,
    /// The age that the id had reached.
    pub age_ms: u64,
    /// Whether a user must expect a drop at `age_ms`: the id was old, or the limit on the number of ids has
    /// been lowered.
    pub is_expected: bool,
    /// The shard clock at that time.
    pub at_ms: u64,
}

impl EarlyDrop {
    fn is_recent(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.at_ms) < SURPLUS_ID_MS
    }
}

/// The streams that recently dropped a request id early, worst first. Unexpected drops come before expected
/// ones, and then younger ids before older ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct EarlyDrops(Vec<EarlyDrop>);

impl EarlyDrops {
    pub(crate) fn note(&mut self, drop: EarlyDrop) {
        self.0.retain(|other| other.key != drop.key && other.is_recent(drop.at_ms));
        self.0.push(drop);
        self.0.sort_unstable_by_key(|it| (it.is_expected, it.age_ms));
        self.0.truncate(STREAMS_MAX);
    }

    pub(crate) fn recent(&self, now_ms: u64) -> impl Iterator<Item = &EarlyDrop> {
        self.0.iter().filter(move |it| it.is_recent(now_ms))
    }
}
