//! Weir's libraries beside Redis clients on the same cluster, and beside BullMQ on Redis. Each is one process,
//! with 64 appends in progress or 64 handlers that do nothing. With several shards, these are spread over a queue in each.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use super::table::{rate, ratio};
use super::{Plan, Table, tell};
use crate::cluster::{Cluster, Node, Options};
use crate::compared::redis::Redis;
use crate::figures::median;
use crate::shell::clients_dir;

/// The jobs of one run, for each turn of the plan.
const JOBS_PER_TURN: usize = 100;

const SHARDS: u16 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Language {
    Node,
    Python,
}

struct Runner {
    language: Language,
    /// As the programs of the race name it.
    client: &'static str,
    address: String,
}

/// Installs the libraries, and measures each in every round: on `cluster`, and then on a cluster of eight shards.
///
/// # Errors
/// A library can't be installed, or its program has failed.
pub fn run(plan: &Plan<'_>, cluster: &Cluster, redis: Option<&Redis>) -> anyhow::Result<Table> {
    install()?;
    let columns = [
        "client",
        "queues",
        "appends/s",
        "jobs/s",
        "Weir's appends to these",
        "Weir's jobs to these",
    ];
    let mut table = Table::new("Libraries, with 64 appends or handlers at a time", &columns);
    table.rows = rows(plan, &runners(cluster, Node::resp, redis)?, 1)?;
    let mut sharded = Cluster::start(&Options { shards: SHARDS, ..Options::default() })?;
    table.rows.extend(rows(plan, &runners(&sharded, Node::resp_cluster, None)?, SHARDS)?);
    sharded.stop()?;
    Ok(table)
}

/// Weir's libraries get the addresses of all nodes. The Redis clients get the `port` of the node that leads most shards.
fn runners(
    cluster: &Cluster,
    port: fn(&Node) -> String,
    redis: Option<&Redis>,
) -> anyhow::Result<Vec<Runner>> {
    let node = &cluster.nodes[cluster.leader_of_most().context("the cluster has no leader")?];
    let all_nodes = Vec::from_iter(cluster.nodes.iter().map(Node::grpc)).join(",");
    let runner = |language, client, address| Runner { language, client, address };
    let mut runners = vec![
        runner(Language::Node, "weir", all_nodes.clone()),
        runner(Language::Node, "ioredis", port(node)),
    ];
    runners.extend(redis.map(|redis| runner(Language::Node, "bullmq", redis.primary())));
    runners.push(runner(Language::Python, "weir", all_nodes));
    runners.push(runner(Language::Python, "redis-py", port(node)));
    Ok(runners)
}

/// Names that begin with `prefix`: one in each of `count` equal ranges of slots.
fn queues(prefix: &str, count: u16) -> Vec<String> {
    let range_of = |name: &String| base::slot_of(name.as_bytes()).0 / (base::SLOTS_COUNT / count);
    let name_in =
        |range| (0..).map(|number| format!("{prefix}-{number}")).find(|it| range_of(it) == range);
    (0..count).filter_map(name_in).collect()
}

fn rows(
    plan: &Plan<'_>,
    runners: &[Runner],
    queues_count: u16,
) -> anyhow::Result<Vec<Vec<String>>> {
    let mut rounds = vec![Vec::new(); runners.len()];
    for round in 1..=plan.rounds {
        for (at, runner) in runners.iter().enumerate() {
            tell(&format!("libraries, round {round} of {}: {}", plan.rounds, runner.name()));
            plan.settle();
            let queues = queues(&format!("race-{round}-{at}"), queues_count);
            rounds[at].push(runner.race(&queues, plan.turns * JOBS_PER_TURN / queues.len())?);
        }
    }

    let mut rows = Vec::new();
    // In each language, Weir's library comes first.
    let mut of_weir = [None; 2];
    for (runner, rounds) in runners.iter().zip(&rounds) {
        let medians = [0, 1].map(|at| median(rounds.iter().map(|rates| rates[at])));
        if runner.client == "weir" {
            of_weir = medians;
        }
        let ratios = [0, 1].map(|at| ratio(of_weir[at], medians[at]));
        let names = [runner.name(), queues_count.to_string()];
        rows.push(names.into_iter().chain(medians.map(rate)).chain(ratios).collect());
    }
    Ok(rows)
}

impl Runner {
    fn name(&self) -> String {
        match self.language {
            Language::Node => format!("Node.js, {}", self.client),
            Language::Python => format!("Python, {}", self.client),
        }
    }

    /// The rates of appending and of working, with so many jobs in each queue.
    fn race(&self, queues: &[String], jobs: usize) -> anyhow::Result<[f64; 2]> {
        let mut command = match self.language {
            Language::Node => node_program("race.cjs"),
            Language::Python => python_program("race.py"),
        };
        let printed = output_of(command.args([
            self.client,
            &self.address,
            &queues.join(","),
            &jobs.to_string(),
        ]))?;
        let (appending, working) = printed.trim().split_once(' ').context("it printed no rates")?;
        Ok([appending.parse()?, working.parse()?])
    }
}

pub(super) fn install() -> anyhow::Result<()> {
    output_of(Command::new(source("install-race")).arg(clients_dir())).map(drop)
}

pub(super) fn node_program(file: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(source(file)).env("NODE_PATH", clients_dir().join("race/node_modules"));
    command
}

pub(super) fn python_program(file: &str) -> Command {
    let mut command = Command::new(clients_dir().join("race/bin/python"));
    command.arg(source(file));
    command
}

pub(super) fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/libraries").join(name)
}

pub(super) fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
