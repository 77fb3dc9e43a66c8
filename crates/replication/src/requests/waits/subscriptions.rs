//! Sends the waits of this node's clients on one shard to the shard's leader, and sends them again
//! after a change of leaders or a lost connection. Clients notice nothing of it.
//!
//! One message with changes is in flight at a time, so that changes arrive in order. In addition
//! there is one poll, which the leader answers when there are readers to wake. The leader keeps the
//! waits under an epoch. If it loses them, all are sent again under the next epoch.
//!
//! A standing read goes with its wait, under a ticket. Until the node knows what became of that, the
//! client gets no hint and can't withdraw. When an epoch ends, all its tickets are voided.
//!
//! A wait for a key that a split has taken away is woken at once. Its client subscribes anew.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::{Feature, NodeId, ShardId};
use shard_api::{ProposeError, SubscriptionChange, Wait, Wake};
use streams::command::Command;
use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use streams::{CommandRun, Origin};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::limits::MESSAGE_BYTES;
use crate::peers::router::Router;
use crate::peers::router::call::{CallError, Method};
use crate::requests::gateway::calls::send_run;
use crate::requests::queued::{RequestError, RunOutcome};
use crate::requests::route::{Change, Route};
use crate::requests::routing::Routing;
use crate::requests::waits::message::{
    Message, ReadResult, Update, WaitReply, Woken, decode_reply, encode_message,
};
use crate::requests::waits::seats::{Seats, Ticket, Usage};
use crate::requests::waits::serve::{ReplyTo, WaitRequest};

/// The largest reply that a shard keeps for a free seat.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// The largest read that may stand. Those of all seats fit into a message.
const STANDING_BYTES_MAX: usize = 2 << 10;

/// The most new waits in one message.
const NEW_WAITS_MAX: usize = 500;

/// Timeout of a call: longer than the leader holds a poll.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// A client's wait that has not ended.
struct OpenWait {
    wait: Wait,
    /// `None` while the client repeats its read.
    woken: Option<oneshot::Sender<Wake>>,
    /// Whether the leader has the wait under the current epoch, or will get it.
    sent: bool,
    /// Set while the standing read may take effect.
    ticket: Option<Ticket>,
    /// Set while the client waits to learn what became of its ticket.
    withdrawn_until: Option<Instant>,
}

/// The arguments of [`Subscriptions::new`].
pub struct SubscriptionsSetup {
    pub shard: ShardId,
    pub origin: Origin,
    /// How long a withdrawal may take.
    pub timeout: Duration,
    pub route: Route,
    pub router: Arc<Router>,
    pub routing: Arc<Routing>,
    pub changes: mpsc::UnboundedReceiver<SubscriptionChange>,
}

/// The leader's reply to a call; `None` if there was none.
enum CallResult {
    Update(Option<WaitReply>),
    Poll(Option<WaitReply>),
    Void(Ticket, RunOutcome),
}

/// The subscriptions of this node's clients on one shard.
pub struct Subscriptions {
    setup: SubscriptionsSetup,
    open: BTreeMap<u64, OpenWait>,
    /// Changes not yet sent to the leader.
    add: Vec<u64>,
    done: Vec<u64>,
    again: Vec<u64>,
    seats: Seats,
    /// The deadlines of withdrawals in their order, each with its wait. Some may have ended.
    withdrawals: VecDeque<(Instant, u64)>,
    epoch: u64,
    /// Whether nothing was sent under this epoch yet.
    first: bool,
    /// Whether the leader has confirmed this epoch.
    confirmed: bool,
    updating: bool,
    polling: bool,
    /// Each result comes with the epoch of its call.
    result_sender: mpsc::UnboundedSender<(u64, CallResult)>,
    results: mpsc::UnboundedReceiver<(u64, CallResult)>,
}

