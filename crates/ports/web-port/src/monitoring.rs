//! `/readyz` and `/metrics`.

use std::net::SocketAddr;

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use port_common::access::caller::{Caller, Rejection};
use port_common::metrics;
use port_common::rights::Operation;
use shard_api::NodeStatus;
use shard_api::problem::{Diagnosis, Problem, ProblemKind};

use super::connection::Peer;
use super::pages::Pages;

const OPENING: (StatusCode, &str) =
    (StatusCode::SERVICE_UNAVAILABLE, "opening the data directory\n");

pub(super) async fn ready(State(pages): State<Pages>) -> Response {
    match pages.status().await {
        None => not_open(&pages),
        Some(status) if status.ready => {
            serving_text(&pages.diagnosis().await.unwrap_or_default()).into_response()
        }
        Some(status) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", not_ready_reason(&status)))
                .into_response()
        }
    }
}

/// The response of a node that has not opened its data yet. It says what the node waits for, if known.
pub(super) fn not_open(pages: &Pages) -> Response {
    match &*pages.obstacle.borrow() {
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("waiting: {why}\n")).into_response(),
        None => OPENING.into_response(),
    }
}

/// The body of a ready node's response to a readiness probe. A full disk leaves the status code at 200: clients
/// must still reach the node to read, acknowledge and trim, and no other node would accept more than this one.
fn serving_text(diagnosis: &Diagnosis) -> String {
    let concerns_it = |it: &&Problem| {
        it.kind == ProblemKind::AppendsRefused || it.is(ProblemKind::DiskFull, diagnosis.node)
    };
    let causes: Vec<_> =
        diagnosis.problems.iter().filter(concerns_it).map(|it| it.cause.to_string()).collect();
    if causes.is_empty() {
        "ready\n".to_owned()
    } else {
        format!("serving, but {}\n", causes.join("; "))
    }
}

/// Why the node is not ready, in one line.
pub(super) fn not_ready_reason(status: &NodeStatus) -> String {
    if let Some(successor) = status.lineage.successor() {
        return format!("fenced: this cluster was replaced by {successor}");
    }
    let leaderless: Vec<_> = status
        .all_shards()
        .iter()
        .filter(|it| it.leader.is_none())
        .map(|it| it.shard.to_string())
        .collect();
    let behind: Vec<_> = status
        .shards
        .iter()
        .filter(|it| it.applied_index < it.committed_index)
        .map(|it| it.shard.to_string())
        .collect();
    let forming = || "the cluster is forming".to_owned();
    match status.waits_for() {
        Some(missing) if status.formed => {
            format!("no majority of the nodes is reachable: waiting for {missing}")
        }
        Some(missing) => format!("{}: waiting for {missing}", forming()),
        None if status.health.serves_less(status.node) => {
            format!(
                "cannot serve {}, but another node can",
                shard_api::problem::named("shard", status.health.unserved())
            )
        }
        None if !leaderless.is_empty() => format!("no leader: shard {}", leaderless.join(", ")),
        None if !behind.is_empty() => format!("catching up: shard {}", behind.join(", ")),
        None if status.formed => "catching up with the cluster".to_owned(),
        None => forming(),
    }
}

/// Authenticates a request for the metrics, which needs the permission for INFO. Returns the caller, or `None` if no
/// login is needed. The error is the response to send instead of the metrics. The check uses this node's last known
/// copy of the users, because metrics matter most when the node is cut off.
fn reader(
    pages: &Pages,
    from: SocketAddr,
    headers: &HeaderMap,
) -> Result<Option<Caller>, Box<Response>> {
    if pages.is_trusted && !pages.access.has_users() {
        return Ok(None);
    }
    if pages.shards().is_none() {
        return Err(metrics_page(metrics::render_not_ready()).into());
    }
    let header = headers.get(header::AUTHORIZATION).map(|value| value.as_bytes());
    let caller = Caller::authenticate(&pages.access, header, from.to_string(), "http");
    let info = Operation::Monitor.command();
    caller.and_then(|it| it.check(info, []).map(|()| Some(it))).map_err(|it| refusal(it).into())
}

fn refusal(rejection: Rejection) -> Response {
    match rejection {
        Rejection::Denied(why) => (StatusCode::FORBIDDEN, why + "\n").into_response(),
        Rejection::NoPassword | Rejection::WrongPassword | Rejection::Token(_) => (
            StatusCode::UNAUTHORIZED,
            [(header::WWW_AUTHENTICATE, "Basic realm=\"weir\"")],
            "send a valid user and password\n",
        )
            .into_response(),
    }
}

pub(super) async fn show_metrics(
    State(pages): State<Pages>,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
) -> Response {
    let reader = match reader(&pages, peer.address, &headers) {
        Ok(reader) => reader,
        Err(refusal) => return *refusal,
    };
    let facts = pages.facts().await;
    let sees = |key: &[u8]| reader.as_ref().is_none_or(|it| it.sees_metrics_of(key));
    metrics_page(metrics::render(facts.as_ref(), &pages.groups, &sees))
}

fn metrics_page(text: String) -> Response {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}

#[cfg(test)]
mod tests {
    use base::ShardId;
    use shard_api::ShardStatus;

    use super::*;

    #[test]
    fn the_reason_names_shards_without_a_leader_and_shards_that_catch_up() {
        let shard = |id, leader: Option<u64>, applied| ShardStatus {
            shard: ShardId(id),
            leader: leader.map(base::NodeId),
            committed_index: 9,
            applied_index: applied,
            ..Default::default()
        };
        let of = |shards| not_ready_reason(&NodeStatus { shards, ..Default::default() });
        assert_eq!(of(vec![]), "the cluster is forming");
        assert_eq!(of(vec![shard(0, Some(1), 9), shard(3, None, 9)]), "no leader: shard 3");
        assert_eq!(of(vec![shard(2, Some(1), 4)]), "catching up: shard 2");
    }

    #[test]
    fn a_node_that_reaches_no_majority_is_not_ready() {
        let peer = |(at, connected)| shard_api::PeerStatus {
            node: base::NodeId(at),
            connected,
            ..Default::default()
        };
        let of = |connected: [bool; 3]| NodeStatus {
            formed: true,
            shards: vec![ShardStatus { leader: Some(base::NodeId(1)), ..Default::default() }],
            peers: (1..).zip(connected).map(peer).collect(),
            ..Default::default()
        };
        assert!(shard_api::reaches_majority(&of([true, true, false]).peers));
        let alone = of([true, false, false]);
        assert!(!shard_api::reaches_majority(&alone.peers));
        let reason = "no majority of the nodes is reachable: waiting for 1 of the nodes 2, 3";
        assert_eq!(not_ready_reason(&alone), reason);
    }

    #[test]
    fn the_reason_names_the_nodes_that_a_forming_cluster_waits_for() {
        let peer = |id| shard_api::PeerStatus {
            node: base::NodeId(id),
            connected: id == 1,
            ..Default::default()
        };
        let alone = NodeStatus { peers: (1..=3).map(peer).collect(), ..Default::default() };
        assert_eq!(not_ready_reason(&alone), "the cluster is forming: waiting for nodes 2, 3");
    }
}
