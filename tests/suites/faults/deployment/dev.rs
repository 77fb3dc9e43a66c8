//! `weir dev`: it prints when the cluster is ready, keeps its data, restarts dead nodes on request, and leaves no process
//! behind.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use tests::chaos::{self, Kind, Plan};
use tests::client::Client;
use tests::cluster::{Options, Ports, weir_command};
use tests::grpc::{self, block_on};
use tests::timeouts::HANG_LIMIT;
use tests::{timeouts, wait};

pub(crate) struct Dev {
    child: Child,
    ready: serde_json::Value,
}

impl Dev {
    pub(crate) fn start(dir: &Path, ports: &Ports, more: &[&str]) -> Self {
        let mut child = weir_command()
            .unwrap()
            .args(["dev", "--json", "--base-port", &ports.first_of(1).to_string(), "--data-dir"])
            .arg(dir)
            .args(more)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Self { child, ready: serde_json::from_str(&line).unwrap() }
    }

    pub(crate) fn node(&self, index: usize, key: &str) -> String {
        self.ready["nodes"][index][key].as_str().unwrap().to_owned()
    }

    pub(crate) fn pids(&self) -> Vec<Pid> {
        let nodes = self.ready["nodes"].as_array().unwrap();
        let pid = |node: &serde_json::Value| i32::try_from(node["pid"].as_i64().unwrap()).unwrap();
        nodes.iter().map(|node| Pid::from_raw(pid(node)).unwrap()).collect()
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).unwrap();
        kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
    }

    fn end(&mut self) -> Option<i32> {
        wait::until_exit("weir dev", HANG_LIMIT, &mut self.child).unwrap().code()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn gone(pids: &[Pid]) {
    wait::until("the nodes to be gone", HANG_LIMIT, || {
        let left = pids.iter().filter(|pid| test_kill_process(**pid).is_ok()).count();
        ensure!(left == 0, "{left} still run");
        Ok(())
    })
    .unwrap();
}

/// The length of stream `s` according to the node at this address, if it answers.
fn length(address: &str) -> Option<i64> {
    Client::open(address).ok()?.call(&["XLEN", "s"]).ok()?.as_integer()
}

#[test]
fn it_keeps_its_data_and_stops_with_exit_code_0() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let data = dir.path().join("data");
    let mut dev = Dev::start(&data, &ports, &[]);
    assert_eq!(dev.ready["ready"], true);
    for index in 0..3 {
        Client::open(&dev.node(index, "resp")).unwrap().ask("XADD s * f v");
    }
    let health = |address: &str| {
        let mut health = weir_command().unwrap();
        health.args(["health", "--http", address]).stderr(Stdio::null()).status().unwrap().code()
    };
    assert_eq!(health(&dev.node(1, "http")), Some(0));
    let pids = dev.pids();
    dev.signal(Signal::INT);
    assert_eq!(dev.end(), Some(0));
    gone(&pids);
    assert_ne!(health(&dev.node(1, "http")), Some(0));

    let mut again = Dev::start(&data, &ports, &[]);
    assert_eq!(length(&again.node(2, "resp")), Some(3));
    again.signal(Signal::TERM);
    assert_eq!(again.end(), Some(0));
    gone(&again.pids());
}

#[test]
fn with_restart_a_dead_node_is_started_again() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let mut dev = Dev::start(&dir.path().join("data"), &ports, &["--restart"]);
    Client::open(&dev.node(0, "resp")).unwrap().ask("XADD s * f v");
    kill_process(dev.pids()[2], Signal::KILL).unwrap();
    let third = dev.node(2, "resp");
    wait::until("the node to answer again", HANG_LIMIT, || match length(&third) {
        Some(1) => Ok(()),
        other => Err(anyhow!("{other:?}")),
    })
    .unwrap();
    dev.signal(Signal::TERM);
    assert_eq!(dev.end(), Some(0));
}

#[test]
fn the_nodes_end_when_it_is_killed() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let mut dev = Dev::start(&dir.path().join("data"), &ports, &[]);
    let pids = dev.pids();
    dev.signal(Signal::KILL);
    dev.end();
    gone(&pids);
}

#[test]
fn chaos_runs_on_this_cluster_and_leaves_it_running() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let data = dir.path().join("data");
    let plan = Plan {
        length: Duration::from_secs(5),
        kills: 1,
        needs_coverage: false,
        kinds: vec![Kind::Kill, Kind::Pause],
        only_leaders: false,
        seed: 1,
        options: Options::default(),
        dev: Some(data.clone()),
        rate: 100,
    };
    let mut idle = Dev::start(&data, &ports, &[]);
    let refusal = chaos::run(&plan, |_| ()).map(|_| ()).unwrap_err().to_string();
    assert!(refusal.contains("use `weir dev --restart`"), "{refusal}");
    idle.signal(Signal::TERM);
    assert_eq!(idle.end(), Some(0));

    let mut dev = Dev::start(&data, &ports, &["--restart"]);
    Client::open(&dev.node(0, "resp")).unwrap().ask("XADD s * f v");
    let verdict = chaos::run(&plan, |line| println!("{line}")).unwrap();
    assert!(verdict.kills > 0 && verdict.violations_count() == 0, "{verdict}");
    assert!(verdict.acknowledged > 0, "{verdict}");
    assert_eq!(length(&dev.node(1, "resp")), Some(1), "an entry from before is lost");
    assert_eq!(Client::open(&dev.node(0, "resp")).unwrap().text("EXISTS chaos:0"), ":0");
    dev.signal(Signal::TERM);
    assert_eq!(dev.end(), Some(0));
}

