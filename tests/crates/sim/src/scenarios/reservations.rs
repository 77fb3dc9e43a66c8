//! No command's large reply is sent without its memory. The commands come from the node's own table, so a new one needs
//! a case here.

use std::collections::BTreeSet;

use base::NodeId;
use resp::Value;
use shard_api::Shards;
use shard_api::client_memory::SMALL_BYTES;
use streams::limits::RESULT_BYTES_MAX;
use tokio::time::sleep;

use super::scenario_with;
use super::withheld_replies::{BEYOND_HOLD_UP, with_node_without_shard};
use crate::cluster::Cluster;

/// Each case's reply is at least this large. Idle nodes send each other far less in [`BEYOND_HOLD_UP`].
const LARGE_BYTES: usize = 60_000;

/// So many names make a large reply.
const NAMES: usize = 300;

/// Requests that store data under the key `k`, and requests whose replies are then large. `LARGE` stands for a large
/// value. If they have `NAME` or `NUMBER`, the storing requests are repeated for each of the [`NAMES`].
const CASES: &[(&[&str], &[&str])] = &[
    (
        &["SET k LARGE"],
        &["GET k", "MGET k k", "GETDEL k", "GETEX k PERSIST", "GETSET k v", "SET k v GET"],
    ),
    (&["SET LARGE v"], &["RANDOMKEY"]),
    (&["SET NAME v"], &["KEYS *", "SCAN 0 COUNT 1000"]),
    (
        &["HSET k LARGE v f LARGE"],
        &[
            "HGET k f",
            "HMGET k f",
            "HGETALL k",
            "HKEYS k",
            "HVALS k",
            "HSCAN k 0",
            "HRANDFIELD k 2",
        ],
    ),
    (
        &["RPUSH k LARGE"],
        &[
            "LINDEX k 0",
            "LRANGE k 0 -1",
            "LPOP k",
            "RPOP k 2",
            "LMOVE k k LEFT RIGHT",
            "RPOPLPUSH k k",
        ],
    ),
    (
        &["SADD k LARGE"],
        &["SMEMBERS k", "SSCAN k 0", "SPOP k", "SRANDMEMBER k", "SUNION k", "SINTER k", "SDIFF k"],
    ),
    (
        &["ZADD k 0 LARGE"],
        &[
            "ZRANGE k 0 -1",
            "ZREVRANGE k 0 -1",
            "ZRANGEBYSCORE k 0 0",
            "ZREVRANGEBYSCORE k 0 0",
            "ZRANGEBYLEX k - +",
            "ZREVRANGEBYLEX k + -",
            "ZSCAN k 0",
            "ZRANDMEMBER k",
            "ZPOPMIN k",
            "ZPOPMAX k",
        ],
    ),
    (
        &["XADD k 1 f LARGE", "XGROUP CREATE k g 0"],
        &[
            "XRANGE k - +",
            "XREVRANGE k + -",
            "XREAD STREAMS k 0",
            "XREADGROUP GROUP g c STREAMS k >",
            "XINFO STREAM k",
            "XINFO STREAM k FULL",
            "XGROUP JOBS k g",
        ],
    ),
    (
        &["XADD k 1 f LARGE", "XGROUP CREATE k g 0", "XREADGROUP GROUP g c STREAMS k >"],
        &["XREADGROUP GROUP g c STREAMS k 0", "XCLAIM k g d 0 1", "XAUTOCLAIM k g d 0 0"],
    ),
    (&["XSCHEDULE k IN 86400000 f LARGE"], &["XSCHEDULED k"]),
    (&["XGROUP CREATE k NAME 0 MKSTREAM"], &["XINFO GROUPS k"]),
    (
        &[
            "XGROUP CREATE k g 0 MKSTREAM",
            "XGROUP SETPOLICY k g ORDERBY f",
            "XADD k * f NAME",
            "XADD k * f NAME",
            "XREADGROUP GROUP g NAME STREAMS k >",
        ],
        &[
            "XPENDING k g",
            "XPENDING k g - + 1000",
            "XINFO CONSUMERS k g",
            "XGROUP HOLDS k g COUNT 1000",
        ],
    ),
    (
        &[
            "XGROUP CREATE k g 0 MKSTREAM",
            "XADD k NUMBER f v",
            "XREADGROUP GROUP g c STREAMS k >",
            "XNACK k g FAIL IDS 1 NUMBER REASON NAME",
        ],
        &["XGROUP REASONS k g"],
    ),
    (
        &["SET k LARGE", "SCRIPT LOAD return(redis.call('GET','k'))"],
        &[
            "EVAL return(redis.call('GET','k')) 1 k",
            "EVAL_RO return(redis.call('GET','k')) 1 k",
            "EVALSHA 5cc57ccfa651283352677f9ede19d845393bfa7c 1 k",
            "EVALSHA_RO 5cc57ccfa651283352677f9ede19d845393bfa7c 1 k",
        ],
    ),
];

