//! `WaitForJobs`: reports the jobs whose ends or changes this node's replicas see.
//!
//! It never polls. Where a replica is missing or lags, or memory is short, the wait fails, since its client can poll a thousand jobs in one read.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::SlotId;
use futures::future::{AbortHandle, Abortable, BoxFuture, abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code};
use shard_api::client_memory::Reservation;
use tokio::sync::Semaphore;
use tonic::{Status, Streaming};
use weir_proto::v1::job_wait_result::Result as Outcome;
use weir_proto::{Message, v1};

use crate::framing::Responses;
use crate::groups::GroupsService;
use crate::limits::{JOB_WAIT_ROOM_BYTES, JOB_WAITS_MEMORY_PART, READ_RESULTS_BYTES, READS_MAX};
use crate::{convert, leaders, tonic_errors};

struct Call {
    backend: Backend,
    /// `None` once the client has ended them.
    requests: Option<Streaming<v1::WaitForJobsRequest>>,
    /// The waits by their numbers.
    open: BTreeMap<u64, Open>,
    running: FuturesUnordered<Abortable<BoxFuture<'static, Ended>>>,
    /// Limits the reads under way, which a burst of waits would otherwise begin all at once.
    reads: Arc<Semaphore>,
}

struct Open {
    abort: AbortHandle,
    _memory: Reservation,
}

struct Ended {
    slot: SlotId,
    result: v1::JobWaitResult,
}

pub(super) fn responses(
    backend: Backend,
    requests: Streaming<v1::WaitForJobsRequest>,
) -> Responses<v1::WaitForJobsResponse> {
    let call = Call {
        backend,
        requests: Some(requests),
        open: BTreeMap::new(),
        running: FuturesUnordered::new(),
        reads: Arc::new(Semaphore::new(READS_MAX)),
    };
    let next = |mut call: Call| async { Some((call.next().await.transpose()?, call)) };
    futures::stream::unfold(call, next).boxed()
}

impl Call {
    async fn next(&mut self) -> Result<Option<v1::WaitForJobsResponse>, Status> {
        while self.requests.is_some() || !self.open.is_empty() {
            let request = async {
                match &mut self.requests {
                    Some(requests) => requests.message().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = self.backend.stopping.cancelled() => return Err(CallFailure::stopping().into()),
                Some(ended) = self.running.next() => if let Ok(ended) = ended {
                    return Ok(Some(self.response_from(ended)));
                },
                request = request => match request.map_err(tonic_errors::of_request_stream)? {
                    Some(request) => self.accept(request)?,
                    None => self.requests = None,
                },
            }
        }
        Ok(None)
    }

    fn accept(&mut self, request: v1::WaitForJobsRequest) -> Result<(), CallFailure> {
        convert::check_count(request.waits.len(), READS_MAX, "waits", "TOO_MANY_WAITS")?;
        request.waits.into_iter().for_each(|wait| self.add(wait));
        request.withdrawn.into_iter().for_each(|number| self.remove(number));
        Ok(())
    }

    fn add(&mut self, wait: v1::JobWait) {
        let number = wait.number;
        self.remove(number);
        let slot = leaders::slot_of_either(&wait.stream, &wait.stream_bytes);
        let memory = self.backend.shards.client_memory();
        let reservation = memory.charge(JOB_WAIT_ROOM_BYTES + wait.encoded_len());
        let has_room = memory.used_bytes() <= memory.bytes_max() / JOB_WAITS_MEMORY_PART;
        let watching = has_room
            .then(|| GroupsService::watch_job(self.backend.clone(), wait, Arc::clone(&self.reads)));
        let ended = async move {
            let job = async { watching.ok_or_else(no_room)?.await }.await;
            let result = job.map_or_else(|failure| Outcome::Failure(failure.into()), Outcome::Job);
            Ended { slot, result: v1::JobWaitResult { number, result: Some(result) } }
        };
        let (ended, abort) = abortable(ended.boxed());
        self.running.push(ended);
        self.open.insert(number, Open { abort, _memory: reservation });
    }

    fn remove(&mut self, number: u64) {
        if let Some(open) = self.open.remove(&number) {
            open.abort.abort();
        }
    }

    /// Adds the other waits that have ended by now, as far as they fit.
    fn response_from(&mut self, first: Ended) -> v1::WaitForJobsResponse {
        let mut bytes = first.result.encoded_len();
        let mut all = vec![first];
        while bytes < READ_RESULTS_BYTES
            && let Some(next) = self.running.next().now_or_never().flatten()
        {
            bytes += next.as_ref().map_or(0, |it| it.result.encoded_len());
            all.extend(next.ok());
        }
        all.iter().for_each(|it| self.remove(it.result.number));
        let leaders = leaders::of_slots(&self.backend.shards, all.iter().map(|it| it.slot));
        v1::WaitForJobsResponse { results: all.into_iter().map(|it| it.result).collect(), leaders }
    }
}

fn no_room() -> CallFailure {
    let message = "this node has no memory for more waits; poll the job";
    CallFailure::refused(Code::ResourceExhausted, "NOT_WATCHED", message)
}
