//! Which writes go alone after their batch. The node has only `CallMany`, so a call of their own ends as unexpected.

use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::calls_server::{Calls, CallsServer};
use weir_proto::v1::write_result::Result as WriteResult;

use super::{client_of_newest, in_time};
use crate::{Client, Error, Schedule, When};

/// Refuses the write at this place of each batch, or else breaks off the call.
struct Service(Option<usize>);

#[tonic::async_trait]
impl Calls for Service {
    type CallManyStream = BoxStream<'static, Result<v1::CallManyResponse, Status>>;

    async fn call_many(
        &self,
        requests: Request<Streaming<v1::CallManyRequest>>,
    ) -> Result<Response<Self::CallManyStream>, Status> {
        let refused = self.0;
        let answer = move |batch| {
            future::ready(refused.map(|at| response_to(&batch, at)).ok_or(Status::unavailable("")))
        };
        Ok(Response::new(requests.into_inner().and_then(answer).boxed()))
    }

    type WaitForJobsStream = BoxStream<'static, Result<v1::WaitForJobsResponse, Status>>;

    async fn wait_for_jobs(
        &self,
        _: Request<Streaming<v1::WaitForJobsRequest>>,
    ) -> Result<Response<Self::WaitForJobsStream>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }
}

fn response_to(batch: &v1::CallManyRequest, refused: usize) -> v1::CallManyResponse {
    let result = |at| {
        let code = Code::ResourceExhausted as i32;
        let refusal = v1::Failure { code, reason: "OVERLOADED".into(), ..Default::default() };
        let removal = WriteResult::Unschedule(v1::UnscheduleResponse { existed: true });
        v1::WriteResult {
            result: Some(if at == refused { WriteResult::Failure(refusal) } else { removal }),
        }
    };
    let writes = (0..batch.writes.len()).map(result).collect();
    v1::CallManyResponse { number: batch.number, writes, ..Default::default() }
}

async fn client_of(service: Service) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client_of_newest(&[&listener.local_addr().unwrap().to_string()]);
    let router = tonic::transport::Server::builder().add_service(CallsServer::new(service));
    tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
    client
}

#[tokio::test]
async fn after_a_lost_batch_only_a_write_that_is_safe_to_repeat_goes_alone() {
    let client = client_of(Service(None)).await;
    let far = Schedule::to("s", When::In(Duration::from_secs(3600))).field("n", 1);
    let both = (in_time(client.schedule(far)).await, in_time(client.unschedule("s", "a")).await);
    assert!(matches!(both, (Err(Error::Unexpected(_)), Err(Error::Unknown(_)))), "{both:?}");
}

#[tokio::test]
async fn a_refused_write_goes_alone_unless_a_later_one_of_its_name_has_a_result() {
    let twice = async |refused| {
        let client = client_of(Service(Some(refused))).await;
        in_time(future::join(client.unschedule("s", "a"), client.unschedule("s", "a"))).await
    };
    assert!(matches!(twice(0).await, (Err(Error::Exhausted(_)), Ok(true))));
    assert!(matches!(twice(1).await, (Ok(true), Err(Error::Unexpected(_)))));
}
