//! The libraries for Python, Node.js and Rust, whose workers run side by side, each in its own group. Also runs the table of
//! scenarios, the own tests of the first two, and the program of the README. See `tests/clients/libraries`.

mod defaults;
mod documents;
mod leaders;
mod log;
mod payloads;
mod producers;
mod proxies;
mod scenarios;
mod small_calls;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tests::client::{Client, http_get};
use tests::cluster::{Cluster, Options};
use tests::program::Program;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use crate::installed::{self, has_libraries};
use crate::{Printed, assert_success, nodes_from, top, value};

/// That of each worker.
const CONCURRENCY: usize = 3;

/// One for each way to write a worker.
const GROUPS: [&str; 5] = ["threads", "asyncio", "aio", "node", "rust"];

fn source(name: &str) -> PathBuf {
    top().join("tests/clients/libraries").join(name)
}

/// The numbers that a worker has printed behind `word`, in their order.
fn said(worker: &Program, word: &str) -> Vec<usize> {
    worker
        .output()
        .lines()
        .filter_map(|line| line.strip_prefix(word)?.trim().parse().ok())
        .collect()
}

struct Scene {
    /// With the names of their groups.
    workers: Vec<(&'static str, Program)>,
    cluster: Cluster,
    /// The node that the workers know first.
    leader: usize,
    jobs_count: usize,
    dir: tempfile::TempDir,
}

impl Scene {
    /// A cluster without jobs and workers. `None` without the libraries.
    fn empty(options: &Options) -> Option<Self> {
        let cluster = has_libraries().then(|| Cluster::start(options).unwrap())?;
        let leader = cluster.leader_of_most().unwrap();
        let dir = tempfile::tempdir().unwrap();
        Some(Self { workers: Vec::new(), cluster, leader, jobs_count: 0, dir })
    }

    /// Returns when all handlers of every worker wait at the gate.
    fn start(options: &Options, ack_wait_ms: u128, padding: usize) -> Option<Self> {
        let mut scene = Self::empty(options)?;
        scene.add_jobs(CONCURRENCY, padding);
        scene.create_groups("jobs", &format!("ACKWAIT {ack_wait_ms}"));
        scene.start_workers(&[]);
        scene.until_each("begin", |_, worker| Ok(said(worker, "began").len() >= CONCURRENCY));
        Some(scene)
    }

    fn create_groups(&self, stream: &str, policy: &str) {
        for group in GROUPS {
            self.client().ask(&format!("XGROUP CREATE {stream} {group} 0 MKSTREAM"));
            self.client().ask(&format!("XGROUP SETPOLICY {stream} {group} {policy}"));
        }
    }

    fn start_workers(&mut self, variables: &[(&str, &str)]) {
        for group in GROUPS {
            self.start_worker(group, variables);
        }
    }

    fn signal_workers(&self, signal: Signal) {
        for (_, worker) in &self.workers {
            kill_process(Pid::from_child(&worker.child), signal).unwrap();
        }
    }

    fn start_worker(&mut self, group: &'static str, variables: &[(&str, &str)]) {
        let (mut command, file) = match group {
            "rust" => (Command::new(env!("CARGO_BIN_EXE_scenario-worker")), None),
            "node" => (installed::node(), Some("worker.cjs")),
            _ => (installed::python(), Some("worker.py")),
        };
        command.args(file.map(source)).args([group, "gate"]);
        command
            .current_dir(&self.dir)
            .env("WEIR_NODE", nodes_from(&self.cluster, self.leader).replace(',', ", "));
        command.envs(variables.iter().copied());
        self.workers.push((group, Program::start(command, self.dir.path().join(group))));
    }

    /// A client of a node that no scenario takes away.
    fn client(&self) -> Client {
        self.cluster.client((self.leader + 1) % self.cluster.nodes.len())
    }

    fn add_jobs(&mut self, count: usize, padding: usize) {
        for n in self.jobs_count..self.jobs_count + count {
            let line = format!("XADD jobs IDMP test {n} * n {n} padding {padding}");
            wait::until("an append", HANG_LIMIT, || self.ask(&line)).unwrap();
        }
        self.jobs_count += count;
    }

