//! Makes one list of problems from the answers of all nodes. What a status shows by itself is judged
//! here, so it works for nodes of every version, and a node that is cut off blames no healthy one.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, ShardId};
use serde::Serialize;
use shard_api::problem::{self, Problem, ProblemKind, named};
use weir_client::{Node, NodeStatus};

use super::ShardView;
use super::survey::{Silence, Survey, is_connected, state_of};

/// The kinds of problems that this command detects itself from the nodes' statuses. It ignores the nodes' own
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

/// A problem in the command's output. A newer node may report a kind that this program lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct ProblemView {
    pub(super) kind: String,
    pub(super) node: Option<u64>,
    pub(super) cause: String,
    pub(super) next_step: String,
}

impl From<Problem> for ProblemView {
    fn from(Problem { kind, node, cause, next_step }: Problem) -> Self {
        Self { kind: kind.name().to_owned(), node: node.map(|it| it.0), cause, next_step }
    }
}

impl ProblemView {
    pub(super) fn is(&self, kind: ProblemKind) -> bool {
        self.kind == kind.name()
    }

    pub(super) fn lines(&self) -> String {
        let subject = self.node.map_or("cluster".to_owned(), |node| format!("node {node}"));
        format!("  {subject}: {}\n    next: {}", self.cause, self.next_step)
    }
}

/// Lists all problems that the nodes' answers show, with causes before their effects.
pub(super) fn of(survey: &Survey, shards: &[ShardView]) -> Vec<ProblemView> {
    let silent = survey.first.nodes.iter().filter_map(|node| silent(survey, node));
    let causes = silent.chain(links(survey)).chain(problem::of_clocks(&clocks(survey)));
    let causes = other_clusters(survey).chain(causes);
    let mut all: Vec<ProblemView> = causes.map(Into::into).chain(reported(survey)).collect();
    all.extend(of_shards(&survey.first, shards).into_iter().map(Into::into));
    let explains_all =
        |it: &ProblemView| it.is(ProblemKind::NoLeader) || it.is(ProblemKind::Fenced);
    let is_explained = |node: u64| all.iter().any(|it| it.node == Some(node) || explains_all(it));
    let answers = survey.answers();
    let mut not_ready = Vec::from_iter(answers.keys().chain(survey.relayed.keys()).copied());
    not_ready.retain(|node| !survey.is_ready(*node) && !is_explained(*node));
    for node in not_ready {
        let waits_for = answers.get(&node).and_then(|it| it.waits_for.as_deref());
        all.push(not_ready_problem(node, waits_for).into());
    }
    all
}

/// A problem for each other cluster at the command's addresses. A cluster is left out if a member is already
/// reported as belonging to it.
fn other_clusters(survey: &Survey) -> impl Iterator<Item = Problem> {
    let is_named =
        |id: &String| survey.silent.values().any(|it| *it == Silence::OtherCluster(id.clone()));
    survey.other_clusters.iter().filter(move |it| !is_named(&it.id)).map(|other| {
        let cause = format!("the addresses of this command also lead to {}", other.describe());
        let next_step = "give clients, --node and WEIR_NODE the addresses of only one cluster";
        ProblemKind::OtherCluster.at(None, cause, next_step)
    })
}

/// Each node's clock offset in milliseconds, as seen by the node that reports offsets for the most connected
/// nodes.
pub(super) fn clocks(survey: &Survey) -> Vec<(NodeId, i64)> {
    let seen_by = |status: &NodeStatus| -> Vec<_> {
        let connected = status.nodes.iter().filter(|node| node.connected);
        connected.filter_map(|it| Some((NodeId(it.id), it.clock_offset_ms?))).collect()
    };
    survey
        .others
        .iter()
        .chain([&survey.first])
        .map(seen_by)
        .max_by_key(Vec::len)
        .unwrap_or_default()
}

/// The remedy for a lost node. It depends on whether any answering node reaches a majority, and whether any
/// reports that the cluster is fenced.
fn remedy(survey: &Survey) -> problem::Remedy {
    let answers = survey.answers();
    let has_majority = answers.values().any(|status| status.waits_for.is_none());
    problem::Remedy::of(has_majority, answers.values().any(|it| it.successor_cluster_id.is_some()))
}

