//! `AppendMany`: a task reads and proposes appends in order, the response stream returns their
//! results in the same order.
//!
//! ```text
//! client -> reader -> Shards::write_next ... Pending
//!              \-- batch: pendings + permit --> responses -> client
//! ```
//!
//! A batch holds permits for its bytes until its response has been taken. The reader needs permits
//! for each message, so a client that does not read its responses cannot send more appends either.
//!
//! A stopping node reads no more messages and answers all that it has read. Appends without a
//! result were therefore never proposed.

use std::sync::Arc;

use futures::Stream;
use port_common::deadline::{Deadline, reply_before};
use port_common::failure::{CallFailure, Code, LazyStatus};
use shard_api::Pipeline;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::{Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::append_result::Result as AppendOutcome;

use super::joining::{AppendPosition, Proposed, propose};
use super::limits::{APPENDS_MAX, DETAILS_BYTES_MAX, WAITING_BYTES_MAX, WAITING_MESSAGES_MAX};
use super::streams::StreamsService;
use super::{convert, leaders, tonic_errors};

/// The proposed appends of one request message.
struct Batch {
    appends: Proposed,
    /// The call's deadline; `None` if the batch was read too close to it or after it.
    deadline: Option<Deadline>,
    permit: OwnedSemaphorePermit,
}

/// The responses to `requests`, one for each message.
pub(super) fn responses(
    service: StreamsService,
    requests: Streaming<v1::AppendManyRequest>,
    deadline: Option<Deadline>,
) -> impl Stream<Item = Result<v1::AppendManyResponse, Status>> {
    let (batches, receiver) = mpsc::channel(WAITING_MESSAGES_MAX);
    tokio::spawn(read(service.clone(), requests, deadline, batches));
    futures::stream::unfold(
        (service, receiver, None),
        |(service, mut receiver, permit)| async move {
            // tonic asks for this response after it has taken the previous one.
            drop::<Option<OwnedSemaphorePermit>>(permit);
            match receiver.recv().await? {
                Ok(batch) => {
                    let shards = batch.appends.commands.iter().map(|(shard, _)| *shard).collect();
                    let results = results(&service, batch.appends, batch.deadline).await;
                    let leaders = leaders::of_shards(&service.backend.shards, shards);
                    let response = v1::AppendManyResponse { results, leaders };
                    Some((Ok(response), (service, receiver, Some(batch.permit))))
                }
                Err(status) => Some((Err(status), (service, receiver, None))),
            }
        },
    )
}

/// Waits for the results of a batch. The details of its errors share a budget of [`DETAILS_BYTES_MAX`]. An
/// error whose details don't fit is returned without them.
async fn results(
    service: &StreamsService,
    appends: Proposed,
    deadline: Option<Deadline>,
) -> Vec<v1::AppendResult> {
    let mut details_left = DETAILS_BYTES_MAX;
    let mut results = Vec::with_capacity(appends.places.len());
    for appended in responses_to(service, appends, deadline).await {
        let outcome = match appended {
            Ok(response) => AppendOutcome::Appended(response),
            Err(failure) => {
                let failure = match details_left.checked_sub(failure.details_bytes()) {
                    Some(left) => {
                        details_left = left;
                        failure
                    }
                    None => failure.without_details(),
                };
                AppendOutcome::Failure(failure.into())
            }
        };
        results.push(v1::AppendResult { result: Some(outcome) });
    }
    results
}

/// Waits for each append until shortly before the deadline.
async fn responses_to(
    service: &StreamsService,
    appends: Proposed,
    deadline: Option<Deadline>,
) -> Vec<Result<v1::AppendResponse, CallFailure>> {
    let status = LazyStatus::of(&service.backend.shards);
    let mut outcomes = Vec::with_capacity(appends.commands.len());
    for (shard, pending) in appends.commands {
        outcomes.push((shard, reply_before(pending, deadline).await));
    }
    let response = |place: Result<AppendPosition, CallFailure>| {
        let AppendPosition { command, append } = place?;
        let (shard, outcome) = &outcomes[command];
        let own = outcome.as_ref().map(|reply| reply.of_append(append)).map_err(Clone::clone);
        service.append_response(*shard, own, &status).map_err(|it| it.at_deadline(deadline))
    };
    appends.places.into_iter().map(response).collect()
}

/// Reads and proposes appends until the client ends its stream, the call ends, or the node stops.
async fn read(
    service: StreamsService,
    mut requests: Streaming<v1::AppendManyRequest>,
    deadline: Option<Deadline>,
    batches: mpsc::Sender<Result<Batch, Status>>,
) {
    let unanswered_bytes = Arc::new(Semaphore::new(WAITING_BYTES_MAX));
    let pipeline = Pipeline::default();
    let failure = loop {
        let next = tokio::select! {
            biased;
            () = service.backend.stopping.cancelled() => Err(CallFailure::stopping().into()),
            () = batches.closed() => return,
            next = requests.message() => next,
        };
        let message = match next {
            Ok(Some(message)) => message,
            Ok(None) => return,
            Err(status) => break tonic_errors::of_request_stream(status),
        };
        if message.appends.len() > APPENDS_MAX {
            let message = format!("a message may have at most {APPENDS_MAX} appends");
            break CallFailure::invalid("TOO_MANY_APPENDS", message).into();
        }
        if unanswered_bytes.available_permits() == WAITING_BYTES_MAX {
            pipeline.note_caught_up();
        }
        if pipeline.is_overdue() {
            let message = "an earlier append of this call was refused; send it again in a new call";
            break CallFailure::refused(Code::ResourceExhausted, "OVERLOADED", message).into();
        }
        let Some(permit) = permit(&unanswered_bytes, &message, &batches).await else { return };
        let admitted = message.appends.into_iter().map(|append| service.admit(append));
        let appends = propose(&service.backend.shards, &pipeline, admitted);
        // Only the client ends its call. Messages that arrive at or after the deadline get the
        // node's own request timeout.
        let deadline = deadline.filter(|deadline| !deadline.is_near());
        let batch = Batch { appends, deadline, permit };
        if batches.send(Ok(batch)).await.is_err() {
            return;
        }
    };
    // Sending fails only if the call has ended; then nobody needs the status.
    drop(batches.send(Err(failure)).await);
}

/// Waits for permits for a message's bytes. A message above the limit takes all permits. Returns
/// `None` if the call has ended.
async fn permit(
    unanswered_bytes: &Arc<Semaphore>,
    message: &v1::AppendManyRequest,
    batches: &mpsc::Sender<Result<Batch, Status>>,
) -> Option<OwnedSemaphorePermit> {
    let bytes: usize = message.appends.iter().map(convert::append_bytes).sum();
    let permits = u32::try_from(bytes.clamp(1, WAITING_BYTES_MAX)).unwrap_or(u32::MAX);
    tokio::select! {
        () = batches.closed() => None,
        permit = Arc::clone(unanswered_bytes).acquire_many_owned(permits) => permit.ok(),
    }
}
