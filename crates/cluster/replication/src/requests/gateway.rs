//! Sends this node's requests for a shard to its leader, on whichever node, so that each command is
//! applied exactly once. Every command gets a sequence number, without gaps. After a change of
//! leaders the gateway sends unanswered commands again under the same numbers, and the shard
//! answers a number that it has already applied with the reply it kept. Clients notice a failover
//! only as latency, up to their deadline.
//!
//! Commands travel in runs: a run has consecutive numbers and is sent in one call. The gateway
//! keeps the commands from the lowest unanswered number on:
//!
//! ```text
//! lowest               unsent       next
//! |  sent or answered  |  not sent  |
//! ```
//!
//! The gateway never decides who leads: that is up to the shard's Raft group. A node that receives
//! a request from a gateway never forwards it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{NodeId, ShardId};
use replica::runtime::types::RunReply;
use shard_api::{ClientMemory, ProposeError, Turn};
use streams::command::Command;
use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use streams::{CommandRun, Origin};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::limits::MESSAGE_BYTES;
use crate::peers::router::Router;
use crate::requests::empty_reads::may_lack_log_entry;
use crate::requests::gateway::handle::{Budget, GatewayRequest, NextMap, overhead_bytes};
use crate::requests::pace::{InFlightMax, Pace, Waiting};
use crate::requests::queued::{ReadOutcome, RequestError, RunOutcome};
use crate::requests::route::{Change, Route};
use crate::requests::routing::Routing;

mod backlog;
pub(crate) mod calls;
pub mod codec;
mod cold;
mod collecting;
pub mod handle;
mod own_replica;
mod reads;
mod reply_memory;
mod split;
mod withheld;
mod writes;

use backlog::{Backlog, PIPELINED_MIN};
use own_replica::Confirmed;
use reads::{PendingRead, ReadQueue};
use withheld::{Collected, WithheldReplies};
use writes::{PendingWrite, expire_writes};

/// The most sequence numbers in use at once, from the lowest unanswered one. Must stay below
/// [`KEPT_REPLIES_MAX`](streams::limits::KEPT_REPLIES_MAX), the number of replies that the shard
/// keeps.
const NUMBERS_MAX: u64 = 4000;

/// Concurrent calls to a remote leader. Commands that arrive meanwhile share the next call. The leader
/// gathers them again, so they should hardly wait here unless something is saturated.
const CALLS_IN_FLIGHT_MAX: InFlightMax = InFlightMax { saturated: 4, unsaturated: 32 };

/// How long the loop sleeps without a deadline or a retry. Any long time will do.
const IDLE_WAKE: Duration = Duration::from_secs(3600);

/// The result of a run or of queries that were sent to the leader.
enum CallResult {
    Run {
        attempt: u64,
        first: u64,
        count: usize,
        outcome: RunOutcome,
    },
    Reads {
        call: u64,
        outcome: ReadOutcome,
    },
    /// The replies from this node's replica to a call's reads. A `None` reply marks a cold read, which must
    /// wait for data from the store.
    OwnReads {
        call: u64,
        replies: Vec<Option<Reply<Entry>>>,
        confirmed: Confirmed,
    },
    Fetched(cold::Fetched),
    Collected(Collected),
}

/// The arguments of [`Gateway::new`].
pub struct GatewaySetup {
    pub origin: Origin,
    pub shard: ShardId,
    pub route: Route,
    pub router: Arc<Router>,
    pub routing: Arc<Routing>,
    pub budget: Arc<Budget>,
    pub memory: ClientMemory,
    pub timeout: Duration,
    pub requests: mpsc::UnboundedReceiver<GatewayRequest>,
}

/// Sends this node's requests for one shard to the shard's leader.
pub struct Gateway {
    setup: GatewaySetup,
    writes: VecDeque<PendingWrite>,
    /// The number of requests that the commands in `writes` stand for.
    requests_count: usize,
    /// The sequence number of the first write.
    lowest: u64,
    /// The first sequence number not yet sent in this attempt.
    unsent: u64,
    /// The first sequence number never sent in any attempt: no leader knows it.
    never_sent: u64,
    /// Rises each time all unanswered commands are sent again. Results of calls carry it, so that
    /// late ones are recognised.
    attempt: u64,
    /// Knows the runs of this attempt that are in flight.
    pace: Pace,
    backlog: Backlog,
    reads: ReadQueue,
    withheld: WithheldReplies,
    /// How many times the shard has been split, cached by [`Gateway::splits`]. `None` before the first request,
    /// when the node may have no shard map.
    splits: Option<u16>,
    /// Whether the shard has refused a request because of a split.
    is_map_outdated: bool,
    next_map: Option<Box<NextMap>>,
    /// Ends the tasks of waiting reads. Otherwise a split, and with it all writes, would wait for them.
    recall_cold: watch::Sender<()>,
    /// Given to the task of each call, which sends its result to `results`.
    result_sender: mpsc::UnboundedSender<CallResult>,
    results: mpsc::UnboundedReceiver<CallResult>,
}

