//! Shards without Raft, for the tests of the ports. Each request is applied to a real state machine at
//! once, unless the test holds it back or scripts its reply.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use base::{Clock, ClusterId, Format, ManualClock, NodeId, ShardId};
use parking_lot::Mutex;
use shard_api::defaults::{self, DefaultsChange, DefaultsError, PendingDefaults};
use shard_api::health::Shedding;
use shard_api::problem::Diagnosis;
use shard_api::settings::Settings;
use shard_api::{
    Bus, ClientMemory, ClusterView, NO_REPLY_MEMORY, NodeStatus, Outcome, Pending, Pipeline,
    ProposeError, ReplicaCount, ReplyKind, ReplyRoom, ReplySender, Shards, StopDelays,
    Subscription, Wait,
};
use streams::command::{Command, ShardCommand, Stamp};
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use streams::reply::Reply;
use streams::{Budgets, NoBlocks, ReadSize, Rules, State};
use tokio::sync::watch;
use tokio::time::Instant;
use topology::{Meta, MetaCommand, ShardMap};

use crate::waits::Waits;

mod members;
pub mod sample;
mod waits;

/// What a shard is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Write(Command),
    Read(Query),
}

/// How often the shards were used.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub writes: usize,
    pub reads: usize,
    /// The reads from this node's own replicas.
    pub local_reads: usize,
    pub subscriptions: usize,
    pub status_reads: usize,
}

/// All shards of a cluster, as node 1 sees them.
pub struct FakeShards {
    map: ShardMap,
    placement: Option<fn(&[u8]) -> ShardId>,
    clock: Arc<ManualClock>,
    bus: Bus,
    stop_delays: StopDelays,
    pub shedding: watch::Sender<Shedding>,
    client_memory: ClientMemory,
    counts: watch::Sender<Counts>,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    shards: Vec<(State, Waits)>,
    meta: Meta,
    status: NodeStatus,
    replacements: Vec<(NodeId, shard_api::Member)>,
    /// Whether commands change only a copy of the state.
    is_frozen: bool,
    /// The requests that are held back; `None` while requests are answered at once.
    held: Option<VecDeque<(ShardId, Request, ReplySender)>>,
    /// The replies to the next requests, whatever those are.
    script: VecDeque<Outcome>,
    failure: Option<ProposeError>,
    /// The requests since [`FakeShards::record`].
    recorded: Option<Vec<Request>>,
}

fn empty_state(rules: Rules) -> State {
    let mut state = State::new();
    state.adopt_rules(rules);
    state
}

impl FakeShards {
    pub fn new(count: u16, clock: Arc<ManualClock>) -> Self {
        let shards = (0..count).map(|_| (empty_state(Rules::NEWEST), Waits::new())).collect();
        let status = NodeStatus {
            cluster: ClusterId(7),
            node: NodeId(1),
            ready: true,
            format: Format::NEWEST,
            ..NodeStatus::default()
        };
        Self {
            map: ShardMap::new(count).expect("the number of shards is allowed"),
            placement: None,
            clock,
            stop_delays: StopDelays::default(),
            shedding: watch::Sender::default(),
            bus: Bus::alone(),
            client_memory: ClientMemory::new(u64::MAX),
            counts: watch::Sender::default(),
            inner: Mutex::new(Inner { shards, status, ..Inner::default() }),
        }
    }

    /// Finds the shard of a key by this function, not by its slot.
    pub fn with_placement(self, placement: fn(&[u8]) -> ShardId) -> Self {
        Self { placement: Some(placement), ..self }
    }

    pub fn with_memory(self, node_memory_bytes: u64) -> Self {
        Self { client_memory: ClientMemory::new(node_memory_bytes), ..self }
    }

    /// Replaces the shards by empty ones with these rules and limits.
    pub fn use_rules(&self, rules: Rules, budgets: Budgets) {
        for (state, _) in &mut self.inner.lock().shards {
            *state = empty_state(rules).with_budgets(budgets);
        }
    }

