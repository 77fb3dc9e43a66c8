//! Whether the cluster can do without a node.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, ShardId};

use super::reports::{Contact, Reports};
use crate::problem::{ProblemKind, named};

impl Reports {
    pub(super) fn stop_obstacle(&self) -> Option<String> {
        let mut shards = BTreeSet::new();
        let mut causes = BTreeMap::new();
        for placed in &self.shards {
            // During a move, a write needs a majority of the old voters and one of the new.
            let voter_sets =
                [Some(&placed.voters), placed.moving_to.as_ref()].into_iter().flatten();
            for voters in voter_sets.filter(|it| it.contains(&self.first)) {
                let mut fit = Vec::new();
                let mut unfit = Vec::new();
                for &node in voters.iter().filter(|it| **it != self.first) {
                    match self.why_unfit(node, placed.shard) {
                        Some(why) => unfit.push((node, why.to_owned())),
                        None => fit.push(node),
                    }
                }
                for (node, lacked) in self.take_unconnected(&mut fit, |it| &it.unreached) {
                    unfit.push((node, format!("does not reach {}", named("node", lacked))));
                }
                if fit.len() * 2 <= voters.len() {
                    shards.insert(placed.shard);
                    causes.extend(unfit);
                }
            }
        }
        if shards.is_empty() {
            return None;
        }
        let causes: Vec<_> =
            causes.iter().map(|(node, why)| format!("node {node} {why}")).collect();
        let causes = if causes.is_empty() {
            "there are fewer than three replicas".to_owned()
        } else {
            causes.join(", ")
        };
        Some(format!("{} would have no majority: {causes}", named("shard", shards)))
    }

    /// Why a shard cannot count on one of its voters; `None` if it can.
    fn why_unfit(&self, node: NodeId, shard: ShardId) -> Option<&'static str> {
        match self.members.get(&node).map(|it| it.contact) {
            Some(Contact::Connected) => {}
            Some(Contact::Stopping) => return Some("is stopping"),
            Some(Contact::Disconnected) | None => return Some("is not connected"),
        }
        let Some(report) = self.by_node.get(&node) else { return Some("does not answer") };
        if report.problems.iter().any(|it| it.is(ProblemKind::DiskHung, node)) {
            return Some("has a disk that hangs");
        }
        if report.problems.iter().any(|it| it.is(ProblemKind::DiskFull, node)) {
            return Some("has a full disk");
        }
        if report.quiet.contains(&shard) {
            return Some("has just started, and does not vote yet");
        }
        let is_caught_up =
            report.caught_up.as_ref().map_or(report.is_ready, |shards| shards.contains(&shard));
        (!is_caught_up).then_some("has not caught up")
    }
}
