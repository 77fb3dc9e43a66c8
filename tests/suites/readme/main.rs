//! Runs the commands and programs of docs/start/tutorial.md and docs/guides/redis-workers.md as they are printed, on other
//! ports: a failed order, then the producers and the workers, while the leader that they are connected to is killed. The Python
//! programs always run, the others where `tests/clients/install` has installed their libraries. Also asks `weir` for each of
//! its commands in documents.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]

mod commands;
mod dependents;
mod guides;
mod installed;
mod libraries;
mod outage;
mod queue;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, anyhow};
use resp::Value;
use rustix::process::{Pid, Signal, kill_process};
use tests::client::Client;
use tests::cluster::{Cluster, Node, Options, run};
use tests::program::Program;
use tests::shell::clients_dir;
use tests::timeouts::HANG_LIMIT;
use tests::{skips, timeouts, wait};

/// The orders that the tutorial appends before the producers begin: a mug and a lamp.
const TUTORIAL_ORDERS: usize = 2;
/// The orders that each producer appends.
const ORDERS: usize = 200;
/// The orders of each producer that are stored when the leader is killed.
const BEFORE_KILL: usize = 20;

/// The documents' text, with the ports of this cluster.
struct Printed {
    text: String,
    dir: tempfile::TempDir,
}

impl Printed {
    /// The programs connect to node `first` before the others.
    fn new(cluster: &Cluster, first: usize, pages: [&str; 2]) -> Self {
        let read = |name| std::fs::read_to_string(top().join(name)).unwrap();
        let mut ports = BTreeMap::new();
        for at in 0..3 {
            let node = &cluster.nodes[(first + at) % 3];
            let addresses = [(6379, node.resp()), (6380, node.resp_cluster()), (6383, node.http())];
            for (printed, address) in addresses {
                let port = address.rsplit_once(':').unwrap().1.to_owned();
                ports.insert((printed + 10 * at).to_string(), port);
            }
        }
        // Whole numbers and in one pass, since a port of this cluster may contain a printed one.
        let text = pages.map(read).concat();
        let pieces = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        let pieces = pieces.map(|piece| str::from_utf8(piece).unwrap());
        let text = pieces.map(|piece| ports.get(piece).map_or(piece, String::as_str)).collect();
        Self { text, dir: tempfile::tempdir().unwrap() }
    }

    /// A page whose programs take their addresses from the environment.
    fn unchanged(page: &str) -> Self {
        let text = std::fs::read_to_string(top().join(page)).unwrap();
        Self { text, dir: tempfile::tempdir().unwrap() }
    }

    /// The code blocks, each with its language.
    fn all_blocks(&self) -> Vec<(&str, &str)> {
        let fenced = self.text.split("```").skip(1).step_by(2);
        fenced.map(|block| block.split_once('\n').unwrap()).collect()
    }

    /// The code blocks of a language.
    fn blocks(&self, language: &str) -> Vec<&str> {
        let blocks = self.all_blocks().into_iter().filter(|(own, _)| *own == language);
        let blocks: Vec<_> = blocks.map(|(_, block)| block).collect();
        assert!(!blocks.is_empty(), "the documents have no {language}");
        blocks
    }

    /// Writes a block to a file and runs it.
    fn start(&self, mut command: Command, name: &str, block: &str) -> Program {
        let file = self.dir.path().join(name);
        std::fs::write(&file, block).unwrap();
        command.arg(&file);
        Program::start(command, file.with_extension("out"))
    }

    /// Starts a program that uses Weir's library for Python. It connects to node `first` before the others.
    fn with_library(&self, cluster: &Cluster, first: usize, name: &str, block: &str) -> Program {
        let mut python = installed::python();
        python.env("WEIR_NODE", nodes_from(cluster, first));
        self.start(python, name, block)
    }

    fn with_redis_py(&self, name: &str, block: &str) -> Program {
        let python = std::env::var_os("WEIR_TEST_PYTHON").unwrap_or_else(|| "python3".into());
        self.start(Command::new(python), name, block)
    }

    /// The workers in the other languages whose libraries are installed, each with the name of its consumer.
    fn other_workers(&self, installed: &Path) -> Vec<(&'static str, Program)> {
        let is_there = |name: &str| {
            let is_there = installed.join("installed").join(name).exists();
            if !is_there {
                skips::skip(&format!("the documents' worker in {name}: see tests/clients/install"));
            }
            is_there
        };
        let mut workers = Vec::new();
        if is_there("node") {
            let mut node = Command::new("node");
            node.env("NODE_PATH", installed.join("node/node_modules"));
            workers.push(("bob", self.start(node, "worker.cjs", self.blocks("js")[0])));
        }
        if is_there("rust") {
            let worker = Command::new(self.built_in_rust(installed));
            workers.push(("cat", Program::start(worker, self.dir.path().join("cat.out"))));
        }
        if is_there("ruby") {
            workers.push((
                "dan",
                self.start(Command::new("ruby"), "worker.rb", self.blocks("ruby")[0]),
            ));
        }
        if is_there("go") {
            let worker = Command::new(self.built_in_go());
            workers.push(("eve", Program::start(worker, self.dir.path().join("eve.out"))));
        }
        if is_there("java") {
            let mut java = Command::new("java");
            java.args(["-cp", "/usr/share/java/gson.jar"]);
            workers.push(("fay", self.start(java, "Worker.java", self.blocks("java")[0])));
        }
        workers
    }

