//! Copies a peer's checkpoint of a shard whose group does not run here, because its store is
//! damaged or because the shard is moving to this node.

use std::time::Duration;

use base::{NodeId, ShardId};
use tokio::time::Instant;

use crate::group::refills::encode_request;
use crate::node::inner::Inner;
use crate::node::running::Running;
use crate::replica::repair::{self, RepairError};
use crate::transport::router::call::Method;

/// Timeout for one chunk. The peer may have to make a checkpoint first.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Asks the peers in turn, the leader first: the sender keeps the log entries after its checkpoint.
pub(super) async fn from_any_peer(
    node: &Inner,
    running: &Running,
    shard: ShardId,
    bytes_per_second: u64,
) -> Result<(), RepairError> {
    let mut last = RepairError::Peer("no peer is connected".to_owned());
    let mut peers = Vec::from_iter(node.context.router.connected_peers());
    peers.sort_by_key(|peer| Some(*peer) != running.leader(shard));
    for peer in peers {
        match from_peer(node, running, shard, peer, bytes_per_second).await {
            Ok(()) => return Ok(()),
            Err(error @ RepairError::Broken(_)) => return Err(error),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn from_peer(
    node: &Inner,
    running: &Running,
    shard: ShardId,
    peer: NodeId,
    bytes_per_second: u64,
) -> Result<(), RepairError> {
    let (store, journal) = (running.store(), &running.journal);
    let purged = journal.log_state(shard).purged.map_or(0, |purged| purged.index);
    let request = async |number| {
        let content = encode_request(number, purged);
        let answer = node.context.router.call(peer, shard, Method::Refill, content, TIMEOUT).await;
        let answer = answer.map_err(|error| RepairError::Peer(error.to_string()))?;
        Ok::<_, RepairError>(answer.body.into_iter().next())
    };
    // The old data is deleted only once a peer has sent the first chunk of its replacement.
    let mut chunk = request(0).await?;
    let mut writer = repair::begin(store.clone(), shard)?;
    running.free_forgotten(shard);
    let mut number = 0;
    while let Some(next) = chunk {
        let due = Instant::now()
            + Duration::from_micros(1_000_000 * next.len() as u64 / bytes_per_second);
        writer.accept(&next)?;
        if running.meta().is_some_and(|meta| !meta.holds(node.context.options.node, shard)) {
            return Err(RepairError::Peer("the shard moves elsewhere".to_owned()));
        }
        number += 1;
        chunk = request(number).await?;
        if due > Instant::now() {
            tokio::time::sleep_until(due).await;
        }
    }
    let staged = writer.finish()?;
    repair::install(store, journal, shard, staged).await
}
