//! gRPC and RESP on the same streams, through any node.

use futures::{StreamExt, TryStreamExt};
use tests::grpc::{block_on, client, numbered, read_numbered};
use tests::timeouts::HANG_LIMIT;
use tonic::Code;
use weir_client::{Append, EntryId, Error};
use weir_proto::v1::{self, groups_client::GroupsClient, streams_client::StreamsClient};

use crate::{one_node, three_nodes};

const ENTRIES: usize = 200;

#[test]
fn every_node_serves_every_stream_and_both_protocols_see_the_same() {
    let cluster = three_nodes();
    block_on(async {
        let clients: Vec<_> = (0..3).map(|index| client(&cluster, index)).collect();
        // Enough streams for every shard.
        let streams: Vec<String> = (0..16).map(|number| format!("grpc-{number}")).collect();
        for (index, client) in clients.iter().enumerate() {
            for stream in &streams {
                client.append(numbered(stream, index)).await.unwrap();
            }
        }
        for client in &clients {
            for stream in &streams {
                let entries = read_numbered(client, stream).await;
                assert_eq!(entries.iter().map(|entry| entry.1).collect::<Vec<_>>(), [0, 1, 2]);
            }
        }
        let appends = futures::stream::iter((0..ENTRIES).map(|number| numbered("grpc", number)));
        let ids: Vec<EntryId> = clients[0].append_many(appends).try_collect().await.unwrap();
        let expected: Vec<_> = ids.into_iter().zip(0..ENTRIES).collect();
        assert_eq!(read_numbered(&clients[2], "grpc").await, expected);
        assert_eq!(clients[1].describe("grpc").await.unwrap().length, ENTRIES as u64);
        let error = clients[1].describe("grpc-none").await.unwrap_err();
        assert!(matches!(error, Error::NotFound(_)), "{error:?}");
        let low = Append::to("grpc").field("n", "v").id(EntryId::new(1, 1));
        let error = clients[1].append(low).await.unwrap_err();
        assert!(
            matches!(&error, Error::Refused(detail) if detail.reason == "ID_NOT_ABOVE"),
            "{error:?}"
        );
    });
    assert_eq!(cluster.client(1).text("XLEN grpc"), format!(":{ENTRIES}"));
}

#[test]
fn appends_over_grpc_are_made_once_and_only_after_the_expected_id() {
    let cluster = three_nodes();
    let fields = vec![v1::Field { name: "n".into(), value: "v".into() }];
    let plain = v1::AppendRequest { stream: "once".into(), fields, ..Default::default() };
    let ids = block_on(async {
        let mut nodes = Vec::new();
        for node in &cluster.nodes {
            let address = format!("http://{}", node.grpc());
            nodes.push(StreamsClient::connect(address).await.unwrap());
        }
        let repeated =
            v1::AppendRequest { producer: "p".into(), request_id: "1".into(), ..plain.clone() };
        let first = nodes[0].append(repeated.clone()).await.unwrap().into_inner().id;
        assert_eq!(nodes[1].append(repeated).await.unwrap().into_inner().id, first);
        let next = v1::AppendRequest { last_id: first, ..plain };
        let second = nodes[2].append(next.clone()).await.unwrap().into_inner().id;
        let status = nodes[0].append(next).await.unwrap_err();
        assert!(status.message().contains("last id"), "{status:?}");
        [first.unwrap(), second.unwrap()].map(|id| format!("{}-{}", id.ms, id.seq))
    });
    let mut client = cluster.client(1);
    assert_eq!(client.text("XLEN once"), ":2");
    assert_eq!(client.text(&format!("XDEL once {} {}", ids[0], ids[1])), ":2");
}

#[test]
fn entries_and_streams_are_removed_over_grpc() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    for seq in 1..=6 {
        assert_eq!(client.text(&format!("XADD removed 1-{seq} f v")), format!("'1-{seq}'"));
    }
    block_on(async {
        let address = format!("http://{}", cluster.nodes[0].grpc());
        let mut streams = StreamsClient::connect(address).await.unwrap();
        let trim = Some(v1::Trim { keep: Some(v1::trim::Keep::Newest(4)), ..Default::default() });
        let stream = "removed".to_owned();
        let trim = v1::TrimStreamRequest { stream: stream.clone(), trim, ..Default::default() };
        assert_eq!(streams.trim_stream(trim).await.unwrap().into_inner().removed, 2);
        let ids = [1, 4, 5].map(|seq| v1::EntryId { ms: 1, seq }).into();
        let entries =
            v1::DeleteEntriesRequest { stream: stream.clone(), ids, ..Default::default() };
        assert_eq!(streams.delete_entries(entries).await.unwrap().into_inner().removed, 2);
        assert_eq!(client.text("XLEN removed"), ":2");
        for existed in [true, false] {
            let whole = v1::DeleteStreamRequest { stream: stream.clone(), ..Default::default() };
            assert_eq!(streams.delete_stream(whole).await.unwrap().into_inner().existed, existed);
        }
    });
    assert_eq!(client.text("EXISTS removed"), ":0");
}

