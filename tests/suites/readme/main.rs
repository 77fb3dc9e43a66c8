//! Runs the commands and programs of docs/start/tutorial.md as they are printed, on other ports: a failed order, then the
//! producer and the worker in each language, while the leader that they are connected to is killed. The Python programs always run, the
//! others where `tests/clients/install` has installed their libraries. Also asks `weir` for each of its commands in documents.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]

mod dependents;
mod examples;
mod installed;
mod libraries;
mod outage;
mod queue;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, anyhow};
use resp::Value;
use rustix::process::{Pid, Signal, kill_process};
use tests::client::Client;
use tests::cluster::{Cluster, Options, run};
use tests::patience::HANG_LIMIT;
use tests::program::Program;
use tests::shell::clients_dir;
use tests::{patience, shell, skips, wait};

/// Entries added by the lines for redis-cli, and by the producer.
const BEFORE: i64 = 2;
const ITEMS: i64 = 200;
/// The producer's entries that are stored when the leader is killed.
const BEFORE_KILL: i64 = 20;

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

    /// The code blocks of a language.
    fn blocks(&self, language: &str) -> Vec<&str> {
        let mark = format!("```{language}\n");
        let blocks: Vec<_> =
            self.text.split(&mark).skip(1).map(|it| it.split("```").next().unwrap()).collect();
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

    fn python(&self, name: &str, block: &str) -> Program {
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

/// Runs the lines for redis-cli and `weir` in the section with this heading, but no line of a program.
fn run_section(printed: &Printed, cluster: &Cluster, heading: &str) {
    let (_, rest) = printed.text.split_once(&format!("\n## {heading}\n")).expect(heading);
    for line in rest.lines().take_while(|line| !line.starts_with("## ")) {
        if let Some(words) = line.strip_prefix("weir ").filter(|rest| !rest.starts_with('=')) {
            let words: Vec<&str> = words.split(' ').map(|word| word.trim_matches('\'')).collect();
            shell::printed(cluster, &words, "");
        } else if line.starts_with("redis-cli ") {
            let output = Command::new("sh").args(["-c", line]).output().unwrap();
            let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(output.status.success() && !said.contains("ERR"), "{line}: {said}");
        }
    }
}

/// Follows the page up to its last step, and returns the worker.
fn fail_and_redrive(printed: &Printed, cluster: &Cluster) -> Program {
    run_section(printed, cluster, "Append");
    run_section(printed, cluster, "Work");
    let worker = printed.python("worker.py", printed.blocks("python")[0]);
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

#[test]
#[ignore = "needs client libraries"]
fn the_printed_programs_lose_and_double_nothing_though_their_leader_is_killed() {
    let mut cluster =
        Cluster::start(&Options::one_shard().with("\n[web]\nenabled = true\n")).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let mut client = cluster.nodes[(leader + 1) % 3].client().unwrap();
    let pages = ["docs/start/tutorial.md", "docs/guides/redis-workers.md"];
    let printed = Printed::new(&cluster, leader, pages);
    let [_, producer] = printed.blocks("python")[..] else { panic!("two programs") };
    let worker = fail_and_redrive(&printed, &cluster);
    let mut workers = printed.other_workers(&clients_dir());
    workers.push(("ann", worker));

    let mut producer = printed.python("producer.py", producer);
    let mut length = || client.call(&["XLEN", "orders"]).ok()?.as_integer();
    wait::until_with_pause(Duration::from_millis(1), "the producer", HANG_LIMIT, || {
        match length() {
            Some(length) if length >= BEFORE + BEFORE_KILL => Ok(()),
            _ => Err(anyhow!(producer.output())),
        }
    })
    .unwrap();
    // It stands still until the leader is dead, however long the kill takes.
    kill_process(Pid::from_child(&producer.child), Signal::STOP).unwrap();
    let was_at_work = length() < Some(BEFORE + ITEMS);
    assert!(was_at_work || !patience::is_strict(), "it was too fast: {}", producer.output());
    cluster.nodes[leader].kill();
    let killed = wait::now();
    kill_process(Pid::from_child(&producer.child), Signal::CONT).unwrap();
    let ended = wait::until("the producer to end", HANG_LIMIT, || {
        producer.child.try_wait().ok().flatten().with_context(|| producer.output())
    });
    assert!(ended.unwrap().success(), "{}", producer.output());
    assert_eq!(length(), Some(BEFORE + ITEMS), "an entry was lost, or added twice");

    for (consumer, program) in &workers {
        let worked = wait::until("a worker to go on", HANG_LIMIT, || {
            has_worked(&mut client, consumer, wait::now() - killed)
        });
        assert!(worked.is_ok(), "{consumer}: {worked:?}\n{}", program.output());
    }
    wait::until("everything to be acknowledged", HANG_LIMIT, || is_done(&mut client)).unwrap();
    let stored = client.call(&["XRANGE", "orders", "-", "+"]).unwrap();
    let items =
        stored.as_items().unwrap().iter().map(|entry| {
            value(&entry.as_items().unwrap()[1], "order").as_text().unwrap().to_owned()
        });
    let items: BTreeSet<String> = items.collect();
    assert!((0..ITEMS).all(|item| items.contains(&item.to_string())), "{items:?}");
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
    let docs = std::fs::read_dir(top().join("docs")).unwrap().map(|entry| entry.unwrap().path());
    for path in docs.chain([top().join("README.md")]).filter(|path| path.is_file()) {
        let text = std::fs::read_to_string(&path).unwrap();
        for words in commands_in(&text) {
            let is_name = |word: &&&str| word.chars().all(|char| char.is_ascii_lowercase());
            let mut asked: Vec<&str> = words.iter().take_while(is_name).take(3).copied().collect();
            asked.push("--help");
            let output = run(&asked).unwrap();
            let help = String::from_utf8_lossy(&output.stdout);
            let known = |word: &&str| !word.starts_with("--") || help.contains(*word);
            let is_there = output.status.success() && words.iter().all(known);
            assert!(is_there, "{}: weir {}: {help}", path.display(), words.join(" "));
        }
    }
}
