//! Known bugs of other servers. Each test shows that Weir doesn't have the bug.
//!
//! | id | bug | test, in this file unless another is named |
//! |---|---|---|
//! | CVE-2018-12453 | XGROUP on a key of another type | `cve_2018_12453_..` |
//! | CVE-2021-21309, -41099 | `proto-max-bulk-len` overflows | `cve_2021_21309_..`, `cve_2021_41099_..` |
//! | CVE-2021-32627 | an entry too large for its encoding | `cve_2021_32627_..` |
//! | CVE-2021-32675 | memory is allocated for announced lengths | `cve_2021_32675_..` |
//! | CVE-2022-31144, -35951 | XAUTOCLAIM of deleted entries; its COUNT overflows | `cve_2022_31144_..`, `cve_2022_35951_..` |
//! | CVE-2022-36021, CVE-2024-31228 | patterns take exponential time, or exhaust the stack | `cve_2022_36021_..`, `cve_2024_31228_..` |
//! | CVE-2023-36824 | keys are searched beyond the arguments | `cve_2023_36824_..` |
//! | CVE-2023-41053 | one command does not check permissions | `cve_2023_41053_..` |
//! | CVE-2023-41056 | wrong arithmetic when a buffer grows | `cve_2023_41056_..` |
//! | CVE-2024-31227, -51741 | malformed user definitions | `cve_2024_31227_..`, `cve_2024_51741_..` |
//! | CVE-2025-21605 | unlimited output for unauthenticated clients | `connection.rs`: `cve_2025_21605_..` |
//! | CVE-2025-30215 | administration without permission checks | `cve_2025_30215_..` |
//! | CVE-2025-48367 | an error of accept closes the port | `descriptors.rs`: `cve_2025_48367_..` |
//! | CVE-2025-62507 | XACKDEL with many ids | `cve_2025_62507_..` |
//! | CVE-2025-67733 | an argument becomes a reply | `hostile.rs`: `cve_2025_67733_..` |
//! | CVE-2026-23479 | a client disconnects while it is unblocked | `cve_2026_23479_..` |
//! | CVE-2026-27623 | an empty request leaves state in the parser | `cve_2026_27623_..`, and `resp`'s fuzz targets |
//! | CVE-2026-27889 | one frame of an unauthenticated client stops the process | `cve_2026_27889_..` |
//! | CVE-2026-44283 | a transaction does not check permissions | `cve_2026_44283_..` |
//! | GHSA-9983-vrx2-fg9c | a backup is restored over a stream of somebody else | `ghsa_9983_vrx2_fg9c_..` |
//! | redis 5109, 5111, 5570, 6703, 6930, 10306, 10968, 13338, 13958 | streams and groups | `redis_5109_..` and so on |
//! | redis 5433, 7105 | acknowledged entries and the last delivered id after a failover or restart | `tests/known_bugs.rs` |
//!
//! These can't occur at the RESP port, so they have no test here:
//!
//! * CVE-2023-45145: Weir has no Unix socket.
//! * CVE-2020-15115, CVE-2018-16886: the port has no commands to set passwords, and no client
//!   certificates.
//! * etcd 14571: the log holds no permissions.
//! * CVE-2020-15106, CVE-2020-15112: `journal/tests` covers what is read from disk.
//! * redis 10569 (still open): LASTID of XCLAIM moves a group, but not its `entries-read`. Redis
//!   sends it only to its own replicas. Weir behaves like Redis.
//! * NATS 2026-16 (an unauthorized peer): this concerns the port for peers,
//!   `replication/src/peers/router/refused_peers.rs`.
//! * CVE-2023-44487 and similar bugs of HTTP/2: these concern the gRPC port, where hyper prevents
//!   them.

use crate::client::{Client, request};
use crate::test_server::{ENTRY_BYTES_MAX, TestServer};

/// Adds two entries, which one consumer of a group reads.
async fn read_by_group(client: &mut Client) {
    for command in ["XADD s 1-1 a 1", "XADD s 2-1 b 2", "XGROUP CREATE s g 0"] {
        client.call(command).await;
    }
    client.call("XREADGROUP GROUP g c STREAMS s >").await;
}

