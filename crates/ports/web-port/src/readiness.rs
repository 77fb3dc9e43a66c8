//! `/readyz/node` and `/readyz/stop`: whether clients should be sent to this node, and whether the
//! cluster can do without it. Neither changes anything.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use base::{NodeId, ShardId};
use port_common::metrics::figures::{Figures, reports_of};
use shard_api::NodeStatus;
use shard_api::assessment::assess;
use shard_api::problem::named;

use super::monitoring::{not_open, not_ready_reason};
use super::pages::Pages;

pub(super) async fn of_node(State(pages): State<Pages>) -> Response {
    match pages.status().await {
        None => not_open(&pages),
        Some(_) if pages.stopping.is_cancelled() => unavailable("stopping"),
        Some(status) if status.is_standby() => unavailable("standby: send clients to the voters"),
        Some(status) if status.is_in_service => "ready\n".into_response(),
        Some(status) => unavailable(&out_of_service_reason(&status)),
    }
}

pub(super) async fn to_stop(State(pages): State<Pages>) -> Response {
    // The peers first: asking them may take long, and the status must be fresh.
    let figures = pages.figures_of_peers().await;
    // No shard counts on a node that has not opened its data.
    match pages.status().await.and_then(|status| stop_obstacle(&status, &figures)) {
        None => "safe to stop\n".into_response(),
        Some(reason) => unavailable(&reason),
    }
}

fn unavailable(reason: &str) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response()
}

/// Why this node is out of service. Shards in which it is catching up take precedence over shards without a
/// leader, which are not this node's fault.
fn out_of_service_reason(status: &NodeStatus) -> String {
    let behind = status.shards.iter().filter(|it| it.leader.is_some() && !it.is_caught_up());
    let behind: Vec<ShardId> = behind.map(|it| it.shard).collect();
    if behind.is_empty() || status.is_fenced() || status.health.serves_less(status.node) {
        not_ready_reason(status)
    } else {
        format!("catching up: {}", named("shard", behind))
    }
}

/// Why a shard would lose its majority without this node; `None` if none would.
fn stop_obstacle(status: &NodeStatus, figures: &BTreeMap<NodeId, Figures>) -> Option<String> {
    if !status.formed || status.is_fenced() {
        return None;
    }
    assess(&reports_of(status, figures)).stop_obstacle
}

#[cfg(test)]
mod tests {

    use shard_api::problem::ProblemKind;
    use shard_api::{PeerStatus, ShardPlacement};

    use super::*;

    /// Node 1 of five healthy nodes, and what the others answer. Shard N has the Nth of `voters`.
    fn cluster(voters: &[&[u64]]) -> (NodeStatus, BTreeMap<NodeId, Figures>) {
        let peer = |id| PeerStatus { node: NodeId(id), connected: true, ..PeerStatus::default() };
        let placement = |(shard, voters): (u16, &&[u64])| ShardPlacement {
            shard: ShardId(shard),
            voters: voters.iter().copied().map(NodeId).collect(),
            ..ShardPlacement::default()
        };
        let status = NodeStatus {
            node: NodeId(1),
            formed: true,
            peers: (1..=5).map(peer).collect(),
            placements: (0..).zip(voters).map(placement).collect(),
            ..NodeStatus::default()
        };
        let healthy = Figures { caught_up: vec![0, 1], ..Figures::default() };
        (status, (2..=5).map(|id| (NodeId(id), healthy.clone())).collect())
    }

    #[test]
    fn a_voter_counts_only_if_it_is_up_and_has_caught_up_and_has_disk_space() {
        type Fault = fn(&mut PeerStatus, &mut Figures);
        let faults: [(Fault, &str); 5] = [
            (|_, figures| figures.quiet = vec![0], "has just started, and does not vote yet"),
            (|peer, _| peer.connected = false, "is not connected"),
            (|peer, _| peer.leaving = true, "is stopping"),
            (|_, figures| figures.caught_up = vec![1], "has not caught up"),
            (
                |_, figures| {
                    let full = ProblemKind::DiskFull.at(NodeId(2), "", "");
                    figures.problems.push(full.for_peer());
                },
                "has a full disk",
            ),
        ];
        for (fault, why) in faults {
            let (mut status, mut figures) = cluster(&[&[1, 2, 3], &[1, 4, 5]]);
            assert_eq!(stop_obstacle(&status, &figures), None);
            fault(&mut status.peers[1], figures.get_mut(&NodeId(2)).unwrap());
            let expected = format!("shard 0 would have no majority: node 2 {why}");
            assert_eq!(stop_obstacle(&status, &figures), Some(expected));
        }
    }

    #[test]
    fn only_the_shards_that_need_this_node_keep_it_from_stopping() {
        let (mut status, mut figures) = cluster(&[&[1, 2, 3, 4, 5], &[2, 3, 4]]);
        figures.remove(&NodeId(2));
        assert_eq!(stop_obstacle(&status, &figures), None);
        status.placements[1].moving_to = Some([1, 2, 3].map(NodeId).into());
        let expected = "shard 1 would have no majority: node 2 does not answer";
        assert_eq!(stop_obstacle(&status, &figures).as_deref(), Some(expected));
    }

    #[test]
    fn the_voters_that_stay_must_reach_each_other() {
        let (status, mut figures) = cluster(&[&[1, 2, 3], &[1, 2, 3, 4, 5]]);
        figures.get_mut(&NodeId(2)).unwrap().unreached = vec![3];
        let expected = "shard 0 would have no majority: node 3 does not reach node 2";
        assert_eq!(stop_obstacle(&status, &figures).as_deref(), Some(expected));
    }

    #[test]
    fn a_shard_with_fewer_than_three_replicas_needs_each() {
        let (status, figures) = cluster(&[&[1], &[1, 2]]);
        let expected = "shards 0, 1 would have no majority: there are fewer than three replicas";
        assert_eq!(stop_obstacle(&status, &figures).as_deref(), Some(expected));
    }
}
