//! Keeps a shard's waits at its leader. It tells each node which of its clients to wake, and passes
//! standing reads to the proposer. What a reader receives is not decided here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::NodeId;
use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use replica::machine::Broken;
use replica::machine::data::Data;
use streams::CommandRun;
use streams::command::{Command, Step};
use streams::event::Event;
use streams::query::Query;
use streams::reply::Reply;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::group::shard::RaftGroup;
use crate::peers::clock::LeaderClock;
use crate::peers::router::Router;
use crate::peers::router::call::Responder;
use crate::requests::queued::{QueuedRun, RequestError, RunOutcome};
use crate::requests::waits::message::{
    Message, ReadResult, Update, WaitReply, Woken, encode_reply,
};
use crate::requests::waits::registry::{Registry, WaitId};
use crate::requests::waits::seats::Ticket;

/// The replies that one poll carries, so that it arrives in time over the slowest line. The node
/// asks for any other by voiding its ticket.
const CARRIED_BYTES_MAX: usize = 256 << 10;

/// How long a poll is held while there is no reader to wake.
const POLL_KEPT: Duration = Duration::from_secs(1);

/// How long a node's waits are kept without a message from it. Longer than a poll, its transit and
/// a few retries.
const SESSION_KEPT: Duration = Duration::from_secs(4);

/// The readers of a node are passed over once it has sent nothing for this long. Even a node without
/// replicas renews its poll sooner.
const SILENT_MAX: Duration = Duration::from_millis(1500);

/// How often to look for readers that can claim a stream entry by now, and for expired polls and
/// sessions.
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

/// The state of a node that has waits here.
struct WaitingNode {
    epoch: u64,
    poll: Option<(ReplyTo, Instant)>,
    woken: Woken,
    /// The size of the replies in `woken`.
    carried_bytes: usize,
    last_message: Instant,
    /// The connection of that message. A newer connection may come from a restarted process.
    connection: Connection,
}

/// How a node is reached.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Connection {
    ThisNode,
    Since(Duration),
    Lost,
}

/// A standing read that the proposer has received.
struct ProposedRead {
    id: WaitId,
    epoch: u64,
    ticket: Ticket,
}

/// The waits on a shard, and the nodes that they belong to.
struct Waits {
    group: RaftGroup,
    clock: Arc<LeaderClock>,
    router: Arc<Router>,
    registry: Registry,
    sessions: BTreeMap<NodeId, WaitingNode>,
    /// The reads that have not been proposed. Each belongs to the current session of its node.
    standing: BTreeMap<WaitId, (Ticket, CommandRun)>,
    wants_events: Arc<AtomicBool>,
    outcomes: mpsc::UnboundedSender<(ProposedRead, RunOutcome)>,
}

/// Lets the proposer add standing reads to a log entry. Its lock is taken before the replica's.
#[derive(Clone)]
pub struct StandingReads(Arc<Mutex<Waits>>);

impl StandingReads {
    /// The reads for which these runs append entries. They must be proposed behind the runs.
    pub(crate) fn behind(&self, runs: &[QueuedRun]) -> Vec<QueuedRun> {
        let mut waits = self.0.lock();
        if waits.standing.is_empty() {
            return Vec::new();
        }
        let mut appended = BTreeMap::new();
        let commands = runs.iter().flat_map(|one| &one.run.commands);
        commands.for_each(|command| count_appends(command, &mut appended));
        waits.note_absent();
        waits.expect_entries(&appended);
        waits.wake()
    }
}

/// Adds the entries that a command appends, if it succeeds, to the counts by key. Readers of entries
/// that are not counted are woken when those are applied.
fn count_appends<'a>(command: &'a Command, counts: &mut BTreeMap<&'a Bytes, u64>) {
    if let Some((key, count)) = command.appends() {
        *counts.entry(key).or_default() += count;
    }
    let Command::Transaction(transaction) = command else { return };
    for step in &transaction.steps {
        if let Step::Command(command) = step {
            count_appends(command, counts);
        }
    }
}

