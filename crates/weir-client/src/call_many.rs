//! Sends one batch of small reads or writes once, by the node's open `CallMany`.

use std::time::Duration;

use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use weir_proto::v1;

use crate::connect::ChosenNode;
use crate::error::NextStep;
use crate::many::timed_out;
use crate::open_calls::Method;
use crate::{Client, Error, limits};

struct CallMany;

impl Method for CallMany {
    type Question = v1::CallManyRequest;
    type Answer = v1::CallManyResponse;
    type Request = v1::CallManyRequest;
    type Response = v1::CallManyResponse;

    async fn open(
        node: ChosenNode,
        requests: Request<UnboundedReceiverStream<Self::Request>>,
    ) -> Result<Response<Streaming<Self::Response>>, Status> {
        node.calls().call_many(requests).await
    }

    fn requests(asked: Vec<(u64, Self::Question)>, _: Vec<u64>) -> Vec<Self::Request> {
        asked.into_iter().map(|(number, batch)| v1::CallManyRequest { number, ..batch }).collect()
    }

    fn answers(client: &Client, response: Self::Response) -> Vec<(u64, Self::Answer)> {
        client.note_leaders(&response.leaders);
        vec![(response.number, response)]
    }
}

/// For so many writes, a batch gets its least time once more.
const WRITES_PER_TURN: f64 = 50.0;

impl Client {
    /// The time for a batch that may be repeated. It grows with its writes: a slow node needs longer for them, and
    /// giving them up would send it a call for each.
    pub(crate) fn batch_limit(&self, writes_count: usize) -> Duration {
        let least = limits::TURN_MIN.min(self.0.timeout / 4);
        least.mul_f64(1.0 + writes_count as f64 / WRITES_PER_TURN).min(self.0.timeout / 2)
    }

    /// Only after [`Error::Unknown`] may the writes of a failed batch have taken effect.
    pub(crate) async fn call_many(
        &self,
        node: &ChosenNode,
        mut batch: v1::CallManyRequest,
        limit: Duration,
    ) -> Result<v1::CallManyResponse, Error> {
        batch.timeout_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX).max(1);
        let answer = timeout(limit, self.ask::<CallMany>(&self.0.batch_calls, node, batch)).await;
        let (error, leader) = match answer {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(NextStep::Retry { error, leader, .. })) => (error, leader),
            Ok(Err(NextStep::Fail(error))) => (error, None),
            Err(_) => (timed_out(), None),
        };
        if error.is_temporary() {
            self.leave(node, leader.as_deref());
        }
        Err(error)
    }
}