/// Requests that store large data, and requests whose replies are short all the same: a status, a few numbers, or a
/// number or an id for each argument. The state of a job has at most one result, which needs no reservation.
const SHORT_CASES: &[(&[&str], &str)] = &[
    (
        &["SET k LARGE"],
        "APPEND k v; COPY k {k}2; DBSIZE; DECR n; DECRBY n 1; DEL k; DELEX k; DIGEST k; EXISTS k; EXPIRE k 9; \
         EXPIREAT k 9; EXPIRETIME k; FLUSHALL; FLUSHDB; INCR n; INCRBY n 1; MEMORY USAGE k; MSET k v; MSETEX 1 k v; \
         MSETNX k v; OBJECT ENCODING k; OBJECT FREQ none; OBJECT IDLETIME k; OBJECT REFCOUNT k; PERSIST k; PEXPIRE k 9; \
         PEXPIREAT k 9; PEXPIRETIME k; PSETEX k 9 v; PTTL k; RENAME k {k}2; RENAMENX k {k}2; SETEX k 9 v; SETNX k v; \
         STRLEN k; TOUCH k; TTL k; TYPE k; UNLINK k",
    ),
    (
        &["HSET k LARGE v f LARGE"],
        "HDEL k f; HEXISTS k f; HINCRBY k n 1; HINCRBYFLOAT k n 1; HLEN k; HMSET k f v; HSET k f v; HSETNX k f v; \
         HSTRLEN k f",
    ),
    (
        &["RPUSH k LARGE"],
        "LLEN k; LPUSH k v; LPUSHX k v; LREM k 0 LARGE; LSET k 0 v; LTRIM k 1 1; RPUSH k v; RPUSHX k v",
    ),
    (
        &["SADD k LARGE"],
        "SADD k LARGE; SCARD k; SISMEMBER k LARGE; SMISMEMBER k LARGE; SREM k LARGE",
    ),
    (
        &["ZADD k 0 LARGE"],
        "ZADD k 1 LARGE; ZCARD k; ZCOUNT k 0 0; ZINCRBY k 1 LARGE; ZLEXCOUNT k - +; ZMSCORE k LARGE; \
         ZRANGESTORE {k}2 k 0 -1; ZRANK k LARGE; ZREM k LARGE; ZREMRANGEBYLEX k - +; ZREMRANGEBYRANK k 0 -1; \
         ZREMRANGEBYSCORE k 0 0; ZREVRANK k LARGE; ZSCORE k LARGE",
    ),
    (
        &[
            "XADD k 1 f LARGE",
            "XADD k 2 f LARGE",
            "XSCHEDULE k IN 86400000 name n f LARGE",
            "XGROUP CREATE k g 0",
            "XGROUP SETPOLICY k g DEADLETTER {k}dead KEEPOUTCOMES 60000",
            "XREADGROUP GROUP g LARGE STREAMS k >",
            "XGROUP COMPLETE k g 2 RESULT",
        ],
        "XACK k g 1; XACKDEL k g IDS 1 1; XADD k * f LARGE; XADDALL k FIELDS 1 f LARGE; \
         XADDMULTI 1 k TO k FIELDS 1 f LARGE; XCFGSET k IDMP-MAXSIZE 9; XDEL k 1; XDELEX k IDS 1 1; \
         XEXTEND k g LARGE IDS 1 1; XGROUP CREATE k LARGE 0; XGROUP CREATECONSUMER k g LARGE; \
         XGROUP DELCONSUMER k g LARGE; XGROUP DESTROY k g; XGROUP GETPOLICY k g; XGROUP PAUSE k g; \
         XGROUP REDRIVE {k}dead IDS 1 1; XGROUP RESUME k g; XGROUP SETID k g 0; XGROUP SETPOLICY k g; XLEN k; \
         XNACK k g FATAL IDS 1 1; XSCHEDULE k IN 9 f LARGE; XSETID k 9; XTRIM k MAXLEN 0; XUNSCHEDULE k n; \
         XGROUP CANCEL k g 2; XGROUP COMPLETE k g 1 RESULT; XGROUP STATE k g 2; XGROUP SAVE k g LARGE 1 RESULT; \
         XGROUP CANCELJOBS k g STATE running; XGROUP REDRIVEJOBS k g",
    ),
];

