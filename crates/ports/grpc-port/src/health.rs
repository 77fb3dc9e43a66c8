//! The service `grpc.health.v1.Health`: `SERVING` while this node is ready. It needs no password,
//! since it reveals nothing else.

use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use port_common::failure::{CallFailure, Code};
use port_common::shards::PortShards;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::limits::HEALTH_INTERVAL;

/// The services that a health check may name; the empty name is the whole node.
const SERVICES: [&str; 6] =
    ["", "weir.v1.Streams", "weir.v1.Groups", "weir.v1.Reads", "weir.v1.Calls", "weir.v1.Cluster"];

/// The largest request, which only has a service name. It is small because unauthenticated clients
/// may send requests and incomplete ones use memory.
const REQUEST_BYTES_MAX: usize = 1024;

pub(super) fn service(
    shards: Arc<PortShards>,
    stopping: CancellationToken,
) -> HealthServer<impl Health> {
    HealthServer::new(Readiness { shards, stopping }).max_decoding_message_size(REQUEST_BYTES_MAX)
}

#[derive(Clone)]
struct Readiness {
    shards: Arc<PortShards>,
    stopping: CancellationToken,
}

impl Readiness {
    fn now(&self) -> ServingStatus {
        if !self.stopping.is_cancelled() && self.shards.outline().ready {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        }
    }
}

type Statuses = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

#[tonic::async_trait]
impl Health for Readiness {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !SERVICES.contains(&request.get_ref().service.as_str()) {
            let message = "there is no service with this name";
            return Err(CallFailure::refused(Code::NotFound, "NO_SUCH_SERVICE", message).into());
        }
        Ok(Response::new(HealthCheckResponse { status: self.now().into() }))
    }

    type WatchStream = Statuses;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Statuses>, Status> {
        let is_known = SERVICES.contains(&request.get_ref().service.as_str());
        let state = (self.clone(), None);
        let changes = futures::stream::unfold(state, move |(readiness, last)| async move {
            let status = readiness.next_change(last, is_known).await?;
            Some((Ok(HealthCheckResponse { status: status.into() }), (readiness, Some(status))))
        });
        Ok(Response::new(Box::pin(changes)))
    }
}

impl Readiness {
    /// Waits for a status that differs from `last`. Returns `None` when the node is stopping and
    /// has already reported it.
    async fn next_change(
        &self,
        last: Option<ServingStatus>,
        is_known: bool,
    ) -> Option<ServingStatus> {
        loop {
            let now = if is_known { self.now() } else { ServingStatus::ServiceUnknown };
            if Some(now) != last {
                return Some(now);
            }
            tokio::select! {
                () = self.stopping.cancelled() => {
                    let stopped = ServingStatus::NotServing;
                    return (is_known && Some(stopped) != last).then_some(stopped);
                }
                () = tokio::time::sleep(HEALTH_INTERVAL) => {}
            }
        }
    }
}
