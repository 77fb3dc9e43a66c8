//! A consumer that stops. The tests play the node's part of each `Consume` call.

use std::pin::pin;

use futures::{FutureExt, StreamExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::{TcpListenerStream, UnboundedReceiverStream};
use tonic::{Request, Response, Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::groups_server::{Groups, GroupsServer};

use super::{client_of_newest, in_time};
use crate::{Consumer, ConsumerOptions, Settled};

/// The node's end of a call. Dropping it ends the call.
struct Call {
    requests: Streaming<v1::ConsumeRequest>,
    responses: UnboundedSender<Result<v1::ConsumeResponse, Status>>,
}

/// Passes each call to the test, after its first response.
struct Service {
    calls: UnboundedSender<Call>,
}

/// Implements `Consume`, and refuses the methods that are listed.
macro_rules! only_consume {
    ($($method:ident($request:ident) -> $response:ident,)*) => {
        #[tonic::async_trait]
        impl Groups for Service {
            type ConsumeStream = UnboundedReceiverStream<Result<v1::ConsumeResponse, Status>>;

            async fn consume(
                &self,
                requests: Request<Streaming<v1::ConsumeRequest>>,
            ) -> Result<Response<Self::ConsumeStream>, Status> {
                Ok(Response::new(self.accept(requests.into_inner())))
            }

            $(async fn $method(
                &self,
                _: Request<v1::$request>,
            ) -> Result<Response<v1::$response>, Status> {
                Err(Status::unimplemented("tests with real nodes cover this"))
            })*
        }
    };
}

only_consume! {
    create_group(CreateGroupRequest) -> CreateGroupResponse,
    declare_group(DeclareGroupRequest) -> DeclareGroupResponse,
    update_group(UpdateGroupRequest) -> UpdateGroupResponse,
    get_group(GetGroupRequest) -> Group,
    list_groups(ListGroupsRequest) -> ListGroupsResponse,
    delete_group(DeleteGroupRequest) -> DeleteGroupResponse,
    seek_group(SeekGroupRequest) -> SeekGroupResponse,
    pause_group(PauseGroupRequest) -> PauseGroupResponse,
    resume_group(ResumeGroupRequest) -> ResumeGroupResponse,
    get_holds(GetHoldsRequest) -> Holds,
    fetch(FetchRequest) -> FetchResponse,
    settle(SettleRequest) -> SettleResponse,
    list_pending(ListPendingRequest) -> ListPendingResponse,
    requeue(RequeueRequest) -> RequeueResponse,
    redrive(RedriveRequest) -> RedriveResponse,
    get_jobs(GetJobsRequest) -> GetJobsResponse,
    wait_for_job(WaitForJobRequest) -> Job,
    cancel_job(CancelJobRequest) -> Job,
    list_jobs(ListJobsRequest) -> ListJobsResponse,
    cancel_jobs(CancelJobsRequest) -> CancelJobsResponse,
}

impl Service {
    fn accept(
        &self,
        requests: Streaming<v1::ConsumeRequest>,
    ) -> UnboundedReceiverStream<Result<v1::ConsumeResponse, Status>> {
        let (responses, receiver) = unbounded_channel();
        let call = Call { requests, responses };
        call.send(v1::ConsumeResponse::default());
        assert!(self.calls.send(call).is_ok());
        UnboundedReceiverStream::new(receiver)
    }
}

impl Call {
    fn send(&self, response: v1::ConsumeResponse) {
        self.responses.send(Ok(response)).unwrap();
    }

    fn deliver(&self, token: &str) {
        let deliveries = vec![v1::Delivery { token: token.into(), ..Default::default() }];
        self.send(v1::ConsumeResponse { deliveries, ..Default::default() });
    }

    /// The next request; `None` at their end.
    async fn request(&mut self) -> Option<v1::ConsumeRequest> {
        in_time(self.requests.message()).await.unwrap()
    }

    /// Answers the next settlement, which must be this one. No credit may come with it or before it.
    async fn settle(&mut self, token: &str, action: v1::Action) {
        let settlement = loop {
            let mut request = self.request().await.unwrap();
            assert_eq!(request.credit_entries, 0);
            if let Some(settlement) = request.settlements.pop() {
                break settlement;
            }
        };
        assert_eq!((settlement.token.as_str(), settlement.action()), (token, action));
        let results = vec![v1::SettleResult::Settled.into()];
        self.send(v1::ConsumeResponse { results, ..Default::default() });
    }
}

/// A consumer, its call once that has credit, and its later calls.
async fn consumer() -> (Consumer, Call, UnboundedReceiver<Call>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client_of_newest(&[&listener.local_addr().unwrap().to_string()]);
    let (sender, mut calls) = unbounded_channel();
    let service = GroupsServer::new(Service { calls: sender });
    let router = tonic::transport::Server::builder().add_service(service);
    tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
    let consumer = client.group("s", "g").consume(ConsumerOptions::default());
    let mut call = in_time(calls.recv()).await.unwrap();
    while call.request().await.unwrap().credit_entries == 0 {}
    (consumer, call, calls)
}

#[tokio::test]
async fn a_closed_consumer_releases_what_arrives_until_the_node_has_stopped() {
    let (mut consumer, mut call, _calls) = consumer().await;
    call.deliver("begun");
    let begun = in_time(consumer.next()).await.unwrap().unwrap();
    let mut closed = pin!(consumer.close());
    assert!(call.request().await.unwrap().stop);

    let acknowledged = begun.ack();
    call.settle("begun", v1::Action::Ack).await;
    assert_eq!(in_time(acknowledged).await, Ok(Settled::Done));
    call.deliver("late");
    call.settle("late", v1::Action::Release).await;
    assert_eq!(closed.as_mut().now_or_never(), None);

    call.send(v1::ConsumeResponse { stopped: true, ..Default::default() });
    assert_eq!(call.request().await, None);
    drop(call);
    assert_eq!(in_time(closed).await, Ok(()));
}
