//! `FakeShards`: an implementation of `Shards` whose replies are scripted by tests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use base::{EntryId, Format, NodeId, ShardId};
use bytes::Bytes;
use futures::future::BoxFuture;
use shard_api::defaults::{DefaultsChange, PendingDefaults};
use shard_api::problem::Diagnosis;
use shard_api::{
    AdminError, Bus, ClusterView, Member, NodeStatus, Outcome, PeerStatus, Pending, Pipeline,
    ReplicaCount, ShardStatus, Shards, Subscriber, Subscription, SubscriptionChange, Wait, Wake,
};
use streams::command::{Add, Command};
use streams::defaults::PrefixDefaults;
use streams::delivery::{Action, Settled, Token};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use topology::ShardMap;

use super::super::Roster;

/// The shard that owns every stream.
pub(super) const SHARD: ShardId = ShardId(3);

#[derive(Default)]
struct Inner {
    /// Replies to the next requests, whatever they are.
    script: VecDeque<Outcome>,
    /// Whether replies to writes are delayed until [`FakeShards::release`].
    is_delaying: bool,
    delayed: VecDeque<(oneshot::Sender<Outcome>, Outcome)>,
    entries: BTreeMap<Bytes, Vec<Entry>>,
    /// The entries requested by each range query.
    range_counts: Vec<u64>,
    status: NodeStatus,
    /// The newest write.
    last_command: Option<Command>,
    /// The settlements of each command that had any.
    settled: Vec<Vec<(Token, Action)>>,
    /// How often the status was read.
    status_reads: usize,
    replacements: Vec<(NodeId, Member)>,
}

/// Appends succeed and ranges return what was appended, unless a reply is scripted.
pub(super) struct FakeShards {
    inner: Mutex<Inner>,
    writes: watch::Sender<usize>,
    subscriber: Subscriber,
    subscriptions: tokio::sync::Mutex<UnboundedReceiver<SubscriptionChange>>,
}

impl FakeShards {
    /// Returns node 1 of three. It is ready, and node 2 leads the only shard.
    pub(super) fn new() -> Arc<Self> {
        let peer = |id: u64| PeerStatus {
            node: NodeId(id),
            grpc: format!("10.0.0.{id}:6381"),
            connected: true,
            ..PeerStatus::default()
        };
        let shard = ShardStatus {
            shard: SHARD,
            leader: Some(NodeId(2)),
            voters: vec![NodeId(1), NodeId(2), NodeId(3)],
            lag: vec![(NodeId(3), 9)],
            state_hash: 77,
            ..ShardStatus::default()
        };
        let status = NodeStatus {
            node: NodeId(1),
            ready: true,
            peers: (1..=3).map(peer).collect(),
            shards: vec![shard],
            node_id_next: 4,
            format: Format::FIRST,
            ..NodeStatus::default()
        };
        let inner = Inner { status, ..Inner::default() };
        let (subscriber, subscriptions) = Subscriber::new();
        let subscriptions = tokio::sync::Mutex::new(subscriptions);
        let inner = Mutex::new(inner);
        let writes = watch::Sender::new(0);
        Arc::new(Self { inner, writes, subscriber, subscriptions })
    }

    fn with<T>(&self, access: impl FnOnce(&mut Inner) -> T) -> T {
        access(&mut self.inner.lock().unwrap())
    }

    /// Scripts the reply to the next request that has none yet.
    pub(super) fn script(&self, outcome: Outcome) {
        self.with(|inner| inner.script.push_back(outcome));
    }

    pub(super) fn set_ready(&self, ready: bool) {
        self.with(|inner| inner.status.ready = ready);
    }

    pub(super) fn change_status(&self, change: impl FnOnce(&mut NodeStatus)) {
        self.with(|inner| change(&mut inner.status));
    }

    /// Delays the replies to all writes from now on.
    pub(super) fn delay_writes(&self) {
        self.with(|inner| inner.is_delaying = true);
    }

