//! The workload of each stream.

use std::time::Duration;

use checker::history::Stream;

/// How clients use a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Appends, ranges and lengths.
    Plain,
    /// Idempotent appends with retries.
    Idempotent,
    /// Appends, deletions and trimming.
    Deleting,
    /// A consumer group.
    Grouped,
    /// A consumer group, while the oldest entries are trimmed.
    GroupedTrimmed,
    /// Blocking reads.
    Followed,
    /// Appends and reads over gRPC and RESP.
    Grpc,
}

impl Workload {
    pub(super) fn has_group(self) -> bool {
        matches!(self, Self::Grouped | Self::GroupedTrimmed)
    }

    pub(super) fn loses_entries(self) -> bool {
        matches!(self, Self::Deleting | Self::GroupedTrimmed)
    }

    /// The workload of the stream with this number.
    pub(crate) fn of(stream: Stream) -> Self {
        const ALL: [Workload; 7] = [
            Workload::Plain,
            Workload::Idempotent,
            Workload::Deleting,
            Workload::Grouped,
            Workload::Followed,
            Workload::Grpc,
            Workload::GroupedTrimmed,
        ];
        ALL[stream % ALL.len()]
    }
}

/// An acknowledged step of a numbered queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) queue: u64,
    pub(super) number: i64,
    pub(super) sent_at: Duration,
    pub(super) acknowledged_at: Duration,
}