#[tokio::test]
async fn cve_2021_32675_large_announced_lengths_are_refused_before_authentication() {
    let server = TestServer::open_with_password("secret");
    for announced in ["*1000000\r\n", "*10\r\n$1000000\r\n"] {
        let mut client = server.client().await;
        client.send(announced).await;
        assert!(client.reply_text().await.starts_with("-ERR Protocol error: unauthenticated"));
        assert_eq!(client.reply_text().await, "closed");
    }
}

#[tokio::test]
async fn cve_2021_21309_clients_cannot_change_the_length_limit() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for length in ["9223372036854775807", "4294967296", "1gb", "-1"] {
        let refused = client.call(&format!("CONFIG SET proto-max-bulk-len {length}")).await;
        assert!(refused.starts_with("-ERR CONFIG SET failed"), "{length}: {refused}");
    }
}

#[tokio::test]
async fn cve_2021_41099_announced_lengths_do_not_overflow() {
    let server = TestServer::open();
    for length in ["9223372036854775807", "4294967296", "18446744073709551616", "-2"] {
        let mut client = server.client().await;
        client.send(format!("*2\r\n$4\r\nECHO\r\n${length}\r\n")).await;
        assert_eq!(client.reply_text().await, "-ERR Protocol error: invalid bulk length");
        assert_eq!(client.reply_text().await, "closed");
    }
}

#[tokio::test]
async fn cve_2021_32627_an_entry_of_the_largest_size_is_stored_completely() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let value = "x".repeat(ENTRY_BYTES_MAX - 1);
    assert_eq!(client.call(&format!("XADD s 1-1 f {value}")).await, "'1-1'");
    assert_eq!(client.call("XRANGE s - +").await, format!("*1[*2['1-1', *2['f', '{value}']]]"));
    let many = "f v ".repeat(ENTRY_BYTES_MAX / 2);
    assert_eq!(client.call(&format!("XADD s 2-1 {}", many.trim_end())).await, "'2-1'");
    assert_eq!(client.call("XLEN s").await, ":2");
}

#[tokio::test]
async fn cve_2022_31144_xautoclaim_where_every_entry_is_deleted() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    client.call("XADD s 3-1 c 3").await;
    client.call("XREADGROUP GROUP g c STREAMS s >").await;
    client.call("XDEL s 1-1 2-1 3-1").await;
    assert_eq!(client.call("XAUTOCLAIM s g d 0 0 COUNT 1").await, "*3['2-1', *0[], *1['1-1']]");
    assert_eq!(client.call("XAUTOCLAIM s g d 0 0").await, "*3['0-0', *0[], *2['2-1', '3-1']]");
    assert_eq!(client.call("XAUTOCLAIM s g d 0 0").await, "*3['0-0', *0[], *0[]]");
}

#[tokio::test]
async fn cve_2022_35951_xautoclaim_with_any_count() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    client.call("XDEL s 1-1").await;
    for count in ["9223372036854775807", "4611686018427387904", "0", "-1", "18446744073709551615"] {
        let reply = client.call(&format!("XAUTOCLAIM s g d 0 0 COUNT {count} JUSTID")).await;
        assert!(reply.starts_with("*3[") || reply == "-ERR COUNT must be > 0", "{count}: {reply}");
    }
    let reply = client.call("XAUTOCLAIM s g d 0 0 COUNT 1000 JUSTID").await;
    assert_eq!(reply, "*3['0-0', *1['2-1'], *1['1-1']]");
    assert_eq!(client.call("XPENDING s g").await, "*4[:1, '2-1', '2-1', *1[*2['d', '1']]]");
}

/// In Redis, each star of a pattern tried every length for those behind it.
#[tokio::test]
async fn cve_2022_36021_patterns_take_little_time() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for number in 0..20 {
        client.call(&format!("XADD {}{number} 1-1 f v", "a".repeat(500))).await;
    }
    let evil = format!("{}b", "*a".repeat(400));
    assert_eq!(client.call(&format!("KEYS {evil}")).await, "*0[]");
    let mut cursor = "0".to_owned();
    loop {
        client.send(request(&format!("SCAN {cursor} MATCH {evil} COUNT 100"))).await;
        let reply = client.reply().await.unwrap();
        let reply = reply.as_items().unwrap();
        assert_eq!(reply[1].to_string(), "*0[]");
        cursor = reply[0].as_text().unwrap().to_owned();
        if cursor == "0" {
            break;
        }
    }
}