    /// Changes the status that the shards report, and with it their format.
    pub fn update_status<T>(&self, change: impl FnOnce(&mut NodeStatus) -> T) -> T {
        change(&mut self.inner.lock().status)
    }

    /// Applies a command at once. It is neither counted nor recorded.
    pub fn apply(&self, command: &Command) -> Outcome {
        let shard = command.keys().next().map_or(ShardId(0), |key| self.shard_of(key));
        self.run(&mut self.inner.lock(), shard, &Request::Write(command.clone()))
    }

    /// Sets the reply to the next request that has none yet. That request is not applied.
    pub fn script(&self, outcome: Outcome) {
        self.inner.lock().script.push_back(outcome);
    }

    /// Makes every request fail with this error; `None` ends that.
    pub fn fail(&self, error: Option<ProposeError>) {
        self.inner.lock().failure = error;
    }

    /// Keeps the requests from now on.
    pub fn record(&self) {
        self.inner.lock().recorded = Some(Vec::new());
    }

    pub fn recorded(&self) -> Vec<Request> {
        self.inner.lock().recorded.clone().expect("requests are recorded")
    }

    pub fn counts(&self) -> Counts {
        *self.counts.borrow()
    }

    pub async fn wait_for(&self, is_reached: impl FnMut(&Counts) -> bool) {
        drop(self.counts.subscribe().wait_for(is_reached).await);
    }

    /// The number of blocked reads.
    pub fn blocked_count(&self) -> usize {
        let count = |(state, waits): &mut (State, Waits)| {
            waits.wake(state);
            waits.open.len()
        };
        self.inner.lock().shards.iter_mut().map(count).sum()
    }

    /// Holds back all requests from now on.
    pub fn hold(&self) {
        self.inner.lock().held = Some(VecDeque::new());
    }

    pub fn held_count(&self) -> usize {
        self.inner.lock().held.as_ref().map_or(0, VecDeque::len)
    }

    /// Answers the oldest request that is held back.
    pub fn answer_first_held(&self) {
        let inner = &mut *self.inner.lock();
        let first = inner.held.as_mut().and_then(VecDeque::pop_front);
        let (shard, request, answer) = first.expect("a request is held back");
        send_if_admitted(answer, self.answer(inner, shard, &request));
    }

    /// Answers the requests that are held back, oldest first. Later ones are held back, too.
    pub fn answer_held(&self) {
        self.answer_all(Some(VecDeque::new()));
    }

    /// Answers the requests that are held back, oldest first, and later ones at once.
    pub fn release(&self) {
        self.answer_all(None);
    }

    /// Applies the requests that are held back in their order, and answers the newest first. Later ones are
    /// answered at once.
    pub fn release_newest_first(&self) {
        let inner = &mut *self.inner.lock();
        let held = inner.held.take().unwrap_or_default().into_iter();
        let applied = Vec::from_iter(
            held.map(|(shard, request, answer)| (answer, self.answer(inner, shard, &request))),
        );
        applied.into_iter().rev().for_each(|(answer, outcome)| answer.send(outcome));
    }

    /// Gives an outcome to the only request that is held back at a shard, and returns that request.
    pub fn answer_held_with(&self, shard: ShardId, outcome: Outcome) -> Request {
        let mut inner = self.inner.lock();
        let held = inner.held.as_mut().expect("requests are held back");
        let places = Vec::from_iter((0..held.len()).filter(|at| held[*at].0 == shard));
        assert_eq!(places.len(), 1, "shard {shard} must have one pending request");
        let (_, request, answer) = held.remove(places[0]).expect("it was found");
        answer.send(outcome);
        request
    }

    fn answer_all(&self, then: Option<VecDeque<(ShardId, Request, ReplySender)>>) {
        let inner = &mut *self.inner.lock();
        for (shard, request, answer) in std::mem::replace(&mut inner.held, then).unwrap_or_default()
        {
            send_if_admitted(answer, self.answer(inner, shard, &request));
        }
    }

