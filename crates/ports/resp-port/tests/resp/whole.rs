//! What clients see when a request meets a limit, and that a backlog fits the budgets of a script.

use streams::{Budgets, Rules};

use crate::client::{Client, request};
use crate::scripting::load;
use crate::test_server::{ENTRY_BYTES_MAX, TestServer};

const MOVE_JOBS: &str = "local jobs = redis.call('ZRANGEBYSCORE', KEYS[1], 0, 1)
    redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, 1)
    for _, job in ipairs(jobs) do redis.call('XADD', KEYS[2], '*', 'job', job) end
    return #jobs";

async fn open(rules: Rules, budgets: Budgets) -> (TestServer, Client) {
    let server = TestServer::open();
    server.shards.use_rules(rules, budgets);
    let client = server.client().await;
    (server, client)
}

async fn exec(client: &mut Client, requests: &[&str]) -> String {
    for words in ["MULTI"].iter().chain(requests) {
        client.call(words).await;
    }
    client.call("EXEC").await
}

/// The stream `{t}s` has five entries, all pending, of which one read may return two.
async fn with_long_stream(rules: Rules) -> (TestServer, Client) {
    // Room for one member.
    let collections_bytes =
        if rules.has(streams::Behaviour::SmallCollections) { 550 } else { 2400 };
    let value_limits = streams::ValueLimits { collections_bytes, ..Default::default() };
    let budgets = Budgets { read_entries: 2, value_limits, ..Budgets::default() };
    let (server, mut client) = open(rules, budgets).await;
    client.call("XGROUP CREATE {t}s g 0 MKSTREAM").await;
    for ms in 1..=5 {
        client.call(&format!("XADD {{t}}s {ms} f v")).await;
    }
    client.call("XREADGROUP GROUP g ann STREAMS {t}s >").await;
    (server, client)
}

fn entries(all_ms: &[u64]) -> String {
    let each = all_ms.iter().map(|ms| format!("*2['{ms}-0', *2['f', 'v']]"));
    format!("*{}[{}]", all_ms.len(), Vec::from_iter(each).join(", "))
}

/// The reply of the script, and the numbers of jobs that are still due and that have moved.
async fn move_jobs(rules: Rules, count: usize) -> [String; 3] {
    let (_server, mut client) = open(rules, Budgets::default()).await;
    let members: String = (0..count).map(|number| format!(" 1 job{number}")).collect();
    client.call(&format!("ZADD {{t}}due{members}")).await;
    let script = load(&mut client, MOVE_JOBS).await;
    let reply = client.call(&format!("EVALSHA {script} 2 {{t}}due {{t}}s")).await;
    [reply, client.call("ZCARD {t}due").await, client.call("XLEN {t}s").await]
}

#[tokio::test]
async fn a_long_range_is_one_reply_that_later_writes_of_its_connection_wait_for() {
    let (_server, mut client) = with_long_stream(Rules::NEWEST).await;
    let lines = ["XRANGE {t}s - +", "PING", "XREVRANGE {t}s + - COUNT 4", "DEL {t}s"];
    client.send(lines.map(request).concat()).await;
    for expected in [&entries(&[1, 2, 3, 4, 5]), "+PONG", &entries(&[5, 4, 3, 2]), ":1"] {
        assert_eq!(client.reply_text().await, expected);
    }
}

#[tokio::test]
async fn a_transaction_that_reads_too_much_is_refused_whole() {
    let (_server, mut client) = with_long_stream(Rules::NEWEST).await;
    for read in ["XRANGE {t}s - +", "XPENDING {t}s g - + 9", "XINFO STREAM {t}s FULL"] {
        let reply = exec(&mut client, &[read, "DEL {t}s"]).await;
        assert!(reply.starts_with("-EXECABORT") && reply.contains("limit of one read"), "{reply}");
    }
    assert_eq!(client.call("XLEN {t}s").await, ":5");
}

