//! Asks a node to report the end or a change of a job, by its open `WaitForJobs`.

use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::job_wait_result::Result as Outcome;

use crate::connect::ChosenNode;
use crate::groups::about;
use crate::open_calls::Method;
use crate::{Client, ConsumerGroup, EntryId};

struct WaitForJobs;

impl Method for WaitForJobs {
    type Question = v1::JobWait;
    type Answer = Option<Outcome>;
    type Request = v1::WaitForJobsRequest;
    type Response = v1::WaitForJobsResponse;

    async fn open(
        node: ChosenNode,
        requests: Request<UnboundedReceiverStream<Self::Request>>,
    ) -> Result<Response<Streaming<Self::Response>>, Status> {
        node.calls().wait_for_jobs(requests).await
    }

    fn requests(asked: Vec<(u64, Self::Question)>, withdrawn: Vec<u64>) -> Vec<Self::Request> {
        if asked.is_empty() && withdrawn.is_empty() {
            return Vec::new();
        }
        let waits = asked.into_iter().map(|(number, wait)| v1::JobWait { number, ..wait });
        vec![v1::WaitForJobsRequest { waits: waits.collect(), withdrawn }]
    }

    fn answers(client: &Client, response: Self::Response) -> Vec<(u64, Self::Answer)> {
        client.note_leaders(&response.leaders);
        response.results.into_iter().map(|it| (it.number, it.result)).collect()
    }
}

impl ConsumerGroup {
    /// The job once it has ended, can get no outcome, or has another version than `seen_version`. `None` after any failure,
    /// which reading the job will explain.
    pub(crate) async fn reported(&self, id: EntryId, seen_version: Option<u64>) -> Option<v1::Job> {
        let client = &self.client;
        client.check_cluster().await.ok()?;
        let id = Some(id.into());
        let node = client.node_for(&self.stream);
        let wait = about!(self, JobWait { id, seen_version });
        match client.ask::<WaitForJobs>(&client.0.wait_calls, &node, wait).await.ok()?? {
            Outcome::Job(job) => Some(job),
            Outcome::Failure(_) => None,
        }
    }
}