impl Gateway {
    pub fn new(setup: GatewaySetup) -> Self {
        let (result_sender, results) = mpsc::unbounded_channel();
        Self {
            backlog: Backlog::new(setup.timeout),
            setup,
            writes: VecDeque::new(),
            requests_count: 0,
            lowest: 1,
            unsent: 1,
            never_sent: 1,
            attempt: 0,
            pace: Pace::new(CALLS_IN_FLIGHT_MAX),
            reads: ReadQueue::default(),
            withheld: WithheldReplies::default(),
            splits: None,
            is_map_outdated: false,
            next_map: None,
            recall_cold: watch::Sender::new(()),
            result_sender,
            results,
        }
    }

    /// Runs until every handle is dropped or the node stops.
    pub async fn run(mut self) {
        loop {
            if self.setup.route.update_target() {
                self.backlog.forget();
                self.withheld.note_leader_changed();
                self.pace = Pace::new(CALLS_IN_FLIGHT_MAX);
                self.restart();
            }
            self.follow_split();
            if self.setup.route.is_served_elsewhere() {
                self.expire(Instant::now() + self.setup.timeout);
            }
            if self.withheld.set_aside_due(&self.setup.memory) {
                self.drop_answered();
            }
            self.send_pending();
            let wake = self.wake_at();
            tokio::select! {
                biased;
                result = self.results.recv() => {
                    let result = result.expect("this gateway holds a sender");
                    self.handle(result);
                    while let Ok(result) = self.results.try_recv() {
                        self.handle(result);
                    }
                    self.gather_reads().await;
                }
                request = self.setup.requests.recv() => {
                    let Some(request) = request else { return };
                    self.accept_queued(Some(request));
                }
                change = self.setup.route.changed() => match change {
                    Change::Leader => {}
                    Change::RaftGroup => self.restart(),
                    Change::End => return,
                },
                () = tokio::time::sleep_until(wake) => self.expire(Instant::now()),
            }
        }
    }

    /// Accepts a request that was taken from the queue, and all that are still in it.
    fn accept_queued(&mut self, taken: Option<GatewayRequest>) {
        let now = Instant::now();
        if let Some(request) = taken {
            self.accept(request, now);
        }
        while let Ok(request) = self.setup.requests.try_recv() {
            self.accept(request, now);
        }
    }

    fn accept(&mut self, request: GatewayRequest, now: Instant) {
        let deadline = now + self.setup.timeout;
        match request {
            GatewayRequest::Write { command, answer, bytes, send_state, turn } => {
                let charged_bytes = bytes + overhead_bytes(&command);
                if let Some(error) = self.refusal(&turn, now) {
                    self.setup.budget.give_back(charged_bytes);
                    turn.note_failed(&error);
                    return answer.send(Err(error));
                }
                let waiter = Some(answer);
                let requests_count = command.requests_count();
                self.requests_count += requests_count;
                self.writes.push_back(PendingWrite {
                    command,
                    bytes,
                    charged_bytes,
                    requests_count,
                    waiter,
                    send_state,
                    turn,
                    deadline,
                    uncertain_sends: 0,
                    answered: false,
                    awaits_next_map: false,
                    attempt: self.attempt,
                });
            }
            GatewayRequest::Read { query, caller, answer } => {
                let waiter = Some(answer);
                self.reads.waiting.push_back(PendingRead {
                    query,
                    caller,
                    waiter,
                    deadline,
                    missing_bytes: None,
                });
            }
            GatewayRequest::Split(next) => {
                self.next_map = Some(next);
                self.recall_cold.send_replace(());
            }
        }
    }

    /// Why a further write can't be queued now.
    fn refusal(&self, turn: &Turn, now: Instant) -> Option<ProposeError> {
        let pending = self.requests_count;
        let has_room =
            turn.is_in_pipeline() && pending < PIPELINED_MIN || self.backlog.admits(now, pending);
        let over = ProposeError::Overloaded("more commands wait than the shard answers in time");
        turn.refusal().or((!has_room).then_some(over))
    }

    /// Marks all unanswered commands and queries to be sent again.
    fn restart(&mut self) {
        self.send_again();
        self.reads.send_again();
    }

    /// Starts a new attempt: all unanswered commands are sent again, from the lowest number.
    fn send_again(&mut self) {
        self.attempt += 1;
        if is_planted(Bug::RetryWithoutNumber) {
            self.lowest = self.never_sent;
        }
        self.unsent = self.lowest;
        self.pace.abandon();
    }