impl Subscriptions {
    pub fn new(setup: SubscriptionsSetup) -> Self {
        let (result_sender, results) = mpsc::unbounded_channel();
        // This almost certainly differs from the epochs of the node's earlier incarnations.
        let epoch = setup.origin.incarnation.random;
        Self {
            setup,
            open: BTreeMap::new(),
            add: Vec::new(),
            done: Vec::new(),
            again: Vec::new(),
            seats: Seats::default(),
            withdrawals: VecDeque::new(),
            epoch,
            first: true,
            confirmed: false,
            updating: false,
            polling: false,
            result_sender,
            results,
        }
    }

    /// Runs until every subscriber is dropped or the node stops.
    pub async fn run(mut self) {
        let mut shards = self.setup.routing.count();
        loop {
            if self.setup.route.update_target() {
                self.restart();
            }
            self.send_pending();
            let next = [self.setup.route.retry_at(), self.expire()].into_iter().flatten().min();
            let at = next.unwrap_or_else(Instant::now);
            tokio::select! {
                biased;
                result = self.results.recv() => {
                    let (epoch, result) = result.expect("this node's subscriptions hold a sender");
                    if epoch == self.epoch {
                        self.handle(result);
                    }
                }
                change = self.setup.changes.recv() => {
                    let Some(change) = change else { return };
                    self.accept(change);
                    while let Ok(change) = self.setup.changes.try_recv() {
                        self.accept(change);
                    }
                }
                change = self.setup.route.changed() => match change {
                    Change::Leader => {}
                    Change::RaftGroup => self.restart(),
                    Change::End => return,
                },
                Ok(()) = shards.changed() => {
                    let ids: Vec<u64> = self.open.keys().copied().collect();
                    ids.into_iter().for_each(|id| self.wake_if_moved(id));
                }
                () = tokio::time::sleep_until(at), if next.is_some() => {}
            }
        }
    }

    fn accept(&mut self, change: SubscriptionChange) {
        match change {
            SubscriptionChange::Add { id, wait, woken } => {
                let open = OpenWait {
                    wait,
                    woken: Some(woken),
                    sent: false,
                    ticket: None,
                    withdrawn_until: None,
                };
                self.open.insert(id, open);
                self.add.push(id);
                self.wake_if_moved(id);
            }
            SubscriptionChange::Resume { id, woken } => {
                let Some(open) = self.open.get_mut(&id) else { return };
                open.woken = Some(woken);
                if open.sent {
                    self.again.push(id)
                } else {
                    self.add.push(id)
                }
                self.wake_if_moved(id);
            }
            SubscriptionChange::Withdraw { id } => self.withdraw(id),
            SubscriptionChange::Remove { id } => {
                let Some(open) = self.open.remove(&id) else { return };
                if open.sent {
                    self.done.push(id);
                }
            }
        }
    }

