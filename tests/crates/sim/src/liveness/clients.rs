//! A writer and a blocked reader for each shard at each node. Those at healthy nodes must be served. The
//! others must be served or lose their connections, and must never be left waiting.

use std::time::Duration;

use base::{NodeId, ShardId};
use resp::Value;
use shard_api::ClusterView;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::machine::Process;
use crate::pipe::{self, Delay};

/// How long a fault may interrupt the service.
pub(super) const OUTAGE_MAX: Duration = Duration::from_secs(10);

/// The pauses between a writer's appends. In a quiet cluster, the first comes long after the faults.
const BUSY_PAUSE: Duration = Duration::from_millis(250);
const QUIET_PAUSE: Duration = Duration::from_secs(13);

/// An entry of this size needs large packets.
const VALUE_BYTES: usize = 3000;

/// By then, all readers are blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

pub(super) struct Clients {
    stop: CancellationToken,
    writers: Vec<JoinHandle<u64>>,
    readers: Vec<(NodeId, JoinHandle<()>)>,
    /// One for each shard, at a healthy node.
    wakers: Vec<Client>,
}

#[derive(Clone)]
struct Client {
    process: Process,
    delay: Delay,
    shard: ShardId,
    is_at_healthy_node: bool,
}

impl Clients {
    pub(super) async fn start(cluster: &Cluster, healthy: &[NodeId], is_busy: bool) -> Self {
        let (least, most) = cluster.options.delay;
        let delay = pipe::delay_between(cluster.entropy.clone(), least, most);
        let mut all = Vec::new();
        for process in cluster.processes() {
            let is_at_healthy_node = healthy.contains(&process.id);
            let client = |shard| Client {
                process: process.clone(),
                delay: delay.clone(),
                shard,
                is_at_healthy_node,
            };
            all.extend(process.node.shards().into_iter().map(client));
        }
        let stop = CancellationToken::new();
        let pause = if is_busy { BUSY_PAUSE } else { QUIET_PAUSE };
        let writers =
            all.iter().map(|it| tokio::spawn(it.clone().write(pause, stop.clone()))).collect();
        let readers =
            all.iter().map(|it| (it.process.id, tokio::spawn(it.clone().read()))).collect();
        all.retain(|it| it.process.id == healthy[0]);
        sleep(BLOCKED_AFTER).await;
        Self { stop, writers, readers, wakers: all }
    }

    /// Appends what the readers wait for. Returns the number of the writers' appends that succeeded.
    pub(super) async fn finish(self) -> u64 {
        for client in self.wakers {
            assert!(
                is_success(&client.append(&mut client.connect(), "awaited").await),
                "the last append fails"
            );
        }
        let deadline = Instant::now() + OUTAGE_MAX;
        for (node, reader) in self.readers {
            let ended = timeout_at(deadline, reader).await;
            assert!(matches!(ended, Ok(Ok(()))), "a blocked reader is left waiting at node {node}");
        }
        self.stop.cancel();
        let counts = futures::future::try_join_all(self.writers).await;
        counts.expect("a writer is not served").into_iter().sum()
    }
}

impl Client {
    fn connect(&self) -> Connection {
        Connection::open(&self.process, &self.delay).without_timeout()
    }

    /// A key in the client's shard.
    fn key(&self, name: &str) -> String {
        let mut keys = (0..).map(|number| format!("{name}{number}"));
        keys.find(|key| self.process.node.shard_of(key.as_bytes()) == self.shard)
            .expect("it has slots")
    }

    /// `None` if the connection has closed.
    async fn append(&self, connection: &mut Connection, name: &str) -> Option<Value> {
        let value = "v".repeat(VALUE_BYTES);
        connection.send(&[vec!["XADD", &self.key(name), "*", "field", &value]]).await.pop()
    }

    async fn write(self, pause: Duration, stop: CancellationToken) -> u64 {
        // At a node that is cut off, a request first waits for a leader for as long as any does.
        let limit = if self.is_at_healthy_node { OUTAGE_MAX } else { 2 * OUTAGE_MAX };
        let mut connection = self.connect();
        let mut count = 0;
        while stop.run_until_cancelled(sleep(pause)).await.is_some() {
            let deadline = Instant::now() + limit;
            loop {
                let Ok(reply) = timeout_at(deadline, self.append(&mut connection, "written")).await
                else {
                    panic!(
                        "node {} doesn't serve shard {} for {limit:?}",
                        self.process.id, self.shard
                    );
                };
                match reply {
                    _ if is_success(&reply) => break,
                    None if !self.is_at_healthy_node => return count,
                    None => connection = self.connect(),
                    Some(_) => sleep(BUSY_PAUSE).await,
                }
            }
            count += 1;
        }
        count
    }

    /// Returns when it has an entry, or has lost its connection.
    async fn read(self) {
        let key = self.key("awaited");
        let request = [vec!["XREAD", "BLOCK", "0", "STREAMS", &key, "0"]];
        let mut connection = self.connect();
        while connection.send(&request).await.pop().is_some_and(|it| it.as_items().is_none()) {
            sleep(BUSY_PAUSE).await;
        }
    }
}

fn is_success(reply: &Option<Value>) -> bool {
    reply.as_ref().is_some_and(|it| it.as_error().is_none())
}
