//! The simulation of faults that never end, with `--liveness`. It picks a majority that stays healthy, breaks
//! the other nodes and their links, and judges the rule in `docs/reference/guarantees.md`. Some seeds make all nodes
//! slow instead, which must change nothing, and some give one node a fault that is too mild to count as sickness.

mod clients;
mod faults;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{Entropy, NodeId, SeededEntropy, ShardId, majority_of};
use shard_api::{ClusterView, Management};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::options::Options;
use crate::simulation::Report;
use crate::trace::Trace;
use clients::{Clients, OUTAGE_MAX};

/// The most changes of one shard's leader: past each of two sick nodes, to a healthy one, and for balance.
const CHANGES_MAX: usize = 4;

/// Longer than a node rests after it has given up leaderships for the second time.
const RESTED_AFTER: Duration = Duration::from_secs(300);

/// By then, a new cluster has balanced its leaders.
const BALANCED_AFTER: Duration = Duration::from_secs(25);

const WATCH_EVERY: Duration = Duration::from_millis(200);

/// One of so many seeds makes all nodes slow, and one has a mild fault.
const KINDS_OF_SEEDS: u64 = 8;

/// Long enough for balancing to try a node fifteen times, or twice with its back-off.
const MILD_FAULT_LASTS: Duration = Duration::from_secs(180);

/// Panics if the rule is broken.
pub(crate) async fn run(drawn: Options, entropy: Arc<SeededEntropy>, trace: Trace) -> Report {
    let nodes = 3 + 2 * entropy.below(2);
    let is_busy = entropy.below(2) == 0;
    let has_users = entropy.below(2) == 0;
    let options = Options {
        nodes,
        replicas: nodes,
        zones: 0,
        kept_bytes: 256 << 20,
        checkpoint_bytes: 1 << 20,
        ..drawn
    };
    trace.note(format!(
        "{nodes} nodes, {} shards; busy: {is_busy}; users: {has_users}",
        options.shards
    ));
    let mut cluster = Cluster::new(options, entropy, trace.clone());
    cluster.start_all().await;
    cluster.until("formed", 3 * OUTAGE_MAX, Cluster::is_ready).await;
    if has_users {
        add_users(&cluster).await;
    }
    let appends_count = match cluster.options.seed % KINDS_OF_SEEDS {
        0 => slow_down_all(&cluster, is_busy).await,
        7 => restart_with_mild_fault(&mut cluster, is_busy).await,
        _ => break_minority(&mut cluster, is_busy).await,
    };
    Report::of(&trace, appends_count)
}

/// With users, every node needs a lease from the meta group's leader.
async fn add_users(cluster: &Cluster) {
    let process = cluster.process(NodeId(1));
    let changes = [(b"default".to_vec(), Some(b"on\nnopass\n~*\n&*\n+@all".to_vec()))].into();
    assert_eq!(process.gate.run(process.node.change_users(0, changes)).await, Ok(true));
}

async fn break_minority(cluster: &mut Cluster, is_busy: bool) -> u64 {
    let mut healthy = cluster.all();
    while healthy.len() > majority_of(cluster.machines.len()) {
        healthy.remove(cluster.entropy.below(healthy.len() as u64) as usize);
    }
    cluster.trace.note(format!("{healthy:?} stay healthy"));
    sleep(cluster.below(15_000)).await;
    let clients = Clients::start(cluster, &healthy, is_busy).await;
    let expected = faults::inject(cluster, &healthy);
    // A node may learn only by leading that its link loses large packets. The leadership then goes there and back.
    let changes_max = CHANGES_MAX + 2 * expected.with_narrow_link.len();
    let mut leaders = watch_leaders(cluster, healthy[0], changes_max).await;
    // A slow leader hands nothing to a node that rests. It must give way once a healthy node has ended its rest.
    let has_slow_leader = leaders.iter().any(|it| expected.is_slow(*it));
    if has_slow_leader && are_all_resting(cluster, &healthy) {
        cluster.until("rested", RESTED_AFTER, |it| !are_all_resting(it, &healthy)).await;
        leaders = watch_leaders(cluster, healthy[0], changes_max).await;
    }
    for node in &healthy {
        assert!(
            cluster.node(*node).outline().is_in_service,
            "the healthy node {node} is not ready"
        );
    }
    for (reporter, kind, sick) in expected.problems {
        let problems = cluster.node(reporter).diagnosis().problems;
        let is_named = problems.iter().any(|it| it.kind == kind && it.node == Some(sick));
        assert!(is_named, "node {reporter} doesn't name node {sick} for {kind:?}: {problems:?}");
    }
    assert!(
        leaders.iter().all(|it| !expected.unfit.contains(it)),
        "a sick node leads: {leaders:?}"
    );
    clients.finish().await
}

fn are_all_resting(cluster: &Cluster, nodes: &[NodeId]) -> bool {
    nodes.iter().all(|node| cluster.node(*node).outline().health.is_resting(*node))
}

/// The node leads nothing when it is back, so balancing gives it leaderships that it may be unable to keep.
async fn restart_with_mild_fault(cluster: &mut Cluster, is_busy: bool) -> u64 {
    let mut healthy = cluster.all();
    let ailing = healthy.remove(cluster.entropy.below(healthy.len() as u64) as usize);
    cluster.kill(ailing);
    sleep(OUTAGE_MAX).await;
    cluster.start(ailing).await.expect("its disk has no fault");
    faults::inject_mild(cluster, ailing);
    cluster.options.faults_for = MILD_FAULT_LASTS;
    let clients = Clients::start(cluster, &healthy, is_busy).await;
    // Each healthy node may try twice, and each failure changes the leader there and back.
    let leaders = watch_leaders(cluster, healthy[0], 4 * healthy.len()).await;
    let is_balanced = leaders.contains(&ailing) || leaders.len() <= healthy.len();
    let is_named = |cluster: &Cluster| {
        let mut problems = healthy.iter().flat_map(|by| cluster.node(*by).diagnosis().problems);
        problems.any(|it| it.node == Some(ailing))
    };
    if !is_balanced {
        cluster.until("naming the node that leads nothing", 3 * OUTAGE_MAX, is_named).await;
    }
    clients.finish().await
}

async fn slow_down_all(cluster: &Cluster, is_busy: bool) -> u64 {
    sleep(BALANCED_AFTER).await;
    let clients = Clients::start(cluster, &cluster.all(), is_busy).await;
    faults::slow_down_all(cluster);
    watch_leaders(cluster, NodeId(1), 0).await;
    clients.finish().await
}

/// Counts the changes of leaders that a node sees while the faults last. Returns the last leaders.
async fn watch_leaders(cluster: &Cluster, node: NodeId, changes_max: usize) -> Vec<NodeId> {
    let end = Instant::now() + cluster.options.faults_for.max(3 * OUTAGE_MAX);
    let mut seen: BTreeMap<ShardId, Vec<(u64, NodeId)>> = BTreeMap::new();
    while Instant::now() < end {
        for replica in cluster.node(node).outline().shards {
            let shard = replica.shard;
            let leaders = seen.entry(shard).or_default();
            if let Some(leader) = replica.elected
                && leaders.last() != Some(&(replica.term, leader))
            {
                cluster
                    .trace
                    .note(format!("{leader} leads shard {shard} in term {}", replica.term));
                leaders.push((replica.term, leader));
                assert!(
                    leaders.len() <= 1 + changes_max,
                    "shard {shard} changes its leader too often: {leaders:?}"
                );
            }
        }
        sleep(WATCH_EVERY).await;
    }
    seen.values().filter_map(|leaders| Some(leaders.last()?.1)).collect()
}
