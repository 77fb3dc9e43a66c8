//! The workers of docs/guides/coming-from-redis.md and docs/guides/workers.md as they are printed, in one group,
//! while the leader and two of them are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{anyhow, ensure};
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use crate::installed::{self, has_libraries};
use crate::{Printed, Program, is_done, nodes_from, value};

/// Starts the programs of docs/guides/workers.md, which is the last page of `printed`.
pub(crate) fn start_grpc_workers(
    printed: &Printed,
    variables: &[(&str, String)],
) -> BTreeMap<&'static str, Program> {
    let configured = |mut command: Command| {
        command.current_dir(&printed.dir).envs(variables.iter().cloned());
        command
    };
    installed::link_modules(printed.dir.path());
    let [python, node, rust] = ["python", "js", "rust"].map(|it| printed.blocks(it).pop().unwrap());
    assert!(
        include_str!("../../clients/grpc/worker.rs").ends_with(rust),
        "the Rust program differs"
    );
    assert!([python, node, rust].iter().all(|program| program.lines().count() < 50));
    let rust = configured(Command::new(env!("CARGO_BIN_EXE_printed-worker")));
    BTreeMap::from([
        ("python", printed.start(configured(installed::python()), "python.py", python)),
        ("node", printed.start(configured(installed::node()), "node.mjs", node)),
        ("rust", Program::start(rust, printed.dir.path().join("rust.out"))),
    ])
}

/// Starts the workers. Those over gRPC know the leader first; redis-py knows one other node.
fn start_workers(
    cluster: &Cluster,
    leader: usize,
    printed: &Printed,
) -> BTreeMap<&'static str, Program> {
    let nodes = nodes_from(cluster, leader);
    let mut workers = start_grpc_workers(printed, &[("WEIR_NODE", nodes)]);
    let [redis_py, _] = printed.blocks("python")[..] else { panic!("two programs") };
    workers.insert("ann", printed.with_redis_py("ann.py", redis_py));
    workers
}

pub(crate) fn billed(worker: &Program) -> BTreeSet<u64> {
    worker.output().lines().filter_map(|line| line.strip_prefix("billed ")?.parse().ok()).collect()
}

/// Adds orders, beside the three that every program adds.
struct Shop {
    client: Client,
    items: BTreeSet<u64>,
    poison: BTreeSet<String>,
}

impl Shop {
    /// Adds an order and one that is poison.
    fn add(&mut self) {
        let item = self.items.last().unwrap() + 1;
        self.client.ask(&format!("XADD orders * item {item}"));
        self.client.ask(&format!("XADD orders * item poison-{item}"));
        self.items.insert(item);
        self.poison.insert(format!("poison-{item}"));
    }

    /// Adds orders until the worker has billed a new one.
    fn feed(&mut self, name: &str, worker: &Program) {
        let newest = self.items.last().copied();
        wait::until(&format!("{name} to work"), HANG_LIMIT, || {
            self.add();
            // One more, so that workers who take turns don't always get the same kind.
            self.client.ask("XADD orders * item 7");
            ensure!(billed(worker).last().copied() > newest, worker.output());
            Ok(())
        })
        .unwrap();
    }

    /// Kills a worker at a moment at which it owns an entry.
    fn kill(&mut self, name: &str, worker: &mut Program) {
        let pid = rustix::process::Pid::from_child(&worker.child);
        let signal = |signal| rustix::process::kill_process(pid, signal).unwrap();
        wait::until(&format!("{name} to own an entry"), HANG_LIMIT, || {
            signal(rustix::process::Signal::STOP);
            (0..10).for_each(|_| self.add());
            if self.client.text(&format!("XPENDING orders billing - + 1 {name}")).contains(name) {
                return Ok(());
            }
            signal(rustix::process::Signal::CONT);
            Err(anyhow!(worker.output()))
        })
        .unwrap();
        worker.child.kill().unwrap();
    }
}

#[test]
#[ignore = "needs client libraries"]
fn workers_of_both_protocols_handle_every_entry_though_the_leader_and_two_of_them_die() {
    if !has_libraries() {
        return;
    }
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let printed = Printed::new(
        &cluster,
        leader + 1,
        ["docs/guides/coming-from-redis.md", "docs/guides/workers.md"],
    );
    let items = [7, 10].into();
    let poison = ["poison".to_owned()].into();
    let mut shop = Shop { client: cluster.client((leader + 2) % 3), items, poison };
    for line in printed.blocks("sh")[0].lines() {
        shop.client.ask(&line.trim_start_matches("redis-cli ").replace('\'', ""));
    }
    let mut workers = start_workers(&cluster, leader, &printed);
    workers.iter().for_each(|(name, worker)| shop.feed(name, worker));
    cluster.nodes[leader].kill();
    workers.iter().for_each(|(name, worker)| shop.feed(name, worker));
    for name in ["python", "node"] {
        shop.kill(name, workers.get_mut(name).unwrap());
    }
    wait::until("everything to be settled", HANG_LIMIT, || is_done(&mut shop.client)).unwrap();

    assert_eq!(workers.values().flat_map(billed).collect::<BTreeSet<_>>(), shop.items);
    for letter in shop.client.ask("XRANGE {orders}:dead - +").as_items().unwrap() {
        let field = |name| value(&letter.as_items().unwrap()[1], name).as_text().unwrap();
        assert!(shop.poison.remove(field("item")), "no poison, or there twice: {letter}");
        assert_eq!((field("weir-stream"), field("weir-group")), ("orders", "billing"));
        assert!(workers.contains_key(field("weir-consumer")), "{letter}");
        let metadata = (field("weir-reason"), field("weir-deliveries"));
        assert!(
            matches!(metadata, ("rejected: the item is no number", _) | ("max-deliveries", "5")),
            "{letter}"
        );
    }
    assert_eq!(shop.poison, BTreeSet::new());
}
