//! Single features through each interface, each beside the same work by a peer or over RESP.

mod rust;

use anyhow::Context;

use super::libraries::{install, node_program, output_of, python_program};
use super::table::{ms, rate, ratio};
use super::{Plan, Table};
use crate::cluster::{Cluster, Node, weir};
use crate::compared::redis::Redis;
use crate::figures::median;

/// A load whose name ends with this is measured in milliseconds, and all others by their rate.
const IN_MS: &str = ", ms";

/// Each interface of Weir, and a client that it is compared with.
const PAIRS: [(&str, &str); 8] = [
    ("Node.js", "BullMQ"),
    ("Node.js", "ioredis"),
    ("Python", "redis-py"),
    ("Rust", "ioredis"),
    ("ioredis", "ioredis at Redis"),
    ("HTTP", "ioredis"),
    ("command line", "redis-cli"),
    ("console", "ioredis"),
];

/// What one run of a client has measured: the name of each load, and its figure.
type Figures = Vec<(String, f64)>;

/// Where a client runs, and how its program names it.
#[derive(Clone, Copy)]
enum Program {
    Node(&'static str),
    Python(&'static str),
    Rust,
}

struct Runner {
    name: &'static str,
    program: Program,
    address: String,
}

/// Measures each client in every round. The cluster needs its HTTP port. Unless `wanted` is empty, only the pairs of these
/// interfaces are measured.
///
/// # Errors
/// A library can't be installed, or its program has failed.
pub fn run(
    plan: &Plan<'_>,
    cluster: &Cluster,
    redis: Option<&Redis>,
    wanted: &[String],
) -> anyhow::Result<Table> {
    install()?;
    let is_wanted = |own: &str| wanted.is_empty() || wanted.iter().any(|it| it == own);
    let pairs = Vec::from_iter(PAIRS.into_iter().filter(|(own, _)| is_wanted(own)));
    let mut runners = runners(cluster, redis)?;
    runners.retain(|it| pairs.iter().any(|(own, peer)| [own, peer].contains(&&it.name)));
    let all_nodes = Vec::from_iter(cluster.nodes.iter().map(Node::grpc));
    let names = Vec::from_iter(runners.iter().map(|it| it.name));
    let rounds = plan.in_rounds("features", &names, |at, round| {
        runners[at].measure(plan, &all_nodes, &format!("features-{round}-{at}"))
    })?;

    let rounds_of = |name| Some(&rounds[names.iter().position(|it| *it == name)?]);
    let columns = ["interface", "load", "Weir", "peer", "its figure", "times as fast"];
    let mut table = Table::new("Single features, per second", &columns);
    for (own, peer) in pairs {
        let Some((of_own, of_peer)) = rounds_of(own).zip(rounds_of(peer)) else { continue };
        let loads = of_own.first().into_iter().flatten();
        table.rows.extend(loads.filter_map(|(load, _)| row(load, [own, peer], [of_own, of_peer])));
    }
    Ok(table)
}

/// The libraries and the command line get the addresses of all nodes, and the other clients that of the leader.
fn runners(cluster: &Cluster, redis: Option<&Redis>) -> anyhow::Result<Vec<Runner>> {
    let leader = &cluster.nodes[cluster.leader_of_most().context("the cluster has no leader")?];
    let runner = |name, program, address| Runner { name, program, address };
    let mut runners = vec![
        runner("Node.js", Program::Node("library"), leader.grpc()),
        runner("ioredis", Program::Node("ioredis"), leader.resp()),
        runner("Python", Program::Python("library"), leader.grpc()),
        runner("redis-py", Program::Python("redis-py"), leader.resp()),
        runner("Rust", Program::Rust, leader.grpc()),
        runner("HTTP", Program::Node("http"), leader.http()),
        runner("console", Program::Node("consolePages"), leader.http()),
        runner("command line", Program::Node("commandLine"), leader.grpc()),
        runner("redis-cli", Program::Node("redisCli"), leader.resp()),
    ];
    if let Some(redis) = redis {
        runners.push(runner("BullMQ", Program::Node("bullmq"), redis.primary()));
        runners.push(runner("ioredis at Redis", Program::Node("ioredisAtRedis"), redis.primary()));
    }
    Ok(runners)
}

impl Runner {
    fn measure(&self, plan: &Plan<'_>, nodes: &[String], prefix: &str) -> anyhow::Result<Figures> {
        let (mut command, client) = match self.program {
            Program::Node(client) => (node_program("features.cjs"), client),
            Program::Python(client) => (python_program("features.py"), client),
            Program::Rust => return rust::measure(nodes, prefix, plan.limit),
        };
        command.env("WEIR_NODE", nodes.join(",")).env("WEIR_PROGRAM", weir()?);
        command.args([client, &self.address, prefix, &plan.limit.as_millis().to_string()]);
        Ok(serde_json::from_str(&output_of(&mut command)?)?)
    }
}

/// `None` if the peer lacks the load.
fn row(load: &str, [own, peer]: [&str; 2], rounds: [&[Figures]; 2]) -> Option<Vec<String>> {
    let [of_own, of_peer] = rounds
        .map(|all| median(all.iter().flatten().filter(|(it, _)| it == load).map(|(_, it)| *it)));
    let figures = [of_own?, of_peer?];
    let ([of_own, of_peer], ratio) = if load.ends_with(IN_MS) {
        (figures.map(ms), ratio(of_peer, of_own))
    } else {
        (figures.map(|it| rate(Some(it))), ratio(of_own, of_peer))
    };
    Some(vec![own.into(), load.into(), of_own, peer.into(), of_peer, ratio])
}
