//! The reads of a gateway. Those that arrive while a call is in flight share the next one.
//!
//! There is only one call at a time, because the leader answers only the first queries of a call if
//! the replies are large. A second call could answer later queries from an earlier state than the
//! repeated ones, or its queries would have to wait for them.
//!
//! Reads that wait for this node's store or for memory leave their call, and hold back only the later reads of
//! their own caller. So do large reads beyond what the leader answers at once, so that small reads can pass them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use base::NodeId;
use futures::future::Either;
use shard_api::client_memory::{Purpose, Reservation};
use shard_api::{Outcome, ProposeError, ReplyBounds, ReplyKind, ReplyRoom, ReplySender};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::Instant;

use super::calls::{ask_own_leader, call_reads};
use super::handle::Request;
use super::own_replica::{Answered, ReadCall, WaitFor};
use super::{CallResult, Gateway, GatewaySetup, own_replica};
use crate::limits::MESSAGE_BYTES;
use crate::requests::answer::ANSWER_BYTES;
use crate::requests::queued::{Caller, Follower, Queries, ReadOutcome, RequestError};
use crate::requests::shard::Shard;

/// The most queries in one call: all their replies come in one message.
const QUERIES_MAX: usize = 1024;

/// The memory that the replies to one call share while plenty is free. A larger reply costs a second call.
const SPARE_BYTES: usize = 2 << 20;

/// A call takes large reads until their replies have this size, so that the leader also gets to the small ones.
const LARGE_REPLIES_BYTES: usize = ANSWER_BYTES / 2;

pub(super) struct PendingRead {
    pub(super) query: Query,
    pub(super) caller: Caller,
    /// Where the reply goes. `None` once the read is answered, even if only by a timeout while the call
    /// was in flight.
    pub(super) waiter: Option<ReplySender>,
    pub(super) deadline: Instant,
    /// The size of the reply, if the read must wait for that memory before it is sent again.
    pub(super) missing_bytes: Option<usize>,
}

impl PendingRead {
    /// Whether a client still waits for the reply.
    pub(super) fn is_open(&self) -> bool {
        self.waiter.as_ref().is_some_and(|waiter| !waiter.is_closed())
    }

    /// Whether [`Shards::continue_read`](shard_api::Shards::continue_read) may follow this read.
    fn may_be_continued(&self) -> bool {
        match self.query {
            Query::Read { .. } | Query::LastIds { .. } => true,
            Query::Range { .. } => {
                matches!(self.room().kind(), Some(ReplyKind::Page(_) | ReplyKind::Part(_)))
            }
            _ => false,
        }
    }

    pub(super) fn room(&self) -> ReplyRoom {
        self.waiter.as_ref().map(|waiter| waiter.room.clone()).unwrap_or_default()
    }

    /// Passes a reply on if there is memory for it. Otherwise notes what it needs, and returns `false`.
    pub(super) fn try_answer(&mut self, reply: Reply<Entry>) -> bool {
        self.missing_bytes = match &reply {
            Reply::Refused(Refusal::ReplyNeedsMemory(bytes)) => Some(*bytes as usize),
            reply => Some(reply.approximate_bytes()).filter(|bytes| !self.room().admit(*bytes)),
        };
        if self.missing_bytes.is_none() {
            self.answer(Ok(reply));
        }
        self.missing_bytes.is_none()
    }

    pub(super) fn answer(&mut self, outcome: Outcome) {
        if let Some(waiter) = self.waiter.take() {
            waiter.send(outcome);
        }
    }
}

/// The unanswered reads. Each list is in the order of their deadlines.
#[derive(Default)]
pub(super) struct ReadQueue {
    /// The reads of the call in flight.
    pub(super) sent: Vec<PendingRead>,
    pub(super) waiting: VecDeque<PendingRead>,
    /// For each caller with reads that wait for the store or for memory, its later reads. The waiting reads
    /// have earlier deadlines and end by them, so the deadlines of the later reads need no timer.
    pub(super) held_back: BTreeMap<Caller, Vec<PendingRead>>,
    /// The reads that have just begun to hold back their callers, and need a task that waits for memory.
    pub(super) short_of_memory: Vec<PendingRead>,
    /// Memory for the replies of a remote leader, in case some of them are large.
    spare: Option<Reservation>,
    /// The number of the latest call. Results of earlier calls are ignored.
    pub(super) call: u64,
    /// Whether the replies to the last call were above [`own_replica::LARGE_BYTES`].
    has_large_replies: bool,
    /// Whether the call in flight has a read that may be continued.
    pub(super) may_be_continued: bool,
}

impl ReadQueue {
    /// Whether reads wait although no call is in flight.
    pub(super) fn needs_call(&self) -> bool {
        self.sent.is_empty() && !self.waiting.is_empty()
    }

