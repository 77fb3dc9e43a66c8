//! `CallMany` and `WaitForJobs`.

use base::EntryId;
use futures::TryStreamExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use weir_proto::v1;
use weir_proto::v1::calls_client::CallsClient;
use weir_proto::v1::groups_client::GroupsClient;
use weir_proto::v1::schedule_request::Due;
use weir_proto::v1::write::Write;
use weir_proto::v1::write_result::Result as Outcome;

use super::{TestServer, append, in_time, info};
use crate::convert::id_message;
use crate::limits::WRITES_MAX;

fn batch(number: u64, writes: impl IntoIterator<Item = Write>) -> v1::CallManyRequest {
    let writes = writes.into_iter().map(|it| v1::Write { write: Some(it) }).collect();
    v1::CallManyRequest { number, writes, ..Default::default() }
}

fn schedule(name: &str) -> Write {
    Write::Schedule(v1::ScheduleRequest {
        stream: "s".into(),
        name: name.into(),
        fields: append("s", "1").fields,
        due: Some(Due::DelayMs(60_000)),
        ..Default::default()
    })
}

fn unschedule(name: &str) -> Write {
    let name = name.into();
    Write::Unschedule(v1::UnscheduleRequest { stream: "s".into(), name, ..Default::default() })
}

#[tokio::test]
async fn writes_keep_their_order_and_a_refused_batch_ends_the_call_behind_the_earlier_responses() {
    let server = TestServer::start().await;
    let writes = [unschedule("a"), schedule("a"), unschedule(""), unschedule("a")];
    let batches = [batch(7, writes), batch(8, vec![schedule("b"); WRITES_MAX + 1])];
    let mut client = CallsClient::new(server.channel().await);
    let mut responses =
        in_time(client.call_many(tokio_stream::iter(batches))).await.unwrap().into_inner();

    let response = in_time(responses.message()).await.unwrap().unwrap();
    assert_eq!(response.number, 7);
    let describe = |result: v1::WriteResult| match result.result.unwrap() {
        Outcome::Schedule(it) => it.name,
        Outcome::Unschedule(it) => it.existed.to_string(),
        Outcome::Failure(it) => it.reason,
        Outcome::CancelJob(it) => panic!("{it:?}"),
    };
    let results = Vec::from_iter(response.writes.into_iter().map(describe));
    assert_eq!(results, ["false", "a", "NO_NAME", "true"]);

    let refusal = info(&in_time(responses.message()).await.unwrap_err());
    assert_eq!((&*refusal.reason, &*refusal.metadata["outcome"]), ("TOO_MANY_WRITES", "NONE"));
    assert_eq!(server.shards.counts().writes, 3);
}

#[tokio::test]
async fn a_stopping_node_runs_a_first_batch_and_then_ends_the_call() {
    let server = TestServer::start().await;
    let (requests, receiver) = mpsc::unbounded_channel();
    let mut client = CallsClient::new(server.channel().await);
    let opened = client.call_many(UnboundedReceiverStream::new(receiver));
    let mut responses = in_time(opened).await.unwrap().into_inner();
    server.stopping.cancel();
    requests.send(batch(1, [schedule("a")])).unwrap();
    assert_eq!(in_time(responses.message()).await.unwrap().unwrap().number, 1);
    assert_eq!(info(&in_time(responses.message()).await.unwrap_err()).reason, "STOPPING");
}

#[tokio::test]
async fn each_wait_that_is_not_withdrawn_gets_one_result() {
    let server = TestServer::start().await;
    let mut groups = GroupsClient::new(server.channel().await);
    let job_options = Some(v1::JobOptions { keep_outcomes_ms: 60_000, ..Default::default() });
    let policy = Some(v1::Policy { job_options, ..Default::default() });
    let stream = String::from("s");
    let group = String::from("g");
    let create = v1::CreateGroupRequest {
        stream: stream.clone(),
        group: group.clone(),
        policy,
        ..Default::default()
    };
    in_time(groups.create_group(create)).await.unwrap();
    let id =
        in_time(server.streams().await.append(append("s", "1"))).await.unwrap().into_inner().id;

    let wait = |number, id| v1::JobWait {
        number,
        stream: stream.clone(),
        group: group.clone(),
        id,
        ..Default::default()
    };
    let unknown = Some(id_message(EntryId::MAX));
    let waits = vec![wait(1, id), wait(2, id), wait(3, unknown), wait(4, None)];
    let requests = tokio_stream::iter([v1::WaitForJobsRequest { waits, withdrawn: vec![2] }]);
    let mut client = CallsClient::new(server.channel().await);
    let responses = in_time(client.wait_for_jobs(requests)).await.unwrap().into_inner();
    in_time(server.shards.wait_for(|counts| counts.subscriptions == 1)).await;
    let cancel = v1::CancelJobRequest { stream, group, id, ..Default::default() };
    in_time(groups.cancel_job(cancel)).await.unwrap();

    let responses: Vec<_> = in_time(responses.try_collect()).await.unwrap();
    let describe = |result: v1::JobWaitResult| match result.result.unwrap() {
        v1::job_wait_result::Result::Job(job) => format!("{} {:?}", result.number, job.state()),
        v1::job_wait_result::Result::Failure(it) => format!("{} {}", result.number, it.reason),
    };
    let mut results = Vec::from_iter(responses.into_iter().flat_map(|it| it.results).map(describe));
    results.sort();
    assert_eq!(results, ["1 Cancelled", "3 Unknown", "4 NO_ID"]);
}

#[tokio::test]
async fn no_wait_begins_while_half_of_the_memory_for_clients_is_in_use() {
    let server = TestServer::start().await;
    let memory = server.handle.client_memory();
    let _taken = memory.charge(memory.bytes_max() / 2);
    let request = v1::WaitForJobsRequest { waits: vec![v1::JobWait::default()], withdrawn: vec![] };
    let mut client = CallsClient::new(server.channel().await);
    let responses = in_time(client.wait_for_jobs(tokio_stream::once(request))).await.unwrap();
    let response = in_time(responses.into_inner().message()).await.unwrap().unwrap();
    let result = &response.results[0].result;
    assert!(
        matches!(result, Some(v1::job_wait_result::Result::Failure(it)) if it.reason == "NOT_WATCHED")
    );
}
