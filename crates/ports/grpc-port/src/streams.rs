//! The service `weir.v1.Streams`: append, schedule, read, remove, describe.

use std::sync::Arc;

use base::ShardId;
use port_common::backend::Backend;
use port_common::deadline::{Deadline, reply_before};
use port_common::failure::{
    CallFailure, Code, Effect, LazyStatus, propose_failure, refusal_failure,
};
use port_common::rights::Step;
use port_common::shards::PortShards;
use shard_api::Outcome;
use streams::command::Command;
use streams::query::Query;
use streams::reply::{GroupInfo, Reply};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::streams_server::Streams;

use super::framing::{BodySlot, Responses, respond};
use super::heartbeat::Heartbeats;
use super::leaders::{self, slot_of_either};
use super::options::Options;
use super::{append_many, convert, defaults, list, range, scheduled};
use crate::tokens;

/// The implementation of `weir.v1.Streams`. The gRPC server calls it, and the simulation calls it
/// directly.
#[derive(Clone)]
pub struct StreamsService {
    pub(super) backend: Backend,
    pub(super) entry_bytes_max: usize,
}

impl StreamsService {
    /// Creates the service on `shards`. When `stopping` is cancelled, it begins no more reads and
    /// `AppendMany` reads no more messages.
    pub fn new(shards: Arc<PortShards>, options: &Options, stopping: CancellationToken) -> Self {
        Self { backend: Backend::new(shards, stopping), entry_bytes_max: options.entry_bytes_max }
    }

    /// The service for one call: see [`Backend::of`].
    fn of<T>(&self, request: &Request<T>) -> Self {
        Self { backend: self.backend.of(request), entry_bytes_max: self.entry_bytes_max }
    }

    /// The command of an append that is valid and permitted, and its shard.
    pub(super) fn admit(
        &self,
        request: v1::AppendRequest,
    ) -> Result<(ShardId, Command), CallFailure> {
        let command = convert::append(request, self.entry_bytes_max)?;
        self.backend.permit.admit(Step::Write(&command))?;
        let shard = self.backend.shard_of(command.keys().next());
        Ok((shard, command))
    }

    /// Converts the outcome of an append into a response.
    pub(super) fn append_response(
        &self,
        shard: ShardId,
        outcome: Outcome,
        status: &LazyStatus<'_>,
    ) -> Result<v1::AppendResponse, CallFailure> {
        match outcome {
            Ok(Reply::Added(id)) => Ok(v1::AppendResponse { id: Some(convert::id_message(id)) }),
            Ok(Reply::Nil) => {
                let message = "the stream does not exist, and `must_exist` is set";
                Err(CallFailure::refused(Code::NotFound, "STREAM_NOT_FOUND", message))
            }
            Ok(Reply::Refused(refusal)) => Err(refusal_failure(&refusal)),
            Ok(_) => Err(CallFailure::unexpected_reply("an append")),
            Err(error) => Err(propose_failure(&error, Effect::Write, status, shard)),
        }
    }
}

pub(super) async fn describe(
    backend: &Backend,
    request: v1::DescribeRequest,
) -> Result<v1::DescribeResponse, CallFailure> {
    let key = convert::key_with_text_twin(request.stream, request.stream_text)?;
    let shard = backend.shards.shard_of(&key);
    let info = backend.read(Query::Stream { key: key.clone() }).await?;
    let Reply::Stream(info) = info else {
        return Err(CallFailure::unexpected_reply("a stream's description"));
    };
    let groups = backend.read(Query::Groups { key }).await?;
    let Reply::Groups(groups) = groups else {
        return Err(CallFailure::unexpected_reply("a description of groups"));
    };
    let summary = info.summary;
    let first = (summary.length > 0).then(|| convert::id_message(summary.first_id));
    Ok(v1::DescribeResponse {
        length: summary.length,
        entries_added: summary.entries_added,
        first_id: first,
        last_id: Some(convert::id_message(summary.last_id)),
        max_deleted_id: Some(convert::id_message(summary.max_deleted_id)),
        groups: groups.into_iter().map(group_message).collect(),
        shard: u32::from(shard.0),
        producer_ids_dropped: summary.idempotence.map_or(0, |producers| producers.dropped),
    })
}

