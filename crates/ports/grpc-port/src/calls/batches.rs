//! `CallMany`: runs each batch as it arrives, and responds when it is done.
//!
//! The call ends only once all batches that were begun have their responses. So a client knows that the others have
//! changed nothing.

use std::sync::Arc;
use std::time::Duration;

use base::SlotId;
use futures::future::{BoxFuture, maybe_done};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use port_common::access::caller::Caller;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use port_common::metrics::{Port, observe_request};
use port_common::rights::Operation;
use tokio::time::Instant;
use tonic::{Request, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::read::Read;
use weir_proto::v1::write::Write;
use weir_proto::v1::write_result::Result as Outcome;

use super::CallsService;
use crate::framing::Responses;
use crate::groups::GroupsService;
use crate::limits::{BATCHES_MAX, WRITES_MAX};
use crate::streams::StreamsService;
use crate::{convert, leaders, reads, scheduled, tonic_errors};

/// Runs batches for one caller.
pub(super) struct Runner {
    pub(super) service: CallsService,
    pub(super) caller: Arc<Caller>,
}

/// A valid request.
struct Batch {
    number: u64,
    deadline: Option<Deadline>,
    reads: Vec<Read>,
    writes: Vec<Write>,
}

struct Call {
    runner: Arc<Runner>,
    deadline: Option<Deadline>,
    requests: Streaming<v1::CallManyRequest>,
    phase: Phase,
    running: FuturesUnordered<BoxFuture<'static, v1::CallManyResponse>>,
}

enum Phase {
    /// A stopping node still runs the first batch, as it would a unary call.
    BeforeFirstBatch,
    Reading,
    /// No more batches begin. The call ends with this error, if there is one.
    Ending(Option<Status>),
}

pub(super) fn responses(
    runner: Runner,
    requests: Request<Streaming<v1::CallManyRequest>>,
) -> Responses<v1::CallManyResponse> {
    let call = Call {
        runner: Arc::new(runner),
        deadline: Deadline::of(&requests),
        requests: requests.into_inner(),
        phase: Phase::BeforeFirstBatch,
        running: FuturesUnordered::new(),
    };
    futures::stream::unfold(call, |mut call| async { Some((call.next().await?, call)) }).boxed()
}

impl Call {
    async fn next(&mut self) -> Option<Result<v1::CallManyResponse, Status>> {
        loop {
            if let (Phase::Ending(error), true) = (&mut self.phase, self.running.is_empty()) {
                return error.take().map(Err);
            }
            let may_begin =
                !matches!(self.phase, Phase::Ending(_)) && self.running.len() < BATCHES_MAX;
            let may_stop = may_begin && matches!(self.phase, Phase::Reading);
            self.phase = tokio::select! {
                biased;
                Some(response) = self.running.next() => return Some(Ok(response)),
                request = self.requests.message(), if may_begin => match request {
                    Ok(Some(request)) => self.begin(request),
                    Ok(None) => Phase::Ending(None),
                    Err(status) => Phase::Ending(Some(tonic_errors::of_request_stream(status))),
                },
                () = self.runner.service.streams.backend.stopping.cancelled(), if may_stop => {
                    Phase::Ending(Some(CallFailure::stopping().into()))
                }
            };
        }
    }

    fn begin(&self, request: v1::CallManyRequest) -> Phase {
        match Batch::of(request, self.deadline) {
            Ok(batch) => {
                self.running.push(Arc::clone(&self.runner).run(batch).boxed());
                Phase::Reading
            }
            Err(failure) => Phase::Ending(Some(failure.into())),
        }
    }
}

impl Batch {
    fn of(request: v1::CallManyRequest, of_call: Option<Deadline>) -> Result<Self, CallFailure> {
        let v1::CallManyRequest { number, timeout_ms, reads, writes } = request;
        convert::check_count(writes.len(), WRITES_MAX, "writes", "TOO_MANY_WRITES")?;
        let unknown =
            || CallFailure::invalid("NO_WRITE", "a write is empty, or of an unknown kind");
        let writes: Option<_> = writes.into_iter().map(|it| it.write).collect();
        let deadline = match timeout_ms {
            // The node doesn't end the call at its deadline, so later batches may come. They get the node's own timeout.
            0 => of_call.filter(|deadline| !deadline.is_near()),
            ms => Deadline::after(Duration::from_millis(ms.into())),
        };
        let reads = reads::checked(reads)?;
        Ok(Self { number, deadline, reads, writes: writes.ok_or_else(unknown)? })
    }
}

impl Runner {
    async fn run(self: Arc<Self>, batch: Batch) -> v1::CallManyResponse {
        let began = Instant::now();
        let Batch { number, deadline, reads, writes } = batch;
        let slots =
            Vec::from_iter(reads.iter().map(reads::slot_of).chain(writes.iter().map(slot_of)));
        let (writes, reads) = tokio::join!(
            self.write_all(writes, deadline),
            self.service.reads.results(&self.caller, reads, deadline)
        );
        observe_request(Port::Grpc, Some(began.elapsed()));
        let leaders = leaders::of_slots(&self.service.streams.backend.shards, slots);
        v1::CallManyResponse { number, reads, writes, leaders }
    }

    async fn write_all(
        &self,
        writes: Vec<Write>,
        deadline: Option<Deadline>,
    ) -> Vec<v1::WriteResult> {
        // A write is proposed when it is first polled. Polling all of them now keeps their order, and lets them share a log entry.
        let propose = |write| {
            let mut proposed = Box::pin(maybe_done(self.write(write, deadline)));
            proposed.as_mut().now_or_never();
            proposed
        };
        let mut results = Vec::with_capacity(writes.len());
        for mut proposed in Vec::from_iter(writes.into_iter().map(propose)) {
            proposed.as_mut().await;
            let outcome = proposed.as_mut().take_output().expect("the write is done");
            let outcome = outcome.unwrap_or_else(|failure| Outcome::Failure(failure.into()));
            results.push(v1::WriteResult { result: Some(outcome) });
        }
        results
    }

    async fn write(
        &self,
        write: Write,
        deadline: Option<Deadline>,
    ) -> Result<Outcome, CallFailure> {
        let StreamsService { backend, entry_bytes_max } = &self.service.streams;
        let backend = |operation| backend.permitting(&self.caller, operation);
        Ok(match write {
            Write::Schedule(it) => Outcome::Schedule(
                scheduled::add(&backend(Operation::Schedule)?, it, *entry_bytes_max, deadline)
                    .await?,
            ),
            Write::Unschedule(it) => Outcome::Unschedule(
                scheduled::remove(&backend(Operation::Unschedule)?, it, deadline).await?,
            ),
            Write::CancelJob(it) => Outcome::CancelJob(
                GroupsService::cancel(backend(Operation::CancelJob)?, it, deadline).await?,
            ),
        })
    }
}

fn slot_of(write: &Write) -> SlotId {
    let (Write::Schedule(v1::ScheduleRequest { stream, stream_bytes, .. })
    | Write::Unschedule(v1::UnscheduleRequest { stream, stream_bytes, .. })
    | Write::CancelJob(v1::CancelJobRequest { stream, stream_bytes, .. })) = write;
    leaders::slot_of_either(stream, stream_bytes)
}