    /// Answers the oldest delayed write.
    pub(super) fn release_one(&self) {
        let delayed = self.with(|inner| inner.delayed.pop_front());
        let (sender, outcome) = delayed.expect("a write is delayed");
        drop(sender.send(outcome));
    }

    /// Stops delaying, and answers the delayed writes, the newest first.
    pub(super) fn release(&self) {
        let delayed = self.with(|inner| {
            inner.is_delaying = false;
            std::mem::take(&mut inner.delayed)
        });
        for (sender, outcome) in delayed.into_iter().rev() {
            drop(sender.send(outcome));
        }
    }

    /// Waits until this many writes have arrived.
    pub(super) async fn wait_for_writes(&self, count: usize) {
        self.writes.subscribe().wait_for(|writes| *writes >= count).await.unwrap();
    }

    pub(super) fn writes_count(&self) -> usize {
        *self.writes.borrow()
    }

    /// Waits for the next subscription. It is woken when the sender is used.
    pub(super) async fn subscription(&self) -> (Query, oneshot::Sender<Wake>) {
        loop {
            match self.subscriptions.lock().await.recv().await.unwrap() {
                SubscriptionChange::Add { wait, woken, .. } => return (wait.query, woken),
                SubscriptionChange::Resume { .. }
                | SubscriptionChange::Withdraw { .. }
                | SubscriptionChange::Remove { .. } => {}
            }
        }
    }

    pub(super) fn entries(&self, stream: &'static str) -> Vec<Entry> {
        self.with(|inner| inner.entries.get(stream.as_bytes()).cloned().unwrap_or_default())
    }

    pub(super) fn fill(&self, stream: &'static str, entries: Vec<Entry>) {
        self.with(|inner| inner.entries.insert(stream.into(), entries));
    }

    /// The number of entries that each range query requested.
    pub(super) fn range_counts(&self) -> Vec<u64> {
        self.with(|inner| inner.range_counts.clone())
    }

    pub(super) fn settled(&self) -> Vec<Vec<(Token, Action)>> {
        self.with(|inner| inner.settled.clone())
    }

    pub(super) fn last_command(&self) -> Command {
        self.with(|inner| inner.last_command.clone()).expect("there was a write")
    }

    pub(super) fn status_reads(&self) -> usize {
        self.with(|inner| inner.status_reads)
    }

    pub(super) fn replacements(&self) -> Vec<(NodeId, Member)> {
        self.with(|inner| inner.replacements.clone())
    }
}

impl Inner {
    fn add(&mut self, add: Add) -> Outcome {
        let entries = self.entries.entry(add.key).or_default();
        let id = EntryId::new(1, entries.len() as u64 + 1);
        entries.push(Entry { id, fields: Some(add.fields.clone()) });
        Ok(Reply::Added(id))
    }

    fn answer(&mut self, query: Query) -> Outcome {
        if let Some(outcome) = self.script.pop_front() {
            return outcome;
        }
        let Query::Range { key, start, end, count, reverse } = query else {
            panic!("no reply is scripted: {query:?}")
        };
        self.range_counts.push(count.unwrap());
        let entries = self.entries.get(&key).cloned().unwrap_or_default();
        let mut found: Vec<Entry> =
            entries.into_iter().filter(|of| start <= of.id && of.id <= end).collect();
        if reverse {
            found.reverse();
        }
        // Like a real shard, returns fewer entries than requested if there are many bytes.
        found.truncate(usize::try_from(count.unwrap()).unwrap().min(1_000));
        Ok(Reply::Entries(found))
    }
}

impl ClusterView for FakeShards {
    fn shard_of(&self, _: &[u8]) -> ShardId {
        SHARD
    }

    fn shards(&self) -> Vec<ShardId> {
        vec![SHARD]
    }

    fn map(&self) -> ShardMap {
        ShardMap::new(1).unwrap()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let status = self.status();
        let leader = status.shards.iter().find(|it| it.shard == shard)?.leader?;
        let is_reached = status.peers.iter().any(|it| it.node == leader && it.connected);
        is_reached.then_some(leader)
    }

