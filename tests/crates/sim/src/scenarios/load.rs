//! Clients that write one value after another, and the comparison of their replies with the
//! streams.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base::{EntryId, NodeId, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use shard_api::{ClusterView, ProposeError, Shards};
use shards::ShardService;
use streams::Texts;
use streams::command::{Add, Command};
use streams::query::Query;
use streams::reply::Reply;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::Cluster;

/// Number of streams that clients write to.
pub(super) const KEYS: u64 = 4;

/// Pause between a client's writes: a simulated second must not cost a real one.
const PAUSE: Duration = Duration::from_millis(30);

/// The outcomes of clients' writes. A write is identified by its key and value.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// Acknowledged writes, with the ids of their entries.
    pub(super) added: BTreeMap<(u64, u64), EntryId>,
    /// Writes that may have been applied.
    pub(super) unknown: BTreeSet<(u64, u64)>,
    /// Writes that were certainly not applied.
    pub(super) refused: BTreeSet<(u64, u64)>,
    /// The longest time until a write was acknowledged.
    pub(super) longest: Duration,
}

impl Writes {
    pub(super) fn without_errors(&self, cluster: &Cluster) {
        assert!(self.unknown.is_empty(), "seed {}: clients saw an error", cluster.seed());
    }
}

/// Clients at work.
pub(super) struct Load {
    clients: Vec<JoinHandle<()>>,
    writes: Arc<Mutex<Writes>>,
}

impl Load {
    /// Waits for all clients to end, each with a timeout.
    pub(super) async fn end(self) -> Writes {
        for client in self.clients {
            timeout(Duration::from_secs(60), client).await.unwrap().unwrap();
        }
        std::mem::take(&mut *self.writes.lock())
    }
}

/// The key with a number below [`KEYS`].
pub(super) fn key(number: u64) -> Bytes {
    Bytes::from(format!("key-{number}"))
}

/// A query for all entries of a stream.
pub(super) fn whole(key: Bytes) -> Query {
    let start = EntryId::MIN;
    let end = EntryId::MAX;
    Query::Range { key, start, end, count: None, reverse: false, trimmed_up_to: None }
}

/// Writes a value to its stream, which is the one with the number `value % KEYS`.
pub(super) async fn write(node: &ShardService, value: u64, writes: &Mutex<Writes>) {
    write_padded(node, value, Bytes::new(), writes).await;
}

/// Writes a value in an entry that `padding` makes larger, so that the log grows.
async fn write_padded(node: &ShardService, value: u64, padding: Bytes, writes: &Mutex<Writes>) {
    let number = value % KEYS;
    let key = key(number);
    let names = [Bytes::from_static(b"value"), Bytes::from_static(b"padding")];
    let [value_name, padding_name] = names;
    let add = Add {
        key: key.clone(),
        fields: Texts::of([value_name, Bytes::from(value.to_string()), padding_name, padding]),
        ..Add::default()
    };
    let began = Instant::now();
    let outcome = node.write(node.shard_of(&key), Command::Add(add)).await;
    let mut writes = writes.lock();
    match outcome {
        Ok(Reply::Added(id)) => {
            writes.longest = writes.longest.max(began.elapsed());
            assert_eq!(writes.added.insert((number, value), id), None);
        }
        Err(ProposeError::Unknown | ProposeError::Stopped) => {
            writes.unknown.insert((number, value));
        }
        Err(ProposeError::Expired) => {
            writes.refused.insert((number, value));
        }
        other => panic!("{other:?}"),
    }
}

impl Cluster {
    /// Starts clients, each with a node and the values that it writes through it until `seconds`
    /// have passed.
    pub(super) fn start_clients<V>(
        &self,
        clients: impl IntoIterator<Item = (NodeId, V)>,
        seconds: u64,
    ) -> Load
    where
        V: Iterator<Item = u64> + Send + 'static,
    {
        let end = Instant::now() + Duration::from_secs(seconds);
        let padding = Bytes::from(vec![b'x'; self.options.padding_max as usize]);
        let writes = Arc::<Mutex<Writes>>::default();
        let start = |(id, values): (NodeId, V)| {
            let node = self.node(id);
            let padding = padding.clone();
            let writes = writes.clone();
            tokio::spawn(async move {
                for value in values {
                    if Instant::now() >= end {
                        return;
                    }
                    write_padded(&node, value, padding.clone(), &writes).await;
                    sleep(PAUSE).await;
                }
            })
        };
        let clients = clients.into_iter().map(start).collect();
        Load { clients, writes }
    }

    /// Starts two clients on each of the given nodes.
    pub(super) fn load(&self, on: &[NodeId], seconds: u64) -> Load {
        let nodes = on.iter().flat_map(|id| [*id, *id]);
        let clients = (0..).zip(nodes).map(|(place, id)| (id, place * 1_000_000 + 1..));
        self.start_clients(clients, seconds)
    }

    /// Loads the given nodes during a fault, then checks the outcomes of the writes.
    pub(super) async fn load_during(
        &mut self,
        on: &[NodeId],
        fault: impl AsyncFnOnce(&mut Self),
    ) -> Writes {
        let load = self.load(on, 8);
        sleep(Duration::from_secs(1)).await;
        fault(self).await;
        let writes = load.end().await;
        self.settle(&writes).await;
        writes
    }

    /// Loads the cluster until a follower of the first shard has checkpoints of all shards, with
    /// the beginning of its log purged. Returns that follower, the other nodes, and the outcomes of
    /// the writes.
    pub(super) async fn checkpointed(&self) -> (NodeId, Vec<NodeId>, Writes) {
        let node = self.other(self.leader(ShardId(0)));
        let others = self.all_but(node);
        let writes = self.load(&others, 6).end().await;
        let all = |cluster: &Self| {
            let shards = cluster.node(node).outline().shards;
            shards.iter().all(|shard| shard.checkpoint_index > 0)
        };
        self.until("checkpointed", Duration::from_secs(40), all).await;
        self.agree().await;
        (node, others, writes)
    }

    /// Waits until the cluster has come to rest, then checks the outcomes of the writes.
    pub(super) async fn settle(&self, writes: &Writes) {
        self.ready().await;
        self.agree().await;
        self.check(writes).await;
    }

    /// Reads all streams, and compares them with the outcomes of the writes.
    async fn check(&self, writes: &Writes) {
        let seed = self.seed();
        let node = &self.processes().next().unwrap().node;
        for number in 0..KEYS {
            let key = key(number);
            let range = whole(key.clone());
            let Ok(Reply::Entries(entries)) = node.read(node.shard_of(&key), range).await else {
                panic!("seed {seed}: {key:?} can't be read");
            };
            let mut found: BTreeMap<u64, EntryId> = BTreeMap::new();
            for entry in entries {
                let value = entry.fields.as_ref().unwrap().iter().nth(1).unwrap();
                let value = std::str::from_utf8(value).unwrap().parse().unwrap();
                let twice = found.insert(value, entry.id);
                assert_eq!(twice, None, "seed {seed}: {value} is there twice");
                let refused = writes.refused.contains(&(number, value));
                assert!(!refused, "seed {seed}: {value} was refused");
            }
            for ((of, value), id) in writes.added.iter().filter(|((of, _), _)| *of == number) {
                assert_eq!(found.remove(value), Some(*id), "seed {seed}: {of}/{value}");
            }
            for value in found.keys() {
                let sent = writes.unknown.contains(&(number, *value));
                assert!(sent, "seed {seed}: nobody wrote {value}");
            }
        }
    }
}
