//! Turns the answers of all nodes into [`Reports`], and says why a node has given none.

use base::NodeId;
use shard_api::ShardPlacement;
use shard_api::assessment::{Contact, Member, Report, Reports, Role};
use shard_api::problem::{self, Problem, ProblemKind};
use weir_client::{Node, NodeStatus};

use super::ShardView;
use super::survey::{Silence, Survey, is_connected, state_of};

/// What the nodes have said, and what this command has found out about the others.
pub(super) fn reports_of(survey: &Survey, shards: &[ShardView]) -> Reports {
    let first = &survey.first;
    let answers = survey.answers();
    let member = |node: &Node| {
        let role = state_of(first, node.id).map(Role::named).unwrap_or_default();
        let contact = if node.connected { Contact::Connected } else { Contact::Disconnected };
        (NodeId(node.id), Member { role, contact })
    };
    let answering = answers.keys().chain(survey.relayed.keys());
    let reports = Reports {
        first: NodeId(first.node_id),
        members: first.nodes.iter().map(member).collect(),
        shards: shards.iter().map(placement_of).collect(),
        differing: shards.iter().filter(|it| it.differ).map(|it| it.id).collect(),
        wanted_replicas: first.replicas as usize,
        is_fenced: answers.values().any(|it| it.successor_cluster_id.is_some()),
        clock_offsets_ms: clocks(survey),
        by_node: answering.map(|node| (NodeId(*node), report_of(survey, *node))).collect(),
        findings: Vec::new(),
    };
    let silent = first.nodes.iter().filter_map(|node| silent(survey, &reports, node));
    Reports { findings: other_clusters(survey).chain(silent).collect(), ..reports }
}

fn placement_of(shard: &ShardView) -> ShardPlacement {
    let nodes = |ids: &[u64]| Vec::from_iter(ids.iter().copied().map(NodeId));
    ShardPlacement {
        shard: shard.id,
        leader: shard.leader.map(NodeId),
        voters: nodes(&shard.voters),
        moving_to: Some(nodes(&shard.moving_to)).filter(|it| !it.is_empty()),
    }
}

fn report_of(survey: &Survey, node: u64) -> Report {
    let answers = survey.answers();
    let status = answers.get(&node);
    // Until a node has asked a promoted peer for its cluster, it takes that peer for one that is behind, or lost.
    let has_departed = |node| matches!(survey.silent.get(&node), Some(Silence::OtherCluster(_)));
    let problems = survey.diagnoses.get(&node).into_iter().flat_map(|it| it.problems.clone());
    let problems = problems.filter(|it| !it.node_id.is_some_and(has_departed)).map(|it| {
        let weir_client::Problem { kind, node_id, cause, next_step } = it;
        ProblemKind::named(&kind).at(node_id.map(NodeId), cause, next_step)
    });
    let unconnected =
        answers.keys().filter(|other| status.is_some_and(|it| !is_connected(it, **other)));
    Report {
        is_ready: survey.is_ready(node),
        has_majority: status.is_some_and(|it| it.waits_for.is_none()),
        waits_for: status.and_then(|it| it.waits_for.clone()),
        problems: problems.collect(),
        unconnected: unconnected.copied().map(NodeId).collect(),
        ..Report::default()
    }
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
fn clocks(survey: &Survey) -> Vec<(NodeId, i64)> {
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

/// The problem to report, if any, for a node that returned no status at its gRPC address.
fn silent(survey: &Survey, reports: &Reports, node: &Node) -> Option<Problem> {
    let Node { id, grpc, .. } = node;
    let answers = survey.answers();
    let runs = answers.values().any(|status| is_connected(status, *id));
    let at = NodeId(*id);
    let is_joining = reports.role(at) == Role::Joining;
    let mut reported = reports.by_node.values().flat_map(|it| &it.problems);
    let has_departed = reported.any(|it| it.is(ProblemKind::OtherCluster, at));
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
        Silence::Waiting { .. } if reports.role(at) == Role::Lost => return None,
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
        _ if reports.role(at) == Role::Lost => return None,
        _ if has_departed => return None,
        // The members say more about a node that has not joined.
        _ if is_joining && !survey.diagnoses.is_empty() => return None,
        Silence::OtherNode(_) | Silence::Other(_) => {
            let why = answers.keys().find_map(|from| reports.dial_error(NodeId(*from), at));
            let why = why.map(|why| format!("; {why}")).unwrap_or_default();
            problem::of_link(
                at,
                format!("it does not answer at {grpc}, and no node is connected to it{why}"),
                reports.remedy(),
            )
        }
    })
}

#[cfg(test)]
mod tests;
