//! Followers that are behind, under load: snapshots are installed into running nodes, and a follower returns after a long
//! absence. Writes go on, and nothing acknowledged is lost.

mod long;

use std::time::Duration;

use anyhow::{Context, ensure};
use tests::cluster::{Cluster, Options};
use tests::timeouts::{self, Elections, HANG_LIMIT};
use tests::writers::{self, Plan, Sizes, Writers};
use tests::{test_size, wait};

/// Checkpoints are frequent, and old segments of the journal are removed soon.
const SMALL: &str = "[checkpoint]\ndirty_bytes = \"1MiB\"\n[journal]\nsegment_bytes = \"1MiB\"\n\
                     kept_bytes = \"1MiB\"\n";
/// Bytes that a follower must miss to need a snapshot: more than the nodes keep of their journals.
const FAR_BEHIND: u64 = 5 << 20;
/// Most attempts to make a follower need a snapshot.
const ATTEMPTS_MAX: usize = 10;
/// Logged by a node that has installed a snapshot.
const INSTALLED: &str = "a snapshot is installed";
/// Pause between two pipelines of a writer, with which a busy machine keeps up.
const PACE: Duration = Duration::from_millis(50);

/// Writers of entries of one size.
struct Load {
    writers: Writers,
    entry_bytes: u64,
}

impl Load {
    /// Starts a writer for each of these nodes.
    fn start(cluster: &Cluster, nodes: &[usize], entry_bytes: u64, pause: Duration) -> Self {
        let addresses = nodes.iter().map(|node| cluster.nodes[*node].resp()).collect();
        let plan = Plan {
            addresses,
            writers: nodes.len(),
            sizes: Sizes::Exactly(entry_bytes),
            pipeline_max: 40,
            pause,
            ..Plan::default()
        };
        Self { writers: Writers::start(&plan), entry_bytes }
    }

    /// Acknowledged bytes so far.
    fn bytes(&self) -> u64 {
        self.writers.acknowledged() * self.entry_bytes
    }

    /// Waits until this many more bytes are acknowledged.
    fn wait_more(&self, cluster: &Cluster, bytes: u64) {
        let waited = self.writers.wait_more(bytes.div_ceil(self.entry_bytes), HANG_LIMIT);
        waited.unwrap_or_else(|error| panic!("{error}; {}", cluster.describe()));
    }

    /// Stops the writers. Everything acknowledged must be on every node.
    fn check(self, cluster: &mut Cluster) {
        let ops = self.writers.finish_and_check(cluster, HANG_LIMIT).unwrap();
        assert!(writers::acknowledged(&ops) > 0, "nothing was acknowledged");
    }
}

/// How often a node has logged these words.
fn logged(cluster: &Cluster, index: usize, words: &str) -> usize {
    cluster.nodes[index].log_text().matches(words).count()
}

/// The status of the only shard.
fn shard(cluster: &Cluster) -> anyhow::Result<serde_json::Value> {
    let status = cluster.status()?;
    let shards = status["shards"].as_array().cloned().unwrap_or_default();
    shards.into_iter().find(|it| it["shard"] != "meta").context("no shard")
}

/// The applied index of a node.
fn applied(cluster: &Cluster, index: usize) -> anyhow::Result<u64> {
    let shard = shard(cluster)?;
    let replicas = shard["replicas"].as_array().context("no replicas")?;
    let replica = replicas.iter().find(|it| it["node"] == cluster.nodes[index].id);
    replica.and_then(|it| it["applied"].as_u64()).context("it doesn't answer")
}

fn wait_applied(cluster: &Cluster, index: usize, upto: u64) {
    let waited = wait::until("missed entries to be applied", HANG_LIMIT, || {
        let applied = applied(cluster, index)?;
        ensure!(applied >= upto, "{applied} of {upto}");
        Ok(())
    });
    waited.unwrap_or_else(|error| panic!("{error}; {}", cluster.describe()));
}

/// The index of the shard's leader.
fn leader(cluster: &Cluster) -> usize {
    let id = wait::until("a leader", HANG_LIMIT, || {
        let shard = shard(cluster)?;
        let leader = shard["leader"].as_u64().filter(|leader| *leader > 0);
        leader.with_context(|| format!("no leader: {shard}"))
    });
    let id = id.unwrap();
    cluster.nodes.iter().position(|node| node.id == id).unwrap()
}

