//! `GET /v1/status`: the cluster as this node sees it.

use axum::http::StatusCode;
use axum::response::Response;
use base::NodeId;
use serde_json::{Value, json};
use shard_api::{PeerStatus, ShardPlacement};

use super::response;
use crate::site::{Client, Site};

pub(super) async fn show(site: &Site, client: &Client) -> Response {
    let (status, diagnosis) = site.survey().await;
    let shards = status.all_shards().into_iter().filter(|it| !it.shard.is_meta());
    let shown = json!({
        "cluster": site.settings.cluster_name,
        "node": status.node.0,
        "version": env!("CARGO_PKG_VERSION"),
        "format": status.format.number(),
        "ready": status.ready,
        "nodes": Vec::from_iter(status.peers.iter().map(node)),
        "shards": Vec::from_iter(shards.map(shard)),
        "problems": client.shown(&diagnosis.problems),
    });
    response::json(StatusCode::OK, shown.to_string())
}

fn node(peer: &PeerStatus) -> Value {
    json!({
        "id": peer.node.0,
        "state": peer.state_name(),
        "connected": peer.connected,
        "resp": peer.resp,
        "grpc": peer.grpc,
    })
}

fn shard(placed: ShardPlacement) -> Value {
    let ids = |nodes: Vec<NodeId>| Vec::from_iter(nodes.into_iter().map(|node| node.0));
    json!({
        "id": placed.shard.0,
        "leader": placed.leader.map(|node| node.0),
        "replicas": ids(placed.voters),
        "moving_to": placed.moving_to.map(ids),
    })
}
