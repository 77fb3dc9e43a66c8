//! `WriteQueue`: the writes that wait for a batch, by name. Only one *run* of a name is under way: its next writes that are repeated alike.
//! It does no I/O.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;
use weir_proto::v1;
use weir_proto::v1::write::Write;
use weir_proto::v1::write_result::Result as WriteResult;

use crate::by_leader::ByLeader;
use crate::connect::Leader;
use crate::gate::expired;
use crate::{Error, limits};

/// When a write is sent again. The two kinds have batches of their own, since only the second must wait for a slow node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeating {
    /// Also after an attempt that may have taken effect.
    Always,
    IfUnsent,
}

/// What a write changes: a scheduled entry by its name or request id, or a job by its group, and its id or request id.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Name {
    pub(crate) stream: Bytes,
    name: Bytes,
    job: Option<v1::EntryId>,
    request: Option<v1::JobRequest>,
}

impl Name {
    pub(crate) fn of(write: &Write) -> Self {
        let (stream, name, job) = match write {
            Write::Schedule(it) if it.name_bytes.is_empty() => {
                (&it.stream_bytes, &it.request_id.clone().into(), None)
            }
            Write::Schedule(it) => (&it.stream_bytes, &it.name_bytes, None),
            Write::Unschedule(it) => (&it.stream_bytes, &it.name_bytes, None),
            Write::CancelJob(it) => (&it.stream_bytes, &it.group_bytes, it.id),
        };
        let request = if let Write::CancelJob(it) = write { it.request.clone() } else { None };
        Self { stream: stream.clone(), name: name.clone(), job, request }
    }
}

pub(crate) struct Waiting {
    pub(crate) write: Write,
    pub(crate) repeating: Repeating,
    /// From when its timeout counts: its call, or the last answer to another write while it waited.
    pub(crate) since: Instant,
    pub(crate) answer: oneshot::Sender<Result<WriteResult, Error>>,
}

pub(crate) struct Run {
    pub(crate) name: Name,
    pub(crate) writes: Vec<Waiting>,
}

#[derive(Default)]
pub(crate) struct WriteQueue {
    /// Each of these names is ready, or has a run under way.
    by_name: HashMap<Name, VecDeque<Waiting>>,
    /// One for each kind of [`Repeating`].
    lanes: [Lane; 2],
    answered_at: Option<Instant>,
}

#[derive(Default)]
struct Lane {
    ready: ByLeader<Name>,
    /// The tasks that send batches. The last one ends only when no name is ready.
    senders_count: usize,
}

impl WriteQueue {
    /// Returns whether the name is new, and must be made ready.
    pub(crate) fn push(&mut self, name: &Name, waiting: Waiting) -> bool {
        let is_new = !self.by_name.contains_key(name);
        self.by_name.entry(name.clone()).or_default().push_back(waiting);
        is_new
    }

    /// Lets the next run of a name join a batch, or forgets the name. Returns the kind of a sender that must be started.
    pub(crate) fn make_ready(&mut self, name: Name, leader: Leader) -> Option<Repeating> {
        let Some(repeating) = self.by_name.get(&name)?.front().map(|it| it.repeating) else {
            self.by_name.remove(&name);
            return None;
        };
        let lane = &mut self.lanes[repeating as usize];
        lane.ready.push(leader, name);
        (lane.senders_count < limits::BATCHES_MAX).then(|| {
            lane.senders_count += 1;
            repeating
        })
    }

    pub(crate) fn note_answer(&mut self) {
        self.answered_at = Some(Instant::now());
    }

    /// The next batch for a sender; `None` ends the sender. It leaves out the writes that their callers have dropped, and fails
    /// those whose `timeout` has passed.
    pub(crate) fn take_batch(
        &mut self,
        repeating: Repeating,
        timeout: Duration,
    ) -> Option<(Leader, Vec<Run>)> {
        let lane = &mut self.lanes[repeating as usize];
        let Some((leader, mut names)) = lane.ready.take(|_| true) else {
            lane.senders_count = lane.senders_count.saturating_sub(1);
            return None;
        };
        let now = Instant::now();
        let mut runs = Vec::new();
        let mut room = Room { count: limits::REQUEST_ITEMS, bytes: limits::BATCH_BYTES };
        while room.is_left()
            && let Some(name) = names.pop_front()
        {
            let all = self.by_name.get_mut(&name).expect("a ready name has writes");
            let mut writes = Vec::new();
            while room.is_left()
                && let Some(mut next) = all.pop_front_if(|it| it.repeating == repeating)
            {
                next.since = self.answered_at.map_or(next.since, |at| at.max(next.since));
                if next.since + timeout <= now {
                    drop(next.answer.send(Err(expired())));
                } else if !next.answer.is_closed() {
                    room.take(&next.write);
                    writes.push(next);
                }
            }
            runs.push(Run { name, writes });
        }
        lane.ready.put_back(leader, names);
        Some((leader, runs))
    }
}

/// What still fits into a batch. Its last write may exceed the bytes.
struct Room {
    count: usize,
    bytes: usize,
}

impl Room {
    fn is_left(&self) -> bool {
        self.count > 0 && self.bytes > 0
    }

    fn take(&mut self, write: &Write) {
        self.count -= 1;
        self.bytes = self.bytes.saturating_sub(write.encoded_len());
    }
}
