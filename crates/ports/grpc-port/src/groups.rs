//! The service `weir.v1.Groups`.

mod consume;
mod deliver;
mod holds;
mod jobs;
mod list;
mod manage;
mod messages;
mod pending;
mod policy;
mod selected;

use std::mem::take;
use std::sync::Arc;

use base::slot_of;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use port_common::backend::Backend;
use port_common::dead_letters::DeadLetterCounts;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use port_common::shards::PortShards;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::groups_server::Groups;

use super::framing::{BodySlot, Responses, respond};
use super::limits::CLIENT_MESSAGE_BYTES;
use super::{leaders, tonic_errors};

type Answer<T> = Result<Response<T>, Status>;

/// The `GroupCall` that a request names, and the rest of its message. The messages have the same
/// four fields for the names, but no common type.
macro_rules! open {
    ($service:expr, $request:expr) => {{
        let backend = $service.backend.of(&$request);
        let deadline = Deadline::of(&$request);
        let mut message = $request.into_inner();
        let stream = (take(&mut message.stream), take(&mut message.stream_bytes));
        let group = (take(&mut message.group), take(&mut message.group_bytes));
        (messages::call(backend, stream, group, deadline)?, message)
    }};
}

/// The implementation of `weir.v1.Groups`. The gRPC server calls it, and the simulation calls it
/// directly.
#[derive(Clone)]
pub struct GroupsService {
    pub(super) backend: Backend,
    /// The largest response for a client that states no limit.
    message_bytes_default: usize,
    dead_letters: Arc<DeadLetterCounts>,
}

impl GroupsService {
    /// Creates the service on `shards`. When `stopping` is cancelled, calls that wait for entries end.
    pub fn new(shards: Arc<PortShards>, stopping: CancellationToken) -> Self {
        Self {
            backend: Backend::new(shards, stopping),
            message_bytes_default: CLIENT_MESSAGE_BYTES,
            dead_letters: Arc::default(),
        }
    }

    /// Sets the default size limit of responses to the largest message that the node accepts, but at least to
    /// gRPC's default. An operator who raised the node's limit is assumed to have raised the consumers' limit
    /// too.
    pub(super) fn accepting(self, message_bytes_max: usize) -> Self {
        Self { message_bytes_default: message_bytes_max.max(CLIENT_MESSAGE_BYTES), ..self }
    }

    /// `GetGroup`, for a call of its own or one of `ReadMany`.
    pub(super) async fn describe(
        &self,
        backend: Backend,
        request: v1::GetGroupRequest,
    ) -> Result<v1::Group, CallFailure> {
        let v1::GetGroupRequest { stream, stream_bytes, group, group_bytes } = request;
        let group = messages::call(backend, (stream, stream_bytes), (group, group_bytes), None)?;
        let status = group.status().await?;
        let counting = self.dead_letters.begin(&group.backend);
        holds::described(&group.backend, &counting, &group.key, status).await
    }

    /// `GetJobs`, for a call of its own or one of `ReadMany`.
    pub(super) async fn jobs(
        backend: Backend,
        request: v1::GetJobsRequest,
    ) -> Result<v1::GetJobsResponse, CallFailure> {
        let v1::GetJobsRequest { stream, stream_bytes, group, group_bytes, ids, request } = request;
        let group = messages::call(backend, (stream, stream_bytes), (group, group_bytes), None)?;
        jobs::get(group, ids, request).await
    }

