//! `Range` and `Describe`.

use base::EntryId;
use fake_shards::Request;
use port_common::limits::PAGE_ENTRIES_FIRST;
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, GroupInfo, Reply, StreamInfo, StreamSummary};
use tonic::{Code, Streaming};
use weir_proto::v1;

use super::super::limits::{CLIENT_MESSAGE_BYTES, PAGE_BYTES};
use super::cluster_rig::fill;
use super::{TestServer, in_time, info};

fn entries(count: u64, bytes: usize) -> Vec<Entry> {
    let fields = streams::Texts::of(["n", &"x".repeat(bytes)]);
    let entry = |seq| Entry { id: EntryId::new(1, seq), fields: Some(fields.clone()) };
    (1..=count).map(entry).collect()
}

fn all() -> v1::RangeRequest {
    v1::RangeRequest { stream: "s".into(), ..v1::RangeRequest::default() }
}

/// Sequence numbers, page by page.
async fn pages(server: &TestServer, request: v1::RangeRequest) -> Vec<Vec<u64>> {
    let mut streams = server.streams().await;
    let mut responses = in_time(streams.range(request)).await.unwrap().into_inner();
    let mut pages = Vec::new();
    while let Some(page) = in_time(responses.message()).await.unwrap() {
        pages.push(page.entries.into_iter().map(|entry| entry.id.unwrap().seq).collect());
    }
    pages
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn every_entry_is_read_once_in_both_directions() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(5000, 100));
    let forward: Vec<u64> = pages(&server, all()).await.concat();
    assert_eq!(forward, (1..=5000).collect::<Vec<_>>());
    let request = v1::RangeRequest { reverse: true, ..all() };
    let backward: Vec<u64> = pages(&server, request).await.concat();
    assert_eq!(backward, (1..=5000).rev().collect::<Vec<_>>());
}

#[tokio::test]
async fn start_end_and_limit_are_honoured() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(100, 10));
    let id = |seq| Some(v1::EntryId { ms: 1, seq });
    let between = v1::RangeRequest { start: id(20), end: id(90), ..all() };
    let read = async |request| pages(&server, request).await.concat();
    assert_eq!(read(between.clone()).await, (20..=90).collect::<Vec<_>>());
    let limited = v1::RangeRequest { limit: 40, ..between.clone() };
    assert_eq!(read(limited).await, (20..=59).collect::<Vec<_>>());
    let newest = v1::RangeRequest { limit: 3, reverse: true, ..between };
    assert_eq!(read(newest).await, [90, 89, 88]);
    let crossed = v1::RangeRequest { start: id(90), end: id(20), ..all() };
    assert!(read(crossed).await.is_empty());
    let unknown = v1::RangeRequest { stream: "none".into(), ..all() };
    assert!(read(unknown).await.is_empty());
}

#[tokio::test]
async fn pages_are_bounded_in_bytes_and_the_next_query_adapts_to_the_size_of_entries() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(40, PAGE_BYTES * 2 / 3));
    let pages = pages(&server, all()).await;
    assert!(pages.iter().all(|page| page.len() == 1), "{pages:?}");
    let count = |request| match request {
        Request::Read(Query::Range { count, .. }) => count,
        _ => None,
    };
    let counts = Vec::from_iter(server.shards.recorded().into_iter().filter_map(count));
    assert_eq!(counts[0], PAGE_ENTRIES_FIRST);
    assert!(counts[1..].iter().all(|count| *count <= 3), "{counts:?}");
}

/// By default gRPC clients accept 4 MiB.
#[tokio::test]
async fn a_client_with_default_limits_reads_entries_of_3_mib() {
    let server = TestServer::start().await;
    let mut large = entries(3, 3 << 20);
    large.splice(1..1, entries(5, 100));
    for (seq, entry) in (1..).zip(&mut large) {
        entry.id.seq = seq;
    }
    fill(&server.shards, "s", large);
    let mut streams = super::StreamsClient::new(server.channel().await);
    let mut pages = in_time(streams.range(all())).await.unwrap().into_inner();
    let mut seen = 0;
    while let Some(page) = in_time(pages.message()).await.unwrap() {
        seen += page.entries.len();
    }
    assert_eq!(seen, 8);
}