    fn call(&self, shard: ShardId, request: Request, kind: Option<ReplyKind>) -> Pending {
        let room = kind.map(|kind| ReplyRoom::new(&self.client_memory, kind));
        let (answer, pending) = ReplySender::new(room.unwrap_or_default());
        let count: fn(&mut Counts) = match &request {
            Request::Write(_) => |counts| counts.writes += 1,
            Request::Read(_) => |counts| counts.reads += 1,
        };
        let inner = &mut *self.inner.lock();
        inner.recorded.iter_mut().for_each(|all| all.push(request.clone()));
        match &mut inner.held {
            Some(held) => held.push_back((shard, request, answer)),
            None => send_if_admitted(answer, self.answer(inner, shard, &request)),
        }
        self.counts.send_modify(count);
        pending
    }

    fn answer(&self, inner: &mut Inner, shard: ShardId, request: &Request) -> Outcome {
        let scripted = inner.failure.clone().map(Err).or_else(|| inner.script.pop_front());
        scripted.unwrap_or_else(|| self.run(inner, shard, request))
    }

    fn run(&self, inner: &mut Inner, shard: ShardId, request: &Request) -> Outcome {
        let stamp = Stamp { now_ms: self.clock.wall_ms() };
        let (state, waits) = &mut inner.shards[usize::from(shard.0)];
        let mut copy =
            (inner.is_frozen && matches!(request, Request::Write(_))).then(|| state.clone());
        let changed = copy.as_mut().unwrap_or(state);
        let reply = match request {
            Request::Write(command) => {
                check_encoding(command);
                let dialect = &dialect::RedisDialect;
                let mut applied = changed
                    .apply_with(Some(dialect), None, &NoBlocks, stamp, command)
                    .expect("no fault");
                self.bus.deliver_events(&applied.events);
                for message in changed.take_messages(&mut applied.reply).unwrap_or_default() {
                    self.bus.publish(&message.into());
                }
                applied.reply
            }
            Request::Read(query) => {
                assert_eq!(Query::decode(&query.encode()).as_ref(), Ok(query), "{RESTORED}");
                if let (Query::WouldDeliver(read), false) = (query, inner.is_frozen) {
                    changed.note_seen(read, stamp);
                }
                changed.answer(&NoBlocks, stamp, query).expect("no fault")
            }
        };
        let reply = changed.resolve(&NoBlocks, reply).expect("no fault");
        waits.wake(state);
        Ok(reply)
    }

    fn apply_defaults(&self, change: &DefaultsChange) -> Result<bool, DefaultsError> {
        let inner = &mut *self.inner.lock();
        let mut meta = inner.meta.clone();
        let had_defaults = meta.defaults().by_prefix.contains_key(&change.prefix()[..]);
        meta.apply(change.command(meta.defaults())?);
        let set = Request::Write(Command::Shard(ShardCommand::SetDefaults(defaults::of(
            meta.defaults(),
        ))));
        if !inner.is_frozen {
            inner.meta = meta;
        }
        for shard in self.map.shards() {
            self.answer(inner, shard, &set)?;
        }
        Ok(had_defaults)
    }
}

const RESTORED: &str = "decoding must restore what was encoded";

/// Panics unless a command survives its encoding.
pub fn check_encoding(command: &Command) {
    assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(command), "{RESTORED}");
}

impl ClusterView for FakeShards {
    fn shard_of(&self, key: &[u8]) -> ShardId {
        self.placement.map_or_else(|| self.map.shard_of(key), |placement| placement(key))
    }

    fn future_shard_of(&self, key: &[u8]) -> ShardId {
        self.shard_of(key)
    }

    fn shards(&self) -> Vec<ShardId> {
        self.map.shards().collect()
    }

    fn map(&self) -> ShardMap {
        self.map.clone()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let status = &self.inner.lock().status;
        let leader = status.shards.iter().find(|it| it.shard == shard)?.leader?;
        let is_reached = status.peers.iter().any(|it| it.node == leader && it.connected);
        is_reached.then_some(leader)
    }

