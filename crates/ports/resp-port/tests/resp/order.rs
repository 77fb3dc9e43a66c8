//! The order of requests and replies on one connection while shards are slow.

use shard_api::{ClusterView, ProposeError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::{Client, request};
use crate::test_server::TestServer;

async fn expect_replies(client: &mut Client, replies: &[&str]) {
    for reply in replies {
        assert_eq!(client.reply_text().await, *reply);
    }
}

#[tokio::test]
async fn ten_thousand_requests_in_one_pipeline_are_answered_in_order() {
    const REQUESTS: usize = 10_000;
    let server = TestServer::open();
    let mut client = server.client().await;
    let bytes: Vec<u8> =
        (1..=REQUESTS).flat_map(|ms| request(&format!("XADD s {ms}-1 f {ms}"))).collect();
    let (mut read, mut write) = client.stream.into_split();
    let writer = tokio::spawn(async move {
        write.write_all(&bytes).await.unwrap();
        write
    });
    let mut parser = resp::ReplyParser::new();
    let mut input = bytes::BytesMut::new();
    for ms in 1..=REQUESTS {
        let reply = loop {
            if let Some(reply) = parser.next(&mut input).unwrap() {
                break reply;
            }
            let reading = read.read_buf(&mut input);
            let got = tokio::time::timeout(crate::client::TIMEOUT, reading).await.unwrap();
            assert!(got.unwrap() > 0, "closed after {ms} replies");
        };
        assert_eq!(reply.to_string(), format!("'{ms}-1'"));
    }
    drop(writer.await.unwrap());
    client = server.client().await;
    assert_eq!(client.call("XLEN s").await, format!(":{REQUESTS}"));
}

#[tokio::test]
async fn a_read_sees_the_writes_before_it_and_none_after_it() {
    let server = TestServer::open();
    server.shards.hold();
    let mut client = server.client().await;
    let pipeline =
        ["XADD s 1-1 a 1", "XADD s 2-1 a 1", "XLEN s", "PING", "XADD s 3-1 a 1", "XLEN s"];
    client.send(pipeline.map(|words| request(words).to_vec()).concat()).await;
    // Small reads follow the writes into the log, so nothing waits for a reply.
    server.wait_for_held(5).await;
    server.shards.release_newest_first();
    expect_replies(&mut client, &["'1-1'", "'2-1'", ":2", "+PONG", "'3-1'", ":3"]).await;
}

#[tokio::test]
async fn replies_are_sent_while_later_requests_are_pending() {
    let server = TestServer::open();
    let mut client = server.client().await;
    assert_eq!(client.call("XADD s 1-1 a 1").await, "'1-1'");
    server.shards.hold();
    let pipeline = ["PING", "XADD s 2-1 a 1", "ECHO behind"];
    client.send(pipeline.map(|words| request(words).to_vec()).concat()).await;
    expect_replies(&mut client, &["+PONG"]).await;
    server.wait_for_held(1).await;
    server.shards.release();
    expect_replies(&mut client, &["'2-1'", "'behind'"]).await;
}

#[tokio::test]
async fn a_group_read_is_proposed_at_once_and_no_read_overtakes_it() {
    let server = TestServer::open();
    let mut client = server.client().await;
    assert_eq!(client.call("XGROUP CREATE s g $ MKSTREAM").await, "+OK");
    server.shards.hold();
    let pipeline = [
        "XADD s 1-1 a 1",
        "XREADGROUP GROUP g c STREAMS s >",
        "XACK s g 1-1",
        "XPENDING s g",
        "XREADGROUP GROUP g c STREAMS s >",
    ];
    client.send(pipeline.map(|words| request(words).to_vec()).concat()).await;
    // The replies to the requests that reach the shard together.
    let delivered = "*1[*2['s', *1[*2['1-1', *2['a', '1']]]]]";
    let steps: [&[&str]; 3] =
        [&["'1-1'", delivered, ":1"], &["*4[:0, nil, nil, nil-array]"], &["nil-array"]];
    for replies in steps {
        server.wait_for_held(replies.len()).await;
        assert_eq!(server.shards.held_count(), replies.len());
        server.shards.answer_held();
        expect_replies(&mut client, replies).await;
    }
    assert_eq!(server.shards.held_count(), 0);
}

#[tokio::test]
async fn replies_are_written_in_the_protocol_of_their_request() {
    let server = TestServer::open();
    let mut client = server.client().await;
    // Several reads may be pending only after a small reply.
    assert_eq!(client.call("XLEN s").await, ":0");
    server.shards.hold();
    let pipeline = ["XREAD STREAMS s $", "HELLO 3", "XREAD STREAMS s $"];
    client.send(pipeline.map(|words| request(words).to_vec()).concat()).await;
    server.wait_for_held(2).await;
    server.shards.release();
    assert_eq!(client.reply_text().await, "nil-array");
    assert!(client.reply_text().await.starts_with("%7{'server': 'weir'"));
    assert_eq!(client.reply_text().await, "nil");
}

#[tokio::test]
async fn one_request_may_have_keys_of_several_shards() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for key in ["a", "b", "c", "d", "e", "f"] {
        assert_eq!(client.call(&format!("XADD {key} 1-1 k {key}")).await, "'1-1'");
    }
    assert_eq!(client.call("DBSIZE").await, ":6");
    assert_eq!(client.call("EXISTS a b c d e f a none").await, ":7");
    let read = client.call("XREAD STREAMS f e d c b a 0 0 0 0 0 0").await;
    let entry = |key: &str| format!("*2['{key}', *1[*2['1-1', *2['k', '{key}']]]]");
    let entries = ["f", "e", "d", "c", "b", "a"].map(entry).join(", ");
    assert_eq!(read, format!("*6[{entries}]"));
    for key in ["a", "b", "c"] {
        assert_eq!(client.call(&format!("XGROUP CREATE {key} g 0")).await, "+OK");
    }
    let read = client.call("XREADGROUP GROUP g c STREAMS c b a > > >").await;
    assert_eq!(read, format!("*3[{}]", ["c", "b", "a"].map(entry).join(", ")));
    let refused = client.call("XREADGROUP GROUP g c STREAMS a f > >").await;
    assert!(refused.starts_with("-NOGROUP No such key 'f' or consumer group 'g'"), "{refused}");
    assert_eq!(client.call("DEL a b c d e none").await, ":5");
    assert_eq!(client.call("DBSIZE").await, ":1");
}

