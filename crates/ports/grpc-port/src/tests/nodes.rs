//! The service `Cluster`, health checks and reflection.

use base::NodeId;
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};
use weir_proto::v1;

use super::{TestServer, in_time, info};

#[tokio::test]
async fn a_status_has_the_nodes_view_of_the_cluster() {
    let server = TestServer::start().await;
    let status = in_time(server.cluster().await.status(v1::StatusRequest {})).await.unwrap();
    let status = status.into_inner();
    assert_eq!((status.node_id, status.ready, status.node_id_next), (1, true, 4));
    assert_eq!(status.nodes.iter().map(|node| node.id).collect::<Vec<_>>(), [1, 2, 3]);
    let shard = &status.shards[0];
    assert_eq!((shard.id, shard.meta, shard.leader, shard.state_hash), (3, false, Some(2), 77));
    assert_eq!(shard.lags, [v1::Lag { node_id: 3, entries: 9 }]);
}

#[tokio::test]
async fn health_follows_readiness() {
    let server = TestServer::start().await;
    let mut health = HealthClient::new(server.channel().await);
    let mut watched =
        in_time(health.watch(HealthCheckRequest::default())).await.unwrap().into_inner();
    for (ready, serving) in [
        (true, ServingStatus::Serving),
        (false, ServingStatus::NotServing),
        (true, ServingStatus::Serving),
    ] {
        server.shards.update_status(|status| status.ready = ready);
        let checked = in_time(health.check(HealthCheckRequest::default())).await.unwrap();
        assert_eq!(checked.into_inner().status(), serving);
        assert_eq!(in_time(watched.message()).await.unwrap().unwrap().status(), serving);
    }
    server.stopping.cancel();
    let last = in_time(watched.message()).await.unwrap().unwrap();
    assert_eq!(last.status(), ServingStatus::NotServing);
    assert!(in_time(watched.message()).await.unwrap().is_none());
}

#[tokio::test]
async fn health_of_an_unknown_service_is_not_found() {
    let server = TestServer::start().await;
    let mut health = HealthClient::new(server.channel().await);
    let request = HealthCheckRequest { service: "other".into() };
    assert_eq!(in_time(health.check(request)).await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test]
async fn the_error_for_an_unknown_method_names_an_alternative() {
    let server = TestServer::start().await;
    let mut raw = tonic::client::Grpc::new(server.channel().await);
    for (path, named) in [
        ("/weir.v1.Streams/Trim", "TrimStream"),
        ("/weir.v1.Streams/Ack", "weir.v1.Groups"),
        ("/weir.v1.Streams/Other", "AppendMany"),
        ("/weir.v1.Cluster/Other", "ReplaceNode"),
        ("/weir.v2.Streams/Append", "weir.v1.Streams"),
    ] {
        raw.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<v1::StatusRequest, v1::StatusResponse>::default();
        let request = tonic::Request::new(v1::StatusRequest {});
        let status = in_time(raw.unary(request, path.parse().unwrap(), codec)).await.unwrap_err();
        assert_eq!(status.code(), Code::Unimplemented);
        assert_eq!(info(&status).reason, "NO_SUCH_METHOD");
        assert!(status.message().contains(path) && status.message().contains(named), "{status:?}");
    }
}

#[tokio::test]
async fn reflection_lists_the_public_services_and_no_others() {
    let server = TestServer::start().await;
    let mut reflection = ServerReflectionClient::new(server.channel().await);
    let message_request = Some(MessageRequest::ListServices(String::new()));
    let request = ServerReflectionRequest { host: String::new(), message_request };
    let mut responses = in_time(reflection.server_reflection_info(tokio_stream::once(request)))
        .await
        .unwrap()
        .into_inner();
    let response: ServerReflectionResponse = in_time(responses.message()).await.unwrap().unwrap();
    let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
        panic!("{response:?}")
    };
    let mut names: Vec<_> = list.service.into_iter().map(|service| service.name).collect();
    names.sort();
    assert_eq!(
        names,
        [
            "grpc.health.v1.Health",
            "grpc.reflection.v1.ServerReflection",
            "weir.v1.Calls",
            "weir.v1.Cluster",
            "weir.v1.Groups",
            "weir.v1.Reads",
            "weir.v1.Streams"
        ]
    );
}

fn replace(old: u64, new: u64) -> v1::ReplaceNodeRequest {
    let node = v1::Node { id: new, peer: "10.0.0.4:6382".into(), ..v1::Node::default() };
    v1::ReplaceNodeRequest { old_node_id: old, new_node: Some(node) }
}

async fn steps(
    server: &TestServer,
    request: v1::ReplaceNodeRequest,
) -> Result<Vec<v1::ReplaceNodeProgress>, tonic::Status> {
    let mut steps = in_time(server.cluster().await.replace_node(request)).await?.into_inner();
    let mut seen = Vec::new();
    while let Some(step) = in_time(steps.message()).await? {
        seen.push(step);
    }
    Ok(seen)
}

#[tokio::test]
async fn a_repeated_replacement_is_begun_only_once() {
    let server = TestServer::start().await;
    for _ in 0..2 {
        let seen = steps(&server, replace(3, 4)).await.unwrap();
        let last = seen.last().unwrap();
        assert_eq!((last.shards_done, last.shards_total), (1, 1));
    }
    let begun = server.shards.replacements();
    assert_eq!(begun.len(), 1);
    assert_eq!((begun[0].0, begun[0].1.peer.as_str()), (NodeId(3), "10.0.0.4:6382"));
}

#[tokio::test]
async fn an_impossible_replacement_is_refused_before_anything_changes() {
    let server = TestServer::start().await;
    server.shards.update_status(|status| status.node_id_next = 6);
    // At this address every other node would connect to itself.
    let mut nowhere = replace(3, 4);
    nowhere.new_node.as_mut().unwrap().peer = "0.0.0.0:6382".into();
    for (request, code, reason) in [
        (replace(9, 4), Code::NotFound, "NOT_A_MEMBER"),
        (replace(3, 5), Code::InvalidArgument, "WRONG_NODE_ID"),
        (replace(0, 4), Code::InvalidArgument, "INCOMPLETE"),
        // The new node's id belongs to a member.
        (replace(3, 1), Code::InvalidArgument, "MEMBER_ALREADY"),
        (replace(33, 1), Code::NotFound, "NOT_A_MEMBER"),
        (nowhere, Code::InvalidArgument, "UNREACHABLE_ADDRESS"),
    ] {
        let status = steps(&server, request).await.unwrap_err();
        assert_eq!((status.code(), info(&status).reason.as_str()), (code, reason));
    }
    assert!(server.shards.replacements().is_empty());
}

#[tokio::test]
async fn a_replacement_watched_at_a_stopping_node_has_an_unknown_outcome() {
    let server = TestServer::start().await;
    server.shards.update_status(|status| {
        let mut new = status.peers[0].clone();
        (new.node, new.connected) = (NodeId(4), false);
        status.peers[2].replaced_by = Some(NodeId(4));
        status.peers.push(new);
    });
    let mut steps =
        in_time(server.cluster().await.replace_node(replace(3, 4))).await.unwrap().into_inner();
    let step = in_time(steps.message()).await.unwrap().unwrap();
    assert_eq!(step.shards_done, 0);
    assert!(step.message.contains("weir server"), "{}", step.message);
    server.stopping.cancel();
    let status = in_time(steps.message()).await.unwrap_err();
    assert_eq!(info(&status).metadata["outcome"], "UNKNOWN");
}
