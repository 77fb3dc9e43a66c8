//! Connects the leader's half of the waits to the replica, the peers and the clock. The proposer
//! drives it, and proposes the standing reads that it returns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::NodeId;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use replica::machine::Broken;
use replica::machine::data::{Data, EventReceiver};
use streams::CommandRun;
use streams::command::Command;
use streams::reply::{Entry, Reply};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, Interval, MissedTickBehavior};

use crate::group::role::RoleChanges;
use crate::group::typed::DataGroup;
use crate::peers::clock::LeaderClock;
use crate::peers::router::Router;
use crate::peers::router::call::Responder;
use crate::requests::queued::QueuedRun;
use crate::requests::waits::leader::{
    Action, Connection, Input, LeaderWaits, ProposedRead, STANDING_REPLY_BYTES_MAX, View,
    count_appends,
};
use crate::requests::waits::message::{Message, WaitReply, encode_reply};

/// The leader skips a node's blocked readers once that node has sent nothing for this long. Even a node without
/// replicas renews its poll sooner.
const SILENT_MAX: Duration = Duration::from_millis(1500);

/// How often to look for readers that can claim a stream entry by now, and for expired polls and
/// silent nodes.
const TICK: Duration = Duration::from_millis(100);

/// Where to send the reply: to this node or to another one.
pub enum ReplyTo {
    ThisNode(oneshot::Sender<WaitReply>),
    Peer(Responder),
}

impl ReplyTo {
    fn send(self, answered: WaitReply) {
        match self {
            Self::ThisNode(answer) => drop(answer.send(answered)),
            Self::Peer(answer) => answer.send(encode_reply(&answered)),
        }
    }
}

/// A message from a node about its waits.
pub struct WaitRequest {
    pub from: NodeId,
    pub message: Message,
    pub answer: ReplyTo,
}

/// Keeps the waits of all readers that are blocked on a shard, while this node leads the shard.
pub struct WaitServer {
    waits: LeaderWaits<ReplyTo>,
    group: DataGroup,
    clock: Arc<LeaderClock>,
    router: Arc<Router>,
    requests: mpsc::UnboundedReceiver<WaitRequest>,
    events: EventReceiver,
    wants_events: Arc<AtomicBool>,
    proposed: FuturesUnordered<BoxFuture<'static, (ProposedRead, Option<Reply<Entry>>)>>,
    role: RoleChanges,
    tick: Interval,
}

