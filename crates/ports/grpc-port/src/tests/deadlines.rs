//! Calls whose deadline passes.

use std::time::Duration;

use shard_api::ProposeError;
use tokio::time::Instant;
use tonic::{Code, Request, Status};
use weir_proto::v1;
use weir_proto::v1::append_result::Result as AppendOutcome;

use super::{TestServer, append, in_time, info};

const TIME: Duration = Duration::from_secs(5);

fn within<T>(time: Duration, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}

#[track_caller]
fn assert_deadline_exceeded(status: &Status, outcome: &str) {
    assert_eq!(status.code(), Code::DeadlineExceeded, "{status:?}");
    assert_eq!(info(status).metadata["outcome"], outcome, "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_call_fails_with_deadline_exceeded_before_its_deadline() {
    let server = TestServer::start().await;
    let streams = server.streams().await;
    server.shards.hold();
    for time in [Duration::from_millis(20), Duration::from_millis(500), TIME] {
        let began = Instant::now();
        let calls = (0..60).map(|_| {
            let mut streams = streams.clone();
            async move { streams.append(within(time, append("s", "v"))).await }
        });
        for response in in_time(futures::future::join_all(calls)).await {
            assert_deadline_exceeded(&response.unwrap_err(), "UNKNOWN");
        }
        assert!(began.elapsed() < time, "{:?} of {time:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_never_happened_has_the_outcome_none_at_the_callers_deadline() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    server.shards.script(Err(ProposeError::Expired));
    let shards = server.shards.clone();
    let released = tokio::spawn(async move {
        shards.wait_for(|counts| counts.writes >= 1).await;
        tokio::time::sleep(TIME * 19 / 20).await;
        shards.release();
    });
    let status = in_time(streams.append(within(TIME, append("s", "v")))).await.unwrap_err();
    assert_deadline_exceeded(&status, "NONE");
    assert_eq!(info(&status).metadata["leader"], "2");
    released.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn each_of_many_appends_is_answered_before_the_calls_deadline() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    let message = v1::AppendManyRequest { appends: vec![append("s", "a"), append("s", "b")] };
    let began = Instant::now();
    let messages = tokio_stream::once(message.clone());
    let mut responses = streams.append_many(within(TIME, messages)).await.unwrap().into_inner();
    let response = in_time(responses.message()).await.unwrap().unwrap();
    assert!(began.elapsed() < TIME);
    assert_eq!(response.results.len(), 2);
    for result in response.results {
        let Some(AppendOutcome::Failure(failure)) = result.result else { panic!("{result:?}") };
        assert_eq!(failure.code, Code::DeadlineExceeded as i32);
        assert_eq!(failure.metadata["outcome"], "UNKNOWN");
    }
}

/// Reading the status visits every shard, so thousands of errors must share one.
#[tokio::test]
async fn the_errors_of_one_message_read_the_clusters_status_once() {
    const APPENDS: usize = 200;
    let server = TestServer::start().await;
    (0..APPENDS).for_each(|_| server.shards.script(Err(ProposeError::Expired)));
    let message = v1::AppendManyRequest { appends: vec![append("s", "a"); APPENDS] };
    let before = server.shards.counts().status_reads;
    let mut streams = server.streams().await;
    let responses = streams.append_many(tokio_stream::once(message)).await;
    let response = in_time(responses.unwrap().into_inner().message()).await.unwrap().unwrap();
    assert_eq!(response.results.len(), APPENDS);
    assert_eq!(server.shards.counts().status_reads, before + 1);
}
