//! The queues through which a client's waits for jobs reach the tasks that serve them.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::{EntryId, Error, JobState};

/// The queue of each running task, by the names of its stream and group.
pub(crate) type WaitQueues = Mutex<HashMap<(Bytes, Bytes), mpsc::UnboundedSender<Wait>>>;

/// How often the job of a wait is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Rarely, since a node will report its end.
    Watched,
    /// At once, and then ever more rarely.
    Polled,
}

pub(crate) struct Wait {
    pub(crate) id: EntryId,
    pub(crate) began: Instant,
    pub(crate) timeout: Duration,
    pub(crate) pace: Pace,
    pub(crate) outcome: oneshot::Sender<Result<JobState, Error>>,
}