/// The commands among the cases that no script may call.
const NOT_IN_SCRIPTS: &str =
    "eval eval_ro evalsha evalsha_ro hrandfield keys randomkey scan srandmember zrandmember";

/// The name of a request's command, as `COMMAND` writes it.
fn name_of(request: &str) -> String {
    let request = request.to_lowercase();
    let has_subcommands =
        ["xgroup", "xinfo", "object", "memory"].iter().any(|it| request.starts_with(it));
    Vec::from_iter(request.split(' ').take(1 + usize::from(has_subcommands))).join("|")
}

/// The names of the commands and subcommands that read or write data, from rows of `COMMAND`.
fn data_commands(rows: &Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for row in rows.as_items().unwrap() {
        let [name, _, flags, .., subcommands] = row.as_items().unwrap() else { panic!("{row}") };
        let is_about_data = |flag: &Value| matches!(flag.as_text(), Some("readonly" | "write"));
        if flags.as_items().unwrap().iter().any(is_about_data) {
            names.insert(name.as_text().unwrap().to_owned());
        }
        names.extend(data_commands(subcommands));
    }
    names
}

/// The request alone, and where it is allowed in a transaction and in a script.
fn forms_of(request: &str) -> Vec<Vec<String>> {
    let alone = vec![request.to_owned()];
    if name_of(request) == "xgroup|jobs" {
        return vec![alone];
    }
    let mut forms =
        vec![alone, ["MULTI", "DEL nothing", request, "EXEC"].map(str::to_owned).into()];
    if !NOT_IN_SCRIPTS.split(' ').any(|it| it == name_of(request)) {
        forms.push(vec![format!("EVAL return(redis.call(unpack(ARGV))) 1 k {request}")]);
    }
    forms
}

fn with_large_values(request: &str) -> String {
    request
        .replace("LARGE", &"x".repeat(LARGE_BYTES))
        .replace("RESULT", &"x".repeat(RESULT_BYTES_MAX))
}

async fn store(cluster: &Cluster, node: NodeId, requests: &[&str]) {
    let is_repeated = requests.iter().any(|it| it.contains("NAME") || it.contains("NUMBER"));
    let mut lines = vec!["FLUSHALL".to_owned()];
    for number in 1..=if is_repeated { NAMES } else { 1 } {
        let fill = |request: &&str| {
            let named = request.replace("NAME", &format!("{number:0250}"));
            with_large_values(&named.replace("NUMBER", &number.to_string()))
        };
        lines.extend(requests.iter().map(fill));
    }
    cluster.ask(node, &lines).await;
    cluster.agree().await;
}

