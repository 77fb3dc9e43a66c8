//! Limits for clients that send or read too little, too much or too slowly.

use std::time::Duration;

use shard_api::Shards;
use tokio::time::Instant;

use crate::client::{TIMEOUT, request};
use crate::test_server::TestServer;

/// More than the sockets' buffers hold.
const SOCKET_BYTES: usize = 32 << 20;

/// With `start_paused`, tokio's clock jumps to the next deadline when all tasks wait, so a minute
/// takes no time.
#[tokio::test(start_paused = true)]
async fn an_unauthenticated_client_is_closed_after_five_seconds() {
    let server = TestServer::open_with_password("secret");
    let began = Instant::now();
    let mut silent = server.client().await;
    assert_eq!(silent.reply_text().await, "closed");
    assert_eq!(began.elapsed().as_secs(), 5);
    // Requests other than AUTH don't extend the deadline.
    let mut chatty = server.client().await;
    let began = Instant::now();
    while chatty.call("PING").await != "closed" {
        tokio::time::sleep(Duration::from_millis(900)).await;
        assert!(began.elapsed() < TIMEOUT, "the connection stays open");
        if chatty.stream.try_write(b"").is_err() {
            break;
        }
    }
    assert!(began.elapsed() >= Duration::from_secs(5));
}

