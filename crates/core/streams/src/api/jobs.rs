//! The state of a *job*, which is one entry as one group sees it, and how a job has ended.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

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
    /// The job's entry is scheduled under `name`, and has no id yet.
    Scheduled {
        name: Bytes,
        due_in_ms: u64,
    },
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

/// A [`JobState`] without its details, by which jobs are selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateKind {
    Scheduled,
    Waiting,
    Running,
    Retrying,
    Parked,
    Done,
    Dead,
    Cancelled,
    Unknown,
}

impl StateKind {
    /// In the order of the numbers by which they are encoded.
    pub const ALL: [Self; 9] = [
        Self::Scheduled,
        Self::Waiting,
        Self::Running,
        Self::Retrying,
        Self::Parked,
        Self::Done,
        Self::Dead,
        Self::Cancelled,
        Self::Unknown,
    ];

    /// The state whose name a client has written, in any case.
    pub fn named(word: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|it| word.eq_ignore_ascii_case(it.name().as_bytes()))
    }

    /// All names, for the message that refuses another word.
    pub fn names() -> String {
        Self::ALL.map(Self::name).join(", ")
    }

    /// The word in requests and replies. The version of a job is a hash of it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Scheduled => "scheduled",
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Retrying => "retrying",
            Self::Parked => "parked",
            Self::Done => "done",
            Self::Dead => "dead",
            Self::Cancelled => "cancelled",
            Self::Unknown => "unknown",
        }
    }

    /// Whether a job in this state has yet to end.
    pub fn is_open(self) -> bool {
        !matches!(self, Self::Done | Self::Dead | Self::Cancelled | Self::Unknown)
    }
}

impl JobState {
    pub fn kind(&self) -> StateKind {
        match self {
            Self::Scheduled { .. } => StateKind::Scheduled,
            Self::Waiting(_) => StateKind::Waiting,
            Self::Running { .. } => StateKind::Running,
            Self::Retrying { .. } | Self::Snoozed { .. } => StateKind::Retrying,
            Self::Parked { .. } => StateKind::Parked,
            Self::Ended { end: End::Done(_), .. } => StateKind::Done,
            Self::Ended { end: End::Dead { .. }, .. } => StateKind::Dead,
            Self::Ended { end: End::Cancelled { .. }, .. } => StateKind::Cancelled,
            Self::Unknown => StateKind::Unknown,
        }
    }

    /// The word in replies.
    pub fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// Whether the job has yet to end.
    pub fn is_open(&self) -> bool {
        self.kind().is_open()
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, Self::Ended { end: End::Cancelled { .. }, .. })
    }

    /// The size of the state's result, reason or name.
    pub(crate) fn text_bytes(&self) -> usize {
        match self {
            Self::Waiting(_) | Self::Unknown => 0,
            Self::Scheduled { name: text, .. }
            | Self::Running { consumer: text, .. }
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
    /// One for each state. There are none in the reply to a cancellation.
    pub progress: Vec<Progress>,
    /// For each id whose job goes on in a copy, that id and the copy's.
    pub copies: Vec<(EntryId, EntryId)>,
}

impl JobStates {
    /// The jobs with these ids, for which the states were requested.
    pub fn into_jobs(self, ids: impl IntoIterator<Item = EntryId>) -> impl Iterator<Item = Job> {
        let Self { states, keeps_outcomes, progress, copies } = self;
        let copies = BTreeMap::from_iter(copies);
        let progress = progress.into_iter().chain(std::iter::repeat(Progress::default()));
        let job = move |((state, id), progress)| Job {
            id: copies.get(&id).copied().or(Some(id)),
            state,
            keeps_outcomes,
            progress,
        };
        states.into_iter().zip(ids).zip(progress).map(job)
    }

    /// The size of all results, reasons, names and saved values.
    pub(crate) fn text_bytes(&self) -> usize {
        let saved = self.progress.iter().map(Progress::saved_bytes);
        self.states.iter().map(JobState::text_bytes).chain(saved).sum()
    }
}

/// How far a job has come within its state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Differs after each delivery, retry and save. Versions have no order. Only an open job has one.
    pub version: Option<u64>,
    /// The value that a worker has last saved.
    pub saved: Option<Bytes>,
}

impl Progress {
    pub(crate) fn saved_bytes(&self) -> usize {
        self.saved.as_ref().map_or(0, Bytes::len)
    }
}

/// All that a group knows of one job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// That of the job's newest entry. `None` while the job is scheduled, and for a request id that the stream doesn't remember.
    pub id: Option<EntryId>,
    pub state: JobState,
    /// As [`JobStates::keeps_outcomes`].
    pub keeps_outcomes: bool,
    pub progress: Progress,
}

impl Job {
    /// The size of the job's result, reason, name and saved value.
    pub fn text_bytes(&self) -> usize {
        self.state.text_bytes() + self.progress.saved_bytes()
    }

    /// Whether a wait goes on: the job has yet to end, and will then have an outcome. A watch, which has `seen` a
    /// version, also stops at any other version.
    pub fn is_worth_waiting(&self, seen: Option<u64>) -> bool {
        self.keeps_outcomes
            && self.state.is_open()
            && seen.is_none_or(|seen| self.progress.version == Some(seen))
    }
}

/// How a client names a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobName {
    Id(EntryId),
    Request(Box<JobRequest>),
}

impl JobName {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Id(_) => 0,
            Self::Request(it) => it.producer.len() + it.id.len() + it.scheduled_name.len(),
        }
    }
}

/// The request that has appended a job's entry, or has scheduled it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobRequest {
    pub producer: Bytes,
    pub id: Bytes,
    /// The name under which the request schedules an entry.
    pub scheduled_name: Bytes,
}

impl JobRequest {
    /// The scheduled name is a hash, since a producer and an id may be longer than any name.
    pub fn new(producer: Bytes, id: Bytes) -> Self {
        let hash = xxh3_128_with_seed(&id, xxh3_64(&producer));
        Self { producer, id, scheduled_name: format!("request-{hash:032x}").into() }
    }
}

/// Ends many jobs of a group by one command, each only if it is still in the state for which it was chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancelMany {
    pub key: Bytes,
    pub group: Bytes,
    pub ids: Vec<EntryId>,
    /// `None` is any state in which a job has yet to end.
    pub state: Option<StateKind>,
    pub reason: Bytes,
}

/// A value that a worker saves for its job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Save {
    /// At most [`SAVED_BYTES_MAX`](super::limits::SAVED_BYTES_MAX).
    pub value: Bytes,
    /// Counts the saves of one delivery. A save that arrives after one with a higher number stores nothing, so an
    /// attempt that its worker has given up can't undo a later save.
    pub number: Option<u64>,
}

/// A group has got a new STARTWITHIN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewDeadline {
    pub key: Bytes,
    pub group: Bytes,
    /// How many of its waiting jobs are late by it.
    pub late_count: u64,
}