    fn settings(&self) -> shard_api::settings::Settings {
        shard_api::settings::Settings::default()
    }

    fn format(&self) -> Format {
        self.with(|inner| inner.status.format)
    }

    fn status(&self) -> NodeStatus {
        self.with(|inner| {
            inner.status_reads += 1;
            inner.status.clone()
        })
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

impl Shards for FakeShards {
    fn write(&self, shard: ShardId, command: Command) -> Pending {
        assert_eq!(shard, SHARD);
        let pending = self.with(|inner| {
            inner.last_command = Some(command.clone());
            let outcome = match (inner.script.pop_front(), command) {
                (Some(outcome), _) => outcome,
                (None, Command::Add(add)) => inner.add(add),
                (None, Command::Settle { settlements, .. }) => {
                    let results = vec![Settled::Done; settlements.len()];
                    inner.settled.push(settlements);
                    Ok(Reply::Settled(results))
                }
                (None, command) => panic!("no reply is scripted: {command:?}"),
            };
            if inner.is_delaying {
                let (sender, pending) = Pending::new();
                inner.delayed.push_back((sender, outcome));
                return pending;
            }
            Pending::ready(outcome)
        });
        self.writes.send_modify(|writes| *writes += 1);
        pending
    }

    fn write_next(&self, _: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.write(shard, command)
    }

    fn read(&self, shard: ShardId, query: Query) -> Pending {
        assert_eq!(shard, SHARD);
        Pending::ready(self.with(|inner| inner.answer(query)))
    }

    fn read_here(&self, shard: ShardId, query: Query) -> Pending {
        self.read(shard, query)
    }

    fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription {
        assert_eq!(shard, SHARD);
        self.subscriber.subscribe(Wait::for_hint(wait.query))
    }

    fn replicas_synced(&self, _: ShardId, _: usize, _: Option<Instant>) -> ReplicaCount {
        Box::pin(std::future::ready(0))
    }

    fn configure(&self, _: BTreeMap<String, u64>) -> Pending {
        Pending::ready(Err(shard_api::ProposeError::Stopped))
    }

    fn defaults(&self) -> PendingDefaults<Vec<PrefixDefaults>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }

    fn change_defaults(&self, _: DefaultsChange) -> PendingDefaults<bool> {
        Box::pin(std::future::ready(Err(shard_api::ProposeError::Stopped.into())))
    }

    fn bus(&self) -> Option<&Bus> {
        None
    }
}

impl Roster for FakeShards {
    /// Replaces the node in the only shard at once.
    fn begin(&self, old: NodeId, member: Member) -> BoxFuture<'_, Result<NodeId, AdminError>> {
        self.with(|inner| {
            inner.replacements.push((old, member));
            let new = NodeId(inner.status.node_id_next);
            inner.status.node_id_next += 1;
            let peer = PeerStatus { node: new, connected: true, ..PeerStatus::default() };
            inner.status.peers.push(peer);
            let lost = inner.status.peers.iter_mut().find(|peer| peer.node == old);
            lost.expect("it was a member").replaced_by = Some(new);
            inner.status.shards[0].voters = vec![NodeId(1), NodeId(2), new];
            Box::pin(async move { Ok(new) })
        })
    }

    fn change(&self, change: shard_api::MemberChange) -> BoxFuture<'_, Result<(), AdminError>> {
        Box::pin(std::future::ready(Err(match change {
            shard_api::MemberChange::Drain(_) => {
                AdminError::Unknown("no majority answers".to_owned())
            }
            _ => AdminError::Refused("the members are fixed".to_owned()),
        })))
    }

    fn finish_upgrade(&self) -> BoxFuture<'_, Result<Format, AdminError>> {
        Box::pin(std::future::ready(Ok(Format::NEWEST)))
    }
}
