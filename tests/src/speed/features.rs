//! Single features through the libraries, each beside the same work by a peer.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::Context;

use super::libraries::{install, node_program, output_of, python_program};
use super::table::{ms, rate, ratio};
use super::{Plan, Table};
use crate::cluster::{Cluster, Node};
use crate::compared::redis::Redis;
use crate::figures::median;

/// A load whose name ends with this is measured in milliseconds, and all others by their rate.
const IN_MS: &str = ", ms";

/// What one run of a program has measured, by the names of the loads.
type Figures = BTreeMap<String, f64>;

struct Runner {
    language: &'static str,
    /// As the programs name it.
    client: &'static str,
    address: String,
}

/// Measures each client in every round. A peer has a row for each of its loads.
///
/// # Errors
/// A library can't be installed, or its program has failed.
pub fn run(plan: &Plan<'_>, cluster: &Cluster, redis: Option<&Redis>) -> anyhow::Result<Table> {
    install()?;
    let leader = &cluster.nodes[cluster.leader_of_most().context("the cluster has no leader")?];
    let all_nodes = Vec::from_iter(cluster.nodes.iter().map(Node::grpc)).join(",");
    let runner = |language, client, address| Runner { language, client, address };
    // In each language, Weir's library comes first.
    let mut runners = vec![runner("Node.js", "weir", all_nodes.clone())];
    runners.extend(redis.map(|redis| runner("Node.js", "bullmq", redis.primary())));
    runners.push(runner("Node.js", "ioredis", leader.resp()));
    runners
        .extend([runner("Python", "weir", all_nodes), runner("Python", "redis-py", leader.resp())]);

    let names = Vec::from_iter(runners.iter().map(|it| it.client));
    let rounds = plan.in_rounds("features", &names, |at, round| {
        let mut command = runners[at].command();
        command.args([format!("features-{round}-{at}"), plan.limit.as_millis().to_string()]);
        Ok(serde_json::from_str::<Figures>(&output_of(&mut command)?)?)
    })?;

    let columns = ["load", "language", "Weir", "peer", "its figure", "times as fast"];
    let mut table = Table::new("Features of the libraries, per second", &columns);
    let mut of_weir: &[Figures] = &[];
    for (runner, rounds) in runners.iter().zip(&rounds) {
        if runner.client == "weir" {
            of_weir = rounds;
        } else {
            let loads = rounds.first().into_iter().flat_map(Figures::keys);
            table.rows.extend(loads.map(|load| runner.row(load, [of_weir, rounds])));
        }
    }
    Ok(table)
}

impl Runner {
    fn command(&self) -> Command {
        let mut command = match self.language {
            "Python" => python_program("features.py"),
            _ => node_program("features.cjs"),
        };
        command.args([self.client, &self.address]);
        command
    }

    /// `rounds` are those of Weir's library, and those of this peer.
    fn row(&self, load: &str, rounds: [&[Figures]; 2]) -> Vec<String> {
        let [weir, peer] =
            rounds.map(|all| median(all.iter().filter_map(|it| it.get(load).copied())));
        let ([weir, peer], ratio) = if load.ends_with(IN_MS) {
            ([weir, peer].map(|it| it.map_or_else(String::new, ms)), ratio(peer, weir))
        } else {
            ([weir, peer].map(rate), ratio(weir, peer))
        };
        vec![load.into(), self.language.into(), weir, self.client.into(), peer, ratio]
    }
}
