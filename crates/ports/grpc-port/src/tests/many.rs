//! `AppendMany`: order, back-pressure, and the end of a call when the node stops.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::{FutureExt, StreamExt};
use shard_api::ProposeError;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Streaming};
use weir_proto::v1::append_result::Result as AppendOutcome;
use weir_proto::{Message, v1};

use super::super::limits::{
    APPEND_ROOM_BYTES, APPENDS_MAX, CLIENT_MESSAGE_BYTES, WAITING_BYTES_MAX,
};
use super::{TestServer, append, in_time, info};

fn message(values: impl IntoIterator<Item = u64>) -> v1::AppendManyRequest {
    let appends = values.into_iter().map(|value| append("s", value.to_string()));
    v1::AppendManyRequest { appends: appends.collect() }
}

/// The results of the next response: an entry's sequence number or an error's reason.
async fn next(
    responses: &mut Streaming<v1::AppendManyResponse>,
) -> Option<Vec<Result<u64, String>>> {
    let response = in_time(responses.message()).await.unwrap()?;
    let results = response.results.into_iter().map(|result| match result.result.unwrap() {
        AppendOutcome::Appended(appended) => Ok(appended.id.unwrap().seq),
        AppendOutcome::Failure(failure) => Err(failure.reason),
    });
    Some(results.collect())
}

#[tokio::test]
async fn responses_come_in_the_order_of_the_requests_even_when_shards_answer_in_another() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    let messages: Vec<_> = (0..100).map(|at| message(10 * at..10 * at + at % 10)).collect();
    let sizes: Vec<_> = messages.iter().map(|message| message.appends.len()).collect();
    // The appends of a message are joined.
    let total = sizes.iter().filter(|size| **size > 0).count();
    let responses = streams.append_many(tokio_stream::iter(messages)).await.unwrap();
    let mut responses = responses.into_inner();
    in_time(server.shards.wait_for(|counts| counts.writes >= total)).await;
    server.shards.release_newest_first();
    let mut seen = 0;
    for size in sizes {
        let results = next(&mut responses).await.unwrap();
        let expected: Vec<_> = (seen..seen + size as u64).map(Ok).collect();
        assert_eq!(results, expected);
        seen += size as u64;
    }
    assert_eq!(next(&mut responses).await, None);
    let sent: Vec<u64> = (0..100).flat_map(|at| 10 * at..10 * at + at % 10).collect();
    let values = super::cluster_rig::entries(&server.shards, "s").into_iter().map(|entry| {
        str::from_utf8(entry.fields.unwrap().iter().nth(1).unwrap())
            .unwrap()
            .parse::<u64>()
            .unwrap()
    });
    assert_eq!(values.collect::<Vec<_>>(), sent);
}

#[tokio::test]
async fn a_refused_append_does_not_stop_those_after_it() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let to_missing = v1::AppendRequest { must_exist: true, ..append("s", "a") };
    let empty = v1::AppendRequest { fields: vec![], ..append("s", "v") };
    let appends = vec![to_missing, empty, append("s", "b")];
    let request = v1::AppendManyRequest { appends };
    let responses = streams.append_many(tokio_stream::once(request)).await.unwrap();
    let results = next(&mut responses.into_inner()).await.unwrap();
    assert_eq!(results, [Err("STREAM_NOT_FOUND".to_owned()), Err("NO_FIELDS".to_owned()), Ok(0)]);
}

