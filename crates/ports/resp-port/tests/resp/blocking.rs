//! Blocking reads: what wakes and ends them, and that they leave nothing behind.

use std::time::Duration;

use shard_api::ClusterView;
use tokio::time::Instant;

use crate::client::{Client, request};
use crate::test_server::TestServer;

/// A client that this request has blocked.
async fn blocked(server: &TestServer, words: &str) -> Client {
    let before = server.shards.blocked_count();
    let mut client = server.client().await;
    client.send(request(words)).await;
    server.wait_for_blocked(before + 1).await;
    client
}

async fn with_group(server: &TestServer) -> Client {
    let mut client = server.client().await;
    assert_eq!(client.call("XGROUP CREATE s g $ MKSTREAM").await, "+OK");
    client
}

#[tokio::test]
async fn a_blocked_read_returns_entries_added_after_it() {
    let server = TestServer::open();
    let mut writer = server.client().await;
    writer.call("XADD s 1-1 a old").await;
    let mut after_last = blocked(&server, "XREAD BLOCK 0 STREAMS s $").await;
    let mut newest = blocked(&server, "XREAD BLOCK 0 STREAMS none +").await;
    let mut by_id = blocked(&server, "XREAD BLOCK 0 COUNT 1 STREAMS s 2-0").await;
    writer.call("XADD s 2-0 a new").await;
    assert_eq!(after_last.reply_text().await, "*1[*2['s', *1[*2['2-0', *2['a', 'new']]]]]");
    assert_eq!(server.shards.blocked_count(), 2);
    writer.call("XADD s 3-0 a newer").await;
    assert_eq!(by_id.reply_text().await, "*1[*2['s', *1[*2['3-0', *2['a', 'newer']]]]]");
    writer.call("XADD none 5-5 a b").await;
    assert_eq!(newest.reply_text().await, "*1[*2['none', *1[*2['5-5', *2['a', 'b']]]]]");
    assert_eq!(server.shards.blocked_count(), 0);
}

#[tokio::test]
async fn a_blocked_read_returns_null_at_its_timeout() {
    let server = TestServer::open();
    let mut client = with_group(&server).await;
    for read in ["XREAD BLOCK 50 STREAMS s $", "XREADGROUP GROUP g c BLOCK 50 STREAMS s >"] {
        let started = Instant::now();
        assert_eq!(client.call(read).await, "nil-array");
        assert!(started.elapsed() >= Duration::from_millis(50), "{read}");
    }
    assert_eq!(server.shards.blocked_count(), 0);
    client.call("HELLO 3").await;
    assert_eq!(client.call("XREAD BLOCK 5 STREAMS s $").await, "nil");
}

#[tokio::test]
async fn a_read_that_finds_entries_or_reads_history_never_blocks() {
    let server = TestServer::open();
    let mut client = with_group(&server).await;
    client.call("XADD s 1-1 a b").await;
    let given = "*1[*2['s', *1[*2['1-1', *2['a', 'b']]]]]";
    assert_eq!(client.call("XREAD BLOCK 0 STREAMS s 0").await, given);
    assert_eq!(client.call("XREAD BLOCK 0 STREAMS s +").await, given);
    assert_eq!(client.call("XREADGROUP GROUP g c BLOCK 0 STREAMS s >").await, given);
    assert_eq!(client.call("XREADGROUP GROUP g d BLOCK 0 STREAMS s 0").await, "*1[*2['s', *0[]]]");
    assert_eq!(
        client.call("XREADGROUP GROUP none c BLOCK 0 STREAMS s >").await,
        "-NOGROUP No such key 's' or consumer group 'none' in XREADGROUP with GROUP option"
    );
}

/// The keys of three streams in three different shards.
fn keys_in_three_shards(server: &TestServer) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for name in (0..).map(|number| format!("s{number}")) {
        let shard = server.shards.shard_of(name.as_bytes());
        if names.iter().all(|other| server.shards.shard_of(other.as_bytes()) != shard) {
            names.push(name);
        }
        if names.len() == 3 {
            break;
        }
    }
    names
}

