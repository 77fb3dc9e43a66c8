//! An operator who splits shards, and sometimes cancels a split, without regard to faults.

use base::{Entropy, NodeId, ShardId, SlotId};
use shard_api::{ClusterView, Management};

use crate::cluster::Cluster;

/// More new shards only make the simulation slow.
const SPLITS_MAX: u16 = 3;

/// Asks a node to split a shard near its middle, or to cancel the split under way.
pub(super) fn request(cluster: &Cluster, one: NodeId) {
    let gate = cluster.process(one).gate;
    let node = cluster.node(one);
    let map = node.map();
    let shard = ShardId(cluster.entropy.below(map.len().into()) as u16);
    let Some((first, last)) = map.slots_of(shard) else { return };
    let quarter = (last.0 - first.0) / 4;
    let cut = SlotId(first.0 + quarter + cluster.entropy.below(u64::from(2 * quarter) + 1) as u16);
    let cancel_after = (cluster.entropy.below(4) == 0).then(|| cluster.below(600));
    if map.len() >= cluster.options.shards + SPLITS_MAX {
        return;
    }
    let cancel = cancel_after.map(|it| format!(", and to cancel that after {it:?}"));
    let cancel = cancel.unwrap_or_default();
    cluster.trace.fault(format!("{one} is asked to split shard {shard} at {}{cancel}", cut.0));
    tokio::spawn(gate.run(async move {
        drop(node.split_shard(shard, cut).await);
        if let Some(after) = cancel_after {
            tokio::time::sleep(after).await;
            drop(node.cancel_split().await);
        }
    }));
}
