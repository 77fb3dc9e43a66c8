//! WAIT: one request to each shard that the client wrote to, and the smallest of their answers.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use base::ShardId;
use port_common::shards::PortShards;
use shard_api::{Outcome, ReplicaCount};
use streams::reply::Reply;
use tokio::time::Instant;

use crate::limits;

pub(crate) struct ReplicaWait {
    pending: Vec<ReplicaCount>,
    /// The smallest count among the shards that have answered.
    synced_min: usize,
    is_unblocked: bool,
    began: Instant,
}

impl ReplicaWait {
    /// Waits until `wanted` followers of each shard have synced what it acknowledged, or until
    /// `deadline` (`None`: for ever). A client that wrote nothing gets the number of connected
    /// nodes.
    pub(super) fn start(
        shards: &Arc<PortShards>,
        written: &[ShardId],
        wanted: usize,
        deadline: Option<Instant>,
    ) -> Self {
        let synced_min = match written {
            [] => connected_count(shards),
            _ => usize::MAX,
        };
        let ask = |shard: &ShardId| shards.replicas_synced(*shard, wanted, deadline);
        let pending = written.iter().map(ask).collect();
        Self { pending, synced_min, is_unblocked: false, began: Instant::now() }
    }

    /// Whether the WAIT has taken longer than asking the leaders does.
    pub(super) fn is_blocked(&self) -> bool {
        self.began.elapsed() >= limits::WAIT_BLOCKS_AFTER
    }

    /// Ends the WAIT early: it answers 0 at the next poll, unless every shard has answered by then.
    pub(super) fn unblock(&mut self) {
        self.is_unblocked = true;
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        let mut synced_min = self.synced_min;
        self.pending.retain_mut(|pending| match Pin::new(pending).poll(context) {
            Poll::Ready(count) => {
                synced_min = synced_min.min(count);
                false
            }
            Poll::Pending => true,
        });
        self.synced_min = synced_min;
        match (self.pending.is_empty(), self.is_unblocked) {
            (true, _) => Poll::Ready(Ok(Reply::Count(self.synced_min as u64))),
            (false, true) => Poll::Ready(Ok(Reply::Count(0))),
            (false, false) => Poll::Pending,
        }
    }
}

/// Other nodes that this one is connected to.
fn connected_count(shards: &PortShards) -> usize {
    let status = shards.outline();
    status.peers.iter().filter(|peer| peer.connected && peer.node != status.node).count()
}
