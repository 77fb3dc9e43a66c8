//! Scripts beside other clients, and at their limits. `scripts/commands/eval.txt` has their replies.

use streams::{Budgets, Rules};

use crate::client::{Client, request};
use crate::test_server::{ENTRY_BYTES_MAX, TestServer};

const OVER_BUDGET: &str =
    "-ERR the scripts of this request have read or done too much; do less at a time";

/// The last rules that cut a transaction short at a limit, so that its replies show where that is.
const CUTTING_RULES: Rules = Rules::V12;

/// Loads a script, and returns its hash.
pub(crate) async fn load(client: &mut Client, script: &str) -> String {
    let mut bytes = bytes::BytesMut::new();
    resp::write_request(&mut bytes, &["SCRIPT", "LOAD", script]);
    client.send(bytes).await;
    let hash = client.reply_text().await;
    hash.strip_prefix('\'').and_then(|it| it.strip_suffix('\'')).expect(&hash).to_owned()
}

/// Sends a request many times between MULTI and EXEC. Returns the last reply before that of EXEC.
async fn queue(client: &mut Client, words: &str, count: usize) -> String {
    let mut reply = client.call("MULTI").await;
    for _ in 0..count {
        reply = client.call(words).await;
    }
    reply
}

#[tokio::test]
async fn an_entry_of_a_script_wakes_a_blocked_reader() {
    let server = TestServer::open();
    let mut reader = server.client().await;
    reader.send(request("XREAD BLOCK 0 STREAMS s $")).await;
    server.wait_for_blocked(1).await;
    let added = server.client().await.call("EVAL redis.call('xadd',KEYS[1],1,'f','v') 1 s").await;
    assert_eq!(added, "nil");
    assert_eq!(reader.reply_text().await, "*1[*2['s', *1[*2['1-0', *2['f', 'v']]]]]");
}

#[tokio::test]
async fn a_script_adds_no_entry_that_is_too_large_for_a_client_to_add() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let add = load(&mut client, "return redis.pcall('XADD', KEYS[1], 1, ARGV[1], ARGV[1])").await;
    let half = "x".repeat(ENTRY_BYTES_MAX / 2);
    let refused = client.call(&format!("EVALSHA {add} 1 s {half}x")).await;
    assert_eq!(refused, client.call(&format!("XADD s 1 {half}x {half}x")).await);
    assert!(refused.contains("entry_bytes_max"), "{refused}");
    assert_eq!(client.call(&format!("EVALSHA {add} 1 s {half}")).await, "'1-0'");
}

#[tokio::test]
async fn the_scripts_of_a_transaction_share_a_budget_whose_end_none_can_catch() {
    let server = TestServer::open();
    server.shards.use_rules(CUTTING_RULES, Budgets::default());
    let mut client = server.client().await;
    client.call(&format!("SET a {}", "x".repeat(1_000_000))).await;
    let script = "for i = 1, 15 do redis.pcall('GET', KEYS[1]) end return 'done'";
    let read = format!("EVALSHA {} 1 a", load(&mut client, script).await);
    queue(&mut client, &read, 4).await;
    let expected = format!("*4['done', 'done', {OVER_BUDGET}, {OVER_BUDGET}]");
    assert_eq!(client.call("EXEC").await, expected);
    assert_eq!(client.call(&read).await, "'done'");

    server.shards.use_rules(Rules::NEWEST, Budgets::default());
    client.call(&format!("SET a {}", "x".repeat(1_000_000))).await;
    queue(&mut client, &read, 4).await;
    assert!(client.call("EXEC").await.starts_with("-EXECABORT"));
}

#[tokio::test]
async fn steps_without_a_call_count_towards_the_budget_of_a_transaction() {
    let server = TestServer::open();
    server.shards.use_rules(CUTTING_RULES, Budgets::default());
    let mut client = server.client().await;
    // Comparing long texts takes many steps in little time.
    let script = "for i = 1, 1e9 do local same = ARGV[1] < ARGV[1] end";
    let compare = format!("EVALSHA {} 0 {}", load(&mut client, script).await, "x".repeat(10_000));
    queue(&mut client, &compare, 50).await;
    let replies = client.call("EXEC").await;
    assert!((10..20).contains(&replies.matches(OVER_BUDGET).count()), "{replies}");

    server.shards.use_rules(Rules::NEWEST, Budgets::default());
    queue(&mut client, &compare, 50).await;
    assert!(client.call("EXEC").await.starts_with("-EXECABORT"));
}

#[tokio::test]
async fn a_hash_in_a_transaction_counts_with_the_size_of_its_program() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let long = load(&mut client, &format!("return '{}'", "x".repeat(30_000))).await;
    let last = queue(&mut client, &format!("EVALSHA {long} 0"), 600).await;
    assert!(last.starts_with("-ERR the transaction is too large"), "{last}");
    assert!(client.call("EXEC").await.starts_with("-EXECABORT"));
}

#[tokio::test]
async fn no_status_or_error_of_a_script_begins_another_reply() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let echo = load(&mut client, "return {{ok = ARGV[1]}, {err = ARGV[1]}}").await;
    assert_eq!(client.call(&format!("EVALSHA {echo} 0 A\r\n:1")).await, "*2[+A  :1, -A  :1]");
}

const PUBLISHING: &str =
    "redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', 'news', ARGV[1])";

async fn assert_received(subscriber: &mut Client, payloads: &[&str]) {
    for payload in payloads {
        assert_eq!(subscriber.reply_text().await, format!("*3['message', 'news', '{payload}']"));
    }
}

#[tokio::test]
async fn scripts_publish_in_the_order_of_their_connection_and_only_if_they_run() {
    let server = TestServer::open();
    let mut subscriber = server.client().await;
    subscriber.call("SUBSCRIBE news").await;
    let mut client = server.client().await;
    let hash = load(&mut client, PUBLISHING).await;
    let fails = load(&mut client, "redis.call('PUBLISH', 'news', 'before') error('no')").await;
    let lines = [
        format!("EVALSHA {hash} 1 k first"),
        format!("EVALSHA {fails} 0"),
        format!("EVALSHA_RO {fails} 0"),
        "WATCH k".to_owned(),
        "INCR k".to_owned(),
        "MULTI".to_owned(),
        format!("EVALSHA {hash} 1 k discarded"),
        "EXEC".to_owned(),
        "MULTI".to_owned(),
        format!("EVALSHA {hash} 1 k queued"),
        "EXEC".to_owned(),
        "PUBLISH news last".to_owned(),
    ];
    client.send(lines.map(|line| request(&line)).concat()).await;
    assert_eq!(client.reply_text().await, ":0");
    assert_received(&mut subscriber, &["first", "before", "queued", "last"]).await;
}