    /// `CancelJob`, for a call of its own or one of `CallMany`.
    pub(super) async fn cancel(
        backend: Backend,
        request: v1::CancelJobRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::Job, CallFailure> {
        let v1::CancelJobRequest { stream, stream_bytes, group, group_bytes, id, reason, request } =
            request;
        let group =
            messages::call(backend, (stream, stream_bytes), (group, group_bytes), deadline)?;
        jobs::cancel(group, jobs::name(id, request)?, &reason).await
    }

    /// One wait of `WaitForJobs`.
    pub(super) async fn watch_job(
        backend: Backend,
        wait: v1::JobWait,
        reads: Arc<Semaphore>,
    ) -> Result<v1::Job, CallFailure> {
        let v1::JobWait { stream, stream_bytes, group, group_bytes, id, seen_version, .. } = wait;
        let group = messages::call(backend, (stream, stream_bytes), (group, group_bytes), None)?;
        jobs::watch(group, id, seen_version, &reads).await
    }

    /// `Consume`, for requests from any source.
    ///
    /// # Errors
    ///
    /// If the first request is invalid, or its group can't be read.
    pub async fn consume_from(
        &self,
        mut requests: BoxStream<'static, Result<v1::ConsumeRequest, Status>>,
    ) -> Result<Responses<v1::ConsumeResponse>, Status> {
        let Some(first) = self.backend.stopping.run_until_cancelled(requests.try_next()).await
        else {
            return Err(CallFailure::stopping().into());
        };
        // Without the deadline: only the client ends a streaming call.
        let mut first = Request::new(first?.unwrap_or_default());
        first.extensions_mut().insert(self.backend.permit.clone());
        let (group, first) = open!(self, first);
        Ok(consume::start(group, first, requests, self.message_bytes_default).await?)
    }
}

#[tonic::async_trait]
impl Groups for GroupsService {
    async fn create_group(
        &self,
        request: Request<v1::CreateGroupRequest>,
    ) -> Answer<v1::CreateGroupResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(manage::create(group, request).await?))
    }

    async fn declare_group(
        &self,
        request: Request<v1::DeclareGroupRequest>,
    ) -> Answer<v1::DeclareGroupResponse> {
        let (group, request) = open!(self, request);
        let slot = slot_of(&group.key);
        Ok(leaders::response(&self.backend.shards, slot, manage::declare(group, request).await?))
    }

    async fn update_group(
        &self,
        request: Request<v1::UpdateGroupRequest>,
    ) -> Answer<v1::UpdateGroupResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(manage::update(group, request).await?))
    }

    async fn get_group(&self, request: Request<v1::GetGroupRequest>) -> Answer<v1::Group> {
        Ok(Response::new(self.describe(self.backend.of(&request), request.into_inner()).await?))
    }

    async fn list_groups(
        &self,
        request: Request<v1::ListGroupsRequest>,
    ) -> Answer<v1::ListGroupsResponse> {
        Ok(Response::new(
            list::groups(&self.backend.of(&request), &self.dead_letters, request.into_inner())
                .await?,
        ))
    }

    async fn delete_group(
        &self,
        request: Request<v1::DeleteGroupRequest>,
    ) -> Answer<v1::DeleteGroupResponse> {
        let (group, _) = open!(self, request);
        Ok(Response::new(manage::delete(group).await?))
    }

    async fn seek_group(
        &self,
        request: Request<v1::SeekGroupRequest>,
    ) -> Answer<v1::SeekGroupResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(manage::seek(group, request).await?))
    }

    async fn pause_group(
        &self,
        request: Request<v1::PauseGroupRequest>,
    ) -> Answer<v1::PauseGroupResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(holds::pause(group, request).await?))
    }

    async fn resume_group(
        &self,
        request: Request<v1::ResumeGroupRequest>,
    ) -> Answer<v1::ResumeGroupResponse> {
        let (group, _) = open!(self, request);
        Ok(Response::new(holds::resume(group).await?))
    }

    async fn get_holds(&self, request: Request<v1::GetHoldsRequest>) -> Answer<v1::Holds> {
        let (group, request) = open!(self, request);
        Ok(Response::new(holds::holds(group, request).await?))
    }

    async fn fetch(&self, request: Request<v1::FetchRequest>) -> Answer<v1::FetchResponse> {
        let (group, request) = open!(self, request);
        let slot = slot_of(&group.key);
        let fetched = deliver::fetch(group, request, self.message_bytes_default).await?;
        Ok(leaders::response(&self.backend.shards, slot, fetched))
    }

    async fn settle(&self, request: Request<v1::SettleRequest>) -> Answer<v1::SettleResponse> {
        let (group, request) = open!(self, request);
        let settled = group.settle(messages::settlements(request.settlements)?).await?;
        let response = v1::SettleResponse { results: messages::results(settled) };
        Ok(leaders::response(&self.backend.shards, slot_of(&group.key), response))
    }

    async fn list_pending(
        &self,
        request: Request<v1::ListPendingRequest>,
    ) -> Answer<v1::ListPendingResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(pending::pending(group, request).await?))
    }

    async fn requeue(&self, request: Request<v1::RequeueRequest>) -> Answer<v1::RequeueResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(pending::requeue(group, request).await?))
    }

    async fn redrive(&self, request: Request<v1::RedriveRequest>) -> Answer<v1::RedriveResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(selected::redrive(group, request).await?))
    }

    async fn get_jobs(&self, request: Request<v1::GetJobsRequest>) -> Answer<v1::GetJobsResponse> {
        Ok(Response::new(Self::jobs(self.backend.of(&request), request.into_inner()).await?))
    }

    async fn wait_for_job(&self, request: Request<v1::WaitForJobRequest>) -> Answer<v1::Job> {
        let (group, request) = open!(self, request);
        Ok(Response::new(jobs::wait(group, request).await?))
    }

    async fn cancel_job(&self, request: Request<v1::CancelJobRequest>) -> Answer<v1::Job> {
        let backend = self.backend.of(&request);
        let deadline = Deadline::of(&request);
        Ok(Response::new(Self::cancel(backend, request.into_inner(), deadline).await?))
    }

    async fn list_jobs(
        &self,
        request: Request<v1::ListJobsRequest>,
    ) -> Answer<v1::ListJobsResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(selected::list(group, request).await?))
    }

    async fn cancel_jobs(
        &self,
        request: Request<v1::CancelJobsRequest>,
    ) -> Answer<v1::CancelJobsResponse> {
        let (group, request) = open!(self, request);
        Ok(Response::new(selected::cancel(group, request).await?))
    }

    type ConsumeStream = Responses<v1::ConsumeResponse>;

    async fn consume(
        &self,
        requests: Request<Streaming<v1::ConsumeRequest>>,
    ) -> Answer<Self::ConsumeStream> {
        let service = Self { backend: self.backend.of(&requests), ..self.clone() };
        let slot = BodySlot::of(&requests);
        let requests = requests.into_inner().map_err(tonic_errors::of_request_stream).boxed();
        Ok(respond(slot, service.consume_from(requests).await?))
    }
}