    fn restart_later(&mut self) {
        self.restart();
        self.setup.route.pause();
    }

    fn next(&self) -> u64 {
        self.lowest + self.writes.len() as u64
    }

    /// The sequence number at which sending stops for now.
    fn sending_end(&self) -> u64 {
        let wanted = if self.is_paused() { self.never_sent } else { self.next() };
        wanted.min(self.lowest + NUMBERS_MAX)
    }

    /// When the loop must run again even without an event: at the next deadline or retry.
    fn wake_at(&self) -> Instant {
        let far = Instant::now() + IDLE_WAKE;
        let oldest =
            self.writes.iter().find(|write| write.waiter.is_some()).map(|write| write.deadline);
        let waits = self.unsent < self.next() || !self.reads.waiting.is_empty();
        let retry = self.setup.route.retry_at().filter(|_| waits);
        let could_send = self.unsent < self.sending_end() && self.setup.route.target().is_some();
        let next_call = self.pace.interval_end().filter(|_| could_send);
        [oldest, self.reads.deadline(), retry, next_call, self.withheld.next_due()]
            .into_iter()
            .flatten()
            .fold(far, Instant::min)
    }

    /// Sends pending requests, as far as the limits on calls and sequence numbers allow.
    fn send_pending(&mut self) {
        let Some(target) = self.setup.route.target() else { return };
        let here = self.setup.route.here().is_some();
        while self.unsent < self.sending_end() && (here || self.is_call_due()) {
            self.send_run(target);
        }
        if self.reads.needs_call() && !self.is_paused() {
            self.send_reads(target);
        }
    }

    /// Whether the unsent commands go to a remote leader now.
    fn is_call_due(&self) -> bool {
        let unsent = self.writes.range(to_index(self.unsent - self.lowest)..);
        self.pace.is_due(Waiting::of(unsent.map(|write| (1, write.bytes))), Instant::now())
    }

    /// Sends the next unsent commands to the leader as one run.
    fn send_run(&mut self, target: NodeId) {
        let first = self.unsent;
        let from = to_index(first - self.lowest);
        let most = to_index(self.sending_end() - first);
        let mut commands = Vec::with_capacity(most);
        let mut bytes = 0;
        for write in self.writes.iter_mut().skip(from).take(most) {
            if bytes >= MESSAGE_BYTES {
                break;
            }
            bytes += write.bytes;
            if write.awaits_next_map {
                commands.push(Command::Void);
                continue;
            }
            // It must not overtake an earlier write of its pipeline that was withdrawn.
            if write.turn.refusal().is_some() {
                write.expire();
            }
            write.fit_reply(&self.setup.memory);
            write.uncertain_sends += 1;
            write.attempt = self.attempt;
            let is_withdrawn = !write.send_state.begin_send();
            if is_withdrawn {
                write.turn.note_failed(&ProposeError::Expired);
                // A leader may know its number all the same.
                write.command = Command::Void;
            }
            commands.push(write.command.clone());
        }
        let count = commands.len();
        self.unsent += count as u64;
        self.never_sent = self.never_sent.max(self.unsent);
        self.pace.sent(count, Instant::now());
        let origin = self.setup.origin;
        let lowest_unanswered = self.lowest;
        let splits = self.splits();
        let (reply_memory, spare) = self.reply_memory(first..self.unsent).unzip();
        let run = CommandRun {
            origin,
            first,
            lowest_unanswered,
            splits,
            commands,
            reply_memory,
            ..CommandRun::default()
        };
        let results = self.result_sender.clone();
        let attempt = self.attempt;
        let GatewaySetup { route, router, shard, .. } = &self.setup;
        let outcome = calls::send_run(route.here(), router, target, *shard, run, bytes);
        shard_api::tasks::spawn(async move {
            let outcome = outcome.await;
            drop(results.send(CallResult::Run { attempt, first, count, outcome }));
            drop(spare);
        });
    }

    fn handle(&mut self, result: CallResult) {
        match result {
            CallResult::Run { attempt, first, count, outcome } => {
                self.note_unapplied(first, count, &outcome);
                self.handle_run(attempt, first..first + count as u64, outcome);
            }
            CallResult::Reads { call, outcome } => self.handle_reads(call, outcome),
            CallResult::OwnReads { call, replies, confirmed } => {
                self.handle_own_reads(call, replies, &confirmed);
            }
            CallResult::Fetched(fetched) => self.handle_fetched(fetched),
            CallResult::Collected(collected) => self.continue_collection(collected),
        }
    }

