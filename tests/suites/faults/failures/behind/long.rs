//! A follower that stays slow while more is written than its leader may have in memory.

use std::time::Duration;

use anyhow::ensure;
use tests::cluster::{Cluster, Options};
use tests::machine::proxy::Rule;
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{Load, PACE, SMALL, leader};

/// How long the follower stays slow.
const LENGTH: Duration = Duration::from_secs(300);
/// With `memory = "64MiB"`: that, entries that are not in the store yet, and the program itself.
const RESIDENT_MAX: u64 = 250_000_000;

#[test]
#[ignore = "takes minutes"]
fn a_slow_follower_does_not_grow_its_leaders_memory() {
    let options = Options::one_shard().with(format!("[limits]\nmemory = \"64MiB\"\n{SMALL}"));
    let (mut cluster, proxies) = Cluster::prepare_proxied(&options).unwrap();
    cluster.start_all().unwrap();
    // Both other nodes connect to the first one, so that a single proxy slows all of its links. It must not be the leader.
    printed(&cluster, &["node", "drain", "1", "--wait"], "");
    // Paced, so that the slow follower can catch up at the end.
    let load = Load::start(&cluster, &[1, 2], 8_000, PACE);
    // The proxy lets 4 MB per minute through.
    proxies[0].set(Rule { pause: Duration::from_millis(30), ..Rule::default() });
    let (written, peaks) = resident_peaks(&cluster, &load);
    let leads = leader(&cluster);
    proxies[0].set(Rule::default());
    load.check(&mut cluster);
    let mb = peaks.map(|bytes| bytes / 1_000_000);
    println!("{written} MB written, at most {mb:?} MB resident, node {} leads", leads + 1);
    assert_ne!(leads, 0, "the slow node leads");
    assert!(peaks[leads] < RESIDENT_MAX, "{mb:?} MB resident");
}

/// Samples resident memory for at least [`LENGTH`], and until more was written than a node may have in memory. Returns the written
/// MB and each node's peak.
fn resident_peaks(cluster: &Cluster, load: &Load) -> (u64, [u64; 3]) {
    let began = wait::now();
    let before = load.bytes();
    let mut peaks = [0; 3];
    let what = "enough appends beside a slow follower";
    wait::until_with_pause(Duration::from_millis(20), what, LENGTH + 2 * HANG_LIMIT, || {
        for (peak, node) in peaks.iter_mut().zip(&cluster.nodes) {
            *peak = node.resident_bytes().unwrap().max(*peak);
        }
        let written = load.bytes() - before;
        let is_enough = wait::now() - began >= LENGTH && written > 2 * RESIDENT_MAX;
        ensure!(is_enough, "{} MB", written / 1_000_000);
        Ok(())
    })
    .unwrap();
    ((load.bytes() - before) / 1_000_000, peaks)
}