#[tokio::test]
async fn a_transaction_with_an_argument_that_is_too_large_is_refused_whole() {
    let (_server, mut client) = with_long_stream(Rules::NEWEST).await;
    let entry = "x".repeat(ENTRY_BYTES_MAX + 1);
    let value = "x".repeat((1 << 20) + 1);
    for large in [
        format!("XADD {{t}}next * f {entry}"),
        format!("PUBLISH news {entry}"),
        format!("SET {{t}}result {value}"),
        format!("HSET {{t}}results f {value}"),
    ] {
        assert!(exec(&mut client, &["XDEL {t}s 1", &large]).await.starts_with("-EXECABORT"));
    }
    assert_eq!(client.call("XLEN {t}s").await, ":5");
}

#[tokio::test]
async fn space_is_judged_before_the_first_change() {
    let (_server, mut client) = with_long_stream(Rules::NEWEST).await;
    client.call("ZADD {t}retry 1 first").await;
    let refused = "-EXECABORT Transaction discarded because of: OOM";
    assert!(exec(&mut client, &["ZADD {t}retry 1 a", "XACK {t}s g 1"]).await.starts_with(refused));
    assert_eq!(exec(&mut client, &["XACK {t}s g 1", "ZADD {t}retry 1 a"]).await, "*2[:1, :1]");
    assert!(exec(&mut client, &["XACK {t}s g 2", "ZADD {t}retry 1 b"]).await.starts_with(refused));
    let retry = "redis.call('XACK',KEYS[1],'g',2)redis.call('ZADD',KEYS[2],1,'b')";
    assert!(client.call(&format!("EVAL {retry} 2 {{t}}s {{t}}retry")).await.starts_with("-OOM"));
    assert_eq!(client.call("XACK {t}s g 2").await, ":1");
    let drain = load(&mut client, MOVE_JOBS).await;
    assert_eq!(client.call(&format!("EVALSHA {drain} 2 {{t}}retry {{t}}s")).await, ":2");
}

