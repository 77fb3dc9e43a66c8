//! `TrimStream`, `DeleteEntries` and `DeleteStream`.

use shard_api::ProposeError;
use streams::reply::Reply;
use tonic::Code;
use weir_proto::v1;

use super::{TestServer, in_time, info};

#[tokio::test]
async fn the_count_of_removed_entries_is_returned() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let trim = Some(v1::Trim { keep: Some(v1::trim::Keep::Newest(5)), ..v1::Trim::default() });
    let request = v1::TrimStreamRequest { stream: "s".into(), trim, ..Default::default() };
    server.shards.script(Ok(Reply::Count(7)));
    assert_eq!(in_time(streams.trim_stream(request)).await.unwrap().into_inner().removed, 7);
    let ids = vec![v1::EntryId { ms: 1, seq: 1 }];
    let request = v1::DeleteEntriesRequest { stream_bytes: "s".into(), ids, ..Default::default() };
    server.shards.script(Ok(Reply::Count(1)));
    assert_eq!(in_time(streams.delete_entries(request)).await.unwrap().into_inner().removed, 1);
    let request = v1::DeleteStreamRequest { stream: "s".into(), ..Default::default() };
    server.shards.script(Ok(Reply::Count(0)));
    assert!(!in_time(streams.delete_stream(request)).await.unwrap().into_inner().existed);
}

#[tokio::test]
async fn a_stream_is_named_once_and_a_trim_says_what_to_keep() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let both = v1::DeleteStreamRequest { stream: "s".into(), stream_bytes: "s".into() };
    for (request, reason) in [(both, "TWO_STREAMS"), (Default::default(), "NO_STREAM")] {
        let status = in_time(streams.delete_stream(request)).await.unwrap_err();
        assert_eq!((status.code(), info(&status).reason.as_str()), (Code::InvalidArgument, reason));
    }
    let request = v1::TrimStreamRequest { stream: "s".into(), ..Default::default() };
    let status = in_time(streams.trim_stream(request)).await.unwrap_err();
    assert_eq!(info(&status).reason, "NO_KEEP");
    assert_eq!(server.shards.counts().writes, 0);
}

#[tokio::test]
async fn a_removal_without_a_reply_says_whether_it_may_have_happened() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    for (error, outcome) in [(ProposeError::Unknown, "UNKNOWN"), (ProposeError::Expired, "NONE")] {
        server.shards.script(Err(error));
        let request = v1::DeleteStreamRequest { stream: "s".into(), ..Default::default() };
        let status = in_time(streams.delete_stream(request)).await.unwrap_err();
        assert_eq!(info(&status).metadata["outcome"], outcome);
    }
}