/// The size of the last reply.
fn bytes_of(replies: &[Value]) -> usize {
    replies.last().expect("the connection stays open").to_string().len()
}

/// Sends `form` to `node` while the node `full` has no memory, and checks that no large reply is made meanwhile.
async fn check(cluster: &Cluster, storing: &[&str], form: &[String], node: NodeId, full: NodeId) {
    let case = format!("{form:?} at node {node}, while node {full} is full");
    store(cluster, node, storing).await;
    let held = cluster.overdraw(full);
    let sent_before = cluster.net.bytes_sent();
    let asking = cluster.start_asking(node, form);
    sleep(BEYOND_HOLD_UP).await;
    let sent_bytes = cluster.net.bytes_sent() - sent_before;
    assert!(sent_bytes < LARGE_BYTES as u64, "{case}: the nodes have sent {sent_bytes} bytes");
    let counted_bytes = cluster.node(full).client_memory().used_bytes() - held.bytes();
    assert!(counted_bytes < LARGE_BYTES, "{case}: the node holds {counted_bytes} more bytes");
    let has_replied = asking.is_finished();
    drop(held);
    let mut replies = asking.await.unwrap();
    if has_replied {
        assert!(bytes_of(&replies) <= SMALL_BYTES, "{case}: the client has got a large reply");
        // A refused request has changed nothing, so it can still have its large reply.
        replies = cluster.ask(node, form).await;
    }
    assert!(bytes_of(&replies) >= LARGE_BYTES, "{case}: the last reply is {:?}", replies.last());
}

#[test]
fn each_command_has_a_case() {
    scenario_with(with_node_without_shard, async |cluster| {
        let requests = CASES.iter().flat_map(|(_, requests)| *requests);
        let short = SHORT_CASES.iter().flat_map(|(_, requests)| requests.split("; "));
        let known = BTreeSet::from_iter(requests.copied().chain(short).map(name_of));
        let table = data_commands(&cluster.ask(NodeId(1), &["COMMAND INFO"]).await[0]);
        assert_eq!(Vec::from_iter(table.symmetric_difference(&known)), [""; 0]);
    });
}

#[test]
fn the_replies_of_the_short_cases_need_no_reservation() {
    scenario_with(with_node_without_shard, async |cluster| {
        for (storing, requests) in SHORT_CASES {
            for request in requests.split("; ") {
                store(cluster, NodeId(1), storing).await;
                let replies = cluster.ask(NodeId(1), &[with_large_values(request)]).await;
                assert!(replies[0].as_error().is_none(), "{request}: {}", replies[0]);
                assert!(bytes_of(&replies) <= SMALL_BYTES, "{request}");
            }
        }
    });
}

/// One result is short, but a transaction may ask for any number of them.
#[test]
fn no_transaction_sends_many_results_without_their_reservation() {
    scenario_with(with_node_without_shard, async |cluster| {
        let [leader, _, outsider] = cluster.roles().await;
        let (storing, _) = SHORT_CASES[SHORT_CASES.len() - 1];
        for request in ["XGROUP CANCEL k g 2", "XGROUP STATE k g 2"] {
            let form = ["MULTI"].into_iter().chain([request; 10]).chain(["EXEC"]);
            let form = Vec::from_iter(form.map(str::to_owned));
            for (node, full) in [(leader, leader), (outsider, outsider), (outsider, leader)] {
                check(cluster, storing, &form, node, full).await;
            }
        }
    });
}

#[test]
fn no_large_reply_is_sent_without_its_reservation() {
    scenario_with(with_node_without_shard, async |cluster| {
        let [leader, follower, outsider] = cluster.roles().await;
        for (storing, requests) in CASES {
            for form in requests.iter().flat_map(|request| forms_of(request)) {
                for (node, full) in [
                    (leader, leader),
                    (follower, follower),
                    (outsider, outsider),
                    (outsider, leader),
                ] {
                    check(cluster, storing, &form, node, full).await;
                }
            }
        }
    });
}
