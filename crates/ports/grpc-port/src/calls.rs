//! The service `weir.v1.Calls`.

mod batches;
mod job_waits;

use tonic::{Request, Response, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::calls_server::Calls;

use super::auth::caller_of;
use super::framing::{BodySlot, Responses, respond};
use super::reads::ReadsService;
use super::streams::StreamsService;

#[derive(Clone)]
pub(super) struct CallsService {
    pub(super) streams: StreamsService,
    pub(super) reads: ReadsService,
}

#[tonic::async_trait]
impl Calls for CallsService {
    type CallManyStream = Responses<v1::CallManyResponse>;

    async fn call_many(
        &self,
        requests: Request<Streaming<v1::CallManyRequest>>,
    ) -> Result<Response<Self::CallManyStream>, Status> {
        let slot = BodySlot::of(&requests);
        let runner = batches::Runner { service: self.clone(), caller: caller_of(&requests) };
        Ok(respond(slot, batches::responses(runner, requests)))
    }

    type WaitForJobsStream = Responses<v1::WaitForJobsResponse>;

    async fn wait_for_jobs(
        &self,
        requests: Request<Streaming<v1::WaitForJobsRequest>>,
    ) -> Result<Response<Self::WaitForJobsStream>, Status> {
        let slot = BodySlot::of(&requests);
        let backend = self.streams.backend.of(&requests);
        Ok(respond(slot, job_waits::responses(backend, requests.into_inner())))
    }
}
