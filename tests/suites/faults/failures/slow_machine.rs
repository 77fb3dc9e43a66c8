//! Nodes that answer late, and ports and locks that are released late: commands and starts wait for them.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use base::RealDisk;
use journal::guard::DataLock;
use serde_json::Value;
use tests::cluster::{Cluster, Deployment, Options, run, weir_command};
use tests::machine::proxy::{Proxy, Rule};
use tests::timeouts::{Elections, HANG_LIMIT};
use tests::wait;

/// So long that a command which waits for it has hung.
const TIMEOUT: [&str; 2] = ["--timeout", "3600"];

#[test]
fn status_waits_for_a_slow_node_as_its_timeout_says_and_not_for_a_dead_one() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut status = weir_command().unwrap();
    status.args(["status", "--json", "--node", &cluster.nodes[0].grpc()]).args(TIMEOUT);
    let answered = |stdout: &[u8]| {
        serde_json::from_slice::<Value>(stdout).unwrap()["nodes"][2]["answered"].clone()
    };

    cluster.nodes[2].freeze();
    let mut waiting = status.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(waiting.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(notes.any(|note| note.starts_with("waiting up to") && note.ends_with("for node 3")));
    cluster.nodes[2].thaw();
    assert_eq!(answered(&waiting.wait_with_output().unwrap().stdout), true);

    cluster.nodes[2].kill();
    let began = wait::now();
    assert_eq!(answered(&status.output().unwrap().stdout), false);
    assert!(wait::now() - began < HANG_LIMIT);
}

/// A proxy that makes each round trip take longer than 2 s.
fn slow_proxy(target: String) -> Proxy {
    let proxy = Proxy::start("127.0.0.1", target).unwrap();
    proxy.set(Rule { latency: Duration::from_millis(1_100), ..Rule::default() });
    proxy
}

#[test]
fn a_slow_tls_handshake_has_the_time_of_its_call() {
    let deployment = Deployment::start(1, "--tls").unwrap();
    let proxy = slow_proxy(deployment.nodes[0].grpc());
    let status = deployment.run(&format!("status --node {}", proxy.address())).unwrap();
    assert!(status.contains("ready"), "{status}");
}

#[test]
fn a_health_check_waits_as_its_timeout_says() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let proxy = slow_proxy(cluster.nodes[0].http());
    let health = |timeout| run(&["health", "--http", &proxy.address(), "--timeout", timeout]);
    let hasty = health("2").unwrap();
    assert!(String::from_utf8_lossy(&hasty.stderr).contains("no reply within 2 s"), "{hasty:?}");
    let patient = health("300").unwrap();
    assert!(patient.status.success(), "{patient:?}");
}

/// Starts the node while something that it needs is taken, and releases that once the node says that it waits.
fn start_beside<T>(cluster: &mut Cluster, taken: T, name: &str) {
    let node = &mut cluster.nodes[0];
    node.start().unwrap();
    node.wait_logged(&format!("for another process to release {name}")).unwrap();
    drop(taken);
    node.wait_ready(HANG_LIMIT).unwrap();
}

#[test]
fn a_node_waits_until_its_killed_predecessor_has_released_ports_and_lock() {
    let options = Options { elections: Elections::Patient, ..Options::one_node() };
    let mut cluster = Cluster::prepare(&options).unwrap();
    let address = cluster.nodes[0].peer();
    start_beside(&mut cluster, TcpListener::bind(&address).unwrap(), &address);
    cluster.client(0).ask("XADD s * f v");

    cluster.nodes[0].kill();
    let dir = cluster.data_dir(0);
    let lock = DataLock::take(&RealDisk, &dir).unwrap();
    start_beside(&mut cluster, lock, dir.join("lock").to_str().unwrap());
    assert_eq!(cluster.client(0).text("XLEN s"), ":1");
}
