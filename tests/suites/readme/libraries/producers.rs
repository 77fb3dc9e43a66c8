//! Each library, and the command line, appends through proxies that cut, delay and stall connections at random
//! bytes, while nodes are killed. What is stored must be there once, and in the order of the calls.
//!
//! `WEIR_TEST_SEED` chooses the appends and the accidents, but not the timing.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use tests::cluster::{Cluster, Options, weir};
use tests::machine::proxy::{Accidents, Proxy, Rule};
use tests::program::Program;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{assert_success, source};
use crate::installed::{self, has_libraries};
use crate::value;

const LIBRARIES: [&str; 3] = ["aio", "node", "rust"];
const STREAMS_COUNT: u64 = 4;

/// One append of the plan that all producers follow.
struct Step {
    stream: u64,
    bytes: u64,
    then: &'static str,
}

/// Bursts of any size. Each begins as a trickle, whose small batches are under way together. The producer waits for the
/// last append of each.
fn draw_plan(entropy: &dyn Entropy, count_min: usize) -> Vec<Step> {
    let mut plan = Vec::new();
    while plan.len() < count_min {
        let burst = 1 + entropy.below([1, 1, 10, 100, 2500][entropy.below(5) as usize]);
        for left in (0..burst).rev() {
            let bytes_max = match entropy.below(2000) {
                0 => 400_000,
                1..100 => 5000,
                _ => 100,
            };
            let then = match (left, entropy.below(50)) {
                (0, _) => "wait",
                (_, 0) => "cancel",
                (_, 25..) if burst - left < 60 => "pause",
                _ => "next",
            };
            plan.push(Step {
                stream: entropy.below(STREAMS_COUNT),
                bytes: entropy.below(bytes_max),
                then,
            });
        }
    }
    plan
}

fn library(name: &str) -> Command {
    let (mut command, file) = match name {
        "rust" => (Command::new(env!("CARGO_BIN_EXE_scenario-producer")), None),
        "node" => (installed::node(), Some("producer.cjs")),
        _ => (installed::python(), Some("producer.py")),
    };
    command.args(file.map(source)).args([name, "plan"]);
    command
}

/// Appends the entries in the file with the stream's name.
fn command_line(stream: &str, options: &str) -> Command {
    let mut command = Command::new("sh");
    command
        .arg("-c")
        .arg(format!(
            "exec \"$0\" append --json --timeout 120 -s {stream} {options} <{stream}.json"
        ))
        .arg(weir().unwrap());
    command
}

fn write_inputs(dir: &Path, plan: &[Step]) {
    let steps = plan.iter().map(|it| format!("{} {} {}\n", it.stream, it.bytes, it.then));
    fs::write(dir.join("plan"), String::from_iter(steps)).unwrap();
    // After a lost answer, `--keep-ids` reads its entries back. The largest would hardly ever pass a proxy uncut.
    for (file, bytes_max) in [("new-ids.json", u64::MAX), ("kept-ids.json", 5000)] {
        let entries = plan.iter().enumerate().map(|(n, it)| {
            let fields = serde_json::json!({"n": n, "padding": "x".repeat(it.bytes.min(bytes_max) as usize)});
            format!("{{\"id\": \"1-{n}\", \"fields\": {fields}}}\n")
        });
        fs::write(dir.join(file), String::from_iter(entries)).unwrap();
    }
}

/// The number and the id of each entry. Fails unless the numbers rise.
fn stored(cluster: &Cluster, stream: &str) -> Vec<(usize, String)> {
    let reply = cluster.client(0).ask(&format!("XRANGE {stream} - +"));
    let of_entry = |entry: &resp::Value| {
        let [id, fields] = entry.as_items().unwrap() else { panic!("{entry}") };
        (value(fields, "n").as_text().unwrap().parse().unwrap(), id.as_text().unwrap().to_owned())
    };
    let entries: Vec<(usize, String)> = reply.as_items().unwrap().iter().map(of_entry).collect();
    let wrong = entries.windows(2).find(|pair| pair[0].0 >= pair[1].0);
    assert_eq!(wrong, None, "{stream} has an entry twice, or out of order");
    entries
}

#[test]
#[ignore = "needs client libraries"]
fn appends_are_stored_once_and_in_order_through_broken_connections_and_killed_nodes() {
    if !has_libraries() {
        return;
    }
    let entropy =
        SeededEntropy::new(std::env::var("WEIR_TEST_SEED").map_or(1, |it| it.parse().unwrap()));
    let (count_min, kills_count) = if test_size::is_long() { (60_000, 6) } else { (4000, 1) };
    let plan = draw_plan(&entropy, count_min);
    let mut cluster = Cluster::start(&Options { shards: 2, ..Options::default() }).unwrap();
    write_inputs(cluster.dir(), &plan);
    let proxies: Vec<Proxy> =
        cluster.nodes.iter().map(|it| Proxy::start("127.0.0.1", it.grpc()).unwrap()).collect();
    for proxy in &proxies {
        let entropy = SeededEntropy::new(entropy.next_u64());
        proxy.set(Rule { latency: Duration::from_millis(10), ..Rule::default() });
        proxy.set_accidents(Accidents { entropy, to_node_bytes: 600_000, from_node_bytes: 20_000 });
    }
    let addresses = Vec::from_iter(proxies.iter().map(Proxy::address)).join(",");
    let start = |name: &str, mut command: Command| {
        command.current_dir(cluster.dir()).env("WEIR_NODE", &addresses);
        Program::start(command, cluster.dir().join(name))
    };
    let mut libraries = LIBRARIES.map(|name| start(name, library(name)));
    let mut commands = [
        start("new-ids", command_line("new-ids", "")),
        start("kept-ids", command_line("kept-ids", "--keep-ids")),
    ];

    for kill in 0..kills_count {
        let is_due = || {
            libraries.iter().all(|it| it.output().lines().count() > kill * count_min / kills_count)
        };
        wait::until_true("appends", HANG_LIMIT, is_due).unwrap();
        let node = &mut cluster.nodes[entropy.below(3) as usize];
        node.kill();
        node.start().unwrap();
        cluster.wait_ready(HANG_LIMIT).unwrap();
    }
    libraries.iter_mut().chain(&mut commands).for_each(assert_success);

    for stream in ["new-ids", "kept-ids"] {
        assert_eq!(stored(&cluster, stream).len(), plan.len(), "{stream}");
    }
    for (name, program) in LIBRARIES.iter().zip(&libraries) {
        let ids: BTreeMap<_, _> =
            (0..STREAMS_COUNT).flat_map(|it| stored(&cluster, &format!("{name}:{it}"))).collect();
        let output = program.output();
        let told: BTreeMap<_, _> = output.lines().filter_map(|line| line.split_once(' ')).collect();
        let waits = (0..plan.len()).filter(|n| plan[*n].then == "wait").map(|n| n.to_string());
        assert_eq!(told["chain"], Vec::from_iter(waits).join(" "), "{name}");
        for n in (0..plan.len()).filter(|n| plan[*n].then != "cancel") {
            assert_eq!(
                ids.get(&n).map(String::as_str),
                Some(told[&*n.to_string()]),
                "{name}, append {n}"
            );
        }
    }
}