    /// Wakes a client as soon as its standing read can take effect no more.
    fn withdraw(&mut self, id: u64) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if open.ticket.is_none() {
            return self.hint(id);
        }
        if std::mem::take(&mut open.sent) {
            self.done.push(id);
        }
        let deadline = Instant::now() + self.setup.timeout;
        self.withdrawals.push_back((*open.withdrawn_until.insert(deadline), id));
    }

    /// Ends the withdrawals that have taken too long. Returns the deadline of the next one.
    fn expire(&mut self) -> Option<Instant> {
        while let Some(&(deadline, id)) = self.withdrawals.front() {
            let open = self.open.get(&id).filter(|open| open.withdrawn_until == Some(deadline));
            if let Some(ticket) = open.and_then(|open| open.ticket) {
                if deadline > Instant::now() {
                    return Some(deadline);
                }
                self.end_read(id, ticket, Wake::Read(Err(ProposeError::Unknown)));
            }
            self.withdrawals.pop_front();
        }
        None
    }

    /// Starts a new epoch: all pending waits are sent again, in the order in which they arrived.
    fn restart(&mut self) {
        self.epoch = self.epoch.wrapping_add(1);
        self.first = true;
        self.confirmed = false;
        self.updating = false;
        self.polling = false;
        self.done = Vec::new();
        self.again = Vec::new();
        self.add =
            self.open.iter().filter(|(_, one)| one.woken.is_some()).map(|(id, _)| *id).collect();
        self.open.values_mut().for_each(|open| open.sent = false);
        self.seats.void_all();
    }

    fn restart_later(&mut self) {
        self.restart();
        self.setup.route.pause();
    }

    /// Sends pending changes and a poll, unless the previous one is still in flight.
    fn send_pending(&mut self) {
        let Some(target) = self.setup.route.target() else { return };
        self.seats.take_to_void().into_iter().for_each(|ticket| self.void(target, ticket));
        let changed = !(self.add.is_empty() && self.done.is_empty() && self.again.is_empty());
        if changed && !self.updating {
            self.updating = true;
            let message = Message::Update(self.update());
            self.send(target, message, CallResult::Update);
        }
        let is_waiting = !self.open.is_empty() || self.seats.is_any_taken();
        if !self.confirmed || self.polling {
            return;
        }
        if is_waiting {
            self.polling = true;
            self.send(target, Message::Poll { epoch: self.epoch }, CallResult::Poll);
        } else if !self.updating {
            // Without polls the leader forgets this epoch, and the next ticket would have to be voided.
            self.restart();
        }
    }

    /// The next message with changes. It takes as many new waits as its limits allow.
    fn update(&mut self) -> Update {
        let mut update = Update { epoch: self.epoch, first: self.first, ..Update::default() };
        self.first = false;
        update.done = std::mem::take(&mut self.done);
        update.again = std::mem::take(&mut self.again);
        let mut bytes = 0;
        let mut taken = 0;
        while taken < NEW_WAITS_MAX
            && bytes < MESSAGE_BYTES
            && let Some(id) = self.add.get(taken).copied()
        {
            taken += 1;
            // The wait may have ended meanwhile, or be listed twice.
            if let Some(open) = self.open.get_mut(&id).filter(|open| !open.sent) {
                open.sent = true;
                bytes += open.wait.query.approximate_bytes();
                update.add.push((id, open.wait.query.clone()));
            }
        }
        self.add.drain(..taken);
        let waiting = update.again.iter().chain(update.add.iter().map(|(id, _)| id));
        update.standing = waiting.filter_map(|id| Some((*id, self.hand_over(*id)?))).collect();
        update
    }

    /// Gives the standing read of a wait a ticket. Without one, the client gets a hint.
    fn hand_over(&mut self, id: u64) -> Option<CommandRun> {
        let open = self.open.get_mut(&id)?;
        let is_waiting = open.sent && open.woken.is_some() && open.ticket.is_none();
        let may_stand = is_waiting && self.setup.router.format.has(Feature::StandingReads);
        let is_small = |read: &&Command| read.approximate_bytes() <= STANDING_BYTES_MAX;
        let read = open.wait.standing.as_deref().filter(|_| may_stand).filter(is_small)?.clone();
        let ticket = self.seats.take(id)?;
        open.ticket = Some(ticket);
        Some(self.run_of(ticket, read))
    }

    fn run_of(&self, ticket: Ticket, command: Command) -> CommandRun {
        let SubscriptionsSetup { origin, routing, shard, .. } = &self.setup;
        CommandRun {
            origin: Origin { seat: Some(ticket.seat), ..*origin },
            first: ticket.number,
            lowest_unanswered: ticket.number,
            skips: false,
            splits: routing.table().map.splits_of(*shard),
            commands: vec![command],
        }
    }

    fn void(&self, target: NodeId, ticket: Ticket) {
        let SubscriptionsSetup { route, router, shard, .. } = &self.setup;
        let run = self.run_of(ticket, Command::Void);
        let bytes = Command::Void.approximate_bytes();
        let outcome = send_run(route.here(), router, target, *shard, run, bytes);
        self.spawn_call(async move { CallResult::Void(ticket, outcome.await) });
    }

    fn send(&self, target: NodeId, message: Message, result: fn(Option<WaitReply>) -> CallResult) {
        if let Some(here) = self.setup.route.here() {
            let (answer, answered) = oneshot::channel();
            let request = WaitRequest { from: target, message, answer: ReplyTo::ThisNode(answer) };
            drop(here.waits.send(request));
            self.spawn_call(async move { result(answered.await.ok()) });
        } else {
            let answered = call(self.setup.router.clone(), target, self.setup.shard, message);
            self.spawn_call(async move { result(answered.await) });
        }
    }

    fn spawn_call(&self, call: impl Future<Output = CallResult> + Send + 'static) {
        let results = self.result_sender.clone();
        let epoch = self.epoch;
        shard_api::tasks::spawn(async move { drop(results.send((epoch, call.await))) });
    }

    fn handle(&mut self, result: CallResult) {
        match result {
            CallResult::Update(Some(WaitReply::Woken(_))) => {
                self.updating = false;
                self.confirmed = true;
            }
            CallResult::Poll(Some(WaitReply::Woken(woken))) => {
                self.polling = false;
                self.wake(woken);
            }
            CallResult::Void(ticket, Ok(mut replies)) => match replies.pop() {
                Some(reply) => drop(self.applied(ticket, reply)),
                None => self.restart_later(),
            },
            CallResult::Update(Some(WaitReply::Unknown))
            | CallResult::Poll(Some(WaitReply::Unknown)) => self.restart_later(),
            CallResult::Update(Some(WaitReply::NotLeader(leader)))
            | CallResult::Poll(Some(WaitReply::NotLeader(leader)))
            | CallResult::Void(_, Err(RequestError::NotLeader(leader))) => {
                self.setup.route.refused(leader);
                self.restart_later();
            }
            CallResult::Update(None)
            | CallResult::Poll(None)
            | CallResult::Void(_, Err(RequestError::OutcomeUnknown)) => {
                self.setup.route.refused(None);
                self.restart_later();
            }
        }
    }

    fn wake(&mut self, woken: Woken) {
        woken.hinted.into_iter().for_each(|id| self.hint(id));
        for (ticket, result) in woken.reads {
            match result {
                ReadResult::Applied(reply) => {
                    let has_ended = reply != Reply::Nil;
                    let id = self.applied(ticket, reply).filter(|_| has_ended);
                    if let Some(open) = id.and_then(|id| self.open.get_mut(&id)) {
                        open.sent = false;
                    }
                }
                ReadResult::NotProposed => {
                    if let Some(id) = self.seats.give_back(ticket, Usage::Unused) {
                        self.end_read(id, ticket, Wake::Read(Ok(Reply::Nil)));
                    }
                }
                ReadResult::Unknown => self.seats.void(ticket),
            }
        }
    }

    /// Passes the reply to a ticket's number to the wait that has it, and returns that wait.
    fn applied(&mut self, ticket: Ticket, reply: Reply<Entry>) -> Option<u64> {
        let is_large = reply.approximate_bytes() > KEPT_BYTES_MAX;
        let usage = if is_large { Usage::UsedWithLargeReply } else { Usage::Used };
        let id = self.seats.give_back(ticket, usage)?;
        let wake = match reply {
            // The gateway finds the shard that has the key now.
            Reply::Refused(Refusal::ShardSplit | Refusal::Misplaced) => Wake::Hint,
            // A split has made the shard forget the reply.
            Reply::Refused(Refusal::Stale) => Wake::Read(Err(ProposeError::Unknown)),
            reply => Wake::Read(Ok(reply)),
        };
        self.end_read(id, ticket, wake);
        Some(id)
    }

    /// Wakes a client, if it still waits for this ticket.
    fn end_read(&mut self, id: u64, ticket: Ticket, wake: Wake) {
        let open = self.open.get_mut(&id).filter(|open| open.ticket == Some(ticket));
        let Some(open) = open else { return };
        open.ticket = None;
        open.withdrawn_until = None;
        if let Some(woken) = open.woken.take() {
            drop(woken.send(wake));
        }
    }

    /// A client with a ticket needs no hint: it will be woken, and its next wait is checked anew.
    fn hint(&mut self, id: u64) {
        let open = self.open.get_mut(&id).filter(|open| open.ticket.is_none());
        if let Some(woken) = open.and_then(|open| open.woken.take()) {
            drop(woken.send(Wake::Hint));
        }
    }

    fn wake_if_moved(&mut self, id: u64) {
        let SubscriptionsSetup { routing, shard, .. } = &self.setup;
        let has_moved = |open: &OpenWait| routing.table().has_moved(*shard, open.wait.query.keys());
        if self.open.get(&id).is_some_and(has_moved) {
            self.withdraw(id);
        }
    }
}