/// In Redis, each star of a pattern was a recursive call.
#[tokio::test]
async fn cve_2024_31228_patterns_take_little_stack() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("HELLO 3").await;
    let evil = format!("{}b", "*a".repeat(10_000));
    client.call(&format!("PSUBSCRIBE {evil}")).await;
    assert_eq!(client.call(&format!("PUBLISH {} m", "a".repeat(1000))).await, ":0");
    assert_eq!(client.call(&format!("CONFIG GET {evil}")).await, "%0{}");
    assert_eq!(client.call(&format!("COMMAND LIST FILTERBY PATTERN {evil}")).await, "*0[]");
    assert_eq!(client.call(&format!("PUBSUB CHANNELS {evil}")).await, "*0[]");
    assert_eq!(client.call(&format!("KEYS {evil}")).await, "*0[]");
}

#[tokio::test]
async fn cve_2023_36824_getkeys_accepts_malformed_requests() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for command in [
        "XREAD STREAMS",
        "XREAD COUNT 1 STREAMS a",
        "XREADGROUP GROUP g c STREAMS",
        "XREADGROUP STREAMS STREAMS STREAMS STREAMS STREAMS STREAMS",
        "DEL",
        "XGROUP CREATE",
    ] {
        let reply = client.call(&format!("COMMAND GETKEYS {command}")).await;
        assert!(reply.starts_with('-') || reply.starts_with('*'), "{command}: {reply}");
    }
    assert_eq!(client.call("PING").await, "+PONG");
}

#[tokio::test]
async fn cve_2023_41056_arguments_of_every_size_are_echoed_unchanged() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for size in (0..20).flat_map(|power| [(1usize << power) - 1, 1 << power, (1 << power) + 1]) {
        let value = "x".repeat(size);
        let mut bytes = bytes::BytesMut::new();
        resp::write_request(&mut bytes, &["ECHO", &value]);
        client.send(&bytes).await;
        assert_eq!(client.reply_text().await, format!("'{value}'"));
    }
}

/// Checks that each of these ACL commands is refused.
async fn check_users_are_refused(command: &[&str]) {
    let server = TestServer::open();
    let mut client = server.client().await;
    for command in command {
        let reply = client.call(&format!("ACL {command}")).await;
        assert!(reply.starts_with("-ERR"), "{command}: {reply}");
    }
    assert_eq!(client.call("PING").await, "+PONG");
    assert_eq!(client.call("ACL USERS").await, "*1['default']");
}

#[tokio::test]
async fn cve_2024_31227_users_with_malformed_permissions_are_refused() {
    check_users_are_refused(&["SETUSER a %", "SETUSER a %~", "SETUSER a %RX~", "LOAD"]).await;
}

#[tokio::test]
async fn cve_2024_51741_users_with_malformed_selectors_are_refused() {
    check_users_are_refused(&[
        "SETUSER a (",
        "SETUSER a ((+@all)",
        "SETUSER a ()(",
        "DRYRUN a GET",
    ])
    .await;
}

#[tokio::test]
async fn cve_2025_62507_many_ids_are_acknowledged_and_deleted_at_once() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    let ids: Vec<String> = (1..=5000).map(|ms| format!("{ms}-1")).collect();
    let reply = client.call(&format!("XACKDEL s g IDS {} {}", ids.len(), ids.join(" "))).await;
    assert!(reply.starts_with("*5000[:1, :1, :-1"), "{}", &reply[..100]);
    assert_eq!(client.call("XLEN s").await, ":0");
}