#[tokio::test]
async fn an_entry_too_large_for_the_client_ends_the_call_after_the_entries_before_it() {
    let server = TestServer::start().await;
    let mut all_entries = entries(4, 10);
    all_entries[2] = Entry { id: EntryId::new(1, 3), ..entries(1, CLIENT_MESSAGE_BYTES).remove(0) };
    fill(&server.shards, "s", all_entries);
    let mut streams = server.streams().await;
    let mut pages = in_time(streams.range(all())).await.unwrap().into_inner();
    let page = in_time(pages.message()).await.unwrap().unwrap();
    assert_eq!(page.entries.len(), 2);
    let status = in_time(pages.message()).await.unwrap_err();
    assert_eq!(status.code(), Code::ResourceExhausted);
    let info = info(&status);
    assert_eq!(info.reason, "ENTRY_ABOVE_MESSAGE_LIMIT");
    assert_eq!(info.metadata["entry_id"], "1-3");
    let bytes: u64 = info.metadata["entry_bytes"].parse().unwrap();
    assert!(status.message().contains("message_bytes_max"), "{status:?}");
    let enough = v1::RangeRequest { message_bytes_max: bytes, ..all() };
    assert_eq!(self::pages(&server, enough).await.concat(), [1, 2, 3, 4]);
    let few = v1::RangeRequest {
        message_bytes_max: 100,
        start: Some(v1::EntryId { ms: 1, seq: 4 }),
        ..all()
    };
    assert_eq!(self::pages(&server, few).await.concat(), [4]);
}

#[tokio::test]
async fn a_page_of_deleted_entries_does_not_end_the_read() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(200, 10));
    let deleted =
        entries(PAGE_ENTRIES_FIRST, 10).into_iter().map(|entry| Entry { fields: None, ..entry });
    server.shards.script(Ok(Reply::Entries(deleted.collect())));
    assert_eq!(pages(&server, all()).await.concat(), Vec::from_iter(PAGE_ENTRIES_FIRST + 1..=200));
}

#[tokio::test]
async fn a_description_has_the_stream_and_its_groups() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let summary = StreamSummary {
        length: 5,
        blocks_count: 1,
        tree_nodes_count: 2,
        last_id: EntryId::new(9, 1),
        max_deleted_id: EntryId::MIN,
        entries_added: 7,
        first_id: EntryId::new(3, 0),
        idempotence: None,
    };
    let info = StreamInfo { summary, groups_count: 1, first: None, last: None };
    let group = GroupInfo {
        name: "g".into(),
        consumers_count: 2,
        pending_count: 3,
        last_delivered_id: EntryId::new(4, 0),
        entries_read: None,
        lag: None,
        unread: Some(1),
        nacked_count: None,
    };
    server.shards.script(Ok(Reply::Stream(Box::new(info))));
    server.shards.script(Ok(Reply::Groups(vec![group])));
    let request = v1::DescribeRequest { stream: "s".into(), ..Default::default() };
    let found = in_time(streams.describe(request)).await.unwrap().into_inner();
    assert_eq!((found.length, found.entries_added, found.shard), (5, 7, 3));
    assert_eq!(found.first_id, Some(v1::EntryId { ms: 3, seq: 0 }));
    let group = &found.groups[0];
    assert_eq!((group.pending_count, group.entries_read, group.lag), (3, None, Some(1)));
}

#[tokio::test]
async fn describing_a_missing_stream_is_not_found() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.script(Ok(Reply::Refused(Refusal::NoKey)));
    let request = v1::DescribeRequest { stream: "s".into(), ..Default::default() };
    let status = in_time(streams.describe(request)).await.unwrap_err();
    assert_eq!(
        (status.code(), info(&status).reason.as_str()),
        (Code::NotFound, "STREAM_NOT_FOUND")
    );
}

