//! Makes one list of problems from the reports of all nodes.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;

use super::reports::{Reports, Role};
use crate::problem::{self, Problem, ProblemKind, named};

/// The kinds of problems that an assessment finds by comparing the nodes. It ignores the nodes' own
/// reports of these kinds.
const JUDGED: [ProblemKind; 5] = [
    ProblemKind::Unreachable,
    ProblemKind::PeerCertificate,
    ProblemKind::Clock,
    ProblemKind::NoLeader,
    ProblemKind::FewReplicas,
];

/// The kinds that a node knows for certain even if it is cut off.
const NEED_NO_MAJORITY: [ProblemKind; 2] = [ProblemKind::Fenced, ProblemKind::OtherCluster];

/// The kinds of which each node may know other cases.
const OF_GROUPS: [ProblemKind; 2] = [ProblemKind::EntriesLost, ProblemKind::BacklogFull];

/// The kinds that name a node, but don't explain why it is not ready.
const OF_CLIENTS: [ProblemKind; 2] =
    [ProblemKind::ConnectionsRefused, ProblemKind::RequestsRefused];

impl Reports {
    pub(super) fn problems(&self) -> Vec<Problem> {
        let mut all = self.findings.clone();
        all.extend(self.missing_links());
        all.extend(problem::of_clocks(&self.clock_offsets_ms));
        all.extend(self.reported());
        all.extend(self.of_shards());
        for (node, report) in &self.by_node {
            let explains = |it: &Problem| {
                it.node == Some(*node) && !OF_CLIENTS.contains(&it.kind)
                    || matches!(it.kind, ProblemKind::NoLeader | ProblemKind::Fenced)
            };
            if !report.is_ready && !all.iter().any(explains) {
                all.push(not_ready_problem(*node, report.waits_for.as_deref()));
            }
        }
        all
    }

    /// Blames a node for each missing connection between nodes that have answered.
    fn missing_links(&self) -> impl Iterator<Item = Problem> {
        // Of two that lack only each other, the one with the lower id is blamed: it is dialled.
        let mut nodes = Vec::from_iter(self.by_node.keys().rev().copied());
        nodes.retain(|it| !matches!(self.role(*it), Role::Joining | Role::Lost));
        self.take_unconnected(&mut nodes, |it| &it.unconnected).into_iter().map(|(node, others)| {
            let why = others.iter().find_map(|it| self.dial_error(node.max(*it), node.min(*it)));
            let why = why.map(|why| format!("; {why}")).unwrap_or_default();
            let cause = format!("it runs, but has no connection to {}{why}", named("node", others));
            problem::of_link(node, cause, self.remedy())
        })
    }

    /// The problems that only nodes can see. For each kind of problem and affected node, only one node's reports
    /// count: those of the affected node, or else those of a node that reaches a majority.
    fn reported(&self) -> Vec<Problem> {
        let mut all = Vec::new();
        for (reporter, report) in &self.by_node {
            for problem in report.problems.iter().filter(|it| !JUDGED.contains(&it.kind)) {
                if problem.node == Some(*reporter)
                    || report.has_majority
                    || NEED_NO_MAJORITY.contains(&problem.kind)
                {
                    all.push((*reporter, problem));
                }
            }
        }
        // By node, with its own reports first. Problems of no node come last.
        all.sort_by_key(|(reporter, it)| (it.node.is_none(), it.node, it.node != Some(*reporter)));
        let mut first_reporters = BTreeMap::new();
        let mut cases = BTreeSet::new();
        all.retain(|&(reporter, it)| {
            if OF_GROUPS.contains(&it.kind) {
                return cases.insert(it.cause.to_string());
            }
            *first_reporters.entry((&it.kind, it.node)).or_insert(reporter) == reporter
        });
        all.into_iter().map(|(_, problem)| problem.clone()).collect()
    }

    fn of_shards(&self) -> Vec<Problem> {
        let mut problems = Vec::from_iter(problem::of_leaderless(&self.shards));
        if !self.differing.is_empty() {
            let cause = format!(
                "the replicas of {} have different states",
                named("shard", &self.differing)
            );
            let next_step = "write nothing more, and see \"Two histories\" in docs/operations/recovery.md. Unless a node \
                             has started from an old copy of its data, please report this bug";
            problems.push(ProblemKind::StatesDiffer.at(None, cause, next_step));
        }
        let staying =
            self.members.values().filter(|it| matches!(it.role, Role::Joining | Role::Voter));
        problems.extend(problem::of_replicas(
            self.wanted_replicas,
            staying.count(),
            &problem::settled_voters(&self.shards),
        ));
        problems
    }
}

fn not_ready_problem(node: NodeId, waits_for: Option<&str>) -> Problem {
    let cause = match waits_for {
        Some(nodes) => format!("it is waiting for {nodes}"),
        None => "it is starting, catching up or stopping".to_owned(),
    };
    let next_step = "wait; if this lasts, `weir health` and its log say what is missing";
    ProblemKind::NotReady.at(node, cause, next_step)
}