#[tokio::test]
async fn a_small_transaction_that_meets_a_limit_after_a_change_says_what_stays() {
    let (_server, mut client) = with_long_stream(Rules::NEWEST).await;
    let reply =
        exec(&mut client, &["XDEL {t}s 1", "XRANGE {t}s - +", "PUBLISH c m", "DEL {t}s"]).await;
    assert!(reply.starts_with("*4[:1, "), "{reply}");
    assert_eq!(reply.matches("-ERR stopped at a limit, and earlier changes stay").count(), 3);
    assert_eq!(client.call("XLEN {t}s").await, ":4");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_script_moves_a_backlog_or_none_of_it() {
    assert_eq!(move_jobs(Rules::NEWEST, 20_000).await, [":20000", ":0", ":20000"]);
    let error = "-ERR the script exceeded its budget of 5000000 steps script: on @user_script:3.";
    assert_eq!(move_jobs(Rules::NEWEST, 32_000).await, [error, ":32000", ":0"]);
}

#[tokio::test]
async fn a_script_that_pops_a_job_and_cannot_append_it_leaves_it_in_its_set() {
    let (_server, mut client) = open(Rules::NEWEST, Budgets::default()).await;
    client.call("ZADD {t}due 1 first 2 second").await;
    let script = "local job = redis.call('ZPOPMIN', KEYS[1])[1]
        for i = 1, 20 do job = job .. job end
        redis.pcall('XADD', KEYS[2], '*', 'job', job)";
    let script = load(&mut client, script).await;
    let reply = client.call(&format!("EVALSHA {script} 2 {{t}}due {{t}}s")).await;
    assert!(reply.starts_with("-ERR Elements are too large"), "{reply}");
    assert_eq!(client.call("ZRANGE {t}due 0 -1").await, "*2['first', 'second']");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_script_returns_100_000_small_entries_and_reads_20_000_one_by_one() {
    let (_server, mut client) = open(Rules::NEWEST, Budgets::default()).await;
    let fields = format!(" FIELDS 1 m {}", "x".repeat(50)).repeat(1000);
    for _ in 0..100 {
        client.call(&format!("XADDALL s{fields}")).await;
    }
    let all = client.call("EVAL return(redis.call('XRANGE',KEYS[1],'-','+')) 1 s").await;
    assert!(all.starts_with("*100000["), "{all:.200}");
    let each = "for i = 1, 20000 do redis.call('XRANGE', KEYS[1], '-', '+', 'COUNT', 1) end";
    let each = load(&mut client, each).await;
    assert_eq!(client.call(&format!("EVALSHA {each} 1 s")).await, "nil");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_script_pays_for_the_pending_entries_that_its_calls_pass_over() {
    let (_server, mut client) = open(Rules::NEWEST, Budgets::default()).await;
    client.call("XGROUP CREATE s g 0 MKSTREAM").await;
    client.call(&format!("XADDALL s{}", " FIELDS 1 f v".repeat(1000))).await;
    client.call("XREADGROUP GROUP g ann STREAMS s >").await;
    for call in [
        "'XPENDING', KEYS[1], 'g', 'IDLE', 9000, '-', '+', 1",
        "'XAUTOCLAIM', KEYS[1], 'g', 'bob', 9000, 0",
        "'XTRIM', KEYS[1], 'MAXLEN', 0, 'ACKED'",
    ] {
        let script = load(&mut client, &format!("for i = 1, 2000 do redis.call({call}) end")).await;
        let reply = client.call(&format!("EVALSHA {script} 1 s")).await;
        assert!(reply.contains("too much") || reply.contains("budget"), "{call}: {reply}");
    }
}

#[tokio::test]
async fn a_call_that_weir_cannot_run_ends_its_script_and_returns_a_moved_item() {
    let (_server, mut client) = open(Rules::NEWEST, Budgets::default()).await;
    client.call("RPUSH {l}from a").await;
    for call in ["'HEXPIRE'", "ARGV[1]"] {
        let text =
            format!("redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) redis.pcall({call}, KEYS[1])");
        let script = load(&mut client, &text).await;
        let reply = client.call(&format!("EVALSHA {script} 2 {{l}}from {{l}}to HEXPIRE")).await;
        assert!(reply.contains("cannot call HEXPIRE"), "{reply}");
        assert_eq!(client.call("LRANGE {l}from 0 -1").await, "*1['a']");
        assert_eq!(client.call("EXISTS {l}to").await, ":0");
    }
}

#[tokio::test]
async fn a_list_of_keys_lacks_no_long_name() {
    let (_server, mut client) = open(Rules::NEWEST, Budgets::default()).await;
    client.call(&format!("SET {} v", "a".repeat(200_000))).await;
    assert!(client.call("KEYS *").await.starts_with("*1["));
    assert!(client.call(&format!("KEYS *{}b", "a".repeat(100))).await.contains("too many steps"));
}

/// Released nodes get these results from the same log.
#[tokio::test]
async fn requests_of_format_12_meet_their_limits_as_they_first_did() {
    let error = "-ERR the script exceeded its budget of 250000 steps script: on @user_script:3.";
    assert_eq!(move_jobs(Rules::V12, 3000).await, [error, ":0", ":2022"]);
    let (_server, mut client) = with_long_stream(Rules::V12).await;
    let reply =
        exec(&mut client, &["XDEL {t}s 1", "ZADD {t}retry 1 a 1 b", "XRANGE {t}s - +"]).await;
    assert!(reply.starts_with("*3[:1, -OOM") && reply.contains(&entries(&[2, 3])), "{reply}");
}

#[tokio::test]
async fn the_backlog_is_judged_once_for_a_whole_script_or_transaction() {
    let (_server, mut client) = open(Rules::NEWEST, Budgets::default()).await;
    client.call("XGROUP CREATE {t}s g 0 MKSTREAM").await;
    client.call("XGROUP SETPOLICY {t}s g MAXBACKLOG 2").await;
    let script = load(&mut client, &MOVE_JOBS.replace("call('XADD'", "pcall('XADD'")).await;
    for (reply, left) in [(":3", ":0"), ("-FULL", ":3")] {
        client.call("ZADD {t}due 1 a 1 b 1 c").await;
        let actual = client.call(&format!("EVALSHA {script} 2 {{t}}due {{t}}s")).await;
        assert!(actual.starts_with(reply), "{actual}");
        assert_eq!(client.call("ZCARD {t}due").await, left);
        assert_eq!(client.call("XLEN {t}s").await, ":3");
    }

    assert!(exec(&mut client, &["DEL {t}due", "XADD {t}s * f v"]).await.starts_with("-FULL"));
    assert_eq!(client.call("ZCARD {t}due").await, ":3");
}
