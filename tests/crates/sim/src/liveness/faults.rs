//! The faults that never end.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{Entropy, NodeId};
use shard_api::problem::ProblemKind;

use crate::cluster::Cluster;

const HUNG_SYNC: Duration = Duration::from_secs(1_000_000_000);

/// The longest sync on a slow disk. Heartbeats wait for syncs, and must still be answered within a lease.
const SLOW_SYNC: Duration = Duration::from_millis(200);

/// What the cluster must make of the faults.
#[derive(Default)]
pub(super) struct Expected {
    /// Each is the node that reports a problem, its kind, and the node that it names.
    pub(super) problems: Vec<(NodeId, ProblemKind, NodeId)>,
    /// The nodes that must lead nothing.
    pub(super) unfit: Vec<NodeId>,
    /// The healthy nodes with a link that loses large packets.
    pub(super) with_narrow_link: BTreeSet<NodeId>,
}

impl Expected {
    pub(super) fn is_slow(&self, node: NodeId) -> bool {
        self.problems.iter().any(|(_, kind, sick)| *kind == ProblemKind::NodeSlow && *sick == node)
    }
}

/// What has become of a link.
enum Link {
    Whole,
    /// It loses large packets.
    Narrow,
    /// Its connections will close for good.
    Cut,
}

/// Breaks some of the nodes that are not `healthy`, and some of their links.
pub(super) fn inject(cluster: &mut Cluster, healthy: &[NodeId]) -> Expected {
    let mut expected = Expected::default();
    for node in cluster.all().into_iter().filter(|it| !healthy.contains(it)) {
        let kind = break_node(cluster, node);
        if let Some(kind) = kind.filter(|_| cluster.entropy.below(2) == 0) {
            expected.problems.extend(healthy.iter().map(|it| (*it, kind.clone(), node)));
            expected.unfit.push(node);
            continue;
        }
        for peer in cluster.all().into_iter().filter(|it| *it != node) {
            let link = break_link(cluster, node, peer);
            if !healthy.contains(&peer) {
                continue;
            }
            match link {
                Link::Cut => expected.problems.push((peer, ProblemKind::Unreachable, node)),
                Link::Narrow => {
                    expected.with_narrow_link.insert(peer);
                }
                Link::Whole => {}
            }
        }
    }
    expected
}

/// Returns the problem of the node, if it gets a fault.
fn break_node(cluster: &mut Cluster, node: NodeId) -> Option<ProblemKind> {
    let kind = match cluster.entropy.below(6) {
        0 => {
            cluster.kill(node);
            ProblemKind::Unreachable
        }
        1 => {
            cluster.set_pace(node, HUNG_SYNC);
            ProblemKind::DiskHung
        }
        2 => {
            cluster.slow_down(node);
            ProblemKind::NodeSlow
        }
        _ => return None,
    };
    cluster.trace.fault(format!("node {node}: {}", kind.name()));
    Some(kind)
}

fn break_link(cluster: &Cluster, one: NodeId, other: NodeId) -> Link {
    let ways = [(one, other), (other, one)];
    let chosen = cluster.one_of(&[&ways[..], &ways[..1], &ways[1..], &[], &[]]).unwrap_or_default();
    let is_cut = cluster.entropy.below(2) == 0;
    for &(from, to) in chosen {
        if is_cut {
            cluster.trace.fault(format!("{to} receives nothing from {from}"));
            cluster.net.block(from, to);
        } else {
            cluster.trace.fault(format!("{to} receives no large packet from {from}"));
            cluster.net.narrow(from, to);
        }
    }
    match chosen {
        [] => Link::Whole,
        _ if is_cut => Link::Cut,
        _ => Link::Narrow,
    }
}

pub(super) fn slow_down_all(cluster: &Cluster) {
    if cluster.entropy.below(2) == 0 {
        cluster.trace.fault("all disks are slow");
        cluster.all().into_iter().for_each(|node| cluster.set_pace(node, SLOW_SYNC));
    } else {
        cluster.trace.fault("all nodes are throttled");
        cluster.all().into_iter().for_each(|node| cluster.slow_down(node));
    }
}

/// Gives a node a fault that stays just below a threshold of `topology::health`.
pub(super) fn inject_mild(cluster: &Cluster, node: NodeId) {
    let fault = match cluster.entropy.below(4) {
        0 => {
            cluster.set_pace(node, Duration::from_millis(800));
            "its syncs take about as long as an election"
        }
        1 => {
            cluster.set_pace(node, Duration::from_millis(1900));
            "its syncs nearly count as hung"
        }
        2 => {
            cluster.stop_and_go(node, Duration::from_millis(25), Duration::from_millis(30));
            "it nearly counts as slow"
        }
        _ => {
            // To its peers, a node that stands still now and then has links that fall silent.
            cluster.stop_and_go(node, Duration::from_millis(1900), Duration::from_secs(15));
            "its links nearly count as silent, again and again"
        }
    };
    cluster.trace.fault(format!("node {node}: {fault}"));
}