#[tokio::test]
async fn the_code_of_an_error_tells_whether_the_request_may_have_been_executed() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for (error, write, read) in [
        (ProposeError::Unknown, "-UNKNOWN", "-CLUSTERDOWN"),
        (ProposeError::Expired, "-CLUSTERDOWN", "-CLUSTERDOWN"),
        (ProposeError::Stopped, "-UNKNOWN", "-CLUSTERDOWN"),
        (ProposeError::Overloaded("memory is full"), "-BUSY", "-BUSY"),
        (ProposeError::DiskFull(base::NodeId(2)), "-DISKFULL", "-DISKFULL"),
    ] {
        server.shards.fail(Some(error));
        for (words, code) in [("XADD s * a 1", write), ("XLEN s", read)] {
            let reply = client.call(words).await;
            assert_eq!(reply.split(' ').next(), Some(code), "{reply}");
        }
    }
    server.shards.fail(None);
    assert_eq!(client.call("XLEN s").await, ":0");
}

#[tokio::test]
async fn debezium_gets_no_error_that_it_would_take_for_a_success_but_loses_its_connection() {
    let server = TestServer::open();
    let full = ProposeError::DiskFull(base::NodeId(2));
    for error in [ProposeError::Unknown, ProposeError::Expired, ProposeError::Overloaded(""), full]
    {
        server.shards.fail(None);
        let mut sink = server.client().await;
        assert_eq!(sink.call("CLIENT SETNAME debezium:redis:sink").await, "+OK");
        assert!(sink.call("XADD s 0-0 a 1").await.starts_with("-ERR"), "no retry would help");
        server.shards.fail(Some(error));
        sink.send("XADD s * a 1\r\nPING\r\nXADD s * a 2\r\n").await;
        assert_eq!(sink.reply().await, None);
    }
}

/// A server whose format allows joined appends, and a key of another shard than that of the key `a`.
fn server_that_joins() -> (TestServer, &'static str) {
    let server = TestServer::open();
    let shard_of = |key: &str| server.shards.shard_of(key.as_bytes());
    let other = ["b", "c", "d"].into_iter().find(|key| shard_of(key) != shard_of("a")).unwrap();
    (server, other)
}

#[tokio::test]
async fn appends_with_trims_and_request_ids_become_one_command_for_each_shard() {
    let (server, other) = server_that_joins();
    let mut client = server.client().await;
    // Behind these ids, each stream numbers its entries by itself.
    client.call("XADD a 7000000000000-0 f v").await;
    client.call(&format!("XADD {other} 8000000000000-0 f v")).await;
    server.shards.hold();
    let pipeline = [
        "XADD a MAXLEN 1 * f v".to_owned(),
        format!("XADD {other} IDMP p 1 * f v"),
        "XADD a * f v".to_owned(),
        format!("XADD {other} IDMP p 1 * f v"),
        "XLEN a".to_owned(),
        "XADD a * f v".to_owned(),
    ];
    client.send(pipeline.map(|words| request(&words).to_vec()).concat()).await;
    server.wait_for_held(2).await;
    assert_eq!(server.shards.held_count(), 2);
    server.shards.release_newest_first();
    let [a1, a2, a3] = ["'7000000000000-1'", "'7000000000000-2'", "'7000000000000-3'"];
    let once = "'8000000000000-1'";
    expect_replies(&mut client, &[a1, once, a2, once, ":2", a3]).await;
}