    /// The earliest deadline of the unanswered reads.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let is_unanswered = |one: &&PendingRead| one.waiter.is_some();
        let firsts =
            [self.sent.iter().find(is_unanswered), self.waiting.iter().find(is_unanswered)];
        firsts.into_iter().flatten().map(|one| one.deadline).min()
    }

    /// Puts the reads in flight back into the queue, and ignores the result of their call.
    pub(super) fn send_again(&mut self) {
        self.call += 1;
        self.spare = None;
        let sent = std::mem::take(&mut self.sent);
        self.put_back(sent);
    }

    /// Puts reads back into the queue, before the later ones of their callers.
    pub(super) fn put_back(&mut self, reads: Vec<PendingRead>) {
        let are_earliest = match (reads.last(), self.waiting.front()) {
            (Some(last), Some(next)) => last.deadline <= next.deadline,
            (None, _) | (_, None) => true,
        };
        reads.into_iter().rev().for_each(|one| self.waiting.push_front(one));
        if !are_earliest {
            self.waiting.make_contiguous().sort_by_key(|one| one.deadline);
        }
    }

    /// Answers the reads whose deadline has passed. The call in flight continues for the others.
    pub(super) fn expire(&mut self, now: Instant) {
        let is_late = |one: &&mut PendingRead| one.deadline <= now;
        let sent = self.sent.iter_mut().take_while(is_late);
        let late = sent.chain(self.waiting.iter_mut().take_while(is_late));
        late.for_each(|one| one.answer(Err(ProposeError::Expired)));
        // Without a leader, nothing else removes answered reads.
        while self.waiting.pop_front_if(|one| one.waiter.is_none()).is_some() {}
    }

    /// Removes all waiting and in-flight reads and returns them as requests, for other gateways to send.
    pub(super) fn take_requests(&mut self) -> impl Iterator<Item = Request> {
        self.send_again();
        let reads = self.waiting.drain(..);
        reads.filter_map(|PendingRead { query, caller, waiter, .. }| {
            Some(Request::Read { query, caller, answer: waiter? })
        })
    }

    /// Passes on the replies to the first reads of the call in flight. Returns the reads without a reply, by
    /// caller. If there is no memory for a reply, its read stays in the call to be sent again, and so do the
    /// later reads of its caller: they must not see an earlier state.
    pub(super) fn deliver(
        &mut self,
        mut replies: impl Iterator<Item = Option<Reply<Entry>>>,
    ) -> BTreeMap<Caller, Vec<PendingRead>> {
        self.spare = None;
        let mut cold: BTreeMap<Caller, Vec<PendingRead>> = BTreeMap::new();
        let mut repeating = BTreeSet::new();
        for mut read in std::mem::take(&mut self.sent) {
            match replies.next().filter(|_| !repeating.contains(&read.caller)) {
                _ if !read.is_open() => {}
                Some(Some(reply)) => {
                    if !read.try_answer(reply) {
                        repeating.insert(read.caller);
                        self.sent.push(read);
                    }
                }
                Some(None) => cold.entry(read.caller).or_default().push(read),
                None => self.sent.push(read),
            }
        }
        cold
    }

    /// Starts a call with as many reads as fit into a message, and returns their queries. `None` if
    /// all clients have gone or are held back.
    fn begin_call(&mut self) -> Option<Vec<Query>> {
        self.waiting.retain(PendingRead::is_open);
        let mut bytes = 0;
        let mut reply_bytes = 0;
        let mut postponed = Vec::new();
        let mut postponed_callers = BTreeSet::new();
        while bytes < MESSAGE_BYTES
            && self.sent.len() < QUERIES_MAX
            && let Some(read) = self.waiting.pop_front()
        {
            if postponed_callers.contains(&read.caller) {
                postponed.push(read);
                continue;
            }
            if let Some(held_back) = self.held_back.get_mut(&read.caller) {
                read.room().release();
                held_back.push(read);
                continue;
            }
            if read.missing_bytes.is_some() {
                self.held_back.insert(read.caller, Vec::new());
                self.short_of_memory.push(read);
                continue;
            }
            let reserved_bytes = read.room().reserved_bytes();
            if reserved_bytes > 0 && reply_bytes >= LARGE_REPLIES_BYTES {
                postponed_callers.insert(read.caller);
                postponed.push(read);
                continue;
            }
            reply_bytes += reserved_bytes;
            bytes += read.query.approximate_bytes();
            self.sent.push(read);
        }
        self.put_back(postponed);
        self.may_be_continued = self.sent.iter().any(PendingRead::may_be_continued);
        self.call += 1;
        (!self.sent.is_empty()).then(|| self.sent.iter().map(|one| one.query.clone()).collect())
    }
}

impl Gateway {
    /// Lets connections write their replies and read their sockets once before the next call leaves,
    /// so that more reads share its round trip. Commands never wait for this.
    pub(super) async fn gather_reads(&mut self) {
        if self.reads.needs_call() && self.writes.is_empty() {
            tokio::task::yield_now().await;
            self.accept_queued(None);
        }
    }