#[tokio::test]
async fn a_read_of_several_shards_is_woken_by_any_of_them() {
    let server = TestServer::open();
    let mut writer = server.client().await;
    let streams = keys_in_three_shards(&server);
    let all = streams.join(" ");
    for stream in &streams {
        writer.call(&format!("XGROUP CREATE {stream} g $ MKSTREAM")).await;
    }
    for stream in &streams {
        let mut alone = server.client().await;
        alone.send(request(&format!("XREAD BLOCK 0 STREAMS {all} $ $ $"))).await;
        server.wait_for_blocked(3).await;
        let mut member = server.client().await;
        member.send(request(&format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {all} > > >"))).await;
        server.wait_for_blocked(6).await;
        writer.call(&format!("XADD {stream} 7-7 f v")).await;
        let given = format!("*1[*2['{stream}', *1[*2['7-7', *2['f', 'v']]]]]");
        assert_eq!((alone.reply_text().await, member.reply_text().await), (given.clone(), given));
        server.wait_for_blocked(0).await;
    }
}

#[tokio::test]
async fn deleting_a_group_ends_its_blocked_reads_with_an_error_and_no_others() {
    let server = TestServer::open();
    for (end, reply) in [
        ("XGROUP DESTROY s g", ":1"),
        ("DEL s", ":1"),
        ("FLUSHALL", "+OK"),
        ("RENAME s {s}2", "+OK"),
        ("PEXPIRE s 0", ":1"),
    ] {
        let mut other = with_group(&server).await;
        let mut alone = blocked(&server, "XREAD BLOCK 0 STREAMS s $").await;
        let mut member = blocked(&server, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >").await;
        assert_eq!(other.call(end).await, reply, "{end}");
        assert_eq!(
            member.reply_text().await,
            "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option"
        );
        server.wait_for_blocked(1).await;
        other.call("XADD s 9-9 a b").await;
        assert_eq!(alone.reply_text().await, "*1[*2['s', *1[*2['9-9', *2['a', 'b']]]]]");
        other.call("DEL s").await;
    }
}

#[tokio::test]
async fn a_transaction_wakes_readers_once_and_only_for_entries_it_leaves() {
    let server = TestServer::open();
    let mut other = with_group(&server).await;
    let mut reader = blocked(&server, "XREAD BLOCK 0 STREAMS s $").await;
    let transaction = async |client: &mut Client, steps: &[&str]| {
        assert_eq!(client.call("MULTI").await, "+OK");
        for step in steps {
            assert_eq!(client.call(step).await, "+QUEUED");
        }
        client.call("EXEC").await
    };
    transaction(&mut other, &["XADD s 5-1 a b", "XDEL s 5-1"]).await;
    assert_eq!(
        server.shards.blocked_count(),
        1,
        "an entry that is deleted in the same transaction wakes nobody"
    );
    transaction(&mut other, &["XADD s 6-1 a 1", "XADD s 6-2 a 2", "XADD s 6-3 a 3"]).await;
    let entry = |sequence: u8| format!("*2['6-{sequence}', *2['a', '{sequence}']]");
    let given = format!("*1[*2['s', *3[{}, {}, {}]]]", entry(1), entry(2), entry(3));
    assert_eq!(reader.reply_text().await, given);
}

#[tokio::test]
async fn renaming_a_stream_wakes_readers_of_its_new_name() {
    let server = TestServer::open();
    let mut other = server.client().await;
    let mut reader = blocked(&server, "XREAD BLOCK 0 STREAMS {s}new 0").await;
    other.call("XADD {s}old 1-1 a b").await;
    assert_eq!(server.shards.blocked_count(), 1);
    assert_eq!(other.call("RENAME {s}old {s}new").await, "+OK");
    assert_eq!(reader.reply_text().await, "*1[*2['{s}new', *1[*2['1-1', *2['a', 'b']]]]]");
}

#[tokio::test]
async fn client_unblock_ends_a_read_with_null_or_with_an_error() {
    let server = TestServer::open();
    let mut other = with_group(&server).await;
    for (how, reply) in [
        ("", "nil-array"),
        (" TIMEOUT", "nil-array"),
        (" ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK"),
    ] {
        let mut client = server.client().await;
        let id = client.call("CLIENT ID").await.replace(':', "");
        assert_eq!(
            other.call(&format!("CLIENT UNBLOCK {id}{how}")).await,
            ":0",
            "it is not blocked"
        );
        client.send(request("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")).await;
        server.wait_for_blocked(1).await;
        assert_eq!(other.call(&format!("CLIENT UNBLOCK {id}{how}")).await, ":1");
        assert_eq!(client.reply_text().await, reply);
        assert_eq!(client.call("PING").await, "+PONG");
        server.wait_for_blocked(0).await;
    }
}

#[tokio::test]
async fn a_wait_for_a_job_counts_as_blocked_and_client_unblock_ends_it() {
    let server = TestServer::open();
    let mut other = with_group(&server).await;
    other.call("XGROUP SETPOLICY s g KEEPOUTCOMES 60000").await;
    other.call("XADD s 1 a b").await;
    let state = other.call("XGROUP STATE s g 1").await;
    for (how, reply) in
        [("", &state[..]), (" ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK")]
    {
        let mut client = server.client().await;
        let id = client.call("CLIENT ID").await.replace(':', "");
        client.send(request("XGROUP STATE s g 1 BLOCK 0")).await;
        let is_counted =
            async { while !other.call("INFO clients").await.contains("blocked_clients:1") {} };
        tokio::time::timeout(crate::client::TIMEOUT, is_counted)
            .await
            .expect("the wait must count");
        assert_eq!(other.call(&format!("CLIENT UNBLOCK {id}{how}")).await, ":1");
        assert_eq!(client.reply_text().await, reply);
    }
}

#[tokio::test]
async fn the_keys_of_blocked_reads_count_against_the_memory_for_clients() {
    let server = TestServer::open_with(|options| options.memory_bytes = 32 << 20);
    let keys = Vec::from_iter((0..17_000).map(|number| format!("{{s}}{number}"))).join(" ");
    let read = format!("XREAD BLOCK 0 STREAMS {keys}{}", " $".repeat(17_000));
    let mut first = blocked(&server, &read).await;
    let mut other = server.client().await;
    let refusal = "-BUSY there is no memory to wait for so many keys; retry later";
    assert_eq!(other.call(&read).await, refusal);

    other.call("XADD {s}1 1 f v").await;
    assert!(first.reply_text().await.contains("1-0"));
    blocked(&server, &read).await;
}

#[tokio::test]
async fn a_disconnected_client_gets_no_entries() {
    let server = TestServer::open();
    let mut other = with_group(&server).await;
    let client = blocked(&server, "XREADGROUP GROUP g gone BLOCK 0 STREAMS s >").await;
    drop(client);
    server.wait_for_blocked(0).await;
    other.call("XADD s 1-1 a b").await;
    assert_eq!(other.call("XPENDING s g").await, "*4[:0, nil, nil, nil-array]");
    assert_eq!(
        other.call("XREADGROUP GROUP g c STREAMS s >").await,
        "*1[*2['s', *1[*2['1-1', *2['a', 'b']]]]]"
    );
}

#[tokio::test]
async fn a_disconnect_with_requests_behind_a_blocked_read_is_noticed() {
    let server = TestServer::open();
    let mut other = with_group(&server).await;
    let mut client = server.client().await;
    let pipeline = ["XREADGROUP GROUP g gone BLOCK 0 STREAMS s >", "XADD s 5-5 a never", "QUIT"];
    client.send(pipeline.map(|words| request(words).to_vec()).concat()).await;
    server.wait_for_blocked(1).await;
    drop(client);
    server.wait_for_blocked(0).await;
    server.wait_until(|stats| stats.clients == 1).await;
    assert_eq!(other.call("XLEN s").await, ":0");
}

/// The connection stops reading at a limit, so it has to look for the end of such a client.
#[tokio::test]
async fn a_disconnect_with_a_megabyte_behind_a_blocked_read_is_noticed() {
    let server = TestServer::open();
    let _other = with_group(&server).await;
    let mut client = server.client().await;
    client.send(request("XREADGROUP GROUP g gone BLOCK 0 STREAMS s >")).await;
    server.wait_for_blocked(1).await;
    client.send(request("PING").repeat(100_000)).await;
    drop(client);
    server.wait_for_blocked(0).await;
    server.wait_until(|stats| stats.clients == 1).await;
}

#[tokio::test]
async fn requests_behind_a_blocked_read_are_executed_after_it() {
    let server = TestServer::open();
    let mut other = server.client().await;
    let mut client = server.client().await;
    let pipeline = ["XREAD BLOCK 0 STREAMS s $", "XADD s 9-9 a mine", "XLEN s", "PING"];
    client.send(pipeline.map(|words| request(words).to_vec()).concat()).await;
    server.wait_for_blocked(1).await;
    assert_eq!(other.call("XLEN s").await, ":0");
    other.call("XADD s 1-1 a b").await;
    assert_eq!(client.reply_text().await, "*1[*2['s', *1[*2['1-1', *2['a', 'b']]]]]");
    assert_eq!(client.reply_text().await, "'9-9'");
    assert_eq!(client.reply_text().await, ":2");
    assert_eq!(client.reply_text().await, "+PONG");
}

#[tokio::test]
async fn a_stopping_node_ends_blocked_reads_like_a_timeout() {
    let server = TestServer::open();
    let mut client = blocked(&server, "XREAD BLOCK 0 STREAMS s $").await;
    server.stop.cancel();
    assert_eq!(client.reply_text().await, "nil-array");
    assert_eq!(client.reply_text().await, "closed");
    server.running.await.unwrap();
}

#[tokio::test]
async fn blocked_clients_are_counted_and_listed() {
    let server = TestServer::open();
    let mut other = server.client().await;
    let client = blocked(&server, "XREAD BLOCK 0 STREAMS s $").await;
    let call = async |client: &mut Client, words: &str| client.call(words).await;
    assert!(call(&mut other, "INFO clients").await.contains("blocked_clients:1"));
    assert!(call(&mut other, "CLIENT LIST").await.contains("flags=b "));
    other.call("XGROUP CREATE t g $ MKSTREAM").await;
    let member = blocked(&server, "XREADGROUP GROUP g c BLOCK 0 STREAMS t >").await;
    let keys = "total_blocking_keys:2\r\ntotal_blocking_keys_on_nokey:1\r";
    let info = call(&mut other, "INFO clients").await.replace("\\r\\n", "\r\n");
    assert!(info.contains(keys), "{info}");
    drop((client, member));
    server.wait_until(|stats| stats.clients == 1).await;
    assert!(call(&mut other, "INFO clients").await.contains("blocked_clients:0"));
}

/// The client may have repeated them on another connection.
#[tokio::test]
async fn what_stands_behind_a_wait_is_not_done_for_a_client_that_left() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let command = ["XADD s 1-1 a b", "WAIT 9 0", "XADD s 2-1 a b"].map(request);
    client.send(command.concat()).await;
    assert_eq!(client.reply_text().await, "'1-1'");
    drop(client);
    server.wait_until(|stats| stats.clients == 0).await;
    assert_eq!(server.client().await.call("XLEN s").await, ":1");
}

/// `printf ... | nc -N` closes its write side at once and goes on reading.
#[tokio::test]
async fn requests_behind_a_successful_read_are_executed_after_the_client_closes_its_write_side() {
    use tokio::io::AsyncWriteExt;
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("XADD s 1-1 a b").await;
    let command = ["XREAD BLOCK 0 STREAMS s 0", "XADD s 2-1 a b"].map(request);
    client.send(command.concat()).await;
    client.stream.shutdown().await.unwrap();
    assert!(client.reply_text().await.contains("1-1"));
    assert_eq!(client.reply_text().await, "'2-1'");
    assert_eq!(client.reply_text().await, "closed");
}

#[tokio::test]
async fn xnack_wakes_a_reader_with_claim() {
    let server = TestServer::open();
    let mut client = with_group(&server).await;
    client.call("XADD s 1-1 a b").await;
    client.call("XREADGROUP GROUP g dead STREAMS s >").await;
    let mut plain = blocked(&server, "XREADGROUP GROUP g plain BLOCK 0 STREAMS s >").await;
    let read = "XREADGROUP GROUP g alive BLOCK 0 CLAIM 3600000 STREAMS s >";
    let mut claims = blocked(&server, read).await;
    assert_eq!(client.call("XNACK s g FAIL IDS 1 1-1").await, ":1");
    let reply = claims.reply_text().await;
    assert!(reply.starts_with("*1[*2['s', *1[*4['1-1', *2['a', 'b'], :"), "{reply}");
    assert!(reply.ends_with(", :1]]]]"), "{reply}");
    // A reader without CLAIM still waits for new entries.
    assert_eq!(server.shards.blocked_count(), 1);
    client.call("XADD s 2-1 a c").await;
    assert_eq!(plain.reply_text().await, "*1[*2['s', *1[*2['2-1', *2['a', 'c']]]]]");
}
