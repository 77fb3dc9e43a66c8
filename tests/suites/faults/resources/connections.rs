//! Thousands of idle connections on one node: what each costs. In a strict run, an active client must not notice them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::ensure;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::machine::descriptors;
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::{skips, test_size, timeouts, wait};

/// Descriptors beside those of the connections: of the node's files and links, and of this program.
const DESCRIPTORS_ROOM: u64 = 1_500;
/// Memory that an idle connection may cost the node: it takes 3 KiB, and 7 if it keeps its buffers.
const BYTES_EACH_MAX: u64 = 5 << 10;
/// Appends whose median is measured.
const APPENDS: usize = 101;
/// Bound of that median.
const MEDIAN_MAX: Duration = Duration::from_millis(100);

/// Without buffers of its own, since this program's memory counts for the machine as well.
fn ping(stream: &mut TcpStream) {
    let mut reply = [0; 7];
    stream.write_all(b"*1\r\n$4\r\nPING\r\n").unwrap();
    stream.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"+PONG\r\n");
}

/// The median time of an append.
fn median(client: &mut Client) -> Duration {
    let mut took: Vec<Duration> = (0..APPENDS)
        .map(|_| {
            let began = wait::now();
            client.ask("XADD s * f v");
            wait::now() - began
        })
        .collect();
    took.sort();
    took[APPENDS / 2]
}

#[test]
fn idle_connections_cost_little_memory_and_do_not_slow_down_others() {
    let connections = test_size::of(2_000, 9_000);
    if let Err(why) = descriptors::allow(connections as u64 + DESCRIPTORS_ROOM) {
        return skips::skip(&format!("idle connections: {why:#}"));
    }
    let extra = format!("[limits]\nconnections_max = {}\n", connections + 10);
    let cluster = Cluster::start(&Options::one_node().with(extra)).unwrap();
    let node = &cluster.nodes[0];
    let mut active = cluster.client(0);
    let alone = median(&mut active);

    let before = node.resident_bytes().unwrap();
    let mut idle = Vec::with_capacity(connections);
    for _ in 0..connections {
        let mut stream = TcpStream::connect(node.resp()).unwrap();
        stream.set_read_timeout(Some(HANG_LIMIT)).unwrap();
        // After a request its buffers must be freed.
        ping(&mut stream);
        idle.push(stream);
    }
    let each = node.resident_bytes().unwrap().saturating_sub(before) / connections as u64;
    let beside = median(&mut active);
    println!(
        "{connections} idle connections: {each} bytes each; an append takes {alone:?} without them, {beside:?} beside them"
    );
    assert!(each <= BYTES_EACH_MAX, "{each} bytes for each connection");
    assert!(beside <= timeouts::bound(MEDIAN_MAX), "an append took {beside:?}");

    let clients = active.text("INFO clients");
    assert!(clients.contains(&format!("connected_clients:{}\\r", connections + 1)), "{clients}");
    idle.iter_mut().for_each(ping);
    drop(idle);
    wait::until("idle connections to be gone", HANG_LIMIT, || {
        let clients = active.text("INFO clients");
        ensure!(clients.contains("connected_clients:1\\r"), clients);
        Ok(())
    })
    .unwrap();
}

/// The node keeps descriptors for its own files: otherwise its journal fails, the node ends, and its clients do the same to
/// the next one.
#[test]
fn clients_that_use_up_all_descriptors_do_not_end_the_node() {
    const ALLOWED: u64 = 400;
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let node = &cluster.nodes[0];
    let mut active = cluster.client(0);
    let allowed = Rlimit { current: Some(ALLOWED), maximum: Some(ALLOWED) };
    let pid = node.pid().and_then(|pid| Pid::from_raw(pid.cast_signed()));
    assert!(pid.is_some(), "the node runs");
    prlimit(pid, Resource::Nofile, allowed).unwrap();
    let many: Vec<TcpStream> =
        (0..2 * ALLOWED).filter_map(|_| TcpStream::connect(node.resp()).ok()).collect();
    // Meanwhile the journal renews its witness and begins new segments.
    let value = "x".repeat(100_000);
    for _ in 0..200 {
        active.ask(&format!("XADD s * f {value}"));
    }
    let info = active.text("INFO stats");
    assert!(!info.contains("rejected_connections:0\\r"), "{info}");
    printed(&cluster, &["status"], "");
    drop(many);
    wait::until("room for another client", HANG_LIMIT, || {
        let reply = node.client().and_then(|mut client| client.call(&["PING"]));
        let reply = reply?;
        ensure!(reply.as_error().is_none(), "{reply}");
        Ok(())
    })
    .unwrap();
}
