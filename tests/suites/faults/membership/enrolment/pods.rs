//! Nodes by name as a container platform runs them: one configuration, the same ports, and an address
//! and a volume each. A node's name is its address on loopback.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use tests::client::{Client, http_get};
use tests::cluster::{Ports, weir};
use tests::program::Program;
use tests::timeouts::{self, Elections, HANG_LIMIT};
use tests::wait;

const PASSWORD: &str = "correct-horse";

const LISTENERS: [&str; 5] = ["RESP", "RESP_CLUSTER", "GRPC", "PEER", "HTTP"];

/// The name of a pod. The first three form the cluster, with the ids 1 to 3.
pub(super) fn name(pod: u8) -> String {
    format!("127.0.0.{}", pod + 10)
}

pub(super) struct Pods {
    running: BTreeMap<u8, Program>,
    /// Variables for every pod that starts from now on.
    pub(super) variables: Vec<(&'static str, String)>,
    dir: TempDir,
    ports: Ports,
}

impl Pods {
    /// Writes the files, with a password and TLS between peers. Nothing runs yet.
    pub(super) fn new() -> Self {
        let dir = tempfile::Builder::new().prefix("weir-test-").tempdir().unwrap();
        let ports = Ports::take(1).unwrap();
        let pods = Self { running: BTreeMap::new(), variables: Vec::new(), dir, ports };
        let peers = [1, 2, 3].map(name);
        let cluster = format!(
            "[cluster]\nname = \"pods\"\nshards = 2\n\
             [enrolment]\npeers = {peers:?}\nrecord_file = \"record/formed\"\n"
        );
        let node = "[node]\nthreads = 1\n[journal]\nballast_bytes = \"1MiB\"\n\
            [security]\npassword_file = \"password\"\nrequire = true\npeer_ca = \"nodes/ca.pem\"\n\
            peer_cert = \"nodes/peer.pem\"\npeer_key = \"nodes/peer.key\"\n";
        pods.write("cluster.toml", &cluster);
        pods.write("node.toml", node);
        pods.write("password", PASSWORD);
        fs::create_dir(pods.path("record")).unwrap();
        pods.run(&format!("certs create --by-name --dir . --hosts {}", peers.join(","))).unwrap();
        fs::remove_file(pods.path("ca.key")).unwrap();
        pods
    }

    /// A cluster of the pods 1 to 3, with the entries that [`Pods::assert_has_entries`] expects.
    pub(super) fn formed() -> Self {
        let mut pods = Self::new();
        pods.start_all(&[1, 2, 3]);
        pods.wait_for_members(&[(1, 1), (2, 2), (3, 3)]);
        pods.add_entries();
        pods
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn volume(&self, pod: u8) -> PathBuf {
        self.path(&format!("volume-{pod}"))
    }

    /// Writes a file that only its owner can read.
    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
        fs::set_permissions(self.path(name), PermissionsExt::from_mode(0o600)).unwrap();
    }

    fn address(&self, pod: u8, offset: u16) -> String {
        format!("{}:{}", name(pod), self.ports.first_of(1) + offset)
    }

    pub(super) fn grpc(&self, pod: u8) -> String {
        self.address(pod, 2)
    }

    /// `weir`, without the variables of the test, which may itself run in a pod.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(weir().unwrap());
        command.env_clear().envs(timeouts::variables(Elections::of_this_run()));
        command.current_dir(self.dir.path()).args(line.split_whitespace());
        command
    }

    pub(super) fn start_all(&mut self, pods: &[u8]) {
        pods.iter().for_each(|pod| self.start_with(*pod, &[]));
    }

    pub(super) fn start_with(&mut self, pod: u8, variables: &[(&str, &str)]) {
        self.kill(pod);
        let mut command = self.command("server --config node.toml");
        command.env("WEIR_NODE__NAME", name(pod)).env("WEIR_NODE__DATA_DIR", self.volume(pod));
        for (offset, listener) in (0..).zip(LISTENERS) {
            command.env(format!("WEIR_LISTEN__{listener}"), self.address(pod, offset));
        }
        command.envs(self.variables.clone()).envs(variables.iter().copied());
        self.running.insert(pod, Program::start(command, self.path(&format!("{pod}.log"))));
    }

    /// Ends all pods. They listen on other ports when they start again.
    pub(super) fn change_ports(&mut self) {
        self.running.clear();
        self.ports = Ports::take(1).unwrap();
    }

    pub(super) fn kill(&mut self, pod: u8) {
        self.running.remove(&pod);
    }

    pub(super) fn signal(&self, pod: u8, signal: Signal) {
        kill_process(Pid::from_child(&self.running[&pod].child), signal).unwrap();
    }

