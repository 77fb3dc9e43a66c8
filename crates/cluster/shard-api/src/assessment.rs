//! The one diagnosis of a whole cluster. The console, `/readyz/stop` and `weir status` each gather [`Reports`] in their own
//! way, and all judge them here. A node that is cut off blames no healthy one.

mod problems;
mod reports;
mod stopping;

use std::collections::BTreeSet;

use base::NodeId;

use crate::problem::{Problem, ProblemKind};
pub use reports::{Contact, Member, Report, Reports, Role};

#[derive(Debug)]
pub struct Assessment {
    /// Causes come before their effects.
    pub problems: Vec<Problem>,
    /// The nodes that say that they are ready, and whose disks are not full.
    pub ready: BTreeSet<NodeId>,
    /// Why a shard would lose its majority without the node that was asked first; `None` if none would.
    pub stop_obstacle: Option<String>,
}

pub fn assess(reports: &Reports) -> Assessment {
    let problems = reports.problems();
    let is_full = |node: NodeId| problems.iter().any(|it| it.is(ProblemKind::DiskFull, node));
    let ready = reports.by_node.iter().filter(|(node, it)| it.is_ready && !is_full(**node));
    Assessment {
        ready: ready.map(|(node, _)| *node).collect(),
        stop_obstacle: reports.stop_obstacle(),
        problems,
    }
}