/// The sequence numbers in the next response, and the one after which the call would continue.
async fn next(pages: &mut Streaming<v1::TailResponse>) -> (Vec<u64>, u64) {
    let page = in_time(pages.message()).await.unwrap().unwrap();
    let ids = page.entries.into_iter().map(|entry| entry.id.unwrap().seq);
    (ids.collect(), page.after.unwrap().seq)
}

#[tokio::test]
async fn a_tail_returns_what_is_appended_after_it_began() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(3, 10));
    let request = v1::TailRequest { stream: "s".into(), ..v1::TailRequest::default() };
    let mut streams = server.streams().await;
    let mut pages = in_time(streams.tail(request)).await.unwrap().into_inner();
    assert_eq!(next(&mut pages).await, (vec![], 3));
    for (count, added) in [(5, vec![4, 5]), (6, vec![6])] {
        in_time(server.shards.wait_for(|counts| counts.subscriptions > 0)).await;
        fill(&server.shards, "s", entries(count, 10));
        assert_eq!(next(&mut pages).await, (added, count));
    }
}

#[tokio::test]
async fn a_tail_reads_from_its_id_and_ends_when_the_node_stops() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(3, 10));
    let after = Some(v1::EntryId { ms: 1, seq: 1 });
    let request = v1::TailRequest { stream_bytes: "s".into(), after, ..Default::default() };
    let mut streams = server.streams().await;
    let mut pages = in_time(streams.tail(request)).await.unwrap().into_inner();
    assert_eq!(next(&mut pages).await, (vec![], 1));
    assert_eq!(next(&mut pages).await, (vec![2, 3], 3));
    in_time(server.shards.wait_for(|counts| counts.subscriptions > 0)).await;
    server.stopping.cancel();
    let status = in_time(pages.message()).await.unwrap_err();
    assert_eq!((status.code(), info(&status).reason.as_str()), (Code::Unavailable, "STOPPING"));
}

#[tokio::test]
async fn a_response_of_tail_is_never_larger_than_the_client_accepts() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(1, 1000));
    let tail = async |message_bytes_max: usize| {
        server.shards.script(Ok(Reply::Ids(Vec::new())));
        let request = v1::TailRequest {
            stream: "s".into(),
            message_bytes_max: message_bytes_max as u64,
            ..Default::default()
        };
        let mut streams = server.streams().await.max_decoding_message_size(message_bytes_max);
        let mut responses = streams.tail(request).await.unwrap().into_inner();
        responses.message().await.unwrap();
        responses.message().await
    };
    let page =
        in_time(server.streams().await.range(all())).await.unwrap().into_inner().message().await;
    // The entry fits into a response of `Range`, but not together with `after`.
    let status =
        in_time(tail(weir_proto::Message::encoded_len(&page.unwrap().unwrap()))).await.unwrap_err();
    let metadata = info(&status).metadata;
    assert_eq!(metadata["entry_id"], "1-1");
    let response = in_time(tail(metadata["entry_bytes"].parse().unwrap())).await;
    assert_eq!(response.unwrap().unwrap().entries.len(), 1);
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_search_without_a_match_reports_its_progress_in_bounded_steps() {
    let server = TestServer::start().await;
    fill(&server.shards, "s", entries(10_000, 1));
    let request = v1::RangeRequest { filter: "y".into(), limit: 1, ..all() };
    let mut responses = server.streams().await.range(request).await.unwrap().into_inner();
    let mut total = 0;
    while let Some(page) = in_time(responses.message()).await.unwrap() {
        let examined = page.examined.unwrap();
        total += examined.count;
        assert!(page.entries.is_empty() && examined.count <= 4096);
        assert_eq!(examined.last_id.unwrap().seq, total);
    }
    assert_eq!(total, 10_000);
}
