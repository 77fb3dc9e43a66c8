//! Names the sick nodes and links in the view of health. A link that is silent soon closes, and is then
//! reported as unreachable.

use base::NodeId;
use shard_api::problem::{Problem, ProblemKind, named};
use topology::health::{DiskFault, Health, LinkFault};

pub(crate) fn problems(health: &Health) -> Vec<Problem> {
    let of_node =
        |node: &NodeId| [stalled_links, hung_disk, slowness].map(|find| find(health, *node));
    health.vitals.keys().flat_map(of_node).flatten().collect()
}

/// The problem to report if `node` is blamed for a stalled link. Of a link's two nodes, the one with more
/// stalled links is blamed. In a tie, both are.
fn stalled_links(health: &Health, node: NodeId) -> Option<Problem> {
    let stalled = |of: NodeId| {
        health
            .members
            .iter()
            .filter(move |it| health.link_fault(of, **it) == Some(LinkFault::Stalled))
    };
    stalled(node).find(|peer| stalled(**peer).count() <= stalled(node).count())?;
    let cause = format!(
        "it is connected to {}, but only some of their messages arrive, as when large packets are lost",
        named("node", stalled(node))
    );
    let next_step = "check the MTU and the firewalls between them, with `ping -M do -s 1472`";
    Some(ProblemKind::LinkStalled.at(node, cause, next_step))
}

fn hung_disk(health: &Health, node: NodeId) -> Option<Problem> {
    let cause = match health.disk_fault(node)? {
        DiskFault::Journal => {
            "its disk takes seconds for a sync, or hangs, so it counts for no majority"
        }
        DiskFault::Store => "its disk finishes no checkpoint, so it accepts no log entries",
    };
    let next_step = "check its disk, and stop no other node meanwhile";
    Some(ProblemKind::DiskHung.at(node, cause, next_step))
}

fn slowness(health: &Health, node: NodeId) -> Option<Problem> {
    let cause = "its threads wait far longer for a processor than those of the other nodes, so it \
                 gives up its leaderships";
    let next_step = "raise its CPU limit, or look for other load and for swapping on its machine";
    health.is_slow(node).then(|| ProblemKind::NodeSlow.at(node, cause, next_step))
}