    /// Notes the commands that one send of a run has certainly not applied.
    fn note_unapplied(&mut self, first: u64, count: usize, outcome: &RunOutcome) {
        let is_unapplied = |at: &usize| match outcome {
            Ok(replies) => replies.get(*at).is_none_or(out_of_order),
            Err(failed) => matches!(failed, RequestError::NotLeader(_)),
        };
        for number in (0..count).filter(is_unapplied).map(|at| first + at as u64) {
            let Some(at) = number.checked_sub(self.lowest) else { continue };
            if let Some(write) = self.writes.get_mut(to_index(at)) {
                write.uncertain_sends = write.uncertain_sends.saturating_sub(1);
                if write.uncertain_sends == 0 {
                    write.send_state.refused();
                }
            }
        }
    }

    fn handle_run(&mut self, attempt: u64, numbers: Range<u64>, outcome: RunOutcome) {
        let current = attempt == self.attempt;
        if current {
            self.pace.answered(Instant::now());
        }
        match outcome {
            Ok(replies) => {
                let mut again = false;
                let is_whole = replies.len() as u64 == numbers.end - numbers.start;
                for (number, reply) in numbers.zip(replies) {
                    let is_settled = self.answer_write(attempt, number, reply);
                    if !is_settled {
                        again = true;
                    }
                }
                self.drop_answered();
                if again && current {
                    self.restart_later();
                } else if !is_whole && current {
                    // If they are costly, the shard applies only the first commands of a run,
                    // and none of the runs sent after it.
                    self.send_again();
                }
            }
            Err(failed) if current => {
                self.setup.route.refused(match failed {
                    RequestError::NotLeader(leader) => leader,
                    RequestError::OutcomeUnknown => None,
                });
                self.restart_later();
            }
            Err(_) => {}
        }
    }

    /// Answers a write. Returns `false` if the command must be sent again.
    fn answer_write(&mut self, attempt: u64, number: u64, reply: RunReply) -> bool {
        let Some(at) = number.checked_sub(self.lowest) else { return true };
        let Some(write) = self.writes.get_mut(to_index(at)) else { return true };
        if write.answered || write.awaits_next_map {
            return true;
        }
        if out_of_order(&reply) {
            return false;
        }
        let reply = match reply {
            RunReply::Given(reply) => reply,
            RunReply::Withheld { bytes } => {
                if let Some(waiter) = write.note_answered() {
                    self.begin_collection(number, bytes, waiter);
                }
                return true;
            }
            RunReply::Lost => {
                if let Some(waiter) = write.note_answered() {
                    waiter.send(Err(ProposeError::Unknown));
                }
                return true;
            }
        };
        // A leader may answer a group read that finds nothing without a log entry. If the command
        // was sent again since, the next leader may have delivered stream entries, so only its
        // reply counts.
        if attempt != write.attempt && may_lack_log_entry(&reply) {
            return true;
        }
        if matches!(reply, Reply::Refused(Refusal::ShardSplit)) && write.waiter.is_some() {
            write.awaits_next_map = true;
            write.uncertain_sends = 0;
            self.is_map_outdated = true;
            write.send_state.refused();
            return true;
        }
        if let Some(waiter) = write.note_answered() {
            waiter.send(Ok(self.accept_reply(reply)));
        }
        true
    }

    fn drop_answered(&mut self) {
        let pending_before = self.requests_count;
        while !self.withheld.is_open(self.lowest)
            && let Some(write) = self.writes.pop_front_if(|write| write.answered)
        {
            self.setup.budget.give_back(write.charged_bytes);
            self.lowest += 1;
            self.requests_count -= write.requests_count;
        }
        self.unsent = self.unsent.max(self.lowest);
        let pending = self.requests_count;
        self.backlog.note_answered(Instant::now(), pending_before - pending, pending);
    }

    /// Answers requests whose deadline has passed at the time `now`.
    fn expire(&mut self, now: Instant) {
        let numbered = to_index(self.never_sent - self.lowest);
        self.setup.budget.give_back(expire_writes(&mut self.writes, numbered, now));
        self.count_requests();
        self.reads.expire(now);
    }

    /// Recomputes `requests_count`. Must be called after removing writes that were never sent.
    fn count_requests(&mut self) {
        self.requests_count = self.writes.iter().map(|write| write.requests_count).sum();
    }
}

/// Whether the shard refused a command because an earlier one is missing, or because it keeps too
/// many replies. Everything from the lowest unanswered number must then be sent again.
fn out_of_order(reply: &RunReply) -> bool {
    matches!(reply, RunReply::Given(Reply::Refused(Refusal::Stale | Refusal::TooManyKept)))
}

fn to_index(number: u64) -> usize {
    usize::try_from(number).expect("few numbers are in use")
}

#[cfg(test)]
mod tests;
