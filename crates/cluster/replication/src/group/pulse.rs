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
use openraft_rt::AsyncRuntime;
use replica::runtime::Runtime;
use replica::runtime::types::TypeConfig;

use crate::group::shard::{RaftGroup, Times};
use crate::peers::router::Router;

/// A log entry that takes long to apply delays elections by at most this many leases.
const PATIENCE_LEASES_MAX: u32 = 8;

/// Runs until the group ends.
pub async fn run(group: RaftGroup, router: Arc<Router>, times: Times) {
    let mut role = group.raft.server_metrics();
    group.raft.runtime_config().heartbeat(false);
    while let Ok(period) = step(&group, &router, times).await {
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
async fn step(
    group: &RaftGroup,
    router: &Router,
    times: Times,
) -> Result<Duration, Fatal<TypeConfig>> {
    let lease = times.election.1;
    let patience_for = |apply: Duration| {
        (apply > times.election.0).then(|| (lease + apply).min(PATIENCE_LEASES_MAX * lease))
    };
    // The other replicas may apply the same log entry after this one, and more slowly.
    if let Some(patience) = patience_for(2 * group.replica.take_longest_apply()) {
        router.patience.extend(patience);
    }

    let config = group.raft.runtime_config();
    if group.leads() {
        config.tick(false);
        group.raft.trigger().heartbeat().await?;
        return Ok(times.heartbeat);
    }
    // openraft campaigns no earlier than the shortest election timeout after the last change of its vote,
    // which each heartbeat renews. The timer is on by then.
    let half_timeout = times.election.0 / 2;
    let silence = group.leader_contact().await?.map(|contact| contact.silence);
    if let Some(silence) = silence.filter(|silence| *silence >= half_timeout)
        && let Some(patience) =
            patience_for(group.replica.unapplied_time(group.metrics().last_log_index.unwrap_or(0)))
    {
        router.patience.extend(patience.saturating_sub(silence));
    }
    let may_campaign =
        || !router.is_silence_expected() && !router.health().should_abstain(&group.voters());
    config.tick(silence.is_none_or(|silence| silence >= half_timeout) && may_campaign());
    Ok(half_timeout)
}