#[tokio::test(start_paused = true)]
async fn an_authenticated_client_may_be_idle() {
    let server = TestServer::open_with_password("secret");
    let mut client = server.client().await;
    assert_eq!(client.call("AUTH secret").await, "+OK");
    tokio::time::sleep(Duration::from_secs(3600)).await;
    assert_eq!(client.call("PING").await, "+PONG");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_nothing_for_a_minute_is_closed() {
    let server = TestServer::open();
    let client = server.client().await;
    let pings = b"PING\r\n".repeat(10_000);
    let mut sent = 0;
    // Until the server stops reading because of its unsent output.
    while sent < SOCKET_BYTES {
        match client.stream.try_write(&pings) {
            Ok(bytes) => sent += bytes,
            Err(_) if server.handle.stats().clients == 0 => break,
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
    server.wait_until(|stats| stats.clients == 0).await;
    assert_eq!(
        server.handle.stats().output_closed,
        0,
        "the time limit closed it, not the size limit"
    );
}

#[tokio::test]
async fn slow_requests_do_not_delay_other_clients() {
    let server = TestServer::open();
    let mut slow = Vec::new();
    for _ in 0..50 {
        let mut client = server.client().await;
        // The first byte of an argument that is announced with 60,000.
        client.send(b"*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$1\r\n*\r\n$1\r\nf\r\n$60000\r\nx").await;
        slow.push(client);
    }
    let mut quick = server.client().await;
    for number in 1..=20 {
        assert_eq!(quick.call(&format!("XADD s {number}-1 a 1")).await, format!("'{number}-1'"));
        for client in &mut slow {
            client.send(b"x").await;
        }
    }
    let last = slow.last_mut().unwrap();
    last.send([&[b'x'; 60_000 - 21][..], b"\r\n"].concat()).await;
    assert!(last.reply_text().await.starts_with("'17"));
    assert_eq!(quick.call("XLEN s").await, ":21");
}

#[tokio::test]
async fn many_idle_connections_do_not_affect_others() {
    /// Each takes two descriptors of this process, which usually has 1024.
    const IDLE: usize = 400;
    let server = TestServer::open_with(|options| options.connections_max = 2 * IDLE);
    let mut idle = Vec::new();
    for _ in 0..IDLE {
        let mut client = server.client().await;
        assert_eq!(client.call("PING").await, "+PONG");
        idle.push(client);
    }
    let mut busy = server.client().await;
    for number in 1..=100 {
        assert_eq!(busy.call(&format!("XADD s {number}-1 a 1")).await, format!("'{number}-1'"));
    }
    assert_eq!(server.handle.stats().clients, IDLE + 1);
    for client in &mut idle {
        assert_eq!(client.call("XLEN s").await, ":100");
    }
    drop(idle);
    server.wait_until(|stats| stats.clients == 1).await;
}

/// The watched keys become part of one log entry with EXEC.
#[tokio::test]
async fn watched_keys_are_bounded_and_each_counts_once() {
    const KEY_BYTES: usize = 10_000;
    let server = TestServer::open();
    let mut client = server.client().await;
    for _ in 0..300 {
        assert_eq!(client.call(&format!("WATCH {{a}}{}", "x".repeat(KEY_BYTES))).await, "+OK");
    }
    let full = "-ERR the watched keys exceed 1 MiB; send EXEC or UNWATCH first";
    let mut watched = 1;
    while watched < 200 {
        match client.call(&format!("WATCH {{a}}{watched}{}", "x".repeat(KEY_BYTES))).await {
            reply if reply == "+OK" => watched += 1,
            reply => {
                assert_eq!(reply, full);
                break;
            }
        }
    }
    assert_eq!(watched, (1 << 20) / (KEY_BYTES + 3 + 64));
    // Without all its watches, the transaction doesn't run.
    assert_eq!(client.call("MULTI").await, "+OK");
    assert_eq!(client.call("XLEN {a}").await, "+QUEUED");
    assert!(client.call("EXEC").await.starts_with("-EXECABORT"));
    assert_eq!(client.call(&format!("WATCH b{}", "x".repeat(KEY_BYTES))).await, "+OK");
    assert_eq!(client.call("UNWATCH").await, "+OK");
    assert_eq!(client.call("WATCH {a}1").await, "+OK");
}

#[tokio::test]
async fn watching_a_key_again_keeps_the_first_watch() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let mut other = server.client().await;
    assert_eq!(client.call("WATCH s").await, "+OK");
    other.call("XADD s 1-1 f v").await;
    for (command, reply) in [("WATCH s", "+OK"), ("MULTI", "+OK"), ("XLEN s", "+QUEUED")] {
        assert_eq!(client.call(command).await, reply);
    }
    assert_eq!(client.call("EXEC").await, "nil-array");
}

/// All replies of a transaction are written before any is sent, so their size needs a limit.
#[tokio::test]
async fn a_transaction_with_too_large_replies_closes_its_connection_and_changes_nothing() {
    let server = TestServer::open_with(|options| options.output_bytes_max = 256 << 10);
    let mut client = server.client().await;
    assert_eq!(client.call("MULTI").await, "+OK");
    for command in std::iter::once("XADD s 1-1 f v").chain(["COMMAND DOCS"; 100]) {
        assert_eq!(client.call(command).await, "+QUEUED");
    }
    assert_eq!(client.call("EXEC").await, "closed");
    server.wait_until(|stats| stats.output_closed == 1 && stats.clients == 0).await;
    assert_eq!(server.client().await.call("XLEN s").await, ":0");
    // Replies below the limit are sent.
    let mut client = server.client().await;
    for (command, reply) in [("MULTI", "+OK"), ("COMMAND COUNT", "+QUEUED"), ("PING", "+QUEUED")] {
        assert_eq!(client.call(command).await, reply);
    }
    assert!(client.call("EXEC").await.ends_with(", +PONG]"));
}

/// Its reply is as large as those that the deaf clients of these tests leave unread.
const LARGE_READ: &str = "XRANGE s - +";

fn is_busy(reply: &str) -> bool {
    reply.starts_with("-BUSY memory for replies is exhausted")
}

/// Waits as a read of real shards does. Clients that read nothing for a second are closed then, which frees memory.
async fn wait_for_memory(server: &TestServer) {
    let memory = server.shards.client_memory();
    let waiting = tokio::time::timeout(Duration::from_secs(5), memory.reserve(memory.bytes_max()));
    waiting.await.expect("memory for replies is still exhausted");
}

/// The limit for one client is not enough: many clients that read nothing could together take all
/// memory.
#[tokio::test(start_paused = true)]
async fn clients_that_read_nothing_leave_a_part_of_the_memory_unread_together() {
    let server = TestServer::open_with(|options| options.memory_bytes = 64 << 20);
    let mut client = server.client().await;
    let value = "x".repeat(60_000);
    for _ in 0..100 {
        assert!(!client.call(&format!("XADD s * f {value}")).await.starts_with('-'));
    }
    let mut deaf = Vec::new();
    while !is_busy(&client.call(LARGE_READ).await) {
        assert!(deaf.len() < 50, "no read is refused");
        let one = server.client().await;
        (0..8).for_each(|_| drop(one.stream.try_write(&request("XRANGE s - +"))));
        deaf.push(one);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // Small replies and writes still work.
    assert_eq!(client.call("XLEN s").await, ":100");
    assert!(!client.call("XADD s * f v").await.starts_with('-'));
    wait_for_memory(&server).await;
    assert!(!is_busy(&client.call(LARGE_READ).await));
    assert!(server.handle.stats().clients <= deaf.len(), "no client was closed");
}

#[tokio::test(start_paused = true)]
async fn a_read_without_memory_for_its_reply_is_refused_and_never_answered_in_part() {
    let server = TestServer::open_with(|options| options.memory_bytes = 8 << 20);
    let mut client = server.client().await;
    for number in 1..=300 {
        client.call(&format!("XADD short {number} f v")).await;
    }
    for _ in 0..100 {
        client.call(&format!("XADD long * f {}", "x".repeat(60_000))).await;
    }
    for read in ["XRANGE short - +", "XREAD STREAMS short 0"] {
        let deaf = server.client().await;
        (0..8).for_each(|_| drop(deaf.stream.try_write(&request("XRANGE long - +"))));
        while !is_busy(&client.call(read).await) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(
            client.call("XRANGE short 300 + COUNT 9999").await,
            "*1[*2['300-0', *2['f', 'v']]]"
        );

        server.shards.hold();
        client.send(request(read)).await;
        server.wait_for_held(1).await;
        drop(deaf);
        server.wait_until(|stats| stats.clients == 1).await;
        server.shards.release();
        assert!(client.reply_text().await.contains("300-0"));
    }
}

/// Hundreds of large replies that were made before any was counted took a node 330 MiB beyond its limit.
#[tokio::test(start_paused = true)]
async fn a_reply_counts_from_the_moment_at_which_it_is_made() {
    let server = TestServer::open_with(|options| options.memory_bytes = 8 << 20);
    let mut first = server.client().await;
    let mut second = server.client().await;
    for _ in 0..20 {
        first.call(&format!("XADD s * f {}", "x".repeat(60_000))).await;
    }
    server.shards.hold();
    for (count, client) in [(1, &mut first), (2, &mut second)] {
        client.send(request("XRANGE s - + COUNT 100")).await;
        server.wait_for_held(count).await;
    }
    server.shards.release();
    assert!(is_busy(&second.reply_text().await));
    assert!(first.reply_text().await.starts_with("*20["));
}

/// Answers that arrive before their turn take memory as well. Without them, a node under overload
/// used twice its limit.
#[tokio::test(start_paused = true)]
async fn answers_that_wait_for_their_turn_count_with_what_lies_unread() {
    let server = TestServer::open_with(|options| options.memory_bytes = 64 << 20);
    let mut client = server.client().await;
    let mut deaf = server.client().await;
    let value = "x".repeat(60_000);
    for _ in 0..40 {
        assert!(!client.call(&format!("XADD s * f {value}")).await.starts_with('-'));
    }
    for _ in 0..5 {
        assert_eq!(deaf.call("XLEN s").await, ":40");
    }
    server.shards.hold();
    deaf.send(request("XRANGE s - +").repeat(32)).await;
    server.wait_for_held(32).await;
    // These fill the socket. The paused clock moves on once the connection is idle.
    (0..3).for_each(|_| server.shards.answer_first_held());
    tokio::time::sleep(Duration::from_millis(10)).await;
    server.shards.release();
    let began = Instant::now();
    while !is_busy(&client.call(LARGE_READ).await) {
        assert!(began.elapsed() < Duration::from_secs(5), "no read is refused");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    wait_for_memory(&server).await;
    assert!(!is_busy(&client.call(LARGE_READ).await));
}

/// Otherwise all large replies of a pipeline would be in memory at once.
#[tokio::test]
async fn large_answers_of_one_connection_come_one_after_the_other() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let value = "x".repeat(60_000);
    for _ in 0..40 {
        assert!(!client.call(&format!("XADD s * f {value}")).await.starts_with('-'));
    }
    for (asked_before, times, together) in
        [("XRANGE s - +", 1, 1), ("XLEN s", 1, 2), ("XLEN s", 3, 8)]
    {
        for _ in 0..times {
            client.call(asked_before).await;
        }
        server.shards.hold();
        client.send(request("XRANGE s - +").repeat(8)).await;
        server.wait_for_held(together).await;
        assert_eq!(server.client().await.call("PING").await, "+PONG");
        assert_eq!(server.shards.held_count(), together, "after {asked_before}");
        server.shards.release();
        for _ in 0..8 {
            assert!(client.reply_text().await.len() > 40 * 60_000);
        }
    }
}

#[tokio::test]
async fn the_limit_for_an_entry_holds_with_iflast() {
    let server = TestServer::open();
    let half = "v".repeat(crate::test_server::ENTRY_BYTES_MAX / 2);
    let refused = server.client().await.call(&format!("XADD s IFLAST 0 * a {half} b {half}")).await;
    assert!(refused.starts_with("-ERR Elements are too large"), "{refused}");
}

#[tokio::test]
async fn a_small_node_refuses_more_arguments_than_its_memory_holds() {
    let server = TestServer::open_with(|options| options.memory_bytes = 8 << 20);
    let mut client = server.client().await;
    client.send(request(&format!("DEL{}", " k".repeat(65_536)))).await;
    let refusal = client.reply_text().await;
    assert!(refusal.ends_with("there are at most 65536"), "{refusal}");
    assert_eq!(client.call("PING").await, "+PONG");
}
