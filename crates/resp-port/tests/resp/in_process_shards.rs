//! Shards without Raft: each request is applied at once, or held back until the test releases it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use base::{Clock, ClusterId, Format, ManualClock, NodeId, ShardId};
use shard_api::defaults::{self, DefaultsChange, DefaultsError, PendingDefaults};
use shard_api::problem::Diagnosis;
use shard_api::settings::Settings;
use shard_api::{
    Bus, ClusterView, NodeStatus, Outcome, Pending, Pipeline, ProposeError, Shards, Subscriber,
    Subscription, SubscriptionChange, Wait, Wake,
};
use streams::command::{Command, Stamp};
use streams::defaults::PrefixDefaults;
use streams::query::Query;
use streams::reply::{EntryRef, Reply};
use streams::{Budgets, NoBlocks, Rules, State};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use topology::{Meta, MetaCommand, ShardMap};

/// Enough for keys of different shards.
const SHARDS_COUNT: u16 = 4;

/// A request without an answer yet.
enum Request {
    Write(Command),
    Read(Query),
}

type Held = (oneshot::Sender<Outcome>, ShardId, Request);

pub(crate) struct InProcessShards {
    states: Vec<Mutex<State>>,
    clock: Arc<ManualClock>,
    /// The requests that are held back; `None` if requests are answered at once.
    held: Mutex<Option<Vec<Held>>>,
    failing: Mutex<Option<ProposeError>>,
    bus: Bus,
    waits: Vec<Mutex<Waits>>,
    status: Mutex<NodeStatus>,
    /// Reads from this node's own replicas.
    local_reads_count: AtomicUsize,
    meta: Mutex<Meta>,
}

/// The blocked reads of one shard. Each is woken when it would return something.
struct Waits {
    subscriber: Subscriber,
    work: mpsc::UnboundedReceiver<SubscriptionChange>,
    open: BTreeMap<u64, (Query, Option<oneshot::Sender<Wake>>)>,
}

impl Waits {
    fn new() -> Mutex<Self> {
        let (subscriber, work) = Subscriber::new();
        Mutex::new(Self { subscriber, work, open: BTreeMap::new() })
    }

    fn wake(&mut self, state: &State) {
        while let Ok(work) = self.work.try_recv() {
            match work {
                SubscriptionChange::Add { id, wait, woken } => {
                    drop(self.open.insert(id, (wait.query, Some(woken))))
                }
                SubscriptionChange::Resume { id, woken } => {
                    self.open.get_mut(&id).unwrap().1 = Some(woken)
                }
                SubscriptionChange::Withdraw { .. } => unreachable!("no read stands here"),
                SubscriptionChange::Remove { id } => drop(self.open.remove(&id)),
            }
        }
        for (_, woken) in self.open.values_mut().filter(|(query, _)| state.is_ready(query)) {
            if let Some(woken) = woken.take() {
                // The read may have ended.
                let _ = woken.send(Wake::Hint);
            }
        }
    }
}

impl InProcessShards {
    pub(crate) fn new(clock: Arc<ManualClock>) -> Self {
        let states = (0..SHARDS_COUNT).map(|_| Mutex::new(State::new())).collect();
        let waits = (0..SHARDS_COUNT).map(|_| Waits::new()).collect();
        let cluster = ClusterId(7);
        let node = NodeId(1);
        let status = NodeStatus { cluster, node, ready: true, ..NodeStatus::default() };
        Self {
            states,
            clock,
            bus: Bus::alone(),
            held: Mutex::new(None),
            failing: Mutex::new(None),
            waits,
            status: Mutex::new(status),
            local_reads_count: AtomicUsize::new(0),
            meta: Mutex::default(),
        }
    }

    pub(crate) fn use_rules(&self, rules: Rules, budgets: Budgets) {
        for state in &self.states {
            let mut state = state.lock().unwrap();
            *state = std::mem::take(&mut *state).with_budgets(budgets);
            state.adopt_rules(rules);
        }
    }

    /// Changes the status that the shards report.
    pub(crate) fn update_status(&self, change: impl FnOnce(&mut NodeStatus)) {
        change(&mut self.status.lock().unwrap());
    }

    /// The number of reads from this node's own replicas.
    pub(crate) fn local_reads_count(&self) -> usize {
        self.local_reads_count.load(Ordering::SeqCst)
    }

    /// The number of blocked reads.
    pub(crate) fn blocked_count(&self) -> usize {
        let count = |at: usize| {
            let state = self.states[at].lock().unwrap();
            let mut waits = self.waits[at].lock().unwrap();
            waits.wake(&state);
            waits.open.len()
        };
        (0..self.states.len()).map(count).sum()
    }

    /// Holds back all answers from now on.
    pub(crate) fn hold(&self) {
        *self.held.lock().unwrap() = Some(Vec::new());
    }

    /// The number of requests that are held back.
    pub(crate) fn held_count(&self) -> usize {
        self.held.lock().unwrap().as_ref().map_or(0, Vec::len)
    }

    /// Answers the requests that are held back, oldest first. Later ones are still held back.
    pub(crate) fn answer_held(&self) {
        let held = self.held.lock().unwrap().replace(Vec::new()).unwrap_or_default();
        self.answer_all(held);
    }

    /// Answers the oldest request that is held back.
    pub(crate) fn answer_first_held(&self) {
        let first = self.held.lock().unwrap().as_mut().map(|held| held.remove(0));
        self.answer_all(Vec::from_iter(first));
    }

