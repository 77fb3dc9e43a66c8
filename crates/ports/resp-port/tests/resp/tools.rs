//! MONITOR, SLOWLOG, LATENCY, SHUTDOWN, and errors of unsupported commands.

use std::time::Duration;

use base::NodeId;
use shard_api::board::UnsupportedRequests;

use crate::client::{Client, request};
use crate::test_server::{START_MS, TestServer};

#[tokio::test]
async fn monitor_shows_requests_of_others_without_passwords() {
    let server = TestServer::open_with_password("secret");
    let mut monitor = server.client().await;
    assert_eq!(monitor.call("AUTH secret").await, "+OK");
    assert_eq!(monitor.call("MONITOR").await, "+OK");
    let mut other = server.client().await;
    let from = other.stream.local_addr().unwrap();
    other.call("HELLO 2 AUTH default secret").await;
    other.call_inline("XADD s 5-1 a \"x \\r\\n\"").await;
    other.call("XLEN s").await;
    let seconds = START_MS / 1000;
    let reply = async |client: &mut Client| {
        let reply = client.reply().await.expect("a line");
        reply.as_text().expect("text").to_owned()
    };
    let expected = format!(r#"{seconds}.000000 [0 {from}] "XADD" "s" "5-1" "a" "x \r\n""#);
    assert_eq!(reply(&mut monitor).await, expected);
    let expected = format!(r#"{seconds}.000000 [0 {from}] "XLEN" "s""#);
    assert_eq!(reply(&mut monitor).await, expected);
    assert!(other.call("CLIENT LIST").await.contains("flags=O"));
    // RESET ends MONITOR.
    monitor.reply_text().await;
    assert_eq!(monitor.call("RESET").await, "+RESET");
    assert_eq!(monitor.call("AUTH secret").await, "+OK");
    other.call("XLEN s").await;
    assert_eq!(monitor.call("PING").await, "+PONG");
}

#[tokio::test]
async fn a_monitor_that_reads_nothing_is_closed_and_delays_nobody() {
    let server = TestServer::open();
    let mut monitor = server.client().await;
    assert_eq!(monitor.call("MONITOR").await, "+OK");
    let mut busy = server.client().await;
    let echo = request(&format!("ECHO {}", "x".repeat(500)));
    while server.handle.stats().output_closed == 0 {
        busy.send(echo.repeat(100)).await;
        for _ in 0..100 {
            busy.reply_text().await;
        }
    }
    server.wait_until(|stats| stats.clients == 1).await;
}

#[tokio::test]
async fn a_slow_request_is_in_the_slow_log_and_in_latency() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("CONFIG SET latency-monitor-threshold 10").await;
    server.shards.hold();
    for (length, held) in [(20, "XADD s 5-1 a 1"), (30, "XADD s 5-2 a 1"), (5, "XADD s 5-3 a 1")] {
        client.send(request(held)).await;
        server.wait_for_held(1).await;
        server.clock.advance(Duration::from_millis(length));
        server.shards.answer_held();
        client.reply_text().await;
    }
    server.shards.release();
    let slow = client.call("SLOWLOG GET").await;
    assert!(slow.starts_with("*2[*6[:1, :1700000000, :30000, *5['XADD', 's', '5-2'"), "{slow}");
    let latest = "*1[*4['fast-command', :1700000000, :30, :30]]";
    assert_eq!(client.call("LATENCY LATEST").await, latest);
    let history = client.call("LATENCY HISTORY fast-command").await;
    assert_eq!(history, "*1[*2[:1700000000, :30]]");
    assert!(client.call("LATENCY DOCTOR").await.contains("the slowest took 30 ms"));
    assert_eq!(client.call("LATENCY RESET fast-command").await, ":1");
    assert_eq!(client.call("LATENCY LATEST").await, "*0[]");
}

#[tokio::test]
async fn joined_appends_have_one_entry_in_the_slow_log() {
    let server = TestServer::open();
    let mut client = server.client().await;
    server.shards.hold();
    client.send(["XADD s * a 1", "XADD s * a 2", "XADD s * a 3"].map(request).concat()).await;
    server.wait_for_held(1).await;
    server.clock.advance(Duration::from_millis(20));
    server.shards.answer_held();
    server.shards.release();
    for sequence in 0..3 {
        assert!(client.reply_text().await.ends_with(&format!("-{sequence}'")));
    }
    let slow = client.call("SLOWLOG GET").await;
    assert!(
        slow.starts_with("*1[*6[:0, :1700000000, :20000, *5['XADD', 's', '*', 'a', '1']"),
        "{slow}"
    );
}

#[tokio::test]
async fn unsupported_commands_get_an_error_with_the_reason() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for (command, why) in [
        (
            "lpos k 1",
            "'lpos': Weir has only streams and the basic commands for strings, hashes, sets, sorted sets and lists",
        ),
        (
            "BLPOP k 0",
            "'BLPOP': Weir blocks only on streams; wait with XREADGROUP and BLOCK, or poll with a pop that does not block",
        ),
        ("HEXPIRE k 1", "'HEXPIRE': in Weir only whole keys expire"),
        (
            "SMOVE a b c",
            "'SMOVE': across several sets, Weir has only SDIFF, SINTER, SUNION and ZRANGESTORE",
        ),
        (
            "FCALL x 0",
            "'FCALL': Weir has no functions, and cannot debug or kill scripts; send scripts with EVAL",
        ),
        (
            "SWAPDB 0 1",
            "'SWAPDB': Weir has only database 0; keep applications apart by a prefix of their keys",
        ),
        ("RESTORE k 0 x", "'RESTORE': Weir does not import or export keys as raw bytes"),
        ("REPLICAOF NO ONE", "'REPLICAOF': nodes replicate automatically"),
        ("json.get k", "'json.get': Weir has no modules"),
    ] {
        assert_eq!(client.call(command).await, format!("-ERR unknown command {why}"));
    }
    for (command, why) in [
        (
            "FUNCTION LOAD x",
            "'LOAD': Weir has no functions, and cannot debug or kill scripts; send scripts with EVAL",
        ),
        ("MODULE LOAD x", "'LOAD': Weir has no modules"),
        ("ACL LOAD", "'LOAD': Weir keeps its users in the cluster, not in a file"),
        ("MEMORY PURGE", "'PURGE': unused memory is freed automatically; see INFO memory"),
    ] {
        let container = command.split(' ').next().unwrap();
        let reply = format!("-ERR unknown subcommand {why}. Try {container} HELP.");
        assert_eq!(client.call(command).await, reply);
    }
    assert_eq!(client.call("XINFO FOO").await, "-ERR unknown subcommand 'FOO'. Try XINFO HELP.");
    assert!(client.call("SELECT 9").await.starts_with("-ERR DB index is out of range"));
    assert_eq!(client.call("PING").await, "+PONG");
}