    fn settings(&self) -> Settings {
        Settings::of(self.inner.lock().meta.settings())
    }

    fn format(&self) -> Format {
        self.inner.lock().status.format
    }

    fn status(&self) -> NodeStatus {
        self.counts.send_modify(|counts| counts.status_reads += 1);
        self.inner.lock().status.clone()
    }

    fn outline(&self) -> NodeStatus {
        self.status()
    }

    fn diagnosis(&self) -> Diagnosis {
        Diagnosis::default()
    }

    fn shedding(&self) -> watch::Receiver<Shedding> {
        self.shedding.subscribe()
    }

    fn missing(&self) -> Option<String> {
        self.status().waits_for()
    }
}

/// Refuses a reply for which real shards would wait.
fn send_if_admitted(answer: ReplySender, outcome: Outcome) {
    let fits = answer.room.admit(outcome.as_ref().map_or(0, Reply::approximate_bytes));
    answer.send(if fits { outcome } else { Err(NO_REPLY_MEMORY) });
}

impl Shards for FakeShards {
    fn write(&self, shard: ShardId, command: Command) -> Pending {
        self.call(shard, Request::Write(command), None)
    }

    fn write_next(&self, _: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.write(shard, command)
    }

    fn read(&self, shard: ShardId, query: Query) -> Pending {
        self.call(shard, Request::Read(query), None)
    }

    fn read_reserving(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending {
        self.call(shard, Request::Read(query), Some(kind))
    }

    fn continue_read(&self, shard: ShardId, query: Query, kind: ReplyKind) -> Pending {
        self.read_reserving(shard, query, kind)
    }

    fn read_size(&self, shard: ShardId, query: &Query) -> ReadSize {
        self.inner.lock().shards[usize::from(shard.0)].0.read_size(query)
    }

    fn client_memory(&self) -> &ClientMemory {
        &self.client_memory
    }

    fn read_here(&self, shard: ShardId, query: Query) -> Pending {
        self.counts.send_modify(|counts| counts.local_reads += 1);
        self.read_reserving(shard, query, ReplyKind::Whole)
    }

    fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription {
        let inner = &mut *self.inner.lock();
        if inner.is_frozen {
            return Subscription::never();
        }
        let (state, waits) = &mut inner.shards[usize::from(shard.0)];
        let subscription = waits.subscriber.subscribe(Wait::for_hint(wait.query));
        waits.wake(state);
        self.counts.send_modify(|counts| counts.subscriptions += 1);
        subscription
    }

    fn replicas_synced(
        &self,
        _: ShardId,
        wanted: usize,
        deadline: Option<Instant>,
    ) -> ReplicaCount {
        let is_at_once = wanted == 0 || self.inner.lock().is_frozen;
        Box::pin(async move {
            match deadline {
                _ if is_at_once => {}
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
            0
        })
    }

    fn configure(&self, values: BTreeMap<String, u64>) -> Pending {
        let mut inner = self.inner.lock();
        if !inner.is_frozen {
            inner.meta.apply(MetaCommand::Configure { values });
        }
        drop(inner);
        let set = Command::Shard(ShardCommand::SetSettings(self.settings().shards));
        let answers = self.map.shards().map(|shard| self.write(shard, set.clone()));
        Vec::from_iter(answers).pop().expect("there is a shard")
    }

    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>> {
        let listed = defaults::of(self.inner.lock().meta.defaults());
        Box::pin(std::future::ready(Ok(listed.prefixes)))
    }

    fn change_defaults(&self, change: DefaultsChange) -> PendingDefaults<bool> {
        Box::pin(std::future::ready(self.apply_defaults(&change)))
    }

    fn stop_delays(&self) -> &StopDelays {
        &self.stop_delays
    }

    fn bus(&self) -> Option<&Bus> {
        Some(&self.bus)
    }
}
