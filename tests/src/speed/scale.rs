//! What more shards, more nodes and more threads gain. All nodes share the cores of this machine, so the
//! processor time of the busiest node says more about real machines than the rate does.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;

use super::appends::Appends;
use super::side::{cpu_seconds, thread_seconds};
use super::table::{rate, ratio};
use super::{Measured, Plan, Side, Table, tell};
use crate::cluster::{Cluster, Environment, Options};
use crate::figures::median;
use crate::grpc::{self, block_on};
use crate::timeouts::HANG_LIMIT;
use crate::wait;

const STREAMS: usize = 64;

/// The nodes and the shards of each cluster. The others are compared with the first.
const CLUSTERS: [(u64, u16); 5] = [(3, 1), (3, 3), (3, 8), (9, 3), (9, 9)];

/// For three nodes: the connections as a multiple of the plan's, and the appends in flight on each.
const LOADS: [(usize, usize); 2] = [(1, 1), (4, 16)];

/// One measurement of a load.
struct Found {
    measured: Measured,
    /// The processor time of the busiest node for each append.
    busiest_us: f64,
}

fn options(nodes: u64, shards: u16) -> Options {
    Options { nodes, forming: nodes, shards, ..Options::default() }.with_configured_elections()
}

/// Waits until each shard has moved to its three nodes, and no node leads more shards than it must.
fn wait_for_balance(cluster: &Cluster, options: &Options) -> anyhow::Result<()> {
    let led_max = u64::from(options.shards).div_ceil(options.nodes);
    wait::until("balanced leaders", HANG_LIMIT, || {
        // The metrics of one node would lack the shards of which it has no replica.
        let status = cluster.status()?;
        let groups = status["shards"].as_array().context("no shards in the status")?;
        let mut leaders = Vec::new();
        for shard in groups.iter().filter(|group| group["shard"] != "meta") {
            let count_of = |list: &str| shard[list].as_array().map_or(0, Vec::len);
            anyhow::ensure!(count_of("voters") == 3 && count_of("moving_to") == 0, "{shard}");
            leaders.push(shard["leader"].as_u64().with_context(|| shard.to_string())?);
        }
        let led_by = |node| leaders.iter().filter(|leader| *leader == node).count() as u64;
        anyhow::ensure!(leaders.iter().all(|node| led_by(node) <= led_max), "{leaders:?}");
        Ok(())
    })
}

/// The appends of a load. The number of connections grows with the number of nodes.
fn appends(plan: &Plan<'_>, (multiple, pipeline): (usize, usize), nodes: u64) -> Appends {
    let connections = multiple * plan.connections * nodes as usize / 3;
    Appends { connections, pipeline, payload_bytes: 100, streams: STREAMS, id_and_options: "*" }
}

fn load_name(plan: &Plan<'_>, (multiple, pipeline): (usize, usize)) -> String {
    format!("{} x {pipeline}", multiple * plan.connections)
}

fn measure(plan: &Plan<'_>, side: &Side, appends: Appends) -> anyhow::Result<Found> {
    let seconds = || side.pids.iter().map(|pid| cpu_seconds(*pid).unwrap_or(0.0));
    let before = Vec::from_iter(seconds());
    let (measured, _) = appends.measure(side, &appends.load(side, plan.limit), |_| true)?;
    let used = Vec::from_iter(seconds().zip(before).map(|(after, before)| after - before));
    let busiest_share = used.iter().copied().fold(0.0, f64::max) / used.iter().sum::<f64>();
    Ok(Found { measured, busiest_us: measured.cpu_us * busiest_share })
}

