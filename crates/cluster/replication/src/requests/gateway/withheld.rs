//! Collects the replies that a leader has withheld, because they were larger than the memory reserved for them. Their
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
use shard_api::{ProposeError, ReplySender};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::reply_memory::CONFIRMED_BYTES_MIN;
use super::{CallResult, Gateway, calls};
use crate::requests::peer_replies::withheld_reply;
use crate::requests::queued::CollectRequest;

/// How long a withheld reply may hold up the other commands of its gateway.
const SET_ASIDE_AFTER: Duration = Duration::from_millis(200);

/// A reply waits for memory for this many request timeouts. That is long, since its client would otherwise lose what
/// the command has popped or delivered.
const TIMEOUTS_MAX: u32 = 6;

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

    /// When [`Gateway::set_aside_due`] can let the gateway confirm more numbers.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.open.values().next().map(|open| open.set_aside_at)
    }

    pub(super) fn note_leader_changed(&self) {
        self.leader_changed.send_replace(());
    }
}

/// One withheld reply on its way to its client. A task takes each step, and returns the collection to the gateway,
/// which knows the leader.
pub(super) struct Collection {
    request: CollectRequest,
    waiter: ReplySender,
    has_memory: bool,
    /// When the client is told that the outcome is unknown, even if only memory is missing.
    deadline: Instant,
    /// The last time that only memory was missing.
    possible_at: Instant,
}

/// How a step of a collection has ended.
pub(super) enum Collected {
    NotYet(Box<Collection>),
    /// The client has the reply to this number or an error, or it has gone.
    Ended(u64),
}

impl Gateway {
    pub(super) fn begin_collection(&mut self, number: u64, bytes: u64, waiter: ReplySender) {
        let now = Instant::now();
        let open = OpenReply { bytes: bytes as usize, set_aside_at: now + SET_ASIDE_AFTER };
        self.withheld.open.insert(number, open);
        self.continue_collection(Collected::NotYet(Box::new(Collection {
            request: CollectRequest { origin: self.setup.origin, sequence: number, bytes },
            waiter,
            has_memory: false,
            deadline: now + TIMEOUTS_MAX * self.setup.timeout,
            possible_at: now,
        })));
    }

    pub(super) fn continue_collection(&mut self, collected: Collected) {
        let now = Instant::now();
        let collection = match collected {
            Collected::Ended(number) => return self.end_collection(number),
            Collected::NotYet(collection) => collection,
        };
        let deadline = collection.deadline.min(collection.possible_at + self.setup.timeout);
        if now >= deadline || collection.waiter.is_closed() {
            collection.waiter.send(Err(ProposeError::Unknown));
            return self.end_collection(collection.request.sequence);
        }
        let results = self.result_sender.clone();
        let asking = collection.has_memory.then(|| self.ask_replicas(collection.request));
        shard_api::tasks::spawn(async move {
            let collected = match asking {
                None => collection.reserve().await,
                Some(asking) => {
                    collection.take(timeout_at(deadline, asking).await.ok().flatten()).await
                }
            };
            drop(results.send(CallResult::Collected(collected)));
        });
    }

    /// Sets aside the replies that have held up other commands for long enough.
    pub(super) fn set_aside_due(&mut self) {
        let is_due = |open: &OpenReply| open.set_aside_at <= Instant::now();
        while let Some(first) = self.withheld.open.first_entry().filter(|it| is_due(it.get())) {
            let (number, open) = first.remove_entry();
            self.withheld.set_aside.insert(number, self.setup.memory.set_aside(open.bytes));
            self.drop_answered();
        }
    }

    fn end_collection(&mut self, number: u64) {
        let open = self.withheld.open.remove(&number);
        self.withheld.set_aside.remove(&number);
        self.drop_answered();
        if open.is_none_or(|open| open.bytes >= CONFIRMED_BYTES_MIN) {
            self.confirm_replies();
        }
    }

    /// Asks this node's replica, which needs no copy of the reply, and otherwise the leader. `None` if neither can tell.
    fn ask_replicas(
        &self,
        request: CollectRequest,
    ) -> impl Future<Output = Option<RunReply>> + use<> {
        let route = &self.setup.route;
        let replica = route.replica().map(|shard| shard.group.clone());
        let leads = route.here().is_some();
        let leader = route.target();
        let router = self.setup.router.clone();
        let shard = self.setup.shard;
        let mut leader_changed = self.withheld.leader_changed.subscribe();
        async move {
            let own = replica.and_then(|group| withheld_reply(&group, request));
            if leads || matches!(own, Some(RunReply::Given(_))) {
                return own;
            }
            tokio::select! {
                biased;
                reply = calls::collect(&router, leader?, shard, request) => reply,
                _ = leader_changed.changed() => None,
            }
        }
    }
}

impl Collection {
    async fn reserve(mut self: Box<Self>) -> Collected {
        let reserving = self.waiter.reserve_withheld(self.request.bytes as usize);
        self.has_memory = timeout_at(self.deadline, reserving).await.is_ok();
        self.possible_at = Instant::now();
        Collected::NotYet(self)
    }

    async fn take(mut self: Box<Self>, reply: Option<RunReply>) -> Collected {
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
        self.possible_at = Instant::now();
        if self.waiter.room.leaves_no_room_for_peers() {
            self.waiter.room.release();
            self.has_memory = false;
        }
    }
}