/// Lets a standing read take at most so many entries.
fn limit_to(read: &mut Command, count: u64) {
    match read {
        Command::ReadGroup(read) => read.count = count,
        Command::Fetch(fetch) => fetch.entries_max = count,
        _ => {}
    }
}

/// The task that keeps the waits on a shard.
pub struct WaitServer {
    waits: Arc<Mutex<Waits>>,
    outcomes: mpsc::UnboundedReceiver<(ProposedRead, RunOutcome)>,
}

impl WaitServer {
    pub fn new(group: RaftGroup, clock: Arc<LeaderClock>, router: Arc<Router>) -> Self {
        let (outcome_sender, outcomes) = mpsc::unbounded_channel();
        let waits = Waits {
            group,
            clock,
            router,
            registry: Registry::default(),
            sessions: BTreeMap::new(),
            standing: BTreeMap::new(),
            wants_events: Arc::default(),
            outcomes: outcome_sender,
        };
        Self { waits: Arc::new(Mutex::new(waits)), outcomes }
    }

    pub fn standing_reads(&self) -> StandingReads {
        StandingReads(self.waits.clone())
    }

    /// Runs until the group of a data shard ends on this node.
    pub async fn run(
        mut self,
        mut requests: mpsc::UnboundedReceiver<WaitRequest>,
        proposer: mpsc::UnboundedSender<QueuedRun>,
    ) {
        let waits = self.waits;
        let group = waits.lock().group.clone();
        let wanted = waits.lock().wants_events.clone();
        let mut events = group.replica.with(|data: &mut Data| data.events_while(wanted));
        let mut server = group.raft.server_metrics();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let busy = !waits.lock().sessions.is_empty();
            tokio::select! {
                biased;
                _ = tick.tick(), if busy => waits.lock().tick(),
                Some(events) = events.next() => waits.lock().wake_for_changes(&events),
                Some((read, outcome)) = self.outcomes.recv() => waits.lock().finish(&read, outcome),
                one = requests.recv() => {
                    let Some(one) = one else { return };
                    waits.lock().answer(one);
                }
                changed = server.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    drop(server.borrow_and_update());
                    waits.lock().leave_unless_leading();
                }
            }
            waits.lock().wake().into_iter().for_each(|read| drop(proposer.send(read)));
        }
    }
}

impl Waits {
    fn answer(&mut self, request: WaitRequest) {
        if !self.group.leads() {
            return request.answer.send(WaitReply::NotLeader(self.group.leader()));
        }
        match request.message {
            Message::Update(update) => {
                let answered = self.update(request.from, update);
                self.note_absent();
                request.answer.send(answered);
            }
            Message::Poll { epoch } => match self.session(request.from, epoch) {
                Some(session) => {
                    if let Some((older, _)) = session.poll.take() {
                        older.send(WaitReply::Woken(Woken::default()));
                    }
                    session.poll = Some((request.answer, Instant::now()));
                }
                None => request.answer.send(WaitReply::Unknown),
            },
        }
    }

    fn update(&mut self, from: NodeId, update: Update) -> WaitReply {
        if update.first {
            self.forget(from);
            let session = WaitingNode {
                epoch: update.epoch,
                poll: None,
                woken: Woken::default(),
                carried_bytes: 0,
                last_message: Instant::now(),
                connection: self.connection_of(from),
            };
            self.sessions.insert(from, session);
            self.wants_events.store(true, Ordering::SeqCst);
        }
        if self.session(from, update.epoch).is_none() {
            return WaitReply::Unknown;
        }
        for id in &update.done {
            if let Some((ticket, _)) = self.standing.remove(&(from, *id)) {
                self.report(from, ticket, ReadResult::NotProposed);
            }
        }
        for (id, run) in update.standing {
            if let Some(ticket) = Ticket::of(&run).filter(|_| run.origin.node == from) {
                self.standing.insert((from, id), (ticket, run));
            }
        }
        let registry = &mut self.registry;
        // Holds the lock on the state, so that nothing is applied between the check of a read and
        // the start of its wait.
        let updated = self.group.replica.with::<Data, Result<(), Broken>>(|data| {
            // An evicted stream wakes all readers of its groups, who would wait and wake again.
            let again = update.again.iter().filter_map(|id| registry.query((from, *id)));
            for query in again.chain(update.add.iter().map(|(_, query)| query)) {
                if let Query::WouldDeliver(read) = query {
                    data.load_streams(read)?;
                }
            }
            let state = data.state();
            update.done.iter().for_each(|id| registry.remove(state, (from, *id)));
            update.again.iter().for_each(|id| registry.resume(state, (from, *id)));
            for (id, query) in update.add {
                registry.add(state, (from, id), query);
            }
            Ok(())
        });
        if let Err(broken) = updated {
            drop(self.group.replica.break_with(&broken));
            return WaitReply::NotLeader(None);
        }
        WaitReply::Woken(Woken::default())
    }

