//! The replies that a leader has withheld, because they were larger than the memory reserved for them. Their
//! commands are applied, so they wait for memory instead of being refused.
//!
//! At first a withheld reply keeps its sequence number unanswered. The shard then takes only so many further commands,
//! which slows a client that asks for large replies faster than it takes them. If the wait lasts, the gateway *sets the
//! reply aside*: it confirms the number, and names it as awaited in each run. Replicas then hold the reply outside
//! their state, and other commands go on.

use std::collections::BTreeMap;
use std::time::Duration;

use replica::runtime::types::RunReply;
use shard_api::client_memory::SetAside;
use shard_api::{ClientMemory, ProposeError, ReplySender};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::requests::queued::CollectRequest;

/// How long a withheld reply may hold up the other commands of its gateway.
const SET_ASIDE_AFTER: Duration = Duration::from_millis(200);

/// The pause before replicas are asked again.
const RETRY: Duration = Duration::from_millis(20);

/// The withheld replies of one gateway, by sequence number.
#[derive(Default)]
pub(super) struct WithheldReplies {
    open: BTreeMap<u64, OpenReply>,
    set_aside: BTreeMap<u64, SetAside>,
    /// Ends the calls to a former leader.
    leader_changed: watch::Sender<()>,
}

struct OpenReply {
    bytes: usize,
    set_aside_at: Instant,
}

impl WithheldReplies {
    /// Whether the gateway must not confirm this number yet.
    pub(super) fn is_open(&self, number: u64) -> bool {
        self.open.contains_key(&number)
    }

    /// The numbers below `lowest` whose replies the replicas must hold.
    pub(super) fn awaited_below(&self, lowest: u64) -> Vec<u64> {
        self.set_aside.range(..lowest).map(|(number, _)| *number).collect()
    }

    /// When [`WithheldReplies::set_aside_due`] can let the gateway confirm more numbers.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.open.values().next().map(|open| open.set_aside_at)
    }

    pub(super) fn begin(&mut self, number: u64, bytes: usize) {
        self.open
            .insert(number, OpenReply { bytes, set_aside_at: Instant::now() + SET_ASIDE_AFTER });
    }

    /// Sets aside the replies that have held up other commands for long enough. Returns whether there were any.
    pub(super) fn set_aside_due(&mut self, memory: &ClientMemory) -> bool {
        let is_due = |open: &OpenReply| open.set_aside_at <= Instant::now();
        let open_count = self.open.len();
        while let Some(first) = self.open.first_entry().filter(|it| is_due(it.get())) {
            let (number, open) = first.remove_entry();
            self.set_aside.insert(number, memory.set_aside(open.bytes));
        }
        self.open.len() < open_count
    }

    /// Forgets a reply. Returns its size, unless it was set aside.
    pub(super) fn end(&mut self, number: u64) -> Option<usize> {
        self.set_aside.remove(&number);
        self.open.remove(&number).map(|open| open.bytes)
    }

    pub(super) fn leader_changes(&self) -> watch::Receiver<()> {
        self.leader_changed.subscribe()
    }

    pub(super) fn note_leader_changed(&self) {
        self.leader_changed.send_replace(());
    }
}

/// One withheld reply on its way to its client. A task takes each step, and returns the collection to the gateway,
/// which knows the leader.
pub(super) struct Collection {
    pub(super) request: CollectRequest,
    pub(super) waiter: ReplySender,
    pub(super) has_memory: bool,
    /// When the client is told that the outcome is unknown, even if only memory is missing.
    pub(super) deadline: Instant,
    /// A wait for memory doesn't count against the request timeout, so this is the end of the last such wait.
    pub(super) timeout_counts_from: Instant,
}

/// How a step of a collection has ended.
pub(super) enum Collected {
    NotYet(Box<Collection>),
    /// The client has the reply to this number or an error, or it has gone.
    Ended(u64),
}

impl Collection {
    pub(super) async fn reserve(mut self: Box<Self>) -> Collected {
        let reserving = self.waiter.reserve_withheld(self.request.bytes as usize);
        self.has_memory = timeout_at(self.deadline, reserving).await.is_ok();
        self.timeout_counts_from = Instant::now();
        Collected::NotYet(self)
    }

    pub(super) async fn take(mut self: Box<Self>, reply: Option<RunReply>) -> Collected {
        let outcome = match reply {
            Some(RunReply::Given(reply)) => Ok(reply),
            Some(RunReply::Lost) => Err(ProposeError::Unknown),
            Some(RunReply::Withheld { .. }) | None => {
                if reply.is_some() {
                    self.note_leader_is_short();
                }
                sleep(RETRY).await;
                return Collected::NotYet(self);
            }
        };
        self.waiter.send(outcome);
        Collected::Ended(self.request.sequence)
    }

    /// The leader has no memory to send the reply. It may in turn wait for a reply from this node, so a reservation that
    /// leaves no room for that is given up.
    fn note_leader_is_short(&mut self) {
        self.timeout_counts_from = Instant::now();
        if self.waiter.room.leaves_no_room_for_peers() {
            self.waiter.room.release();
            self.has_memory = false;
        }
    }
}