#[tokio::test]
async fn a_shard_that_fails_costs_only_its_own_of_the_joined_appends() {
    let (server, other) = server_that_joins();
    let mut client = server.client().await;
    server.shards.hold();
    let pipeline = ["a", other, "a", other].map(|key| request(&format!("XADD {key} * f v")));
    client.send(pipeline.concat()).await;
    server.wait_for_held(2).await;
    server.shards.answer_held_with(server.shards.shard_of(b"a"), Err(ProposeError::Unknown));
    server.shards.release();
    for beginning in ["-UNKNOWN", "'", "-UNKNOWN", "'"] {
        let reply = client.reply_text().await;
        assert!(reply.starts_with(beginning), "{reply}");
    }
}

#[tokio::test]
async fn a_request_waits_only_where_the_order_of_its_connection_demands_it() {
    // Each pipeline, with the writes and the reads that reach the shards before any is answered.
    for (pipeline, expected) in [
        ("MULTI, INCR a, GET a, EXEC, MULTI, INCR a, EXEC, MULTI, INCR OTHER, EXEC", (3, 0)),
        ("WATCH a, MULTI, INCR a, EXEC", (1, 0)),
        ("INCR a, MULTI, INCR a, PUBLISH c 1, EXEC", (1, 0)),
        ("MULTI, MGET a OTHER, EXEC, INCR a", (0, 2)),
        ("INCR a, GET a, INCR a, TTL a", (4, 0)),
        ("INCR a, GET OTHER", (1, 0)),
        ("INCR a, GET a, XADD {a}s * f v, XADD OTHER * f v", (3, 0)),
        ("INCR a, GET {a}large", (1, 0)),
        ("XREADGROUP GROUP g c STREAMS a >, XLEN a", (1, 0)),
        ("GET a, GET a, GET OTHER, GET {a}large", (0, 3)),
        ("INCR a, PUBLISH c 1, INCR OTHER, EVAL return 1 a", (2, 0)),
        ("INCR a, PUBLISH c 1, UNSUBSCRIBE, INCR a", (1, 0)),
    ] {
        let (server, other) = server_that_joins();
        let mut client = server.client().await;
        client.call(&format!("SET {{a}}large {}", "x".repeat(20_000))).await;
        server.shards.hold();
        client
            .send(format!("PING, {pipeline}, ").replace("OTHER", other).replace(", ", "\r\n"))
            .await;
        expect_replies(&mut client, &["+PONG"]).await;
        let counts = server.shards.counts();
        assert_eq!((counts.writes - 1, counts.reads), expected, "{pipeline}");
    }
}

#[tokio::test]
async fn a_held_message_follows_earlier_writes_even_if_its_client_is_killed() {
    let (server, _) = server_that_joins();
    let mut subscriber = server.client().await;
    subscriber.call("SUBSCRIBE c").await;
    server.shards.hold();
    let mut client = server.client().await;
    client.send("XADD a * f v\r\nPUBLISH c held\r\nXADD a * f v\r\n").await;
    server.wait_for_held(2).await;

    let mut other = server.client().await;
    other.call("CLIENT KILL TYPE normal").await;
    assert_eq!(client.reply().await, None);
    other.call("PUBLISH c free").await;
    server.shards.release();
    expect_replies(&mut subscriber, &["*3['message', 'c', 'free']", "*3['message', 'c', 'held']"])
        .await;
}

fn key_apart_from_jobs(server: &TestServer) -> String {
    let shard_of = |key: &str| server.shards.shard_of(key.as_bytes());
    (0..)
        .map(|number| format!("other{number:02}"))
        .find(|key| shard_of(key) != shard_of("jobs"))
        .unwrap()
}

/// Whether the last of some pipelined requests reaches its shard while the first is unanswered.
async fn overlap(server: &TestServer, first: &str, later: &str) -> bool {
    let other = key_apart_from_jobs(server);
    let mut client = server.client().await;
    server.shards.hold();
    let lines = format!("{first}|{later}").replace("OTHER", &other);
    client.send(lines.split('|').flat_map(request).collect::<Vec<u8>>()).await;
    // The connection starts all requests that it may before it lets this task run.
    server.wait_for_held(1).await;
    let overlaps = server.shards.held_count() > 1;
    server.shards.release();
    for _ in lines.split('|') {
        client.reply().await.unwrap();
    }
    overlaps
}