#[tokio::test]
async fn shutdown_stops_the_node() {
    let server = TestServer::open();
    let handle = server.handle.clone();
    let wanted = tokio::spawn(async move { handle.shutdown_requested().await });
    let mut client: Client = server.client().await;
    client.send(request("SHUTDOWN NOSAVE")).await;
    tokio::time::timeout(crate::client::TIMEOUT, wanted).await.unwrap().unwrap();
    server.stop.cancel();
    assert_eq!(client.reply_text().await, "closed");
}

#[tokio::test]
async fn redisinsight_can_show_a_stream() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("XADD s 1-1 f v").await;
    client.call("XGROUP CREATE s g 0").await;
    for (command, known) in [
        ("INFO", "redis_version:"),
        ("COMMAND", "'xadd', :-5"),
        ("DBSIZE", ":1"),
        ("MODULE LIST", "*0[]"),
        ("CONFIG GET databases", "*2['databases', '1']"),
        ("CLIENT SETNAME redisinsight-browser-1", "+OK"),
        ("CLIENT LIST", "name=redisinsight-browser-1"),
        ("SCAN 0 MATCH * COUNT 10000 TYPE stream", "*1['s']"),
        ("TYPE s", "+stream"),
        ("TTL s", ":-1"),
        ("MEMORY USAGE s SAMPLES 0", ":"),
        ("XINFO STREAM s", "'last-generated-id', '1-1'"),
        ("XINFO GROUPS s", "'name', 'g'"),
        ("XINFO CONSUMERS s g", "*0[]"),
        ("XREVRANGE s + - COUNT 500", "*1[*2['1-1', *2['f', 'v']]]"),
        ("XPENDING s g - + 500", "*0[]"),
        ("SLOWLOG GET 50", "*"),
        ("CONFIG GET slowlog*", "'slowlog-log-slower-than', '10000'"),
        ("ACL WHOAMI", "'default'"),
    ] {
        let reply = client.call(command).await;
        assert!(reply.contains(known) && !reply.starts_with('-'), "{command}: {reply}");
    }
    // RedisInsight continues without modules.
    assert!(client.call("FT._LIST").await.starts_with("-ERR unknown command 'FT._LIST'"));
    assert_eq!(client.call("PING").await, "+PONG");
}

#[tokio::test]
async fn refusals_that_redis_would_not_make_are_problems_but_probes_and_typos_are_not() {
    let unsupported = UnsupportedRequests::default();
    let server = TestServer::open_with(|options| options.unsupported = unsupported.clone());
    let mut client = server.client().await;
    for harmless in [
        "CLIENT SETNAME mailer",
        "CLIENT MAINT_NOTIFICATIONS ON",
        "CLIENT TRACKING ON",
        "FT._LIST",
        "XAD s",
        "EVAL retur 0",
        "SELECT 0",
    ] {
        client.call(harmless).await;
    }
    assert_eq!(unsupported.problems(NodeId(1)), []);
    for (request, what) in [
        ("BRPOP jobs 1", "the command BRPOP once, last for mailer at 127.0.0.1:"),
        ("brpop jobs 1", "the command BRPOP 2 times"),
        ("EVAL struct.pack() 0", "'struct"),
        ("EVAL redis.call('lpos') 0", "cannot call LPOS"),
        ("EVAL redis.call('get','other') 0", "undeclared key"),
        ("SELECT 1", "a database other than 0"),
    ] {
        client.call(request).await;
        let problems = unsupported.problems(NodeId(1));
        assert!(
            problems.iter().any(|it| it.cause.to_string().contains(what)),
            "{request}: {problems:?}"
        );
    }
}

#[tokio::test]
async fn a_setting_lets_a_client_of_another_database_use_database_0_but_not_flush_it() {
    let server = TestServer::open_with(|options| options.shares_database = true);
    let mut client = server.client().await;
    assert!(client.call("SELECT 1").await.starts_with("-ERR DB index"));
    assert_eq!(client.call("SET k v").await, "+OK");
    assert!(client.call("FLUSHDB").await.starts_with("-ERR FLUSHDB would delete database 0"));
}

#[tokio::test]
async fn a_refused_setting_of_a_password_is_not_in_the_slow_log() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("CONFIG SET slowlog-log-slower-than 0").await;
    for line in
        ["CONFIG SET requirepass secret", "CONFIG SET hz 10 MasterAuth secret", "CONFIG SET hz 11"]
    {
        assert!(client.call(line).await.starts_with("-ERR"));
    }
    let logged = client.call("SLOWLOG GET").await;
    assert!(logged.contains("'hz', '11'") && !logged.contains("secret"), "{logged}");
}