    /// The session of a node, if it has this epoch. Also renews the session.
    fn session(&mut self, node: NodeId, epoch: u64) -> Option<&mut WaitingNode> {
        let connection = self.connection_of(node);
        let session = self.sessions.get_mut(&node).filter(|session| session.epoch == epoch)?;
        session.connection = connection;
        session.last_message = Instant::now();
        Some(session)
    }

    fn wake_for_changes(&mut self, events: &[Event]) {
        if self.registry.is_empty() {
            return;
        }
        self.note_absent();
        let keys: BTreeSet<&Bytes> = events.iter().map(Event::key).collect();
        let registry = &mut self.registry;
        self.group.replica.with::<Data, _>(|data| {
            keys.iter().for_each(|key| registry.key_changed(data.state(), key));
        });
    }

    fn expect_entries(&mut self, appended: &BTreeMap<&Bytes, u64>) {
        let Self { group, registry, standing, .. } = self;
        group.replica.with::<Data, _>(|data| {
            for (key, count) in appended {
                let stands = |id| standing.contains_key(&id);
                for (id, share) in registry.expect_entries(data.state(), key, *count, stands) {
                    let reads =
                        standing.get_mut(&id).into_iter().flat_map(|(_, run)| &mut run.commands);
                    reads.for_each(|read| limit_to(read, share));
                }
            }
        });
    }

    /// Answers the polls of nodes that have readers to wake. Returns the standing reads to propose.
    fn wake(&mut self) -> Vec<QueuedRun> {
        let mut reads = Vec::new();
        for (node, id) in self.registry.take_woken() {
            let is_reachable = self.is_reachable(node);
            let Some(session) = self.sessions.get_mut(&node) else { continue };
            match self.standing.remove(&(node, id)) {
                None => session.woken.hinted.push(id),
                Some((ticket, run)) if is_reachable => {
                    let read = ProposedRead { id: (node, id), epoch: session.epoch, ticket };
                    reads.push(self.queue(read, run));
                }
                // Its client may be gone with the node.
                Some((ticket, _)) => self.report(node, ticket, ReadResult::NotProposed),
            }
        }
        for session in self.sessions.values_mut().filter(|session| !session.woken.is_empty()) {
            if let Some((answer, _)) = session.poll.take() {
                session.carried_bytes = 0;
                answer.send(WaitReply::Woken(std::mem::take(&mut session.woken)));
            }
        }
        reads
    }

    /// Has the registry pass over the readers of the nodes that are not reachable.
    fn note_absent(&mut self) {
        let absent =
            self.sessions.keys().copied().filter(|node| !self.is_reachable(*node)).collect();
        if *self.registry.absent() != absent {
            let registry = &mut self.registry;
            self.group.replica.with::<Data, _>(|data| registry.set_absent(data.state(), absent));
        }
    }

    /// Whether the process that has sent a node's waits is connected, and was heard lately.
    fn is_reachable(&self, node: NodeId) -> bool {
        match self.connection_of(node) {
            Connection::ThisNode => true,
            Connection::Lost => false,
            connection @ Connection::Since(_) => {
                self.sessions.get(&node).is_some_and(|session| session.connection == connection)
                    && self.router.unheard_for(node) < SILENT_MAX
            }
        }
    }