    /// Answers the requests that are held back, oldest first, and later ones at once.
    pub(crate) fn release(&self) {
        let held = self.held.lock().unwrap().take().unwrap_or_default();
        self.answer_all(held);
    }

    /// Makes every request fail with this error; `None` ends that.
    pub(crate) fn fail(&self, error: Option<ProposeError>) {
        *self.failing.lock().unwrap() = error;
    }

    fn answer_all(&self, held: Vec<Held>) {
        for (sender, shard, request) in held {
            drop(sender.send(self.answer(shard, &request)));
        }
    }

    fn call(&self, shard: ShardId, request: Request) -> Pending {
        if let Some(held) = &mut *self.held.lock().unwrap() {
            let (sender, pending) = Pending::new();
            held.push((sender, shard, request));
            return pending;
        }
        Pending::ready(self.answer(shard, &request))
    }

    fn apply_defaults(&self, change: &DefaultsChange) -> Result<bool, DefaultsError> {
        let mut meta = self.meta.lock().unwrap();
        let had_defaults = meta.defaults().by_prefix.contains_key(&change.prefix()[..]);
        let command = change.command(meta.defaults())?;
        meta.apply(command);
        let set = Request::Write(Command::SetDefaults(defaults::of(meta.defaults())));
        for shard in 0..SHARDS_COUNT {
            self.answer(ShardId(shard), &set)?;
        }
        Ok(had_defaults)
    }

    fn answer(&self, shard: ShardId, request: &Request) -> Outcome {
        if let Some(error) = &*self.failing.lock().unwrap() {
            return Err(error.clone());
        }
        let stamp = Stamp { now_ms: self.clock.wall_ms() };
        let blocks = NoBlocks;
        let mut state = self.states[usize::from(shard.0)].lock().unwrap();
        let reply: Reply<EntryRef> = match request {
            Request::Write(command) => {
                let dialect = &dialect::RedisDialect;
                let applied = state.apply_with(Some(dialect), &NoBlocks, stamp, command).unwrap();
                self.bus.deliver_events(&applied.events);
                applied.reply
            }
            Request::Read(query) => {
                if let Query::WouldDeliver(read) = query {
                    state.note_seen(read, stamp);
                }
                state.answer(&blocks, stamp, query).unwrap()
            }
        };
        self.waits[usize::from(shard.0)].lock().unwrap().wake(&state);
        Ok(state.resolve(&blocks, reply).unwrap())
    }
}

impl ClusterView for InProcessShards {
    fn shard_of(&self, key: &[u8]) -> ShardId {
        ShardMap::new(SHARDS_COUNT).unwrap().shard_of(key)
    }

    fn shards(&self) -> Vec<ShardId> {
        (0..SHARDS_COUNT).map(ShardId).collect()
    }

    fn map(&self) -> ShardMap {
        ShardMap::new(SHARDS_COUNT).unwrap()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let status = self.status();
        let leader = status.shards.iter().find(|it| it.shard == shard)?.leader?;
        let is_reached = status.peers.iter().any(|it| it.node == leader && it.connected);
        is_reached.then_some(leader)
    }

    fn settings(&self) -> Settings {
        Settings::of(self.meta.lock().unwrap().settings())
    }

    fn format(&self) -> Format {
        Format::FIRST
    }

    fn status(&self) -> NodeStatus {
        self.status.lock().unwrap().clone()
    }

    fn outline(&self) -> NodeStatus {
        self.status()
    }

    fn diagnosis(&self) -> Diagnosis {
        Diagnosis::default()
    }

    fn missing(&self) -> Option<String> {
        self.status().waits_for()
    }
}

impl Shards for InProcessShards {
    fn write(&self, shard: ShardId, command: Command) -> Pending {
        self.call(shard, Request::Write(command))
    }

    fn write_next(&self, _: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.write(shard, command)
    }

    fn read(&self, shard: ShardId, query: Query) -> Pending {
        self.call(shard, Request::Read(query))
    }

    fn read_here(&self, shard: ShardId, query: Query) -> Pending {
        self.local_reads_count.fetch_add(1, Ordering::SeqCst);
        self.read(shard, query)
    }

    fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription {
        let at = usize::from(shard.0);
        let state = self.states[at].lock().unwrap();
        let mut waits = self.waits[at].lock().unwrap();
        let watch = waits.subscriber.subscribe(Wait::for_hint(wait.query));
        waits.wake(&state);
        watch
    }

    fn replicas_synced(
        &self,
        _: ShardId,
        wanted: usize,
        deadline: Option<Instant>,
    ) -> shard_api::ReplicaCount {
        Box::pin(async move {
            match deadline {
                _ if wanted == 0 => {}
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
            0
        })
    }

    fn configure(&self, numbers: BTreeMap<String, u64>) -> Pending {
        self.meta.lock().unwrap().apply(MetaCommand::Configure { values: numbers });
        let set = Command::SetSettings(self.settings().shards);
        let answers =
            self.shards().into_iter().map(|shard| self.call(shard, Request::Write(set.clone())));
        answers.last().unwrap()
    }

    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>> {
        let listed = defaults::of(self.meta.lock().unwrap().defaults());
        Box::pin(std::future::ready(Ok(listed.prefixes)))
    }

    fn change_defaults(&self, change: DefaultsChange) -> PendingDefaults<bool> {
        Box::pin(std::future::ready(self.apply_defaults(&change)))
    }

    fn bus(&self) -> Option<&Bus> {
        Some(&self.bus)
    }
}
