//! Sends a leader's heartbeats, and decides when openraft's election timer runs. Nothing else switches that timer.
//!
//! openraft would send heartbeats at other moments in each group. Here, all leaders of a node send them at the same
//! moment, so they share one write to each peer.

use std::sync::Arc;
use std::time::Duration;

use openraft::errors::Fatal;
use openraft_rt::AsyncRuntime;
use replica::runtime::Runtime;
use replica::runtime::types::TypeConfig;
use tokio::time::{Instant, sleep_until};

use crate::group::shard::{RaftGroup, Times};
use crate::peers::router::Router;

/// A log entry that takes long to apply delays elections by at most this many leases.
const GRACE_LEASES_MAX: u32 = 8;

/// Runs until the group ends.
pub async fn run(group: RaftGroup, router: Arc<Router>, times: Times) {
    let mut role = group.role_changes();
    while let Ok(period) = step(&group, &router, times).await {
        tokio::select! {
            biased;
            changed = role.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            () = sleep_until(group.quiet_until), if Instant::now() < group.quiet_until => {}
            () = Runtime::sleep(router.until_multiple_of(period)) => {}
        }
    }
}

/// Sends a leader's heartbeats, or decides whether the election timer runs. Returns the longest time until
/// the next step.
async fn step(
    group: &RaftGroup,
    router: &Router,
    times: Times,
) -> Result<Duration, Fatal<TypeConfig>> {
    let lease = times.election.1;
    let grace_for = |apply: Duration| {
        (apply > times.election.0).then(|| (lease + apply).min(GRACE_LEASES_MAX * lease))
    };
    // The other replicas may apply the same log entry after this one, and more slowly.
    if let Some(grace) = grace_for(2 * group.replica.take_longest_apply()) {
        router.grace_period.extend(grace);
    }

    if group.leads() {
        // openraft would let a leader campaign whose transfer has failed, and thus undo its abdication.
        switch_timer(group, false);
        group.raft.trigger().heartbeat().await?;
        return Ok(times.heartbeat);
    }
    // openraft campaigns no earlier than the shortest election timeout after the last change of its vote,
    // which each heartbeat renews. The timer is on by then.
    let half_timeout = times.election.0 / 2;
    let silence = group.leader_contact().await?.map(|contact| contact.silence);
    if let Some(silence) = silence.filter(|silence| *silence >= half_timeout)
        && let Some(grace) =
            grace_for(group.replica.unapplied_time(group.metrics().last_log_index.unwrap_or(0)))
    {
        router.grace_period.extend(grace.saturating_sub(silence));
    }
    let may_campaign = || {
        Instant::now() >= group.quiet_until
            && !router.is_leaving()
            && !router.is_silence_expected()
            && !router.health().should_abstain(&group.voters())
    };
    switch_timer(group, silence.is_none_or(|silence| silence >= half_timeout) && may_campaign());
    Ok(half_timeout)
}

fn switch_timer(group: &RaftGroup, is_on: bool) {
    let config = group.raft.runtime_config();
    // Even a switch that changes nothing wakes openraft's core.
    if config.is_elect_enabled() != is_on {
        config.elect(is_on);
    }
}
