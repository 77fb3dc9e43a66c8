//! What has become of the leaderships that this node gave away for balance or for the preferred zone. Balancing
//! passes over a node that didn't keep one, and the status names it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use replication::peers::router::Router;
use shard_api::problem::{Problem, ProblemKind};
use tokio::time::Instant;
use topology::health::{Leaders, Trials, led_count};

pub(crate) struct TransferRecord {
    router: Arc<Router>,
    began: Instant,
    peers: Mutex<BTreeMap<NodeId, Recipient>>,
}

struct Recipient {
    trials: Trials,
    /// The record ends with the connection: a node that restarts, perhaps with a new disk, starts afresh.
    connected_at: Duration,
}

impl TransferRecord {
    pub(crate) fn new(router: Arc<Router>) -> Self {
        Self { router, began: Instant::now(), peers: Mutex::default() }
    }

    pub(crate) fn add(&self, shard: ShardId, to: NodeId, leaders: &Leaders) {
        let new = Recipient {
            trials: Trials::default(),
            connected_at: self.router.peer(to).connected_at,
        };
        self.peers.lock().entry(to).or_insert(new).trials.begin(
            shard,
            led_count(leaders, to),
            self.began.elapsed(),
        );
    }

    /// `should_keep` says whether a node has no known reason to give up a shard.
    pub(crate) fn judge(&self, leaders: &Leaders, should_keep: impl Fn(NodeId, ShardId) -> bool) {
        let mut peers = self.peers.lock();
        peers.retain(|node, it| {
            let peer = self.router.peer(*node);
            peer.connected && !peer.leaving && peer.connected_at == it.connected_at
        });
        for (node, Recipient { trials, .. }) in peers.iter_mut() {
            trials.excuse(|shard| !should_keep(*node, shard));
            if trials.judge(*node, leaders, self.began.elapsed()) {
                tracing::warn!(%node, "a node has not kept the leadership that it was given, and gets none for a while");
            }
        }
    }

    pub(crate) fn resting(&self) -> Vec<NodeId> {
        let now = self.began.elapsed();
        self.peers
            .lock()
            .iter()
            .filter(|(_, it)| it.trials.is_resting(now))
            .map(|(node, _)| *node)
            .collect()
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        let cause = "a transfer of leadership to it has failed or has not lasted, so it gets no leadership for a while";
        let next_step = "check how long its disk takes for a sync, and its load and network. After a restart it is tried again at once";
        self.resting()
            .into_iter()
            .map(move |node| ProblemKind::TransferFailed.at(node, cause, next_step))
    }
}