#[test]
fn a_stream_and_its_fields_can_be_named_as_text() {
    let cluster = one_node();
    block_on(async {
        let address = format!("http://{}", cluster.nodes[0].grpc());
        let mut streams = StreamsClient::connect(address).await.unwrap();
        // Enough streams for every shard.
        for name in (0..16).map(|number| format!("text-{number}")) {
            let append = v1::AppendRequest {
                stream_text: name.clone(),
                fields_text: vec![v1::TextField { name: "job".into(), value: "7".into() }],
                id: Some(v1::append_request::Id::Ms(1)),
                ..Default::default()
            };
            streams.append(append).await.unwrap();
            let stored = cluster.client(0).text(&format!("XRANGE {name} - +"));
            assert!(stored.contains("'job'") && stored.contains("'7'"), "{stored}");
            let range = v1::RangeRequest { stream_text: name.clone(), ..Default::default() };
            let page = streams.range(range).await.unwrap().into_inner().message().await.unwrap();
            assert_eq!(page.unwrap().entries.len(), 1);
            let describe = v1::DescribeRequest { stream_text: name, ..Default::default() };
            assert_eq!(streams.describe(describe).await.unwrap().into_inner().length, 1);
        }
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn calls_above_the_limit_of_a_connection_take_another_and_keep_no_call_waiting() {
    const STATED: usize = 2000;
    let cluster = one_node();
    let steps = async {
        let address = format!("http://{}", cluster.nodes[0].grpc());
        let mut streams = StreamsClient::connect(address).await.unwrap();
        let shared = streams.clone();
        let tail = || async {
            let request = v1::TailRequest { stream: "tailed".into(), ..Default::default() };
            shared.clone().tail(request).await.map(tonic::Response::into_inner)
        };
        let mut tails = futures::future::try_join_all((0..STATED).map(|_| tail())).await.unwrap();
        // tonic cancels the one call that it hands to a connection which has got a `GOAWAY`.
        tails.push(match tail().await {
            Err(status) if status.code() == Code::Cancelled => tail().await.unwrap(),
            first => first.unwrap(),
        });
        streams.append(v1::AppendRequest::from(numbered("tailed", 0))).await.unwrap();
        for responses in &mut tails {
            responses.message().await.unwrap();
            assert_eq!(responses.message().await.unwrap().unwrap().entries.len(), 1);
        }
    };
    block_on(async { tokio::time::timeout(HANG_LIMIT, steps).await.unwrap() });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_entry_that_is_too_large_for_a_worker_is_named_and_does_not_stop_its_group() {
    let cluster = one_node();
    // 3 MB of names and values. In a message each field takes 6 bytes more.
    let count = test_size::of(200_000, 500_000);
    let value = "v".repeat(3_000_000 / count - 1);
    let fields = (0..count).flat_map(|_| ["n", &value]);
    let add: Vec<_> = ["XADD", "wide", "1-1"].into_iter().chain(fields).collect();
    let mut redis = cluster.client(0);
    assert_eq!(redis.call(&add).unwrap().as_text(), Some("1-1"));
    redis.ask("XADD wide 1-2 n v");
    for group in ["fetch", "consume"] {
        redis.ask(&format!("XGROUP CREATE wide {group} 0"));
    }
    block_on(async {
        let address = format!("http://{}", cluster.nodes[0].grpc());
        let mut groups = GroupsClient::connect(address).await.unwrap();
        let fetch = v1::FetchRequest {
            stream: "wide".into(),
            group: "fetch".into(),
            entries_max: 10,
            ..Default::default()
        };
        let failed = groups.fetch(fetch.clone()).await.unwrap_err();
        assert!(failed.message().starts_with("entry 1-1 needs"), "{failed:?}");
        let next = groups.fetch(fetch).await.unwrap().into_inner().deliveries;
        assert_eq!(next[0].entry.as_ref().unwrap().id, Some(v1::EntryId { ms: 1, seq: 2 }));
        let token = failed.message().rsplit(' ').next().unwrap().to_owned();
        let ack = v1::Settlement { token, action: v1::Action::Ack.into(), ..Default::default() };
        let settle = v1::SettleRequest {
            stream: "wide".into(),
            group: "fetch".into(),
            settlements: vec![ack],
            ..Default::default()
        };
        let results = groups.settle(settle).await.unwrap().into_inner().results;
        assert_eq!(results, [i32::from(v1::SettleResult::Settled)]);

        let groups = groups.max_decoding_message_size(64 << 20);
        let first = v1::ConsumeRequest {
            stream: "wide".into(),
            group: "consume".into(),
            credit_entries: 1,
            ..Default::default()
        };
        let requests = futures::stream::iter([first]).chain(futures::stream::pending());
        let responses = groups.clone().consume(requests).await.unwrap().into_inner();
        let failed = responses.skip(1).next().await.unwrap().unwrap_err();
        assert!(failed.message().starts_with("entry 1-1 needs"), "{failed:?}");
    });
    redis.ask("DEL wide");
}