    /// Builds the Go worker with the library from Debian's package.
    fn built_in_go(&self) -> PathBuf {
        let dir = self.dir.path();
        std::fs::write(dir.join("eve.go"), self.blocks("go")[0]).unwrap();
        let mut go = Command::new("go");
        go.current_dir(dir).args(["build", "eve.go"]);
        let output =
            go.envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode")]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        dir.join("eve")
    }

    /// Builds the Rust worker; its libraries are built already.
    fn built_in_rust(&self, installed: &Path) -> PathBuf {
        let clients = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/rust");
        let dir = self.dir.path();
        for file in ["Cargo.toml", "Cargo.lock"] {
            std::fs::copy(clients.join(file), dir.join(file)).unwrap();
        }
        std::fs::create_dir(dir.join("src")).unwrap();
        std::fs::write(dir.join("src/main.rs"), self.blocks("rust")[0]).unwrap();
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.current_dir(dir).args(["build", "--locked", "--offline", "--bin", "clients"]);
        let output = cargo.env("CARGO_TARGET_DIR", installed.join("rust")).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        installed.join("rust/debug/clients")
    }
}

/// The top of the project.
fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The value of `WEIR_NODE` with which a program connects to node `first` before the others.
fn nodes_from(cluster: &Cluster, first: usize) -> String {
    let mut nodes = Vec::from_iter(cluster.nodes.iter().map(Node::grpc));
    nodes.rotate_left(first);
    nodes.join(",")
}

/// Waits for the end of a program.
fn assert_success(program: &mut Program) {
    let status = program.wait_for_exit(HANG_LIMIT).unwrap();
    assert!(status.success(), "{}", program.output());
}

/// The pages of a folder, by their paths from the top of the project.
fn pages_in(folder: &str) -> Vec<String> {
    let files = std::fs::read_dir(top().join(folder)).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let pages = names.filter(|name| name.ends_with(".md"));
    let mut pages: Vec<_> = pages.map(|name| format!("{folder}/{name}")).collect();
    pages.sort();
    pages
}

/// The value of `name` in a flat list of names and values.
fn value<'a>(row: &'a Value, name: &str) -> &'a Value {
    let row = row.as_items().unwrap();
    let at = row.iter().position(|it| it.as_text() == Some(name)).unwrap();
    &row[at + 1]
}

/// Whether everything is delivered and acknowledged.
fn is_done(client: &mut Client) -> anyhow::Result<()> {
    let groups = client.call(&["XINFO", "GROUPS", "orders"])?;
    let group = &groups.as_items().with_context(|| groups.to_string())?[0];
    match (value(group, "pending").as_integer(), value(group, "lag").as_integer()) {
        (Some(0), Some(0)) => Ok(()),
        _ => Err(anyhow!("{group}")),
    }
}

/// Whether this consumer has read an entry within the last `ago`. Adds one first, for it to read.
fn has_worked(client: &mut Client, consumer: &str, ago: Duration) -> anyhow::Result<()> {
    client.call(&["XADD", "orders", "*", "order", "more", "item", "mug"])?;
    let consumers = client.call(&["XINFO", "CONSUMERS", "orders", "billing"]);
    let consumers = consumers?;
    let is_it = |row: &&Value| value(row, "name").as_text() == Some(consumer);
    let row =
        consumers.as_items().into_iter().flatten().find(is_it).context("it has read nothing")?;
    let since = value(row, "inactive").as_integer().and_then(|ms| u64::try_from(ms).ok());
    match since {
        Some(ms) if Duration::from_millis(ms) < ago => Ok(()),
        _ => Err(anyhow!("{row}")),
    }
}

/// Runs the commands of `weir` in the section with this heading.
fn run_section(printed: &Printed, cluster: &Cluster, heading: &str) {
    let (_, rest) = printed.text.split_once(&format!("\n## {heading}\n")).expect(heading);
    let section = rest.lines().take_while(|line| !line.starts_with("## "));
    for line in section.filter(|line| line.starts_with("weir ")) {
        commands::run_command(line, cluster);
    }
}

/// Follows the tutorial up to its last step, and returns the worker.
fn fail_and_redrive(printed: &Printed, cluster: &Cluster, leader: usize) -> Program {
    let programs = printed.blocks("python");
    let mut shop = printed.with_library(cluster, leader, "shop.py", programs[0]);
    assert_success(&mut shop);
    assert!(shop.output().ends_with(" {'order': '1000', 'item': 'mug'}\n"), "{}", shop.output());

    let worker = printed.with_library(cluster, leader, "worker.py", programs[1]);
    let until_printed = |text: &str| {
        let has_printed = || worker.output().contains(text).then_some(()).context(worker.output());
        wait::until(text, HANG_LIMIT, has_printed).unwrap();
    };
    until_printed("billed mug 8");
    run_section(printed, cluster, "Fail");
    let has_dead_letter = || cluster.client(0).text("XLEN {orders}:dead") == ":1";
    wait::until_true("a dead letter", HANG_LIMIT, has_dead_letter).unwrap();
    until_printed(&"no price for lamp\n".repeat(3));
    run_section(printed, cluster, "Look in the console");
    run_section(printed, cluster, "Redrive");
    until_printed("billed lamp 30");
    worker
}