    fn connection_of(&self, node: NodeId) -> Connection {
        if node == self.router.me().node {
            return Connection::ThisNode;
        }
        let peer = self.router.peer(node);
        if peer.connected { Connection::Since(peer.connected_at) } else { Connection::Lost }
    }

    /// A run for the proposer, whose outcome comes to [`Waits::finish`].
    fn queue(&self, read: ProposedRead, run: CommandRun) -> QueuedRun {
        let (answer, outcome) = oneshot::channel();
        let outcomes = self.outcomes.clone();
        shard_api::tasks::spawn(async move {
            let outcome = outcome.await.unwrap_or(Err(RequestError::OutcomeUnknown));
            drop(outcomes.send((read, outcome)));
        });
        let bytes = run.commands.iter().map(Command::approximate_bytes).sum();
        QueuedRun { run, bytes, answer }
    }

    /// Passes the outcome of a standing read to its node.
    fn finish(&mut self, read: &ProposedRead, outcome: RunOutcome) {
        let (node, _) = read.id;
        let session = self.sessions.get_mut(&node).filter(|session| session.epoch == read.epoch);
        let Some(session) = session else { return };
        let reply = outcome.ok().and_then(|mut replies| replies.pop());
        let bytes = session.carried_bytes + reply.as_ref().map_or(0, Reply::approximate_bytes);
        let Some(reply) = reply.filter(|_| bytes <= CARRIED_BYTES_MAX) else {
            return self.report(node, read.ticket, ReadResult::Unknown);
        };
        session.carried_bytes = bytes;
        if reply != Reply::Nil {
            let registry = &mut self.registry;
            self.group.replica.with::<Data, _>(|data| registry.remove(data.state(), read.id));
        }
        self.report(node, read.ticket, ReadResult::Applied(reply));
    }

    fn report(&mut self, node: NodeId, ticket: Ticket, result: ReadResult) {
        if let Some(session) = self.sessions.get_mut(&node) {
            session.woken.reads.push((ticket, result));
        }
    }

    fn forget(&mut self, node: NodeId) {
        if self.sessions.remove(&node).is_some() {
            self.standing.retain(|(of, _), _| *of != node);
            let registry = &mut self.registry;
            self.group.replica.with::<Data, _>(|data| registry.remove_node(data.state(), node));
        }
    }

    /// Drops all waits if this node no longer leads, and refers the nodes to the new leader.
    fn leave_unless_leading(&mut self) {
        if self.sessions.is_empty() || self.group.leads() {
            return;
        }
        self.wants_events.store(false, Ordering::SeqCst);
        self.registry = Registry::default();
        self.standing.clear();
        let leader = self.group.leader();
        for (_, session) in std::mem::take(&mut self.sessions) {
            if let Some((answer, _)) = session.poll {
                answer.send(WaitReply::NotLeader(leader));
            }
        }
    }

    fn tick(&mut self) {
        self.note_absent();
        let registry = &mut self.registry;
        let now_ms = self.clock.stamp().now_ms;
        self.group.replica.with::<Data, _>(|data| registry.time_passed(data.state(), now_ms));
        let is_gone = |session: &WaitingNode| session.last_message.elapsed() > SESSION_KEPT;
        let gone: Vec<NodeId> =
            self.sessions.iter().filter(|(_, one)| is_gone(one)).map(|(node, _)| *node).collect();
        gone.into_iter().for_each(|node| self.forget(node));
        for session in self.sessions.values_mut() {
            if let Some((answer, _)) = session.poll.take_if(|(_, at)| at.elapsed() > POLL_KEPT) {
                answer.send(WaitReply::Woken(Woken::default()));
            }
        }
        if self.sessions.is_empty() {
            self.wants_events.store(false, Ordering::SeqCst);
        }
    }
}