/// Why `from` cannot dial `to`, if it has said so.
fn dial_error(survey: &Survey, from: u64, to: u64) -> Option<&str> {
    let kinds = [ProblemKind::Unreachable, ProblemKind::PeerCertificate].map(ProblemKind::name);
    // The node with the higher id dials.
    let problems = &survey.diagnoses.get(&from).filter(|_| from > to)?.problems;
    let found = problems.iter().find(|it| it.node_id == Some(to) && kinds.contains(&&*it.kind));
    found.map(|it| it.cause.as_str())
}

/// Whether a node says that this member now belongs to another cluster.
fn is_reported_departed(survey: &Survey, node: u64) -> bool {
    let mut problems = survey.diagnoses.values().flat_map(|it| &it.problems);
    problems.any(|it| it.node_id == Some(node) && it.kind == ProblemKind::OtherCluster.name())
}

/// The problem to report, if any, for a node that returned no status at its gRPC address.
fn silent(survey: &Survey, node: &Node) -> Option<Problem> {
    let Node { id, grpc, .. } = node;
    let answers = survey.answers();
    let runs = answers.values().any(|status| is_connected(status, *id));
    let at = NodeId(*id);
    let is_joining = state_of(&survey.first, *id) == Some("joining");
    Some(match survey.silent.get(id)? {
        Silence::OutOfReach => return None,
        // This node belongs to the successor cluster, which the problem `fenced` already reports.
        Silence::OtherCluster(cluster) if survey.first.successor_cluster_id.as_ref() == Some(cluster) => {
            return None;
        }
        Silence::OtherCluster(cluster) if !runs => problem::of_departed(at, cluster),
        Silence::OtherCluster(cluster) => ProblemKind::Address.at(
            at,
            format!("clients are sent to {grpc}, where a node of cluster {cluster} answers"),
            problem::new_address_step(at),
        ),
        Silence::Password => ProblemKind::PasswordFile.at(
            at,
            "it refuses the password that other nodes accept",
            "compare its security.password_file with theirs",
        ),
        Silence::Waiting { .. } if state_of(&survey.first, *id) == Some("lost") => return None,
        Silence::Waiting { cause, next_step } => {
            ProblemKind::Enrolment.at(at, format!("it waits: {cause}"), next_step)
        }
        Silence::Handshake(why) => ProblemKind::Certificate.at(
            at,
            format!("clients cannot connect: {why}"),
            "compare [security] and [listen] in its configuration with those of the other nodes",
        ),
        Silence::OtherNode(_) | Silence::Other(_) if runs && is_joining => ProblemKind::JoinStuck.at(
            at,
            format!("it has connected to the members, but does not answer at {grpc}"),
            format!("its log says why it cannot join; if its addresses are wrong, run `weir node remove {id}`"),
        ),
        Silence::OtherNode(other) if runs => ProblemKind::Address.at(
            at,
            format!("clients are sent to {grpc}, where node {other} answers"),
            problem::new_address_step(at),
        ),
        Silence::Other(why) if runs => ProblemKind::Address.at(
            at,
            format!(
                "other nodes are connected to it, but {grpc}, where clients are sent, fails: {why}"
            ),
            format!(
                "check the network and the name. If it is wrong, {}",
                problem::new_address_step(at)
            ),
        ),
        _ if state_of(&survey.first, *id) == Some("lost") => return None,
        _ if is_reported_departed(survey, *id) => return None,
        // The members say more about a node that has not joined.
        _ if is_joining && !survey.diagnoses.is_empty() => return None,
        Silence::OtherNode(_) | Silence::Other(_) => {
            let why = answers.keys().find_map(|from| dial_error(survey, *from, *id));
            let why = why.map(|why| format!("; {why}")).unwrap_or_default();
            problem::of_link(
                at,
                format!("it does not answer at {grpc}, and no node is connected to it{why}"),
                remedy(survey),
            )
        }
    })
}