/// The blocked client disconnects while it is woken, unblocked or killed.
#[tokio::test]
async fn cve_2026_23479_a_blocked_client_may_disconnect_at_any_moment() {
    let server = TestServer::open();
    let mut other = server.client().await;
    other.call("XGROUP CREATE s g 0 MKSTREAM").await;
    for round in 1..=60 {
        let mut waiting = server.client().await;
        let id = waiting.call("CLIENT ID").await.replace(':', "");
        waiting.send(request("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")).await;
        let ends = [format!("CLIENT UNBLOCK {id} ERROR"), format!("CLIENT KILL ID {id}")];
        match round % 4 {
            0 => drop(waiting),
            1 => drop((other.call(&ends[0]).await, waiting)),
            2 => drop((other.call(&ends[1]).await, waiting)),
            _ => drop((other.call(&format!("XADD s {round}-1 a 1")).await, waiting)),
        }
        assert_eq!(other.call("PING").await, "+PONG");
    }
    server.wait_until(|stats| stats.clients == 1).await;
    assert!(other.call("INFO clients").await.contains("blocked_clients:0"));
}

#[tokio::test]
async fn cve_2026_27623_empty_requests_do_not_affect_the_next_one() {
    let server = TestServer::open();
    for empty in ["*0\r\n", "*-1\r\n", "\r\n", "   \r\n", "*0\r\n*0\r\n\r\n*-1\r\n"] {
        let mut client = server.client().await;
        client.send([empty, "PING\r\n", empty, "*1\r\n$4\r\nPING\r\n"].concat()).await;
        assert_eq!(
            (client.reply_text().await, client.reply_text().await),
            ("+PONG".into(), "+PONG".into())
        );
    }
}

#[tokio::test]
async fn cve_2026_27889_no_frame_of_an_unauthenticated_client_stops_the_server() {
    let server = TestServer::open_with_password("secret");
    for frame in [
        &b"*1\r\n$0\r\n\r\n"[..],
        b"*2\r\n$4\r\nAUTH\r\n$0\r\n\r\n",
        b"*3\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n",
        b"HELLO 3 AUTH\r\n",
        b"HELLO 99999999999999999999\r\n",
        b"*\r\n",
        b"$\r\n",
        b"%1\r\n+a\r\n+b\r\n",
    ] {
        let mut client = server.client().await;
        client.send(frame).await;
        let reply = client.reply_text().await;
        assert!(reply.starts_with('-'), "{}: {reply}", frame.escape_ascii());
    }
    assert_eq!(server.client().await.call("AUTH secret").await, "+OK");
}

#[tokio::test]
async fn redis_5109_noack_while_blocked_leaves_nothing_pending() {
    let server = TestServer::open();
    let mut reader = server.client().await;
    let mut writer = server.client().await;
    writer.call("XGROUP CREATE s g 0 MKSTREAM").await;
    reader.send(request("XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS s >")).await;
    while !writer.call("INFO clients").await.contains("blocked_clients:1") {}
    writer.call("XADD s 1-1 a 1").await;
    assert_eq!(reader.reply_text().await, "*1[*2['s', *1[*2['1-1', *2['a', '1']]]]]");
    assert_eq!(writer.call("XPENDING s g").await, "*4[:0, nil, nil, nil-array]");
}

#[tokio::test]
async fn redis_5111_a_group_that_is_moved_back_delivers_again() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    client.call("XGROUP SETID s g 0").await;
    let again = "*1[*2['s', *2[*2['1-1', *2['a', '1']], *2['2-1', *2['b', '2']]]]]";
    assert_eq!(client.call("XREADGROUP GROUP g d STREAMS s >").await, again);
    assert_eq!(client.call("XPENDING s g").await, "*4[:2, '1-1', '2-1', *1[*2['d', '2']]]");
}

#[tokio::test]
async fn redis_5570_no_entry_is_read_twice_after_a_trim() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    client.call("XADD s MAXLEN 1 3-1 c 3").await;
    let read = "XREADGROUP GROUP g c STREAMS s >";
    assert_eq!(client.call(read).await, "*1[*2['s', *1[*2['3-1', *2['c', '3']]]]]");
    assert_eq!(client.call(read).await, "nil-array");
}

#[tokio::test]
async fn redis_6703_a_blocked_read_never_returns_an_empty_result() {
    let server = TestServer::open();
    let mut reader = server.client().await;
    let mut writer = server.client().await;
    writer.call("XADD s 1-1 a 1").await;
    reader.send(request("XREAD BLOCK 0 STREAMS s $")).await;
    while !writer.call("INFO clients").await.contains("blocked_clients:1") {}
    writer.call("XDEL s 1-1").await;
    writer.call("XTRIM s MAXLEN 0").await;
    writer.call("XADD s 2-1 b 2").await;
    assert_eq!(reader.reply_text().await, "*1[*2['s', *1[*2['2-1', *2['b', '2']]]]]");
}

