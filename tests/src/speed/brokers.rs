//! Weir beside the brokers that make its promise, each with three nodes and its usual library for Node.js.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use super::libraries::{install, node_program, output_of, source};
use super::table::{rate, ratio};
use super::{Plan, Table};
use crate::cluster::{Cluster, Node};
use crate::compared::processes::{IDS, Processes, READY_WAIT};
use crate::figures::median;
use crate::wait;

/// In the order in which `brokers.cjs` prints their rates. The last is the inverse of the median time.
const LOADS: [&str; 5] = [
    "appends, one at a time",
    "appends, 64 in flight",
    "jobs, concurrency 1",
    "jobs, concurrency 64",
    "trips from an append to its handler",
];

struct System {
    /// As `brokers.cjs` and `start-broker` name it.
    name: &'static str,
    addresses: Vec<String>,
    _processes: Option<Processes>,
}

/// Measures Weir and each of the `brokers` in every round. They are given by name and program.
///
/// # Errors
/// A broker doesn't start, a library can't be installed, or its program has failed.
pub fn run(
    plan: &Plan<'_>,
    cluster: &Cluster,
    brokers: &[(&'static str, &Path)],
) -> anyhow::Result<Table> {
    install()?;
    let addresses = cluster.nodes.iter().map(Node::grpc).collect();
    let mut systems = vec![System { name: "weir", addresses, _processes: None }];
    for (name, program) in brokers {
        systems.push(System::start(name, program)?);
    }
    let names = Vec::from_iter(systems.iter().map(|system| system.name));
    let ms = plan.limit.as_millis().to_string();
    let rounds = plan.in_rounds("brokers", &names, |at, round| {
        // Each round begins at another node.
        systems[at].addresses.rotate_left(1);
        let printed = systems[at].ask(&[&format!("race{round}"), &ms])?;
        Ok(serde_json::from_str::<[f64; LOADS.len()]>(&printed)?)
    })?;

    let columns = ["load", "system", "per second", "Weir's rate to this"];
    let mut table = Table::new("Brokers, with their libraries for Node.js", &columns);
    for (at, load) in LOADS.into_iter().enumerate() {
        let medians = Vec::from_iter(rounds.iter().map(|all| median(all.iter().map(|it| it[at]))));
        for (system, own) in systems.iter().zip(&medians) {
            table.rows.push(vec![
                load.into(),
                system.name.into(),
                rate(*own),
                ratio(medians[0], *own),
            ]);
        }
    }
    Ok(table)
}

impl System {
    fn start(name: &'static str, program: &Path) -> anyhow::Result<Self> {
        ensure!(program.is_file(), "there is no program {}", program.display());
        let program = std::path::absolute(program)?;
        let processes =
            Processes::start(source("start-broker"), |command: &mut Command, id, ports, dir| {
                command.arg(name).arg(&program).arg(dir).arg(id.to_string());
                command.args(IDS.map(|id| ports.first_of(id).to_string()));
            })?;
        let system = Self { name, addresses: processes.addresses(), _processes: Some(processes) };
        wait::until(&format!("{name} to form its cluster"), 4 * READY_WAIT, || system.ask(&[]))?;
        Ok(system)
    }

    fn ask(&self, arguments: &[&str]) -> anyhow::Result<String> {
        output_of(
            node_program("brokers.cjs")
                .args([self.name, &self.addresses.join(",")])
                .args(arguments),
        )
    }
}