    /// Fails during an election.
    fn ask(&self, line: &str) -> anyhow::Result<resp::Value> {
        let reply = self.client().call(&Vec::from_iter(line.split(' ')))?;
        ensure!(!matches!(reply, resp::Value::Error(_)), "{reply}");
        Ok(reply)
    }

    fn open_gate(&self) {
        fs::write(self.dir.path().join("gate"), "").unwrap();
    }

    fn until_each(&self, verb: &str, has: impl Fn(&str, &Program) -> anyhow::Result<bool>) {
        for (group, worker) in &self.workers {
            let check = || has(group, worker)?.then_some(()).with_context(|| worker.output());
            wait::until(&format!("{group} to {verb}"), HANG_LIMIT, check).unwrap();
        }
    }

    /// Waits until every job is acknowledged, and was followed without gap or repeat.
    fn finish(&self) {
        self.until_each("finish", |group, worker| {
            let groups = self.ask("XINFO GROUPS jobs")?;
            let is_it = |row: &&resp::Value| value(row, "name").as_text() == Some(group);
            let row = groups.as_items().unwrap().iter().find(is_it).unwrap();
            let left = ["pending", "lag"].map(|name| value(row, name).as_integer());
            Ok(left == [Some(0); 2] && said(worker, "saw").into_iter().eq(0..self.jobs_count))
        });
    }

    /// How often a group has appended the result of each job.
    fn results(&self, group: &str) -> Vec<usize> {
        let line = format!("XRANGE done:{group} - +");
        let entries = wait::until("the results", HANG_LIMIT, || self.ask(&line)).unwrap();
        let mut counts = vec![0; self.jobs_count];
        for entry in entries.as_items().unwrap() {
            let n = value(&entry.as_items().unwrap()[1], "n").as_text().unwrap();
            counts[n.parse::<usize>().unwrap()] += 1;
        }
        counts
    }