/// Runs a command that must fail. Returns its exit code, its error message, and how long it took.
fn refused(args: &[&str]) -> (Option<i32>, String, Duration) {
    let began = wait::now();
    let output = weir_command().unwrap().args(args).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success(), "{args:?}");
    (output.status.code(), error, wait::now() - began)
}

#[test]
fn commands_at_a_port_of_another_protocol_fail_at_once_and_name_the_right_port() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let mut dev = Dev::start(&dir.path().join("data"), &ports, &["--nodes", "1"]);
    let grpc = dev.node(0, "grpc");
    let grpc_port = grpc.rsplit_once(':').unwrap().1;
    let names =
        [("resp", "Redis"), ("resp_cluster", "Redis Cluster"), ("peer", "peer"), ("http", "HTTP")];
    for (key, name) in names {
        let address = dev.node(0, key);
        for command in [&["status"][..], &["read", "-s", "s"], &["append", "-s", "s", "a", "1"]] {
            let (code, error, took) =
                refused(&[command, &["--node", &address, "--timeout", "400"]].concat());
            let expected = format!("weir: {address} is the {name} port; gRPC is {grpc_port}\n");
            assert_eq!((code, error), (Some(1), expected));
            // Without the check the command would retry until its timeout.
            assert!(took < timeouts::bound(Duration::from_secs(12)), "{command:?} took {took:?}");
        }
    }
    let (_, error, _) = refused(&["status", "--node", &format!("http://{grpc}")]);
    assert!(error.contains(&format!("without `http://`, for example {grpc}")), "{error}");
    let (_, error, _) = refused(&["health", "--http", &grpc]);
    assert!(error.contains(&format!("{grpc} is the gRPC port; HTTP is ")), "{error}");
    dev.signal(Signal::TERM);
    assert_eq!(dev.end(), Some(0));
}

#[test]
fn a_command_that_waits_says_which_nodes_are_missing() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let mut dev = Dev::start(&dir.path().join("data"), &ports, &[]);
    let node = dev.node(0, "grpc");
    dev.pids()[1..].iter().for_each(|pid| kill_process(*pid, Signal::KILL).unwrap());
    wait::until("node 1 to miss both", HANG_LIMIT, || {
        let status = block_on(async { grpc::connect([&node]).status().await })?;
        ensure!(status.nodes.iter().filter(|it| it.connected).count() == 1, "{status:?}");
        Ok(())
    })
    .unwrap();
    let input = dir.path().join("input");
    std::fs::write(&input, "a line\n").unwrap();
    for fields in [&["a", "1"][..], &[]] {
        let mut command = weir_command().unwrap();
        command.args(["append", "-s", "s", "--node", &node]).args(fields);
        command.stdin(File::open(&input).unwrap()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut notes = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
        let note = notes.find(|note| note.starts_with("waiting for the cluster"));
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(note.unwrap(), "waiting for the cluster: node 1 cannot reach nodes 2, 3");
    }
    // A node that is stopped would first wait for the pending appends.
    kill_process(dev.pids()[0], Signal::KILL).unwrap();
    dev.signal(Signal::TERM);
    dev.end();
}

#[test]
fn a_cluster_that_already_runs_is_named_with_its_processes() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let data = dir.path().join("data");
    let other = dir.path().join("other");
    let mut dev = Dev::start(&data, &ports, &[]);
    let data = data.to_str().unwrap();
    let other = other.to_str().unwrap();
    let (code, error, _) = refused(&["dev", "--data-dir", data]);
    assert_eq!(code, Some(3), "{error}");
    for (at, pid) in dev.pids().iter().enumerate() {
        let node = format!("node {} (pid {})", at + 1, pid.as_raw_nonzero());
        assert!(error.contains(&node), "{error}");
    }
    assert!(error.trim_end().ends_with(&format!("kill {}", dev.child.id())), "{error}");
    assert!(
        !error.contains("--data-dir"),
        "another directory would mean an empty cluster: {error}"
    );
    // With another directory only the ports clash; the message names the cluster that has them.
    let port = ports.first_of(1).to_string();
    let (_, error, _) = refused(&["dev", "--data-dir", other, "--base-port", &port]);
    assert!(error.contains(&format!("node 1 of the cluster in {data}")), "{error}");
    dev.signal(Signal::TERM);
    assert_eq!(dev.end(), Some(0));
}