/// The problems for missing connections between answering nodes. The node that lacks the most connections is
/// blamed for them. This repeats until every missing connection is attributed to a node.
fn links(survey: &Survey) -> Vec<Problem> {
    let mut answers = survey.answers();
    answers.retain(|id, _| !matches!(state_of(&survey.first, *id), Some("joining" | "lost")));
    let mut missing: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for (one, status) in &answers {
        for other in answers.keys().filter(|other| !is_connected(status, **other) && *other != one)
        {
            missing.entry(*one).or_default().insert(*other);
            missing.entry(*other).or_default().insert(*one);
        }
    }
    let mut problems = Vec::new();
    // Of two that lack only each other, the one with the lower id is blamed: it is dialled.
    while let Some((node, others)) = missing.iter().rev().max_by_key(|(_, others)| others.len())
        && !others.is_empty()
    {
        let node = *node;
        let why = others.iter().find_map(|it| dial_error(survey, node.max(*it), node.min(*it)));
        let why = why.map(|why| format!("; {why}")).unwrap_or_default();
        let cause = format!("it runs, but has no connection to {}{why}", named("node", others));
        problems.push(problem::of_link(NodeId(node), cause, remedy(survey)));
        missing.remove(&node);
        for others in missing.values_mut() {
            others.remove(&node);
        }
    }
    problems
}

/// The problems that only nodes can see. For each kind of problem and affected node, only one node's reports
/// count: those of the affected node, or else those of a node that reaches a majority.
fn reported(survey: &Survey) -> Vec<ProblemView> {
    let answers = survey.answers();
    let has_majority = |id: &u64| answers.get(id).is_some_and(|it| it.waits_for.is_none());
    let mut reports = Vec::new();
    for (reporter, diagnosis) in &survey.diagnoses {
        for problem in &diagnosis.problems {
            let is_own = problem.node_id == Some(*reporter);
            let is_among = |kinds: &[ProblemKind]| kinds.iter().any(|it| it.name() == problem.kind);
            let is_certain = is_own || has_majority(reporter) || is_among(&NEED_NO_MAJORITY);
            let silence = problem.node_id.and_then(|node| survey.silent.get(&node));
            // Nodes of earlier versions take a promoted node for one that is behind, or lost.
            let has_departed = matches!(silence, Some(Silence::OtherCluster(_)));
            if is_certain && !is_among(&JUDGED) && !has_departed {
                reports.push((*reporter, problem));
            }
        }
    }
    // By node, with its own reports first. Problems of no node come last.
    reports.sort_by_key(|(reporter, problem)| {
        let node = problem.node_id;
        (node.is_none(), node, node != Some(*reporter))
    });
    let mut first_reporters = BTreeMap::new();
    let mut views = Vec::new();
    for (reporter, problem) in reports {
        let weir_client::Problem { kind, node_id, cause, next_step } = problem.clone();
        let first = *first_reporters.entry((kind.clone(), node_id)).or_insert(reporter);
        if first == reporter {
            views.push(ProblemView { kind, node: node_id, cause, next_step });
        }
    }
    views
}

fn of_shards(first: &NodeStatus, shards: &[ShardView]) -> Vec<Problem> {
    let those = |is: fn(&ShardView) -> bool| -> Vec<ShardId> {
        shards.iter().filter(|it| is(it)).map(|it| it.id).collect()
    };
    let mut problems = Vec::from_iter(problem::of_leaderless(&those(|it| it.leader.is_none())));
    let differing = those(|it| it.differ);
    if !differing.is_empty() {
        let cause = format!("the replicas of {} have different states", named("shard", differing));
        let next_step = "write nothing more, and see \"Two histories\" in recovery.md. Unless a node \
                         has started from an old copy of its data, please report this bug";
        problems.push(ProblemKind::StatesDiffer.at(None, cause, next_step));
    }
    let settled = shards.iter().filter(|it| !it.id.is_meta() && it.moving_to.is_empty());
    let settled: Vec<_> =
        settled.map(|it| (it.id, it.voters.iter().copied().map(NodeId).collect())).collect();
    let stays =
        |node: &&Node| !matches!(state_of(first, node.id), Some("leaving" | "lost" | "standby"));
    let nodes = first.nodes.iter().filter(stays).count();
    problems.extend(problem::of_replicas(first.replicas as usize, nodes, &settled));
    problems
}

fn not_ready_problem(node: u64, waits_for: Option<&str>) -> Problem {
    let cause = match waits_for {
        Some(nodes) => format!("it is waiting for {nodes}"),
        None => "it is starting, catching up or stopping".to_owned(),
    };
    let next_step = "wait; if this lasts, `weir health` and its log say what is missing";
    ProblemKind::NotReady.at(NodeId(node), cause, next_step)
}

#[cfg(test)]
mod tests;
