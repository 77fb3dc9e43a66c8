//! The RESP port in a process without free descriptors. The only test of its process, since it
//! lowers the process's limit.

#![expect(clippy::unwrap_used, reason = "a test that meets an error fails")]
#![expect(dead_code, reason = "what it shares with the other tests has more than it needs")]

#[path = "resp/client.rs"]
mod client;
#[path = "resp/test_server.rs"]
mod test_server;

use client::Client;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use test_server::TestServer;
use tokio::net::TcpStream;

/// More than the test itself has open, and few enough to be exhausted quickly.
const DESCRIPTORS_MAX: u64 = 64;

/// In Redis, an error of accept could stop the port.
#[tokio::test]
async fn cve_2025_48367_a_port_without_descriptors_accepts_connections_again_later() {
    let limits = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(DESCRIPTORS_MAX), ..limits }).unwrap();
    let server = TestServer::open_with(|options| options.connections_max = 10_000);
    let mut first = server.client().await;
    assert_eq!(first.call("PING").await, "+PONG");

    let mut streams = Vec::new();
    while let Ok(stream) = TcpStream::connect(server.address).await {
        streams.push(stream);
        tokio::task::yield_now().await;
    }
    server.wait_until(|stats| stats.accept_failed > 0).await;
    assert_eq!(first.call("XADD s 1-1 a 1").await, "'1-1'");

    // The server has refused some of them, since it reserves descriptors for itself.
    streams.truncate(streams.len() / 4);
    let mut last = Client::connect(server.address).await;
    assert_eq!(last.call("XLEN s").await, ":1");
}