    /// A job may run again after a fault, but none is lost, and no append is doubled.
    fn assert_work_goes_on(&mut self) {
        self.open_gate();
        self.add_jobs(2 * CONCURRENCY, 0);
        self.finish();
        for (group, worker) in &self.workers {
            for (n, count) in self.results(group).into_iter().enumerate() {
                let runs = said(worker, "began").into_iter().filter(|it| *it == n).count();
                assert!((1..=runs).contains(&count), "{group}, job {n}: {}", worker.output());
            }
        }
    }
}

#[test]
#[ignore = "needs client libraries"]
fn a_job_that_takes_longer_than_the_ack_wait_is_extended_and_none_is_taken_ahead() {
    const ACK_WAIT_MS: u128 = 600;
    let Some(mut scene) = Scene::start(&Options::one_node(), ACK_WAIT_MS, 0) else { return };
    let began = wait::now();
    scene.add_jobs(CONCURRENCY, 0);
    scene.until_each("extend", |group, _| {
        let is_long = (wait::now() - began).as_millis() > 3 * ACK_WAIT_MS;
        let count = |filter: &str| {
            let pending = scene.ask(&format!("XPENDING jobs {group} {filter}- + 10"));
            pending.map(|it| it.as_items().unwrap().len())
        };
        assert_eq!(count("")?, CONCURRENCY, "{group}");
        Ok(is_long && count(&format!("IDLE {ACK_WAIT_MS} "))? == 0)
    });
    scene.assert_work_goes_on();
}

#[test]
#[ignore = "needs client libraries"]
fn workers_wait_out_an_overload() {
    let options = Options::one_shard().with("[limits]\nmemory = \"64MiB\"\n");
    let Some(mut scene) = Scene::start(&options, 10_000, 3_000_000) else { return };
    let nodes = &scene.cluster.nodes;
    // Without its followers, the leader holds the large results until it has no room for more.
    let followers = [1, 2].map(|step| &nodes[(scene.leader + step) % 3]);
    followers.iter().for_each(|node| node.freeze());
    scene.open_gate();
    let is_overload = |line: &str| {
        line.starts_with("weir_refusals_total")
            && line.contains("overloaded")
            && !line.ends_with(" 0")
    };
    let has_refused = || {
        http_get(&nodes[scene.leader].http(), "/metrics")
            .is_ok_and(|(_, text)| text.lines().any(is_overload))
    };
    wait::until_true("a refusal", HANG_LIMIT, has_refused).unwrap();
    followers.iter().for_each(|node| node.thaw());
    scene.assert_work_goes_on();
}

#[test]
#[ignore = "needs client libraries"]
fn at_sigterm_a_worker_finishes_what_it_has_begun_and_strands_nothing() {
    let Some(mut scene) = Scene::start(&Options::one_node(), 3_600_000, 0) else { return };
    scene.add_jobs(10 * CONCURRENCY, 0);
    scene.signal_workers(Signal::TERM);
    scene.open_gate();
    for (group, mut worker) in std::mem::take(&mut scene.workers) {
        assert_success(&mut worker);
        assert_eq!(scene.results(group).iter().sum::<usize>(), said(&worker, "began").len());
        scene.start_worker(group, &[]);
    }
    scene.finish();
    for (group, _) in &scene.workers {
        assert_eq!(scene.results(group), vec![1; scene.jobs_count], "{group}");
    }
}

/// Runs a library's tests outside the checkout: those of its folder `tests`, and those that the guide to testing prints.
fn run_tests(mut command: Command, library: &str, language: &str, guide_test: &str) {
    if !has_libraries() {
        return;
    }
    let printed = Printed::unchanged("docs/guides/testing.md");
    let temporary = tempfile::tempdir().unwrap();
    installed::link_modules(printed.dir.path());
    let folder = format!("{library}/tests");
    let copy = |file: &str| {
        fs::copy(top().join("clients").join(file), printed.dir.path().join(file)).unwrap()
    };
    fs::create_dir_all(printed.dir.path().join(&folder)).unwrap();
    copy("payloads.json");
    for file in fs::read_dir(top().join("clients").join(&folder)).unwrap() {
        let file = format!("{folder}/{}", file.unwrap().file_name().display());
        if file.ends_with(".py") || file.ends_with(".cjs") {
            copy(&file);
            // Other files only serve the tests.
            command.args(Some(file).filter(|it| it.contains("/test_") || it.contains(".test.")));
        }
    }
    command.current_dir(&printed.dir).env("TMPDIR", temporary.path());
    command.env("WEIR_PROGRAM", tests::cluster::weir().unwrap());
    assert_success(&mut printed.start(
        command,
        guide_test,
        printed.blocks(language).pop().unwrap(),
    ));
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0, "a throwaway Weir has left files");
}

#[test]
#[ignore = "needs client libraries"]
fn the_python_library_passes_its_tests() {
    let mut pytest = installed::python();
    pytest.args(["-m", "pytest", "-v", "--basetemp=temporary"]);
    run_tests(pytest, "python", "python", "test_guide.py");
}

#[test]
#[ignore = "needs client libraries"]
fn the_node_library_passes_its_tests() {
    let mut node = installed::node();
    node.arg("--test");
    run_tests(node, "node", "js", "guide.test.mjs");
}

#[test]
#[ignore = "needs client libraries"]
fn the_first_program_of_the_readme_runs_twice_as_it_is_printed() {
    let Some(scene) = Scene::empty(&Options::one_node()) else { return };
    let printed = Printed::unchanged("README.md");
    for run in 1..=2 {
        let mut python = installed::python();
        python.env("WEIR_NODE", scene.cluster.nodes[0].grpc());
        let mut program =
            printed.start(python, &format!("run-{run}.py"), printed.blocks("python")[0]);
        wait::until("the mail", HANG_LIMIT, || {
            program.output().contains("ada").then_some(()).context(program.output())
        })
        .unwrap();
        kill_process(Pid::from_child(&program.child), Signal::INT).unwrap();
        assert_success(&mut program);
        assert_eq!(program.output(), "tea\n".repeat(run - 1) + printed.blocks("text")[0]);
    }
}