/// Pauses a producer once it has appended some of its orders.
fn pause_at_work(producer: &Program) {
    let appended = || producer.output().lines().count();
    let has_begun = || (appended() >= BEFORE_KILL).then_some(()).context(producer.output());
    wait::until_with_pause(Duration::from_millis(1), "the producer", HANG_LIMIT, has_begun)
        .unwrap();
    kill_process(Pid::from_child(&producer.child), Signal::STOP).unwrap();
    assert!(appended() < ORDERS || !timeouts::is_strict(), "too fast: {}", producer.output());
}

/// How often the stream has each of the producers' orders.
fn count_orders(client: &mut Client) -> Vec<usize> {
    let stored = client.call(&["XRANGE", "orders", "-", "+"]).unwrap();
    let mut counts = vec![0; ORDERS];
    for entry in stored.as_items().unwrap() {
        let order = value(&entry.as_items().unwrap()[1], "order").as_text().unwrap();
        if let Some(count) = order.parse().ok().and_then(|at: usize| counts.get_mut(at)) {
            *count += 1;
        }
    }
    counts
}

#[test]
#[ignore = "needs client libraries"]
fn the_printed_programs_lose_and_double_nothing_though_their_leader_is_killed() {
    if !installed::has_libraries() {
        return;
    }
    let mut cluster =
        Cluster::start(&Options::one_shard().with("\n[web]\nenabled = true\n")).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let mut client = cluster.nodes[(leader + 1) % 3].client().unwrap();
    let pages = ["docs/start/tutorial.md", "docs/guides/redis-workers.md"];
    let printed = Printed::new(&cluster, leader, pages);
    let [_, _, producer, redis_worker, redis_producer] = printed.blocks("python")[..] else {
        panic!("five programs")
    };
    let worker = fail_and_redrive(&printed, &cluster, leader);
    let mut workers = printed.other_workers(&clients_dir());
    workers.push(("ann", printed.with_redis_py("ann.py", redis_worker)));
    workers.push(("clerk", worker));

    // The producers stand still until the leader is dead, however long the kill takes.
    let with_redis_py = printed.with_redis_py("redis_producer.py", redis_producer);
    pause_at_work(&with_redis_py);
    let with_library = printed.with_library(&cluster, leader, "producer.py", producer);
    pause_at_work(&with_library);
    let mut producers = [with_library, with_redis_py];
    cluster.nodes[leader].kill();
    let killed = wait::now();
    for producer in &producers {
        kill_process(Pid::from_child(&producer.child), Signal::CONT).unwrap();
    }
    producers.iter_mut().for_each(assert_success);
    assert_eq!(count_orders(&mut client), [producers.len(); ORDERS], "lost, or added twice");
    let length = TUTORIAL_ORDERS + producers.len() * ORDERS;
    assert_eq!(client.text("XLEN orders"), format!(":{length}"));

    for (consumer, program) in &workers {
        let worked = wait::until("a worker to go on", HANG_LIMIT, || {
            has_worked(&mut client, consumer, wait::now() - killed)
        });
        assert!(worked.is_ok(), "{consumer}: {worked:?}\n{}", program.output());
    }
    wait::until("everything to be acknowledged", HANG_LIMIT, || is_done(&mut client)).unwrap();
}

/// The commands of `weir` in a document: its lines and pieces of code that begin with the program's name.
fn commands_in(text: &str) -> Vec<Vec<&str>> {
    let pieces = text.lines().chain(text.split('`'));
    let commands = pieces.filter_map(|piece| {
        let piece = piece.trim_start_matches("target/debug/");
        piece.strip_prefix("weir ")?.lines().next()
    });
    commands.map(|command| command.split_whitespace().collect()).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn every_weir_command_in_the_documents_exists() {
    let folders = ["docs/start", "docs/guides", "docs/operations", "docs/reference"];
    for path in folders.into_iter().flat_map(pages_in).chain(["README.md".to_owned()]) {
        let text = std::fs::read_to_string(top().join(&path)).unwrap();
        for words in commands_in(&text) {
            let is_name = |word: &&&str| word.chars().all(|char| char.is_ascii_lowercase());
            let mut asked: Vec<&str> = words.iter().take_while(is_name).take(3).copied().collect();
            asked.push("--help");
            let output = run(&asked).unwrap();
            let help = String::from_utf8_lossy(&output.stdout);
            let known = |word: &&str| !word.starts_with("--") || help.contains(*word);
            let is_there = output.status.success() && words.iter().all(known);
            assert!(is_there, "{path}: weir {}: {help}", words.join(" "));
        }
    }
}
