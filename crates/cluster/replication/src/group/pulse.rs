//! Drives a group's heartbeats, and keeps openraft's timer off while it can have nothing to do.
//!
//! openraft looks at its timers about five times in each heartbeat interval, at other moments in each
//! group. On a node with many shards, that is most of what an idle node does. Here, all
//! leaders of a node send their heartbeats at the same moment, so they share one write to each peer, and a
//! follower that hears its leader doesn't look at all. Election timers keep their random times.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft_rt::{AsyncRuntime, Instant as _};
use replica::runtime::Runtime;
use replica::runtime::types::TypeConfig;

use crate::group::shard::{RaftGroup, Times};
use crate::peers::router::Router;

/// Runs until the group ends.
pub async fn run(group: RaftGroup, router: Arc<Router>, times: Times) {
    let mut role = group.raft.server_metrics();
    group.raft.runtime_config().heartbeat(false);
    while let Ok(period) = step(&group, times).await {
        tokio::select! {
            biased;
            changed = role.changed() => {
                if changed.is_err() {
                    return;
                }
                drop(role.borrow_and_update());
            }
            () = Runtime::sleep(router.until_multiple_of(period)) => {}
        }
    }
}

/// Sends a leader's heartbeats, or decides whether openraft's timer runs. Returns the longest time until
/// the next step.
async fn step(group: &RaftGroup, times: Times) -> Result<Duration, Fatal<TypeConfig>> {
    let config = group.raft.runtime_config();
    if group.leads() {
        config.tick(false);
        group.raft.trigger().heartbeat().await?;
        return Ok(times.heartbeat);
    }
    // openraft campaigns no earlier than the shortest election timeout after the last change of its vote,
    // which each heartbeat renews. The timer is on by then.
    let half_timeout = times.election.0 / 2;
    let heard = group
        .raft
        .with_raft_state(|state| state.vote_last_modified().filter(|_| state.vote_ref().committed));
    config.tick(heard.await?.is_none_or(|heard| heard.elapsed() >= half_timeout));
    Ok(half_timeout)
}
