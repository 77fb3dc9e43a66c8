//! The service `weir.v1.Reads`: runs the reads of a call at once, each as its own method would. It keeps no result
//! beyond the size of one response.

use std::sync::Arc;

use base::SlotId;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use port_common::access::caller::Caller;
use port_common::deadline::Deadline;
use port_common::failure::{CallFailure, Effect};
use port_common::rights::Operation;
use tokio::time::sleep_until;
use tonic::{Request, Response, Status};
use weir_proto::v1;
use weir_proto::v1::read::Read;
use weir_proto::v1::read_result::Result as Outcome;
use weir_proto::v1::reads_server::Reads;

use super::auth::caller_of;
use super::groups::GroupsService;
use super::limits::{READ_RESULTS_BYTES, READS_MAX};
use super::{convert, leaders, range, streams, tonic_errors};

/// The implementation of `weir.v1.Reads`. The gRPC server calls it, and the simulation calls it directly.
#[derive(Clone)]
pub struct ReadsService {
    groups: GroupsService,
}

#[tonic::async_trait]
impl Reads for ReadsService {
    async fn read_many(
        &self,
        request: Request<v1::ReadManyRequest>,
    ) -> Result<Response<v1::ReadManyResponse>, Status> {
        let deadline = Deadline::of(&request);
        let caller = caller_of(&request);
        let reads = checked(request.into_inner().reads)?;
        let slots = Vec::from_iter(reads.iter().map(slot_of));
        let results = self.results(&caller, reads, deadline).await;
        let leaders = leaders::of_slots(&self.groups.backend.shards, slots);
        Ok(Response::new(v1::ReadManyResponse { results, leaders }))
    }
}

impl ReadsService {
    /// Creates the service on the shards of `groups`, whose counts of dead letters it shares.
    pub fn new(groups: GroupsService) -> Self {
        Self { groups }
    }

    /// Takes outcomes as they come, until all reads have one, the response is full, or the deadline is near.
    pub(super) async fn results(
        &self,
        caller: &Arc<Caller>,
        reads: Vec<Read>,
        deadline: Option<Deadline>,
    ) -> Vec<v1::ReadResult> {
        let mut results = vec![v1::ReadResult::default(); reads.len()];
        let numbered = |(at, read)| async move { (at, self.run(caller, read).await) };
        let running = FuturesUnordered::from_iter(reads.into_iter().enumerate().map(numbered));
        let end = async {
            match deadline {
                Some(deadline) => sleep_until(deadline.stop_waiting_at()).await,
                None => std::future::pending().await,
            }
        };
        let mut running = std::pin::pin!(running.take_until(end));
        let mut bytes = 0;
        while let Some((at, outcome)) = running.next().await {
            let outcome = outcome.unwrap_or_else(|failure| Outcome::Failure(failure.into()));
            bytes += outcome.encoded_len();
            results[at].result = Some(outcome);
            if bytes >= READ_RESULTS_BYTES {
                return results;
            }
        }
        for late in results.iter_mut().filter(|it| it.result.is_none()) {
            late.result = Some(Outcome::Failure(tonic_errors::unanswered(Effect::Read).into()));
        }
        results
    }

    async fn run(&self, caller: &Arc<Caller>, read: Read) -> Result<Outcome, CallFailure> {
        let backend = |operation| self.groups.backend.permitting(caller, operation);
        Ok(match read {
            Read::LastEntry(it) => {
                Outcome::LastEntry(range::last(&backend(Operation::Range)?, it).await?)
            }
            Read::GetEntry(it) => {
                Outcome::GetEntry(range::get(&backend(Operation::Range)?, it).await?)
            }
            Read::Describe(it) => {
                Outcome::Describe(streams::describe(&backend(Operation::Describe)?, it).await?)
            }
            Read::CountEntries(it) => {
                Outcome::CountEntries(range::count(&backend(Operation::Describe)?, it).await?)
            }
            Read::GetGroup(it) => {
                Outcome::GetGroup(self.groups.describe(backend(Operation::ListGroups)?, it).await?)
            }
            Read::GetJobs(it) => {
                Outcome::GetJobs(GroupsService::jobs(backend(Operation::GetJobs)?, it).await?)
            }
        })
    }
}

pub(super) fn checked(reads: Vec<v1::Read>) -> Result<Vec<Read>, CallFailure> {
    convert::check_count(reads.len(), READS_MAX, "reads", "TOO_MANY_READS")?;
    let reads: Option<_> = reads.into_iter().map(|it| it.read).collect();
    reads.ok_or_else(|| CallFailure::invalid("NO_READ", "a read is empty, or of an unknown kind"))
}

pub(super) fn slot_of(read: &Read) -> SlotId {
    let (Read::LastEntry(v1::LastEntryRequest { stream, stream_bytes })
    | Read::GetEntry(v1::GetEntryRequest { stream, stream_bytes, .. })
    | Read::Describe(v1::DescribeRequest { stream_text: stream, stream: stream_bytes, .. })
    | Read::CountEntries(v1::CountEntriesRequest { stream, stream_bytes, .. })
    | Read::GetGroup(v1::GetGroupRequest { stream, stream_bytes, .. })
    | Read::GetJobs(v1::GetJobsRequest { stream, stream_bytes, .. })) = read;
    leaders::slot_of_either(stream, stream_bytes)
}