impl WaitServer {
    pub fn new(
        group: DataGroup,
        clock: Arc<LeaderClock>,
        router: Arc<Router>,
        requests: mpsc::UnboundedReceiver<WaitRequest>,
    ) -> Self {
        let wants_events = Arc::new(AtomicBool::new(false));
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            waits: LeaderWaits::new(),
            events: group.replica.with(|data| data.events_while(wants_events.clone())),
            wants_events,
            role: group.role_changes(),
            group,
            clock,
            router,
            requests,
            proposed: FuturesUnordered::new(),
            tick,
        }
    }

    /// Handles the next input, and returns the standing reads that it makes due. `None` once the group
    /// has ended on this node. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Option<Vec<QueuedRun>> {
        let alarm =
            self.waits.next_alarm_ms().map(|ms| ms.saturating_sub(self.clock.stamp().now_ms));
        // Even a sleep of no time is pending at first, so steady requests would keep it from ending.
        if alarm == Some(0) {
            return Some(self.step(Input::Alarm));
        }
        let alarm =
            OptionFuture::from(alarm.map(|ms| tokio::time::sleep(Duration::from_millis(ms))));
        Some(tokio::select! {
            biased;
            _ = self.tick.tick(), if !self.waits.is_idle() => self.step(Input::Tick),
            Some(()) = alarm => Vec::new(),
            Some(events) = self.events.next() => self.step(Input::Applied(&events)),
            Some((read, reply)) = self.proposed.next() => self.step(Input::Finished(read, reply)),
            request = self.requests.recv() => self.receive(request?),
            changed = self.role.changed() => {
                changed.ok()?;
                if self.group.leads() { Vec::new() } else { self.step(Input::Deposed(self.group.leader())) }
            }
        })
    }

    /// Returns the standing reads that wait for the stream entries which `runs` append. The reads must
    /// be proposed after the runs.
    pub(crate) fn reads_behind(&mut self, runs: &[QueuedRun]) -> Vec<QueuedRun> {
        // After a large append, only the applied state tells how large the replies are.
        let is_large =
            || runs.iter().map(|one| one.bytes).sum::<usize>() > STANDING_REPLY_BYTES_MAX;
        if !self.waits.has_standing_reads() || is_large() {
            return Vec::new();
        }
        let mut counts = BTreeMap::new();
        let commands = runs.iter().flat_map(|one| &one.run.commands);
        commands.for_each(|command| count_appends(command, &mut counts));
        self.step(Input::Appending(&counts))
    }

    fn receive(&mut self, request: WaitRequest) -> Vec<QueuedRun> {
        let WaitRequest { from, message, answer } = request;
        if !self.group.leads() {
            answer.send(WaitReply::NotLeader(self.group.leader()));
            return Vec::new();
        }
        let replica = self.group.replica.clone();
        let mut broken = None;
        let actions = replica.with(|data| {
            broken = self.load_streams(data, from, &message).err();
            if broken.is_some() {
                return vec![Action::Reply(answer, WaitReply::NotLeader(None))];
            }
            self.step_with(data, Input::Message { from, message, reply_to: answer })
        });
        broken.iter().for_each(|broken| drop(replica.break_with(broken)));
        self.perform(actions)
    }

    /// Loads the evicted streams that the group reads of an update name. An evicted stream wakes all readers
    /// of its groups, so they would otherwise wait and wake again and again.
    fn load_streams(&self, data: &mut Data, from: NodeId, message: &Message) -> Result<(), Broken> {
        let Message::Update(update) = message else { return Ok(()) };
        self.waits.group_reads(from, update).try_for_each(|read| data.load_streams(read))
    }

    fn step(&mut self, input: Input<'_, ReplyTo>) -> Vec<QueuedRun> {
        let actions = self.group.replica.clone().with(|data| self.step_with(data, input));
        self.perform(actions)
    }

    /// Passes `input` to `waits`, and returns the resulting actions. The caller holds the replica's lock, so no
    /// event is missed between the check of a read and the start of its wait.
    fn step_with(&mut self, data: &Data, input: Input<'_, ReplyTo>) -> Vec<Action<ReplyTo>> {
        let connection_of = &|node| connection_of(&self.router, node);
        let view = View {
            state: data.state(),
            now: Instant::now(),
            stamp: self.clock.stamp(),
            connection_of,
        };
        let actions = self.waits.step(&view, input);
        self.wants_events.store(!self.waits.is_idle(), Ordering::SeqCst);
        actions
    }

    /// Sends the replies, and returns the reads to propose.
    fn perform(&mut self, actions: Vec<Action<ReplyTo>>) -> Vec<QueuedRun> {
        let mut reads = Vec::new();
        for action in actions {
            match action {
                Action::Reply(to, reply) => to.send(reply),
                Action::Propose(read, run) => reads.push(self.queue(read, run)),
            }
        }
        reads
    }

    fn queue(&mut self, read: ProposedRead, run: CommandRun) -> QueuedRun {
        let (answer, outcome) = oneshot::channel();
        let bytes = run.commands.iter().map(Command::approximate_bytes).sum();
        let queued = QueuedRun { run, bytes, answer };
        let reply = async move { outcome.await.ok()?.ok()?.pop()?.given() };
        self.proposed.push(reply.map(|reply| (read, reply)).boxed());
        queued
    }
}

fn connection_of(router: &Router, node: NodeId) -> Connection {
    if node == router.me().node {
        return Connection { since: Duration::ZERO, is_alive: true };
    }
    let peer = router.peer(node);
    let is_alive = peer.connected && router.unheard_for(node) < SILENT_MAX;
    Connection { since: peer.connected_at, is_alive }
}