/// The rate and the capacity of clusters of several sizes. `only` selects those besides the first whose
/// names, such as "3 nodes, 8 shards", contain one of its texts.
///
/// # Errors
/// A cluster did not start, a connection broke, or a reply was unexpected.
pub fn clusters(plan: &Plan<'_>, only: &[String]) -> anyhow::Result<Table> {
    let name_of = |(nodes, shards)| format!("{nodes} nodes, {shards} shards");
    let is_wanted = |size: &(u64, u16)| {
        *size == CLUSTERS[0] || only.is_empty() || only.iter().any(|it| name_of(*size).contains(it))
    };
    let mut all = BTreeMap::<_, Vec<Found>>::new();
    for round in 1..=plan.rounds {
        // One cluster at a time: idle nodes would take processor time from the measured ones.
        for size @ (nodes, shards) in CLUSTERS.into_iter().filter(is_wanted) {
            tell(&format!("{}, round {round} of {}", name_of(size), plan.rounds));
            let options = options(nodes, shards);
            let cluster = Cluster::start(&options)?;
            wait_for_balance(&cluster, &options)?;
            for load in LOADS {
                let found = measure(plan, &Side::weir(&cluster), appends(plan, load, nodes))?;
                all.entry((load, size)).or_default().push(found);
            }
        }
    }
    let title = format!("Nodes and shards, {STREAMS} streams, medians of {} rounds", plan.rounds);
    let columns = [
        "load",
        "nodes",
        "shards",
        "per second",
        "ratio",
        "p99 ms",
        "CPU us",
        "busiest us",
        "capacity",
    ];
    let mut table = Table::new(title, &columns);
    for ((load, (nodes, shards)), found) in &all {
        let middle = |of: &[Found], value: fn(&Found) -> f64| median(of.iter().map(value));
        let first = &all[&(*load, CLUSTERS[0])];
        let tenths = |value| format!("{:.1}", middle(found, value).unwrap_or(0.0));
        let per_second = |of| middle(of, |it| it.measured.per_second);
        let busiest_us = |of| middle(of, |it| it.busiest_us);
        table.rows.push(vec![
            load_name(plan, *load),
            nodes.to_string(),
            shards.to_string(),
            rate(per_second(found)),
            ratio(per_second(found), per_second(first)),
            tenths(|it| it.measured.p99_ms),
            tenths(|it| it.measured.cpu_us),
            tenths(|it| it.busiest_us),
            ratio(busiest_us(first), busiest_us(found)),
        ]);
    }
    Ok(table)
}

/// The share of a core that each of three idle nodes uses.
///
/// # Errors
/// A cluster did not start.
pub fn idle(duration: Duration) -> anyhow::Result<Table> {
    let mut table = Table::new("An idle node", &["shards", "% of a core"]);
    for shards in [1, 64] {
        tell(&format!("idle nodes, {shards} shards"));
        let options = options(3, shards);
        let cluster = Cluster::start(&options)?;
        wait_for_balance(&cluster, &options)?;
        let side = Side::weir(&cluster);
        let before = side.cpu_seconds();
        wait::pause(duration);
        let share = (side.cpu_seconds() - before) / duration.as_secs_f64() / 3.0;
        table.rows.push(vec![shards.to_string(), format!("{:.1}", 100.0 * share)]);
    }
    Ok(table)
}

/// The processor time of each thread for an append, on the first of three nodes with eight threads and
/// eight shards.
///
/// # Errors
/// The cluster did not start, a connection broke, or a reply was unexpected.
pub fn threads(plan: &Plan<'_>) -> anyhow::Result<Table> {
    let options = options(3, 8);
    let mut cluster = Cluster::prepare_with(&options, |_, _| {
        let variables = vec![("WEIR_NODE__THREADS".into(), "8".into())];
        Ok(Environment { variables, ..Environment::default() })
    })?;
    cluster.start_all()?;
    wait_for_balance(&cluster, &options)?;
    let side = Side::weir(&cluster);
    let mut table =
        Table::new("Threads of a node with eight shards", &["load", "thread", "CPU us"]);
    let mut add_rows = |name: String, append: &dyn Fn() -> anyhow::Result<f64>| {
        tell(&format!("threads, {name}"));
        let before = thread_seconds(side.pids[0]);
        let count = append()?;
        for (thread, seconds) in thread_seconds(side.pids[0]) {
            let used = seconds - before.get(&thread).unwrap_or(&0.0);
            if used > 0.0 {
                table.rows.push(vec![name.clone(), thread, format!("{:.2}", used * 1e6 / count)]);
            }
        }
        anyhow::Ok(())
    };
    for load in LOADS {
        let appends = appends(plan, load, options.nodes);
        add_rows(load_name(plan, load), &|| {
            let (_, report) = appends.measure(&side, &appends.load(&side, plan.limit), |_| true)?;
            Ok(report.ended as f64 * appends.pipeline as f64)
        })?;
    }
    let name = format!("{}, gRPC", load_name(plan, LOADS[0]));
    add_rows(name, &|| Ok(block_on(append_over_grpc(plan, &cluster))? as f64))?;
    Ok(table)
}

/// Appends on each connection of the plan, one entry at a time. Returns how many were appended.
async fn append_over_grpc(plan: &Plan<'_>, cluster: &Cluster) -> anyhow::Result<usize> {
    let until = wait::now() + plan.limit;
    let produce = async |connection: usize| {
        let client = grpc::client(cluster, connection % cluster.nodes.len());
        let mut count = 0;
        while wait::now() < until {
            let stream = format!("weir-bench:{}", (connection + count) % STREAMS);
            client.append(grpc::numbered(&stream, count)).await?;
            count += 1;
        }
        anyhow::Ok(count)
    };
    Ok(try_join_all((0..plan.connections).map(produce)).await?.into_iter().sum())
}
