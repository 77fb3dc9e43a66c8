//! Loses a whole cluster, promotes its standby, and lets the old nodes return beside it. The rule: a
//! fenced cluster accepts no write from its start on, a drill stops nothing, and each names the other.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::problem::ProblemKind;
use shard_api::{ClusterView, Management, Outcome, ProposeError, Shards};
use streams::Texts;
use streams::command::{Add, Command};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::promotion::{Survivor, lag_of};

const WITHIN: Duration = Duration::from_secs(30);

/// Long enough for every node to save its members, and for elections and upkeep after a start.
const SETTLE: Duration = Duration::from_secs(3);

/// A standby of a calm cluster that has caught up.
pub(crate) fn standby_of(cluster: &Cluster) -> Option<NodeId> {
    let is_standby = |id: &NodeId| cluster.node(*id).outline().is_standby();
    cluster.up().into_iter().filter(is_standby).find(|id| lag_of(cluster, *id).is_some())
}

/// The cluster is calm, and all its nodes run. Afterwards the machine of `standby` belongs to another.
pub(crate) async fn judge_return(cluster: &mut Cluster, standby: NodeId, fences: bool) {
    sleep(SETTLE).await;
    let mut survivor = Survivor::of(cluster, standby, true);
    survivor.fences = fences;
    cluster.all().into_iter().for_each(|id| cluster.crash(id));
    let mut promoted = survivor.promote(cluster).await.expect("a standby can be promoted");
    promoted.kill(standby);
    cluster.machines.extend(promoted.machines.remove_entry(&standby));
    cluster.start(standby).await.expect("a promoted node starts");
    cluster.trace.note(format!("the old nodes return; fenced: {fences}"));

    let old = Vec::from_iter(cluster.all().into_iter().filter(|id| *id != standby));
    let mut first_writes = Vec::new();
    for id in &old {
        cluster.start(*id).await.expect("an old node starts");
        first_writes.push(tokio::spawn(append(cluster, *id)));
    }
    for write in first_writes {
        let outcome = write.await.expect("a write does not panic");
        assert!(!fences || outcome.is_err(), "a fenced cluster accepts a write after its start");
    }
    wait_for_problem(cluster, &[standby], ProblemKind::OtherCluster).await;
    if fences {
        check_fenced(cluster, &old, standby).await;
        lift(cluster, &old, standby).await;
    }
    wait_for_problem(cluster, &old, ProblemKind::OtherCluster).await;
    for id in cluster.all() {
        wait_until_ready(cluster, id).await;
        append(cluster, id).await.expect("a cluster that is not fenced accepts writes");
    }
}

/// The fence holds after a power cut, even without the successor, and no shard's state changes.
async fn check_fenced(cluster: &mut Cluster, old: &[NodeId], successor: NodeId) {
    wait_for_problem(cluster, old, ProblemKind::Fenced).await;
    cluster.all().into_iter().for_each(|id| cluster.crash(id));
    for id in old {
        cluster.start(*id).await.expect("a fenced node starts");
    }
    sleep(SETTLE).await;
    let applied_before = applied(cluster, old);
    for id in old {
        assert!(matches!(append(cluster, *id).await, Err(ProposeError::Fenced(_))));
        assert!(!cluster.node(*id).outline().ready, "the fenced node {id} is ready");
    }
    // Every retention, expiry and schedule falls due.
    cluster.set_clocks();
    sleep(SETTLE).await;
    for (before, now) in applied_before.into_iter().zip(applied(cluster, old)) {
        // A new leader adds an empty log entry.
        assert!(
            before.term != now.term || before == now,
            "a fenced shard goes on: {before:?}, {now:?}"
        );
    }
    cluster.start(successor).await.expect("a promoted node starts");
}

/// Lifts the fence at one node while another is down. It must end at all, although the successor runs.
async fn lift(cluster: &mut Cluster, old: &[NodeId], successor: NodeId) {
    let absent = old[1..].last().copied();
    absent.into_iter().for_each(|id| cluster.crash(id));
    let process = cluster.process(old[0]);
    let lifted = process.gate.run(process.node.lift_fence()).await.expect("the disk works");
    assert_eq!(lifted.map(|it| it.node), Some(successor));
    if let Some(id) = absent {
        cluster.start(id).await.expect("a fenced node starts");
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Position {
    node: NodeId,
    shard: ShardId,
    term: u64,
    applied_index: u64,
}

/// How far the replicas of these nodes are.
fn applied(cluster: &Cluster, nodes: &[NodeId]) -> Vec<Position> {
    let of_node = |node: &NodeId| {
        let node = *node;
        cluster.node(node).outline().shards.into_iter().map(move |it| Position {
            node,
            shard: it.shard,
            term: it.term,
            applied_index: it.applied_index,
        })
    };
    nodes.iter().flat_map(of_node).collect()
}

fn append(cluster: &Cluster, id: NodeId) -> impl Future<Output = Outcome> + use<> {
    let process = cluster.process(id);
    let node = process.node.clone();
    process.gate.run(async move {
        let key = "after-promotion";
        let add = Add { key: key.into(), fields: Texts::of(["f", "v"]), ..Add::default() };
        node.write(node.shard_of(key.as_bytes()), Command::Add(add)).await
    })
}

async fn wait_for_problem(cluster: &Cluster, nodes: &[NodeId], kind: ProblemKind) {
    let names_it =
        |id: &NodeId| cluster.node(*id).diagnosis().problems.iter().any(|it| it.kind == kind);
    let deadline = Instant::now() + WITHIN;
    while !nodes.iter().all(names_it) {
        cluster.wait_longer(&format!("naming the problem {}", kind.name()), deadline).await;
    }
}

async fn wait_until_ready(cluster: &Cluster, id: NodeId) {
    let deadline = Instant::now() + WITHIN;
    while !cluster.node(id).outline().ready {
        cluster.wait_longer("ready beside another cluster", deadline).await;
    }
}
