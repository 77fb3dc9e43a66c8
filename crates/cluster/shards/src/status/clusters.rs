//! Finds the problems that follow from a promotion: this cluster is fenced, another cluster runs beside
//! it, or one node has the only copy of the data.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::NodeId;
use shard_api::ProposeError;
use shard_api::problem::{self, Problem, ProblemKind, named};
use topology::Meta;
use topology::lineage::{Lineage, Successor};

use crate::lineage::{ForeignNode, ForeignNodes};

pub(super) fn problems(
    meta: &Meta,
    lineage: &Lineage,
    foreign_nodes: &ForeignNodes,
) -> Vec<Problem> {
    let successor = lineage.successor();
    let mut problems = Vec::from_iter(successor.map(fenced));
    // The problem `fenced` already names the promoted node, so that node is not reported again.
    let departed = foreign_nodes
        .members
        .iter()
        .filter(|(node, _)| successor.is_none_or(|it| it.node != **node));
    problems.extend(departed.map(|(node, it)| problem::of_departed(*node, it.cluster)));

    let mut former_nodes: BTreeMap<ForeignNode, Vec<NodeId>> = BTreeMap::new();
    for (node, foreign_node) in &foreign_nodes.former {
        former_nodes.entry(*foreign_node).or_default().push(*node);
    }
    problems.extend(former_nodes.iter().map(|(it, nodes)| at_former_nodes(lineage, *it, nodes)));
    problems.extend(meta.lone_survivor().map(only_copy));
    problems
}

fn fenced(successor: &Successor) -> Problem {
    let cause = ProposeError::Fenced(Arc::new(successor.clone())).to_string();
    let next_step = "save its last writes with `weir backup`, then stop its nodes: see \"When the old \
                     region returns\" in docs/operations/regions.md. If the fence is a mistake, run `weir unfence`";
    ProblemKind::Fenced.at(None, cause, next_step)
}

/// The problem to report if another cluster runs on nodes of the cluster from which this one was promoted.
fn at_former_nodes(lineage: &Lineage, foreign_node: ForeignNode, nodes: &[NodeId]) -> Problem {
    let ForeignNode { cluster, is_fenced } = foreign_node;
    let nodes = named("node", nodes);
    if lineage.former.iter().all(|it| it.id != cluster) {
        let cause = format!(
            "another cluster, {cluster}, has formed on the former {nodes}, and accepts the writes of \
             clients that still have those addresses"
        );
        let next_step = "stop those nodes, and give them a configuration that joins this cluster";
        return ProblemKind::OtherCluster.at(None, cause, next_step);
    }
    let state = if is_fenced { "is fenced" } else { "is not fenced, so it may accept writes" };
    let cause = format!("the former cluster {cluster} runs on {nodes}, and {state}");
    let next_step = "unless this cluster is a drill, save the last writes of that one, and stop its \
                     nodes: see \"When the old region returns\" in docs/operations/regions.md";
    ProblemKind::OtherCluster.at(None, cause, next_step)
}

fn only_copy(node: NodeId) -> Problem {
    let cause =
        "it has the only copy of the data, as after `weir promote`: all is lost with its disk";
    ProblemKind::OnlyCopy.at(node, cause, "add two empty nodes with `weir node add`")
}