#[tokio::test]
async fn an_append_waits_for_earlier_writes_to_other_shards_except_appends_and_acknowledgements() {
    let server = TestServer::open();
    let appends = [
        "XADD jobs * f v",
        "XADD jobs * f v|XADD jobs * f v",
        "XADDALL jobs FIELDS 1 f v",
        "XADDMULTI 1 jobs TO jobs FIELDS 1 f v",
        "XSCHEDULE jobs IN 0 f v",
        "MULTI|INCR {jobs}n|XADD jobs * f v|EXEC",
        "EVAL redis.call('xadd',KEYS[1],'*','f','v') 1 jobs",
        "EVAL redis.call(unpack(ARGV)) 1 jobs xadd jobs * f v",
    ];
    let preparations = ["HSET OTHER f v", "DEL OTHER", "EVAL redis.call('del',KEYS[1]) 1 OTHER"];
    let passed = [
        "HSET {jobs}h f v",
        "XADD OTHER * f v",
        "XACK OTHER g 1",
        "MULTI|XACK OTHER g 1|XADD OTHER * f v|EXEC",
    ];
    for append in appends {
        for first in preparations {
            assert!(!overlap(&server, first, append).await, "{append} overtakes {first}");
        }
        for first in passed {
            assert!(overlap(&server, first, append).await, "{append} waits for {first}");
        }
    }
    for other in ["INCR {jobs}n", "XACK jobs g 1", "EVAL redis.call('incr',KEYS[1]) 1 {jobs}n"] {
        assert!(overlap(&server, "HSET OTHER f v", other).await, "{other} waits");
    }
}

#[tokio::test]
async fn a_group_read_of_several_shards_keeps_to_its_limits_as_that_of_one_shard_does() {
    let server = TestServer::open();
    let mut client = server.client().await;
    // The names are equally long, and the last stream is in the shard of the first.
    let apart = ["{jobs}a".into(), key_apart_from_jobs(&server), "{jobs}c".into()];
    let together = ["{jobs}x", "{jobs}y", "{jobs}z"].map(str::to_owned);
    let sizes = (1..1200).step_by(37).map(|bytes| format!("MAXSIZE {bytes}"));
    let limits = (1..=8).map(|count| format!("MAXCOUNT {count}")).chain(sizes);
    for (limit, count) in limits.flat_map(|it| [(it.clone(), ""), (it, "COUNT 1 ")]) {
        let mut replies = Vec::new();
        for keys in [&apart, &together] {
            for (key, value_bytes) in keys.iter().zip([200, 5, 90]) {
                client.call(&format!("DEL {key}")).await;
                client.call(&format!("XGROUP CREATE {key} g 0 MKSTREAM")).await;
                for ms in 1..=2 {
                    client.call(&format!("XADD {key} {ms} f {}", "v".repeat(value_bytes))).await;
                }
            }
            let mut reply = String::new();
            for from in ["> > >", "0 0 0", "> > >"] {
                let read = format!(
                    "XREADGROUP GROUP g c {count}{limit} STREAMS {} {from}",
                    keys.join(" ")
                );
                reply += &client.call(&read).await;
            }
            replies.push(
                keys.iter().zip(&together).fold(reply, |it, (key, name)| it.replace(key, name)),
            );
        }
        assert_eq!(replies[0], replies[1], "{count}{limit}");
    }
}

#[tokio::test]
async fn a_read_with_a_short_claim_goes_on_to_the_next_shard() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let keys = ["{jobs}a".into(), key_apart_from_jobs(&server), "{jobs}c".into()];
    for key in &keys {
        client.call(&format!("XGROUP CREATE {key} g 0 MKSTREAM")).await;
        client.call(&format!("XADD {key} 1 f v")).await;
    }
    let read =
        format!("XREADGROUP GROUP g c MAXSIZE 100000 CLAIM 0 STREAMS {} > > >", keys.join(" "));
    assert_eq!(client.call(&read).await.matches("1-0").count(), 3);
}

#[tokio::test]
async fn all_requests_run_that_a_client_sent_before_it_closed_its_sending_side() {
    const TRANSACTIONS_COUNT: usize = 1200;
    let server = TestServer::open();
    let mut client = server.client().await;
    let message = format!("PUBLISH news {}", "x".repeat(1000));
    let lines = ["MULTI", "XADD s * f v", &message, "EXEC", "WAIT 0 0"].repeat(TRANSACTIONS_COUNT);
    let bytes: Vec<u8> = lines.iter().flat_map(|line| request(line)).collect();
    let (mut read, mut write) = client.stream.split();
    let send = async {
        write.write_all(&bytes).await.unwrap();
        write.shutdown().await.unwrap();
    };
    let mut replies = Vec::new();
    tokio::join!(send, read.read_to_end(&mut replies)).1.unwrap();
    assert_eq!(server.client().await.call("XLEN s").await, format!(":{TRANSACTIONS_COUNT}"));
}