fn group_message(group: GroupInfo) -> v1::GroupDescription {
    v1::GroupDescription {
        name: group.name,
        consumers_count: group.consumers_count,
        pending_count: group.pending_count,
        last_delivered_id: Some(convert::id_message(group.last_delivered_id)),
        entries_read: group.entries_read,
        lag: group.lag.or(group.unread),
    }
}

#[tonic::async_trait]
impl Streams for StreamsService {
    async fn append(
        &self,
        request: Request<v1::AppendRequest>,
    ) -> Result<Response<v1::AppendResponse>, Status> {
        let deadline = Deadline::of(&request);
        let slot = slot_of_either(&request.get_ref().stream_text, &request.get_ref().stream);
        let (shard, command) = self.of(&request).admit(request.into_inner())?;
        let outcome = reply_before(self.backend.shards.write(shard, command), deadline).await;
        let status = LazyStatus::of(&self.backend.shards);
        let response = self.append_response(shard, outcome, &status);
        let response = response.map_err(|failure| failure.at_deadline(deadline))?;
        Ok(leaders::response(&self.backend.shards, slot, response))
    }

    type AppendManyStream = Responses<v1::AppendManyResponse>;

    async fn append_many(
        &self,
        requests: Request<Streaming<v1::AppendManyRequest>>,
    ) -> Result<Response<Self::AppendManyStream>, Status> {
        let deadline = Deadline::of(&requests);
        let responses = append_many::responses(self.of(&requests), requests.into_inner(), deadline);
        Ok(Response::new(Box::pin(responses)))
    }

    async fn append_all(
        &self,
        request: Request<v1::AppendAllRequest>,
    ) -> Result<Response<v1::AppendAllResponse>, Status> {
        let deadline = Deadline::of(&request);
        let slot = slot_of_either(&request.get_ref().stream, &request.get_ref().stream_bytes);
        let response = self.of(&request).add_all(request.into_inner(), deadline).await?;
        Ok(leaders::response(&self.backend.shards, slot, response))
    }

    async fn append_multi(
        &self,
        request: Request<v1::AppendMultiRequest>,
    ) -> Result<Response<v1::AppendMultiResponse>, Status> {
        let deadline = Deadline::of(&request);
        let first = request.get_ref().appends.first();
        let slot = first.map(|it| slot_of_either(&it.stream, &it.stream_bytes)).unwrap_or_default();
        let response = self.of(&request).add_multi(request.into_inner(), deadline).await?;
        Ok(leaders::response(&self.backend.shards, slot, response))
    }

    async fn schedule(
        &self,
        request: Request<v1::ScheduleRequest>,
    ) -> Result<Response<v1::ScheduleResponse>, Status> {
        let deadline = Deadline::of(&request);
        let slot = slot_of_either(&request.get_ref().stream, &request.get_ref().stream_bytes);
        let backend = self.of(&request).backend;
        let response =
            scheduled::add(&backend, request.into_inner(), self.entry_bytes_max, deadline).await?;
        Ok(leaders::response(&self.backend.shards, slot, response))
    }

    async fn unschedule(
        &self,
        request: Request<v1::UnscheduleRequest>,
    ) -> Result<Response<v1::UnscheduleResponse>, Status> {
        let deadline = Deadline::of(&request);
        let backend = self.of(&request).backend;
        Ok(Response::new(scheduled::remove(&backend, request.into_inner(), deadline).await?))
    }

    async fn list_scheduled(
        &self,
        request: Request<v1::ListScheduledRequest>,
    ) -> Result<Response<v1::ListScheduledResponse>, Status> {
        let backend = self.of(&request).backend;
        Ok(Response::new(scheduled::page(&backend, request.into_inner()).await?))
    }

    type RangeStream = Responses<v1::RangeResponse>;

    async fn range(
        &self,
        request: Request<v1::RangeRequest>,
    ) -> Result<Response<Self::RangeStream>, Status> {
        let service = self.of(&request);
        let slot = BodySlot::of(&request);
        let reading = range::Reading::range(request.into_inner(), &service).await?;
        Ok(respond(slot, Box::pin(range::range_responses(service, reading))))
    }

    type TailStream = Responses<v1::TailResponse>;

