//! Nodes that are stopped while something hangs: a name server, a write of the store, the main thread. Each ends within a
//! bounded time, logs what it did not wait for, and has lost nothing. Skipped if the machine allows no such faults.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::ensure;
use tests::cluster::{Cluster, Environment, Node, Options};
use tests::machine::syscalls;
use tests::timeouts::HANG_LIMIT;
use tests::{skips, timeouts, wait};

/// The sum of a node's own limits with this configuration, and some room.
fn stop_limit() -> Duration {
    timeouts::bound(Duration::from_secs(45))
}

/// Requests time out after 5 s, and a shard writes a checkpoint early.
const EXTRA: &str = "[limits]\nrequest_timeout_ms = 5000\n[checkpoint]\ndirty_bytes = \"64KiB\"\n";

/// A node that doesn't reply within this hangs.
const STILL: Duration = Duration::from_secs(3);

/// Runs a command with a network and a `resolv.conf` of its own, whose only name server never answers.
const SILENT_NAMES: &str = "ip link add silent type veth peer name deaf && \
     ip address add 192.0.2.1/24 dev silent && ip link set silent arp off up && ip link set deaf up && \
     ip link set lo up && mount --bind \"$0\" /etc/resolv.conf && exec \"$@\"";

fn one_node() -> Cluster {
    Cluster::start(&Options::one_node().with(EXTRA)).unwrap()
}

/// An strace that lets system calls of a node hang, optionally only those on one file, until it is dropped.
struct Hanging(Child);

impl Hanging {
    fn start(node: &Node, calls: &str, file: Option<&std::path::Path>) -> Self {
        let pid = node.pid().unwrap().to_string();
        let mut strace = Command::new("strace");
        strace.args(["-f", "-qqq", "-o", "/dev/null", "-p", &pid]);
        strace.args(["-e", &format!("trace={calls}")]);
        strace.args(["-e", &format!("inject={calls}:delay_enter=600000000")]);
        if let Some(file) = file {
            strace.arg("-P").arg(file);
        }
        let hanging = Self(strace.stderr(Stdio::null()).stdin(Stdio::null()).spawn().unwrap());
        wait::until("the process to be traced", HANG_LIMIT, || {
            let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
            let traced = format!("TracerPid:\t{}\n", hanging.0.id());
            let is_traced = |path: std::path::PathBuf| {
                std::fs::read_to_string(path).is_ok_and(|status| status.contains(&traced))
            };
            let all = tasks.flatten().all(|task| is_traced(task.path().join("status")));
            ensure!(all, "it is not");
            Ok(())
        })
        .unwrap();
        hanging
    }
}

impl Drop for Hanging {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Waits until a node has logged `logged` and ends. Returns its exit code. strace delays the end of the process until it is
/// killed itself.
fn end_of(node: &mut Node, hanging: Hanging, logged: &str) -> Option<i32> {
    wait::until("the node to end", stop_limit(), || {
        let log = node.log_text();
        let threads = node.threads();
        ensure!(log.contains(logged) && !threads.contains("deadline "), threads);
        Ok(())
    })
    .unwrap();
    drop(hanging);
    node.wait_end(stop_limit()).unwrap()
}

/// Whether a node accepts connections and doesn't reply.
fn hangs(node: &Node) -> bool {
    let mut stream = TcpStream::connect(node.resp()).unwrap();
    stream.set_read_timeout(Some(STILL)).unwrap();
    stream.write_all(b"PING\r\n").unwrap();
    stream.read_exact(&mut [0; 7]).is_err()
}

#[test]
#[ignore = "needs root"]
fn a_node_stops_while_a_name_lookup_hangs() {
    let names = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&names, "nameserver 192.0.2.2\noptions timeout:30 attempts:5\n").unwrap();
    let names = names.path().to_str().unwrap();
    let wrapper = ["unshare", "--mount", "--net", "sh", "-c", SILENT_NAMES, names];
    let allowed = Command::new(wrapper[0]).args(&wrapper[1..]).arg("true").output();
    if !allowed.is_ok_and(|output| output.status.success()) {
        return skips::skip("a name server that hangs: no namespaces can be made here");
    }
    let options = Options::default().with(EXTRA);
    let mut cluster = Cluster::prepare_with(&options, |_, port| {
        let wrapper = wrapper.iter().map(|&word| word.to_owned()).collect();
        let peer_address = Some(format!("peer.example:{port}"));
        Ok(Environment { wrapper, peer_address, ..Environment::default() })
    })
    .unwrap();
    // The node with the highest id connects to the others.
    let node = &mut cluster.nodes[2];
    node.start().unwrap();
    wait::until("a lookup to hang", HANG_LIMIT, || {
        let threads = node.threads();
        let looks_up = ["blocking ", "tokio-rt"].iter().any(|name| threads.contains(name));
        ensure!(looks_up && node.log_text().contains("serving"), threads);
        Ok(())
    })
    .unwrap();
    node.terminate();
    assert_eq!(node.wait_end(stop_limit()).unwrap(), Some(0), "{}", node.log_end());
    assert!(node.log_text().contains("without waiting for blocking calls"), "{}", node.log_end());
}

#[test]
#[ignore = "needs root"]
fn a_node_stops_while_a_write_of_the_store_hangs() {
    if let Err(why) = syscalls::check() {
        return skips::skip(&format!("a write that hangs: {why:#}"));
    }
    let mut cluster = one_node();
    let db = cluster.data_dir(0).join("store/db");
    let hanging = Hanging::start(&cluster.nodes[0], "fsync,fdatasync", Some(&db));
    let mut client = cluster.client(0);
    for _ in 0..200 {
        client.ask(&format!("XADD s * field {}", "x".repeat(1000)));
    }
    let node = &mut cluster.nodes[0];
    node.terminate();
    let logged = "without waiting for parts that hang: a write of the store";
    assert_eq!(end_of(node, hanging, logged), Some(3), "{}", node.log_end());

    cluster.start_all().unwrap();
    assert_eq!(cluster.client(0).text("XLEN s"), ":200", "acknowledged entries are lost");
}

#[test]
#[ignore = "needs root"]
fn a_node_stops_while_its_main_thread_hangs() {
    if let Err(why) = syscalls::check() {
        return skips::skip(&format!("a thread that hangs: {why:#}"));
    }
    let mut cluster = one_node();
    let node = &mut cluster.nodes[0];
    // The main thread measures free disk space several times per second.
    let hanging = Hanging::start(node, "statfs", None);
    wait::until("the node to hang", HANG_LIMIT, || {
        ensure!(hangs(node), "it answers");
        Ok(())
    })
    .unwrap();
    node.terminate();
    let logged = "has not stopped within 22 s";
    assert_eq!(end_of(node, hanging, logged), Some(3), "{}", node.log_end());
}