    pub(super) fn lose_volume(&mut self, pod: u8) {
        self.kill(pod);
        fs::remove_dir_all(self.volume(pod)).unwrap();
    }

    /// Sends SIGTERM, and expects the exit code 0.
    pub(super) fn stop(&mut self, pod: u8) {
        kill_process(Pid::from_child(&self.running[&pod].child), Signal::TERM).unwrap();
        self.wait_for_exit(pod, 0);
    }

    /// Returns the log.
    #[track_caller]
    pub(super) fn wait_for_exit(&mut self, pod: u8, code: i32) -> String {
        let mut program = self.running.remove(&pod).unwrap();
        let status = program.wait_for_exit(HANG_LIMIT).unwrap();
        assert_eq!(status.code(), Some(code), "{}", program.output());
        program.output()
    }

    /// What a successful command prints.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        let nodes: Vec<String> = self.running.keys().map(|pod| self.grpc(*pod)).collect();
        let mut command = self.command(line);
        command.env("WEIR_NODE", nodes.join(",")).env("WEIR_PASSWORD_FILE", "password");
        let output = command.output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    fn logs(&self) -> String {
        self.running.iter().map(|(pod, it)| format!("\npod {pod}:\n{}", it.output())).collect()
    }

    #[track_caller]
    pub(super) fn wait_for_status(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let status = wait::until(what, HANG_LIMIT, || {
            let status: Value = serde_json::from_str(&self.run("status --json")?)?;
            if holds(&status) { Ok(status) } else { Err(anyhow!("{status}")) }
        });
        status.unwrap_or_else(|error| panic!("{error}{}", self.logs()))
    }

    /// Waits until exactly these pods are members under these ids, and nothing is left to do.
    #[track_caller]
    pub(super) fn wait_for_members(&self, members: &[(u8, u64)]) -> Value {
        let wanted = BTreeMap::from_iter(members.iter().map(|(pod, id)| (*id, self.grpc(*pod))));
        let entry = |node: &Value| (node["id"].as_u64().unwrap(), text(&node["grpc"]));
        self.wait_for_status(&format!("the members {members:?}"), |status| {
            is_settled(status) && BTreeMap::from_iter(list(&status["nodes"]).map(entry)) == wanted
        })
    }

    /// Waits until `weir status` lists a problem of enrolment with these words, and returns it.
    #[track_caller]
    pub(super) fn wait_for_problem(&self, words: &str) -> Value {
        let find = |status: &Value| {
            let is_it = |it: &&Value| it["kind"] == "enrolment" && it.to_string().contains(words);
            list(&status["problems"]).find(is_it).cloned()
        };
        find(&self.wait_for_status(words, |status| find(status).is_some())).unwrap()
    }

    /// Waits until a pod is alive and not ready, and says these words there and in its log.
    #[track_caller]
    pub(super) fn wait_until_waiting(&self, pod: u8, words: &str) {
        let http = self.address(pod, 4);
        let waited = wait::until(words, HANG_LIMIT, || {
            let (code, body) = http_get(&http, "/readyz")?;
            ensure!(code == 503 && body.contains(words), "{code} {body}");
            ensure!(self.running[&pod].output().contains(words), "not logged");
            Ok(())
        });
        waited.unwrap_or_else(|error| panic!("{error}{}", self.logs()));
        assert_eq!(http_get(&http, "/healthz").unwrap().0, 200);
    }

    pub(super) fn client(&self, pod: u8) -> std::io::Result<Client> {
        let mut client = Client::open(&self.address(pod, 0))?;
        client.call(&["AUTH", PASSWORD])?;
        Ok(client)
    }

    /// The keys `a` and `b` are in different shards.
    pub(super) fn add_entries(&self) {
        let lines = ["a", "b"].repeat(50).into_iter().map(|key| format!("XADD {key} * f v"));
        self.client(1).unwrap().ask_all(lines).unwrap();
    }

    #[track_caller]
    pub(super) fn assert_has_entries(&self, pod: u8) {
        for key in ["a", "b"] {
            let length = self.client(pod).unwrap().ask(&format!("XLEN {key}"));
            assert_eq!(length, resp::Value::Integer(50));
        }
    }
}

/// Whether all nodes are ready, there is no problem, and nothing moves.
pub(super) fn is_settled(status: &Value) -> bool {
    status["ready"] == true
        && list(&status["problems"]).next().is_none()
        && list(&status["nodes"]).all(|node| node["membership"] == "active")
        && list(&status["shards"]).all(|shard| list(&shard["moving_to"]).next().is_none())
}

pub(super) fn list(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().unwrap().iter()
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}