#[tokio::test]
async fn redis_6930_a_deleted_entry_is_not_replaced_by_the_next_one() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    client.call("XDEL s 1-1").await;
    let history = "*1[*2['s', *2[*2['1-1', nil-array], *2['2-1', *2['b', '2']]]]]";
    assert_eq!(client.call("XREADGROUP GROUP g c STREAMS s 0").await, history);
    assert_eq!(client.call("XCLAIM s g d 0 1-1").await, "*0[]");
}

#[tokio::test]
async fn redis_10306_a_blocked_group_read_fails_when_its_key_is_deleted() {
    let server = TestServer::open();
    let mut reader = server.client().await;
    let mut writer = server.client().await;
    for gone in ["DEL s", "XGROUP DESTROY s g"] {
        writer.call("XGROUP CREATE s g 0 MKSTREAM").await;
        reader.send(request("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")).await;
        while !writer.call("INFO clients").await.contains("blocked_clients:1") {}
        writer.call(gone).await;
        assert!(reader.reply_text().await.starts_with("-NOGROUP"), "{gone}");
    }
}

#[tokio::test]
async fn redis_10968_xautoclaim_after_a_trim_returns_the_deleted_ids() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    client.call("XTRIM s MAXLEN 0").await;
    assert_eq!(client.call("XAUTOCLAIM s g d 0 0").await, "*3['0-0', *0[], *2['1-1', '2-1']]");
    assert_eq!(client.call("XPENDING s g").await, "*4[:0, nil, nil, nil-array]");
}

#[tokio::test]
async fn redis_13338_the_lag_excludes_deleted_entries() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    for ms in 3..=6 {
        client.call(&format!("XADD s {ms}-1 a 1")).await;
    }
    client.call("XDEL s 4-1").await;
    let groups = client.call("XINFO GROUPS s").await;
    // "Unknown" is correct as well.
    let is = |lag: &str| groups.contains(&format!("'lag', {lag}]"));
    assert!(is(":3") || is("nil"), "{groups}");
    client.call("XREADGROUP GROUP g c STREAMS s >").await;
    let groups = client.call("XINFO GROUPS s").await;
    assert!(groups.contains("'lag', :0]"), "{groups}");
}

#[tokio::test]
async fn redis_13958_the_lag_is_correct_after_a_trim() {
    let server = TestServer::open();
    let mut client = server.client().await;
    read_by_group(&mut client).await;
    for ms in 3..=6 {
        client.call(&format!("XADD s {ms}-1 a 1")).await;
    }
    client.call("XTRIM s MAXLEN 2").await;
    let groups = client.call("XINFO GROUPS s").await;
    assert!(groups.contains("'lag', :2"), "{groups}");
    client.call("XTRIM s MAXLEN 0").await;
    let groups = client.call("XINFO GROUPS s").await;
    assert!(groups.contains("'lag', :0"), "{groups}");
}

/// In Redis, XGROUP took a key of another type for a stream.
#[tokio::test]
async fn cve_2018_12453_xgroup_accepts_only_streams() {
    let server = TestServer::open();
    let mut client = server.client().await;
    assert_eq!(client.call("SET s v").await, "+OK");
    for command in ["CREATE s g 0", "SETID s g 0", "DESTROY s g", "CREATECONSUMER s g c"] {
        let refused = client.call(&format!("XGROUP {command}")).await;
        assert!(refused.starts_with("-WRONGTYPE"), "{refused}");
    }
    assert_eq!(client.call("GETDEL s").await, "'v'");
    assert_eq!(client.call("XGROUP CREATE s g 0 MKSTREAM").await, "+OK");
    assert_eq!(client.call("TYPE s").await, "+stream");
}