    /// Sends waiting reads to the leader in one call.
    pub(super) fn send_reads(&mut self, target: NodeId) {
        let list = self.reads.begin_call();
        self.wait_for_memory();
        let Some(list) = list else { return };
        let rooms = Vec::from_iter(self.reads.sent.iter().map(PendingRead::room));
        let bounds = self.bounds_for_leader(&rooms);
        let queries = Arc::new(Queries { splits: self.splits(), list, bounds });
        let callers = self.reads.sent.iter().map(|one| one.caller).collect();
        let reads = ReadCall { queries, rooms, callers };
        let results = self.result_sender.clone();
        let call = self.reads.call;
        let answered = if let Some(here) = self.setup.route.here() {
            Either::Left(ask_own_leader(here.clone(), reads))
        } else {
            let router = self.setup.router.clone();
            let shard = self.setup.shard;
            let replica = self.offer_replica(&reads.queries);
            Either::Right(call_reads(router, target, shard, reads, replica))
        };
        shard_api::tasks::spawn(async move {
            let result = match answered.await {
                Ok(Answered::ByLeader(replies)) => CallResult::Reads { call, outcome: Ok(replies) },
                Ok(Answered::Here(replies, confirmed)) => {
                    CallResult::OwnReads { call, replies, confirmed }
                }
                Err(failed) => CallResult::Reads { call, outcome: Err(failed) },
            };
            drop(results.send(result));
        });
    }

    /// Reserves memory for the replies of a remote leader, and returns how large each may be.
    fn bounds_for_leader(&mut self, rooms: &[ReplyRoom]) -> Vec<ReplyBounds> {
        let GatewaySetup { route, memory, .. } = &self.setup;
        if route.here().is_some() {
            return Vec::new();
        }
        let spare = self.reads.spare.insert(memory.charge(0));
        spare.try_grow_to(SPARE_BYTES, Purpose::Precaution);
        rooms.iter().map(|room| room.bounds(spare.bytes() / rooms.len())).collect()
    }

    /// Returns a description of this node's replica to send to the leader, and the replica itself. `None`
    /// if this node has no replica that can take part.
    fn offer_replica(&self, queries: &Queries) -> Option<(Follower, Arc<Shard>)> {
        let GatewaySetup { route, origin, .. } = &self.setup;
        let replica = route.replica()?;
        let wait_for = if self.reads.may_be_continued {
            WaitFor::AnyEntry
        } else if self.reads.has_large_replies && queries.list.len() > 1 {
            WaitFor::ReceivedEntries
        } else {
            WaitFor::Nothing
        };
        let follower = own_replica::describe(origin.node, &replica.group, &queries.list, wait_for)?;
        Some((follower, replica.clone()))
    }

    pub(super) fn note_reply_sizes<'a>(&mut self, replies: impl Iterator<Item = &'a Reply<Entry>>) {
        // Only a follower needs to know.
        self.reads.has_large_replies = self.setup.route.here().is_none()
            && replies.map(Reply::approximate_bytes).sum::<usize>() >= own_replica::LARGE_BYTES;
    }

    pub(super) fn handle_reads(&mut self, call: u64, outcome: ReadOutcome) {
        if call != self.reads.call {
            return;
        }
        match outcome {
            Ok(replies) if replies.contains(&Reply::Refused(Refusal::ShardSplit)) => {
                self.is_map_outdated = true;
            }
            Ok(replies) if (1..=self.reads.sent.len()).contains(&replies.len()) => {
                self.note_reply_sizes(replies.iter());
                if self.reads.may_be_continued
                    && let Some(replica) = self.setup.route.replica()
                {
                    replica.group.continuation.note_answered_by_leader();
                }
                // If the replies are large, the leader answers only the first queries.
                self.reads.deliver(replies.into_iter().map(Some));
            }
            failed => {
                self.setup.route.refused(match failed {
                    Err(RequestError::NotLeader(leader)) => leader,
                    Ok(_) | Err(RequestError::OutcomeUnknown) => None,
                });
                self.setup.route.pause();
            }
        }
        self.reads.send_again();
    }
}

#[cfg(test)]
mod tests {
    use shard_api::{ClientMemory, ReplyKind};

    use super::*;

    #[tokio::test]
    async fn a_small_read_passes_the_large_reads_of_other_callers_only() {
        let memory = ClientMemory::new(1 << 30);
        let replaying = Caller::current();
        let other = tokio::spawn(async { Caller::current() }).await.unwrap();
        let length = |key: &'static str| Query::Length { key: key.into() };
        let mut queue = ReadQueue::default();
        let reads = [
            ("large", replaying, ANSWER_BYTES),
            ("large, too", replaying, 1 << 20),
            ("small behind them", replaying, 0),
            ("small", other, 0),
        ];
        let deadline = Instant::now();
        let _clients = reads.map(|(key, caller, bytes)| {
            let (sender, client) = ReplySender::new(ReplyRoom::new(&memory, ReplyKind::Whole));
            assert!(sender.room.admit(bytes));
            let waiter = Some(sender);
            queue.waiting.push_back(PendingRead {
                query: length(key),
                caller,
                waiter,
                deadline,
                missing_bytes: None,
            });
            client
        });
        assert_eq!(queue.begin_call().unwrap(), ["large", "small"].map(length));
        queue.sent.clear();
        assert_eq!(queue.begin_call().unwrap(), ["large, too", "small behind them"].map(length));
    }
}
