//! A leader whose disk hangs: the others must take over within the promised time.

use std::time::Duration;

use anyhow::anyhow;
use tests::cluster::{Cluster, Options};
use tests::machine::syscalls::{self, Injected};
use tests::timeouts::HANG_LIMIT;
use tests::writers::{Plan, Writers};
use tests::{skips, wait};

/// Time for another leader, and for its first append.
const HANDOVER_MAX: Duration = Duration::from_secs(15);

/// The index of the only shard's leader, as any node knows it. A node whose disk hangs can't learn of the next one.
fn leader(cluster: &Cluster) -> Option<usize> {
    let status = cluster.status().ok()?;
    let shard = status["shards"].as_array()?.iter().find(|shard| shard["shard"] != "meta")?;
    cluster.nodes.iter().position(|node| shard["leader"] == node.id)
}

#[test]
fn a_leader_that_can_not_commit_hands_over_within_15_seconds() {
    if let Err(why) = syscalls::check() {
        return skips::skip(&format!("a leader whose disk hangs: {why:#}"));
    }
    let mut cluster = Cluster::start(&Options::one_shard().with_configured_elections()).unwrap();
    let addresses = cluster.nodes.iter().map(|node| node.resp()).collect();
    let writers = Writers::start(&Plan { addresses, ..Plan::default() });
    writers.wait_more(1_000, HANG_LIMIT).unwrap();
    let old = leader(&cluster).unwrap();
    let stuck = Injected::delay_syncs(cluster.nodes[old].pid().unwrap(), HANG_LIMIT).unwrap();
    let began = wait::now();
    let new = wait::until("another leader", HANDOVER_MAX, || match leader(&cluster) {
        Some(now) if now != old => Ok(now),
        now => Err(anyhow!("{now:?} leads")),
    })
    .unwrap();
    cluster.client(new).ask("XADD after * v 1");
    let accepted = wait::now() - began;
    println!("an append after {accepted:.1?}");
    assert!(accepted < HANDOVER_MAX, "{accepted:?}");
    drop(stuck);
    writers.finish_and_check(&mut cluster, HANG_LIMIT).unwrap();
}