/// A request for each command and subcommand with the smallest number of arguments, and its name.
async fn every_request(client: &mut Client) -> Vec<(String, String)> {
    client.send(request("COMMAND")).await;
    let reply = client.reply().await.unwrap();
    let mut requests = Vec::new();
    for row in reply.as_items().unwrap() {
        let row = row.as_items().unwrap();
        let subcommands = row[9].as_items().unwrap();
        let one = [resp::Value::Array(row.to_vec())];
        for row in if subcommands.is_empty() { &one[..] } else { subcommands } {
            let row = row.as_items().unwrap();
            let name = row[0].as_text().unwrap().to_owned();
            let mut words: Vec<&str> = name.split('|').collect();
            let wanted = usize::try_from(row[1].as_integer().unwrap().abs()).unwrap();
            words.resize(wanted.max(words.len()), "1");
            requests.push((words.join(" "), name));
        }
    }
    requests
}

#[tokio::test]
async fn cve_2023_41053_every_command_requires_authentication() {
    const UNAUTHENTICATED: [&str; 4] = ["auth", "hello", "quit", "reset"];
    let server = TestServer::open_with_password("secret");
    let mut known = server.client().await;
    assert_eq!(known.call("AUTH secret").await, "+OK");
    let requests = every_request(&mut known).await;
    assert!(requests.len() > 150, "only {} requests", requests.len());
    let mut unauthenticated = server.client().await;
    for (command, name) in requests.iter().filter(|(_, name)| !UNAUTHENTICATED.contains(&&**name)) {
        assert_eq!(
            unauthenticated.call(command).await,
            "-NOAUTH Authentication required.",
            "{name}"
        );
    }
    assert_eq!(known.call("DBSIZE").await, ":0");
}

#[tokio::test]
async fn cve_2025_30215_administration_requires_authentication() {
    let server = TestServer::open_with_password("secret");
    let mut known = server.client().await;
    assert_eq!(known.call("AUTH secret").await, "+OK");
    let id = known.call("CLIENT ID").await.replace(':', "");
    let mut unauthenticated = server.client().await;
    for command in [
        "CONFIG SET slowlog-max-len 7".to_owned(),
        "CLIENT PAUSE 100000".to_owned(),
        "SHUTDOWN NOSAVE".to_owned(),
        "FLUSHALL".to_owned(),
        "MONITOR".to_owned(),
        format!("CLIENT KILL ID {id}"),
    ] {
        assert_eq!(
            unauthenticated.call(&command).await,
            "-NOAUTH Authentication required.",
            "{command}"
        );
    }
    assert_eq!(known.call("CONFIG GET slowlog-max-len").await, "*2['slowlog-max-len', '128']");
    assert_eq!(known.call("XADD s 1-1 a 1").await, "'1-1'");
}

#[tokio::test]
async fn cve_2026_44283_transactions_require_authentication() {
    let server = TestServer::open_with_password("secret");
    let noauth = "-NOAUTH Authentication required.";
    let mut client = server.client().await;
    for command in ["MULTI", "XADD s 1-1 a 1", "EXEC"] {
        assert_eq!(client.call(command).await, noauth);
    }
    assert_eq!(client.call("AUTH secret").await, "+OK");
    assert_eq!(client.call("EXEC").await, "-ERR EXEC without MULTI");
    // RESET ends the authentication and discards the transaction.
    for (command, reply) in [("MULTI", "+OK"), ("XADD s 1-1 a 1", "+QUEUED"), ("RESET", "+RESET")] {
        assert_eq!(client.call(command).await, reply);
    }
    assert_eq!(client.call("EXEC").await, noauth);
    assert_eq!(client.call("AUTH secret").await, "+OK");
    assert_eq!(client.call("EXEC").await, "-ERR EXEC without MULTI");
    assert_eq!(client.call("XLEN s").await, ":0");
}

#[tokio::test]
async fn ghsa_9983_vrx2_fg9c_streams_cannot_be_restored_from_raw_bytes() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("XADD s 1-1 a 1").await;
    for command in ["RESTORE s 0 x REPLACE", "RESTORE t 0 x", "DUMP s", "MIGRATE h 1 s 0 1"] {
        let refused = client.call(command).await;
        assert!(refused.ends_with("Weir does not import or export keys as raw bytes"), "{refused}");
    }
    assert_eq!(client.call("KEYS *").await, "*1['s']");
    assert_eq!(client.call("XLEN s").await, ":1");
}