#[derive(Clone, Copy)]
enum Away {
    Frozen,
    Killed,
}

/// Keeps a follower away until it is far behind, and waits until it has caught up. Returns whether it did so by a snapshot:
/// entries after an earlier snapshot are kept for a while, and may be enough.
fn gets_snapshot(cluster: &mut Cluster, load: &Load, follower: usize, away: Away) -> bool {
    let before = logged(cluster, follower, INSTALLED);
    match away {
        Away::Frozen => cluster.nodes[follower].freeze(),
        Away::Killed => cluster.nodes[follower].kill(),
    }
    load.wait_more(cluster, FAR_BEHIND);
    match away {
        Away::Frozen => cluster.nodes[follower].thaw(),
        Away::Killed => cluster.nodes[follower].start().unwrap(),
    }
    let peer = || applied(cluster, (follower + 1) % 3);
    let missed = wait::until("its peer's applied index", HANG_LIMIT, peer).unwrap();
    wait_applied(cluster, follower, missed);
    logged(cluster, follower, INSTALLED) > before
}

#[test]
fn openraft_2116_groups_survive_snapshots_that_are_installed_under_load() {
    let rounds = test_size::of(1, 20);
    // Also in the long form: the leader must keep its office while it sends gigabytes.
    let options = Options { elections: Elections::Patient, ..Options::one_shard() };
    let mut cluster = Cluster::start(&options.with(SMALL)).unwrap();
    // At full speed the snapshots would soon have gigabytes.
    let load = Load::start(&cluster, &[0, 1, 2], 1_000, PACE);
    load.wait_more(&cluster, FAR_BEHIND);
    for round in 0..rounds {
        let leads = leader(&cluster);
        let follower = (leads + 1 + round % 2) % 3;
        // Most followers are only paused: the bug needs a running group.
        let away = if round % 3 == 2 { Away::Killed } else { Away::Frozen };
        let times = (1..=ATTEMPTS_MAX).find(|_| gets_snapshot(&mut cluster, &load, follower, away));
        let times = times.unwrap_or_else(|| panic!("no snapshot; {}", cluster.describe()));
        let node = follower + 1;
        let mb = load.bytes() >> 20;
        println!("round {round}: node {node} has its snapshot after {times} attempts, {mb} MB");
    }
    let bytes = load.bytes();
    load.check(&mut cluster);
    let sum = |words| (0..3).map(|index| logged(&cluster, index, words)).sum::<usize>();
    println!(
        "{} snapshots installed under {} MB of appends, {} groups panicked and came back",
        sum(INSTALLED),
        bytes / 1_000_000,
        sum("openraft panicked"),
    );
}

#[test]
fn a_follower_that_was_away_for_long_catches_up_while_writes_go_on() {
    let missed = test_size::of(6_000, 1_000_000);
    let entry_bytes = test_size::of(1_000, 100);
    let mut cluster = Cluster::start(&Options::one_shard().with(test_size::of(SMALL, ""))).unwrap();
    let absent = (leader(&cluster) + 1) % 3;
    cluster.nodes[absent].kill();
    let others: Vec<usize> = (0..3).filter(|index| *index != absent).collect();
    let load = Load::start(&cluster, &others, entry_bytes, test_size::of(PACE, Duration::ZERO));
    load.wait_more(&cluster, missed * entry_bytes);
    let before = load.bytes();
    let upto = wait::until("a peer", HANG_LIMIT, || applied(&cluster, others[0])).unwrap();
    cluster.nodes[absent].start().unwrap();
    let began = wait::now();
    wait_applied(&cluster, absent, upto);
    cluster.nodes[absent].wait_ready(HANG_LIMIT).unwrap();
    let back = wait::now() - began;
    let length = cluster.client(absent).ask(&format!("XLEN {}", writers::key(1, 0)));
    assert!(length.as_integer().unwrap() > 0, "{length}");
    let meanwhile = (load.bytes() - before) / entry_bytes;
    println!(
        "away for {} entries, ready after {back:.1?} and {meanwhile} more entries",
        before / entry_bytes
    );
    assert!(meanwhile > 0 || !timeouts::is_strict(), "writes did not go on");
    load.wait_more(&cluster, entry_bytes);
    load.check(&mut cluster);
}
