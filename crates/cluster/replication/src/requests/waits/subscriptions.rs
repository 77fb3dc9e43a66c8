//! Connects a node's half of the waits on one shard to its clients, the shard's leader and the clock.
//! Clients notice no change of leaders. A wait for a key that a split has taken away is woken at once,
//! and its client subscribes anew.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{NodeId, ShardId};
use futures::future::OptionFuture;
use shard_api::{Pending, ReplyRoom, ReplySender, SubscriptionChange, Wait, Wake};
use streams::Origin;
use streams::command::Command;
use streams::query::Query;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior};

use super::own_replica::{OwnWaits, Sleeper};
use crate::group::waited_keys;
use crate::peers::router::Router;
use crate::peers::router::call::{CallError, Method};
use crate::requests::gateway::calls::send_run;
use crate::requests::gateway::handle::Request;
use crate::requests::queued::Caller;
use crate::requests::route::{Change, Route};
use crate::requests::routing::Routing;
use crate::requests::waits::message::{Message, WaitReply, decode_reply, encode_message};
use crate::requests::waits::node::{Call, CallResult, NodeWaits, Sender, Setback};
use crate::requests::waits::server::{ReplyTo, WaitRequest};

/// Timeout of a call: longer than the leader holds a poll.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a replica at which readers wait must show that it keeps up with its leader.
const CHECK_REPLICA_EVERY: Duration = Duration::from_millis(300);

/// The arguments of [`Subscriptions::new`].
pub struct SubscriptionsSetup {
    pub shard: ShardId,
    pub origin: Origin,
    /// How long a client that stops waiting may wait for the outcome of its standing read.
    pub timeout: Duration,
    pub route: Route,
    pub router: Arc<Router>,
    pub routing: Arc<Routing>,
    pub changes: mpsc::UnboundedReceiver<SubscriptionChange>,
}

/// The subscriptions of this node's clients on one shard.
pub struct Subscriptions {
    setup: SubscriptionsSetup,
    waits: NodeWaits,
    /// `None` while this node has no replica.
    own: Option<OwnWaits>,
    /// The read that checks the replica. The gateway would not send it without a receiver.
    probe: Option<Pending>,
    probed_at: Instant,
    /// The channel that wakes each blocked client, by the id of its wait.
    sleepers: BTreeMap<u64, oneshot::Sender<Wake>>,
    /// Each result comes with the epoch of its call.
    result_sender: mpsc::UnboundedSender<(u64, CallResult)>,
    results: mpsc::UnboundedReceiver<(u64, CallResult)>,
}

impl Subscriptions {
    pub fn new(setup: SubscriptionsSetup) -> Self {
        let (result_sender, results) = mpsc::unbounded_channel();
        let waits = NodeWaits::new(setup.origin.incarnation.random);
        Self {
            setup,
            waits,
            own: None,
            probe: None,
            probed_at: Instant::now(),
            sleepers: BTreeMap::new(),
            result_sender,
            results,
        }
    }

    /// Runs until every subscriber is dropped or the node stops.
    pub async fn run(mut self) {
        let mut shards = self.setup.routing.count();
        let mut fence = self.setup.router.fence.changed.subscribe();
        let mut checks = tokio::time::interval(CHECK_REPLICA_EVERY);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if self.setup.route.update_target() {
                self.waits.restart();
            }
            if self.setup.route.is_shed() && !is_planted(Bug::ReaderStranded) {
                self.move_waits_to_leader();
                self.sleepers.keys().for_each(|id| self.waits.fail(*id));
            }
            if let Err(fenced) = self.setup.router.fence.check() {
                self.sleepers.keys().for_each(|id| self.waits.refuse_delivery(*id, &fenced));
            }
            self.make_calls();
            let deadline = self.waits.expire(Instant::now());
            self.wake_clients();
            let next = [self.setup.route.retry_at(), deadline].into_iter().flatten().min();
            let at = next.unwrap_or_else(Instant::now);
            let has_own_waits = self.own.as_ref().is_some_and(|own| !own.is_empty());
            tokio::select! {
                biased;
                _ = checks.tick(), if has_own_waits => self.check_replica(),
                result = self.results.recv() => {
                    let (epoch, result) = result.expect("this node's subscriptions hold a sender");
                    if epoch == self.waits.epoch() {
                        self.receive(result);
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
                    Change::RaftGroup => self.change_replica(),
                    Change::End => return,
                },
                Ok(()) = fence.changed() => {}
                Ok(()) = shards.changed() => {
                    self.move_waits_to_leader();
                    let ids: Vec<u64> = self.sleepers.keys().copied().collect();
                    ids.into_iter().for_each(|id| self.wake_if_moved(id));
                }
                Some(()) = OptionFuture::from(self.own.as_mut().map(OwnWaits::follow_replica)) => {}
                () = tokio::time::sleep_until(at), if next.is_some() => {}
            }
        }
    }