/// Sends a message to the leader on another node. Returns `None` if there is no reply.
async fn call(
    router: Arc<Router>,
    leader: NodeId,
    shard: ShardId,
    message: Message,
) -> Option<WaitReply> {
    let content = encode_message(&message);
    match router.call(leader, shard, Method::Waits, content, CALL_TIMEOUT).await {
        Ok(content) => decode_reply(&content.head).ok(),
        Err(CallError::Refused(_)) => Some(WaitReply::NotLeader(None)),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use bytes::Bytes;
    use shard_api::{Subscriber, Subscription};
    use streams::command::ReadLimits;
    use streams::query::{After, Query};

    use super::*;

    fn without_leader() -> (Subscriber, Subscriptions) {
        let router = crate::rig::router_without_peers();
        let (_here, current) = tokio::sync::watch::channel(None);
        let route = Route::new(ShardId(0), current, router.clone());
        let (subscriber, changes) = Subscriber::new();
        let routing = Arc::new(Routing::new(topology::ShardMap::new(1).unwrap()));
        let setup = SubscriptionsSetup {
            shard: ShardId(0),
            origin: Origin::default(),
            timeout: CALL_TIMEOUT,
            route,
            router,
            routing,
            changes,
        };
        (subscriber, Subscriptions::new(setup))
    }

    fn accept_all(subscriptions: &mut Subscriptions) {
        while let Ok(change) = subscriptions.setup.changes.try_recv() {
            subscriptions.accept(change);
        }
    }

    /// A ticket that was not used is handed out again, and may go to the same wait.
    #[tokio::test(start_paused = true)]
    async fn the_deadline_of_a_withdrawal_that_has_ended_does_not_fail_the_next_read() {
        let (subscriber, mut subscriptions) = without_leader();
        let mut waits = [0, 1].map(|_| subscriber.subscribe(Wait::for_hint(Query::KeysCount)));
        accept_all(&mut subscriptions);
        let hand_over = |subscriptions: &mut Subscriptions, id| {
            let ticket = subscriptions.seats.take(id);
            subscriptions.open.get_mut(&id).unwrap().ticket = ticket;
            ticket.unwrap()
        };
        let tickets = [0, 1].map(|id| hand_over(&mut subscriptions, id));
        (0..2).for_each(|id| subscriptions.withdraw(id));
        let reads = vec![(tickets[1], ReadResult::NotProposed)];
        subscriptions.wake(Woken { hinted: Vec::new(), reads });
        waits[1].resume();
        accept_all(&mut subscriptions);
        assert_eq!(hand_over(&mut subscriptions, 1), tickets[1]);

        tokio::time::sleep(CALL_TIMEOUT).await;
        assert_eq!(subscriptions.expire(), None);
        let woken = waits.map(|mut it| it.poll_woken(&mut Context::from_waker(Waker::noop())));
        assert_eq!(woken, [Poll::Ready(Wake::Read(Err(ProposeError::Unknown))), Poll::Pending]);
    }

    /// One message with all of them would be too large for the link, and break the connection every
    /// time.
    #[tokio::test]
    async fn many_large_waits_are_sent_in_several_messages() {
        let (subscriber, mut subscriptions) = without_leader();
        let streams = vec![(Bytes::from(vec![b'k'; 200 << 10]), After::Last)];
        let query = Query::Read { count: 0, limits: ReadLimits::default(), streams };
        let waits: Vec<Subscription> =
            (0..8).map(|_| subscriber.subscribe(Wait::for_hint(query.clone()))).collect();
        accept_all(&mut subscriptions);
        let waits_sent: Vec<usize> = (0..4).map(|_| subscriptions.update().add.len()).collect();
        assert_eq!(waits_sent, [3, 3, 2, 0]);
        drop(waits);
    }
}