    async fn tail(
        &self,
        request: Request<v1::TailRequest>,
    ) -> Result<Response<Self::TailStream>, Status> {
        if self.backend.stopping.is_cancelled() {
            return Err(CallFailure::stopping().into());
        }
        let service = self.of(&request);
        let slot = BodySlot::of(&request);
        let heartbeats = Heartbeats::asked_for(request.get_ref().heartbeat_ms);
        let (reading, after) = range::Reading::tail(request.into_inner(), &service).await?;
        Ok(respond(slot, Box::pin(range::tail_responses(service, reading, after, heartbeats))))
    }

    async fn describe(
        &self,
        request: Request<v1::DescribeRequest>,
    ) -> Result<Response<v1::DescribeResponse>, Status> {
        Ok(Response::new(describe(&self.backend.of(&request), request.into_inner()).await?))
    }

    async fn list_streams(
        &self,
        request: Request<v1::ListStreamsRequest>,
    ) -> Result<Response<v1::ListStreamsResponse>, Status> {
        Ok(Response::new(list::streams(&self.backend.of(&request), request.into_inner()).await?))
    }

    async fn set_retention(
        &self,
        request: Request<v1::SetRetentionRequest>,
    ) -> Result<Response<v1::SetRetentionResponse>, Status> {
        let deadline = Deadline::of(&request);
        Ok(Response::new(self.of(&request).retain(request.into_inner(), deadline).await?))
    }

    async fn count_entries(
        &self,
        request: Request<v1::CountEntriesRequest>,
    ) -> Result<Response<v1::CountEntriesResponse>, Status> {
        Ok(Response::new(range::count(&self.backend.of(&request), request.into_inner()).await?))
    }

    async fn trim_stream(
        &self,
        request: Request<v1::TrimStreamRequest>,
    ) -> Result<Response<v1::TrimStreamResponse>, Status> {
        let deadline = Deadline::of(&request);
        Ok(Response::new(self.of(&request).trim(request.into_inner(), deadline).await?))
    }

    async fn delete_entries(
        &self,
        request: Request<v1::DeleteEntriesRequest>,
    ) -> Result<Response<v1::DeleteEntriesResponse>, Status> {
        let deadline = Deadline::of(&request);
        Ok(Response::new(self.of(&request).remove_entries(request.into_inner(), deadline).await?))
    }

    async fn erase(
        &self,
        request: Request<v1::EraseRequest>,
    ) -> Result<Response<v1::EraseResponse>, Status> {
        let deadline = Deadline::of(&request);
        Ok(Response::new(self.of(&request).erase_some(request.into_inner(), deadline).await?))
    }

    async fn delete_stream(
        &self,
        request: Request<v1::DeleteStreamRequest>,
    ) -> Result<Response<v1::DeleteStreamResponse>, Status> {
        let deadline = Deadline::of(&request);
        Ok(Response::new(self.of(&request).remove_stream(request.into_inner(), deadline).await?))
    }

    async fn expire_stream(
        &self,
        request: Request<v1::ExpireStreamRequest>,
    ) -> Result<Response<v1::ExpireStreamResponse>, Status> {
        let deadline = Deadline::of(&request);
        Ok(Response::new(self.of(&request).expire(request.into_inner(), deadline).await?))
    }

    async fn issue_token(
        &self,
        request: Request<v1::IssueTokenRequest>,
    ) -> Result<Response<v1::IssueTokenResponse>, Status> {
        Ok(Response::new(tokens::issue(&self.backend, request).await?))
    }

    async fn revoke_tokens(
        &self,
        request: Request<v1::RevokeTokensRequest>,
    ) -> Result<Response<v1::RevokeTokensResponse>, Status> {
        Ok(Response::new(tokens::revoke(&self.backend.of(&request), request).await?))
    }

    async fn set_defaults(
        &self,
        request: Request<v1::SetDefaultsRequest>,
    ) -> Result<Response<v1::SetDefaultsResponse>, Status> {
        Ok(Response::new(defaults::set(&self.backend.of(&request), request.into_inner()).await?))
    }

    async fn delete_defaults(
        &self,
        request: Request<v1::DeleteDefaultsRequest>,
    ) -> Result<Response<v1::DeleteDefaultsResponse>, Status> {
        Ok(Response::new(defaults::delete(&self.backend.of(&request), request.into_inner()).await?))
    }

    async fn list_defaults(
        &self,
        request: Request<v1::ListDefaultsRequest>,
    ) -> Result<Response<v1::ListDefaultsResponse>, Status> {
        Ok(Response::new(defaults::list(&self.backend.of(&request)).await?))
    }
}