    fn accept(&mut self, change: SubscriptionChange) {
        match change {
            SubscriptionChange::Add { id, wait, woken } => match self.own_waits_for(&wait.query) {
                Some(own) => own.add(id, Sleeper { wait, woken }),
                None => self.wait_at_leader(id, wait, woken),
            },
            SubscriptionChange::Resume { id, woken } => {
                self.sleepers.insert(id, woken);
                self.waits.resume(id);
                self.wake_if_moved(id);
            }
            SubscriptionChange::Withdraw { id } => self.withdraw(id),
            SubscriptionChange::Remove { id } => {
                self.sleepers.remove(&id);
                self.waits.remove(id);
                if let Some(own) = &mut self.own {
                    own.remove(id);
                }
            }
        }
        // The next change may give the same wait another sleeper.
        self.wake_clients();
    }

    /// The waits at this node's replica, if a read can join them.
    fn own_waits_for(&mut self, query: &Query) -> Option<&mut OwnWaits> {
        let is_suited = query.is_for_followers() && !self.has_moved(query);
        self.own.as_mut().filter(|own| is_suited && own.confirmation().is_some())
    }

    fn wait_at_leader(&mut self, id: u64, wait: Wait, woken: oneshot::Sender<Wake>) {
        if wait.query.named_jobs().is_some() {
            return drop(woken.send(Wake::Hint));
        }
        self.sleepers.insert(id, woken);
        self.waits.add(id, wait);
        self.wake_if_moved(id);
    }

    fn move_waits_to_leader(&mut self) {
        for (id, sleeper) in self.own.as_mut().map(OwnWaits::take_all).unwrap_or_default() {
            self.wait_at_leader(id, sleeper.wait, sleeper.woken);
        }
    }

    fn change_replica(&mut self) {
        self.move_waits_to_leader();
        self.waits.restart();
        self.own = self.setup.route.replica().map(|it| OwnWaits::new(it.group.clone()));
    }

    /// Keeps readers from waiting at a replica that has fallen behind. Such a replica loses its confirmation at the
    /// next barrier, so this passes one if no client has done so lately. That read also tells the leader which keys
    /// the readers wait for, so it is repeated before the leader forgets them.
    fn check_replica(&mut self) {
        let Some((own, confirmation)) =
            self.own.as_ref().and_then(|own| Some((own, own.confirmation()?)))
        else {
            return self.move_waits_to_leader();
        };
        let is_due = confirmation.at.elapsed() >= CHECK_REPLICA_EVERY
            || self.probed_at.elapsed() >= waited_keys::NAMED_EVERY;
        if self.setup.route.here().is_none() && is_due {
            self.probed_at = Instant::now();
            let (answer, probe) = ReplySender::new(ReplyRoom::default());
            let query = Query::LastIds { keys: waited_keys::to_name(own.keys()) };
            let read = Request::Read { query, caller: Caller::current(), answer };
            self.setup.routing.table().send(self.setup.shard, read);
            self.probe = Some(probe);
        }
    }

    fn has_moved(&self, query: &Query) -> bool {
        self.setup.routing.table().has_moved(self.setup.shard, query.keys())
    }

    fn withdraw(&mut self, id: u64) {
        self.waits.withdraw(id, Instant::now() + self.setup.timeout);
    }

    fn wake_if_moved(&mut self, id: u64) {
        if self.waits.query(id).is_some_and(|query| self.has_moved(query)) {
            self.withdraw(id);
        }
    }

    fn wake_clients(&mut self) {
        for (id, wake) in self.waits.take_woken() {
            if let Some(sleeper) = self.sleepers.remove(&id) {
                drop(sleeper.send(wake));
            }
        }
    }

    fn receive(&mut self, result: CallResult) {
        let Err(setback) = self.waits.receive(result) else { return };
        if let Setback::NotLeader(leader) = setback {
            self.setup.route.refused(leader);
        }
        self.waits.restart();
        self.setup.route.pause();
    }

    fn make_calls(&mut self) {
        let SubscriptionsSetup { route, router, routing, shard, origin, .. } = &self.setup;
        let Some(target) = route.target() else { return };
        let splits = routing.table().map.splits_of(*shard);
        let epoch = self.waits.epoch();
        for call in self.waits.take_calls(Sender { origin: *origin, splits }) {
            match call {
                Call::Message(message) => self.send(epoch, target, message),
                Call::Void(ticket, run) => {
                    let bytes = Command::Void.approximate_bytes();
                    let outcome = send_run(route.here(), router, target, *shard, run, bytes);
                    self.spawn_call(epoch, async move { CallResult::Void(ticket, outcome.await) });
                }
            }
        }
    }

    fn send(&self, epoch: u64, target: NodeId, message: Message) {
        let result = match message {
            Message::Update(_) => CallResult::Update,
            Message::Poll { .. } => CallResult::Poll,
        };
        if let Some(here) = self.setup.route.here() {
            let (answer, answered) = oneshot::channel();
            let request = WaitRequest { from: target, message, answer: ReplyTo::ThisNode(answer) };
            drop(here.waits.send(request));
            self.spawn_call(epoch, async move { result(answered.await.ok()) });
        } else {
            let answered = call(self.setup.router.clone(), target, self.setup.shard, message);
            self.spawn_call(epoch, async move { result(answered.await) });
        }
    }

    fn spawn_call(&self, epoch: u64, call: impl Future<Output = CallResult> + Send + 'static) {
        let results = self.result_sender.clone();
        shard_api::tasks::spawn(async move { drop(results.send((epoch, call.await))) });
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