/// With all details, the errors of 40,000 appends take 5 MB, and gRPC clients refuse such a
/// response.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_response_full_of_errors_stays_below_the_limit_of_grpc_clients() {
    let server = TestServer::start().await;
    let mut streams = super::StreamsClient::new(server.channel().await);
    for _ in 0..APPENDS_MAX {
        server.shards.script(Err(ProposeError::Unknown));
    }
    let request = message(std::iter::repeat_n(1, APPENDS_MAX));
    let responses = streams.append_many(tokio_stream::once(request)).await.unwrap();
    let response = in_time(responses.into_inner().message()).await.unwrap().unwrap();
    assert!(response.encoded_len() < CLIENT_MESSAGE_BYTES, "{}", response.encoded_len());
    assert_eq!(response.results.len(), APPENDS_MAX);
    let failures = response.results.into_iter().map(|result| match result.result {
        Some(AppendOutcome::Failure(failure)) => failure,
        other => panic!("{other:?}"),
    });
    for (at, failure) in failures.enumerate() {
        assert_eq!((failure.code, &*failure.reason), (Code::DeadlineExceeded as i32, "UNKNOWN"));
        assert_eq!(failure.metadata["outcome"], "UNKNOWN");
        assert!(at > 1000 || !failure.message.is_empty(), "the first errors have a text");
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_call_with_too_many_unanswered_bytes_is_not_read() {
    const VALUE_BYTES: usize = 100_000;
    const MESSAGES: usize = 400;
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    let pulled = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&pulled);
    let messages = tokio_stream::iter(0..MESSAGES).map(move |_| {
        counted.fetch_add(1, Ordering::SeqCst);
        v1::AppendManyRequest { appends: vec![append("s", vec![0; VALUE_BYTES])] }
    });
    let responses = streams.append_many(messages).await.unwrap();
    let mut responses = responses.into_inner();
    let one = VALUE_BYTES + 2 + APPEND_ROOM_BYTES + size_of::<v1::Field>();
    let waiting_max = WAITING_BYTES_MAX / one;
    in_time(server.shards.wait_for(|counts| counts.writes >= waiting_max)).await;
    // Other calls on the same connection are served, and no more appends of this one are read.
    for _ in 0..100 {
        let request = v1::RangeRequest { stream: "none".into(), ..v1::RangeRequest::default() };
        in_time(streams.range(request)).await.unwrap();
    }
    assert_eq!(server.shards.counts().writes, waiting_max);
    assert!(pulled.load(Ordering::SeqCst) < MESSAGES / 2, "the client was not stopped");
    // One response makes room for one more append.
    server.shards.answer_first_held();
    in_time(next(&mut responses)).await.unwrap();
    in_time(server.shards.wait_for(|counts| counts.writes > waiting_max)).await;
    server.shards.release();
    let mut answered = 1;
    while let Some(results) = next(&mut responses).await {
        answered += results.len();
    }
    assert_eq!(answered, MESSAGES);
}

#[tokio::test]
async fn a_stopping_node_answers_what_it_has_read_and_reports_no_effect_of_the_rest() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    let (requests, receiver) = mpsc::channel(8);
    let responses = streams.append_many(ReceiverStream::new(receiver)).await.unwrap();
    let mut responses = responses.into_inner();
    requests.send(message(0..2)).await.unwrap();
    requests.send(message(2..3)).await.unwrap();
    in_time(server.shards.wait_for(|counts| counts.writes >= 2)).await;
    server.stopping.cancel();
    server.shards.release();
    assert_eq!(next(&mut responses).await.unwrap(), [Ok(0), Ok(1)]);
    assert_eq!(next(&mut responses).await.unwrap(), [Ok(2)]);
    let status = in_time(responses.message()).await.unwrap_err();
    let info = info(&status);
    assert_eq!((status.code(), info.reason.as_str()), (Code::Unavailable, "STOPPING"));
    assert_eq!(info.metadata["outcome"], "NONE");
    drop((requests, streams));
    in_time(server.served).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_call_that_the_client_cancels_releases_its_permits() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    for round in 1..=3 {
        let value = vec![0; WAITING_BYTES_MAX / 8];
        let request = v1::AppendManyRequest { appends: vec![append("s", value)] };
        let messages = tokio_stream::once(request).chain(tokio_stream::pending());
        let responses = streams.append_many(messages).await.unwrap();
        in_time(server.shards.wait_for(|counts| counts.writes >= round)).await;
        drop(responses);
    }
    server.shards.release();
    in_time(streams.append(append("s", "v"))).await.unwrap();
}

/// h2 closes a connection on which too many small frames are unread.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_producer_of_small_messages_is_slowed_down_and_not_cut_off_while_its_shard_stalls() {
    const MESSAGES: u64 = 100_000;
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    let pulled = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&pulled);
    // The pause makes the client send a frame for each message.
    let messages = tokio_stream::iter(0..MESSAGES).then(move |at| {
        counted.fetch_add(1, Ordering::SeqCst);
        tokio::task::yield_now().map(move |()| message([at]))
    });
    let mut responses = streams.append_many(messages).await.unwrap().into_inner();
    // Other calls on the same connection are served, until the producer has stopped.
    let mut pulled_count = 0;
    while pulled.load(Ordering::SeqCst) > pulled_count || pulled_count == 0 {
        pulled_count = pulled.load(Ordering::SeqCst);
        for _ in 0..10 {
            in_time(streams.append(v1::AppendRequest::default())).await.unwrap_err();
        }
    }
    assert!((30_000..MESSAGES as usize).contains(&pulled_count), "{pulled_count}");
    server.shards.release();
    for at in 0..MESSAGES {
        assert_eq!(next(&mut responses).await.unwrap(), [Ok(at)]);
    }
}
