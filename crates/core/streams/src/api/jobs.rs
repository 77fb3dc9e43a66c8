//! The state of a *job*, which is one entry as one group sees it, and how a job has ended.

use base::EntryId;
use bytes::Bytes;

use super::limits::{RESULT_BYTES_MAX, WORKER_SILENT_MS_MAX};

/// What a worker says that a job has produced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum JobResult {
    #[default]
    None,
    Value(Bytes),
    /// There was a result, but it was too large, its worker could not encode it, or the cluster had no room for it.
    Dropped,
}

impl JobResult {
    pub fn of(value: Bytes) -> Self {
        if value.len() <= RESULT_BYTES_MAX { Self::Value(value) } else { Self::Dropped }
    }

    pub fn value(&self) -> Option<&Bytes> {
        match self {
            Self::Value(value) => Some(value),
            Self::None | Self::Dropped => None,
        }
    }
}

/// How a job has ended. A reason may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    Done(JobResult),
    /// The job has become a dead letter, whose `weir-reason` this is.
    Dead {
        reason: Bytes,
    },
    Cancelled {
        reason: Bytes,
    },
}

impl End {
    /// The end of a job that is acknowledged without a result.
    pub const DONE: Self = Self::Done(JobResult::None);

    /// The result or the reason.
    pub(crate) fn text(&self) -> Option<&Bytes> {
        match self {
            Self::Done(result) => result.value(),
            Self::Dead { reason } | Self::Cancelled { reason } => Some(reason),
        }
    }
}

/// What a job waits for before its first delivery. If several of these hold, it is the first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitsFor {
    /// The end of the group's pause.
    Resume,
    /// The end of this job, which has the same ORDERBY or FAIRBY key.
    Job(EntryId),
    /// A worker: the group has no consumer, or none that still reads.
    Consumer,
    /// A delivery that RATE allows.
    Rate,
    /// A free place under MAXPENDING.
    Place,
    /// A free worker, once the jobs before this one have been delivered.
    Turn,
}

impl WaitsFor {
    /// The word in replies.
    pub fn name(self) -> &'static str {
        match self {
            Self::Resume => "resume",
            Self::Job(_) => "job",
            Self::Consumer => "consumer",
            Self::Rate => "rate",
            Self::Place => "place",
            Self::Turn => "turn",
        }
    }
}

/// Whether a consumer counts as gone. A group sees no connections, so this is judged by how long the consumer has been
/// idle. One with pending entries counts as busy with them until the group's ACKWAIT is over.
pub fn is_worker_gone(idle_ms: u64, has_pending: bool, ack_wait_ms: Option<u64>) -> bool {
    idle_ms >= WORKER_SILENT_MS_MAX && !(has_pending && ack_wait_ms.is_none_or(|ms| idle_ms < ms))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobState {
    Waiting(WaitsFor),
    /// A worker holds the job. `consumer` is cut as a reason is.
    Running {
        consumer: Bytes,
        deliveries: u64,
    },
    /// The job was given back, has timed out or was redriven, and will be delivered again.
    Retrying {
        deliveries: u64,
        due_in_ms: u64,
        reason: Bytes,
    },
    /// A retrying job whose worker has put it off. That delivery did not count.
    Snoozed {
        deliveries: u64,
        due_in_ms: u64,
        reason: Bytes,
    },
    /// The job is pending, but only a claim, a requeue or a dead-letter stream would take it.
    Parked {
        reason: Bytes,
    },
    /// `ended_ms` is known if the group has kept the outcome.
    Ended {
        end: End,
        ended_ms: Option<u64>,
    },
    /// The group doesn't have the job, and has no outcome of it.
    Unknown,
}

impl JobState {
    /// The word in replies.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Waiting(_) => "waiting",
            Self::Running { .. } => "running",
            Self::Retrying { .. } | Self::Snoozed { .. } => "retrying",
            Self::Parked { .. } => "parked",
            Self::Ended { end: End::Done(_), .. } => "done",
            Self::Ended { end: End::Dead { .. }, .. } => "dead",
            Self::Ended { end: End::Cancelled { .. }, .. } => "cancelled",
            Self::Unknown => "unknown",
        }
    }

    /// Whether the job has yet to end.
    pub fn is_open(&self) -> bool {
        !matches!(self, Self::Ended { .. } | Self::Unknown)
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, Self::Ended { end: End::Cancelled { .. }, .. })
    }

    /// The size of the state's result, reason or name.
    pub(crate) fn text_bytes(&self) -> usize {
        match self {
            Self::Waiting(_) | Self::Unknown => 0,
            Self::Running { consumer: text, .. }
            | Self::Retrying { reason: text, .. }
            | Self::Snoozed { reason: text, .. }
            | Self::Parked { reason: text } => text.len(),
            Self::Ended { end, .. } => end.text().map_or(0, Bytes::len),
        }
    }
}

/// The states of some jobs of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobStates {
    /// In the order of the requested ids. If they don't fit one reply, those of the last ids are missing.
    pub states: Vec<JobState>,
    /// Whether the group has KEEPOUTCOMES. Without that, a job that ends becomes unknown.
    pub keeps_outcomes: bool,
}

impl JobStates {
    /// Whether each job has yet to end, and will then have an outcome.
    pub fn are_worth_waiting(&self) -> bool {
        self.keeps_outcomes && self.states.iter().all(JobState::is_open)
    }
}
