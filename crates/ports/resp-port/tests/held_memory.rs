//! The memory that queued requests take. The only test of its process, whose memory it measures.

#![expect(clippy::unwrap_used, reason = "a test that meets an error fails")]
#![expect(dead_code, reason = "what it shares with the other tests has more than it needs")]

#[path = "resp/client.rs"]
mod client;
#[path = "resp/test_server.rs"]
mod test_server;

use bytes::BytesMut;
use client::request;
use test_server::TestServer;

/// Allowed growth of the process: the queued requests, and what the test itself needs.
const ROOM_BYTES: u64 = 24 << 20;
/// A blank line is no request, and only fills the input buffer.
const BLANK_BYTES: usize = 60 << 10;
/// With a blank line before each, these requests are far larger than the allowed growth.
const REQUESTS: usize = 1_500;

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().strip_suffix("kB").unwrap().trim().parse::<u64>().unwrap() * 1024
}

/// Queued arguments must be copies: a slice would keep its whole input buffer in memory.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn queued_requests_do_not_keep_input_buffers() {
    let server = TestServer::open();
    let mut client = server.client().await;
    assert_eq!(client.call("MULTI").await, "+OK");
    let mut bytes = BytesMut::from(&b" ".repeat(BLANK_BYTES)[..]);
    bytes.extend_from_slice(b"\r\n");
    bytes.extend_from_slice(&request("XADD s * f v"));
    let before = resident_bytes();
    for _ in 0..REQUESTS {
        client.send(&bytes).await;
        assert_eq!(client.reply_text().await, "+QUEUED");
    }
    let held = resident_bytes().saturating_sub(before);
    println!("{held} bytes are held of {REQUESTS} requests");
    assert!(held < ROOM_BYTES, "{held} bytes are held of {REQUESTS} requests");
    assert_eq!(client.call("DISCARD").await, "+OK");
}
