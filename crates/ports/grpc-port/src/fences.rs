//! Keeps the calls of a client with the right cluster. Each response names this node's cluster, and the
//! clusters that it has fenced. A client sends those fences back with its requests, so that a fenced
//! cluster refuses it even if that cluster has not learnt of its fence.
//!
//! ```text
//! weir-cluster            cluster id
//! weir-expected-cluster   cluster id, in requests only
//! weir-fences             cluster id ":" fence id, separated by ","
//! weir-format             the cluster's format, in responses only
//! weir-node               this node's id, in responses only
//! ```

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use base::ClusterId;
use hyper::HeaderMap;
use hyper::header::HeaderValue;
use port_common::failure::{CallFailure, Code, FENCED};
use shard_api::lineage::Lineage;
use shard_api::{Management, ProposeError};
use tonic::Status;
use weir_proto::v1;

use super::methods::{Method, Service};

/// Middleware in front of every gRPC service. It checks a call's headers against the cluster's id and
/// lineage, and adds the id and the fences against former clusters to the response's headers.
pub(super) async fn admit(
    State(node): State<Option<Arc<dyn Management>>>,
    request: Request,
    next: Next,
) -> Response {
    let Some(node) = node else { return next.run(request).await };
    let (cluster, lineage) = node.lineage();
    if cluster == ClusterId(0) {
        return next.run(request).await;
    }
    let cluster = cluster.to_string();
    if let Err(failure) = check(&cluster, &lineage, Method::of(&request).service, request.headers())
    {
        return Status::from(failure).into_http();
    }
    let mut response = next.run(request).await;
    response.headers_mut().insert(v1::FORMAT, node.format().number().into());
    response.headers_mut().insert(v1::NODE, node.node_id().0.into());
    let fences = lineage.fenced().map(|(former, fence)| format!("{former}:{fence}"));
    let fences = Vec::from_iter(fences).join(",");
    for (name, text) in [(v1::CLUSTER, cluster), (v1::FENCES, fences)] {
        if !text.is_empty() {
            let value = HeaderValue::try_from(text).expect("ids are hexadecimal digits");
            response.headers_mut().insert(name, value);
        }
    }
    response
}

/// Refuses a call that is not meant for this cluster.
fn check(
    cluster: &str,
    lineage: &Lineage,
    service: Service,
    headers: &HeaderMap,
) -> Result<(), CallFailure> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    if [v1::CLUSTER, v1::EXPECTED_CLUSTER].into_iter().filter_map(text).any(|it| it != cluster) {
        let message = format!("this node belongs to another cluster, {cluster}");
        return Err(CallFailure::refused(Code::Unavailable, "OTHER_CLUSTER", message));
    }
    // Whoever names a fenced cluster may read it, to save its last writes.
    if text(v1::CLUSTER).is_some() {
        return Ok(());
    }
    let is_for_data =
        matches!(service, Service::Streams | Service::Groups | Service::Reads | Service::Calls);
    if let Some(successor) = lineage.successor().filter(|_| is_for_data) {
        let message = ProposeError::Fenced(Arc::new(successor.clone())).to_string();
        let failure = CallFailure::refused(Code::Unavailable, FENCED, message);
        return Err(failure.with_successor(successor));
    }
    let is_lifted = |fence: &str| lineage.lifted().any(|lifted| lifted.to_string() == fence);
    let mut reported =
        text(v1::FENCES).unwrap_or_default().split(',').filter_map(|it| it.split_once(':'));
    if reported.any(|(fenced, fence)| fenced == cluster && !is_lifted(fence)) {
        let message = format!(
            "this node belongs to cluster {cluster}, which is fenced by a cluster that this client has \
             used; remove the old addresses"
        );
        return Err(CallFailure::refused(Code::Unavailable, FENCED, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use base::NodeId;
    use shard_api::lineage::{Fence, FenceId, Successor};

    use super::*;

    const READ: Service = Service::Streams;

    #[test]
    fn fuzz_grpc_fences() {
        ::fuzz::feed_varied("fences", 20_000, &[b"b:1,a:0000000000000007".to_vec()], |bytes| {
            let Ok(value) = HeaderValue::from_bytes(bytes) else { return false };
            let mut headers = HeaderMap::new();
            headers.insert(v1::FENCES, value);
            check("a", &Lineage::default(), READ, &headers).is_err()
        });
    }

    fn reason(lineage: &Lineage, service: Service, sent: &[(&'static str, &str)]) -> &'static str {
        let mut headers = HeaderMap::new();
        for (name, value) in sent {
            headers.insert(*name, value.parse().unwrap());
        }
        check("a", lineage, service, &headers).err().map_or("", |failure| failure.reason())
    }

    #[test]
    fn a_fenced_cluster_serves_only_those_who_name_it_until_that_fence_is_lifted() {
        let reported = [(v1::FENCES, "b:1,a:0000000000000007")];
        let mut lineage = Lineage::default();
        assert_eq!(reason(&lineage, READ, &[(v1::FENCES, "b:1")]), "");
        assert_eq!(reason(&lineage, READ, &reported), FENCED);
        assert_eq!(reason(&lineage, READ, &[(v1::CLUSTER, "b")]), "OTHER_CLUSTER");
        assert_eq!(reason(&lineage, READ, &[(v1::EXPECTED_CLUSTER, "b")]), "OTHER_CLUSTER");

        let successor = Successor {
            cluster: ClusterId(2),
            node: NodeId(4),
            resp: "r".into(),
            grpc: "g".into(),
        };
        lineage.add_fence(Fence {
            id: FenceId(7),
            cluster: ClusterId(1),
            successor,
            is_lifted: false,
        });
        assert_eq!(reason(&lineage, READ, &[]), FENCED);
        assert_eq!(reason(&lineage, READ, &[(v1::EXPECTED_CLUSTER, "a")]), FENCED);
        assert_eq!(reason(&lineage, READ, &[(v1::CLUSTER, "a")]), "");
        assert_eq!(reason(&lineage, Service::Cluster, &[]), "");

        lineage.lift();
        assert_eq!(reason(&lineage, READ, &reported), "");
        assert_eq!(reason(&lineage, READ, &[(v1::FENCES, "a:0000000000000008")]), FENCED);
    }
}
