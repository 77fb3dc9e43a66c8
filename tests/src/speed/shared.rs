//! One ioredis connection that 64 callers share, as in a typical service.

use anyhow::Context;

use super::libraries::{install, node_program, output_of};
use super::table::{rate, ratio};
use super::{Plan, Table};
use crate::cluster::Cluster;
use crate::compared::redis::Redis;
use crate::figures::median;

/// In the order in which `shared.cjs` prints their rates.
const LOADS: [&str; 5] =
    ["XADD", "MULTI, XADD, INCR, EXEC", "XADD, PUBLISH", "XADD, GET", "all of these, mixed"];

/// Measures Weir at its leader, and Redis, in every round.
///
/// # Errors
/// ioredis can't be installed, or its program has failed.
pub fn run(plan: &Plan<'_>, cluster: &Cluster, redis: Option<&Redis>) -> anyhow::Result<Table> {
    install()?;
    let leader = &cluster.nodes[cluster.leader_of_most().context("the cluster has no leader")?];
    let names: &[&str] = if redis.is_some() { &["weir", "redis"] } else { &["weir"] };
    let addresses = Vec::from_iter([leader.resp()].into_iter().chain(redis.map(Redis::primary)));
    let ms = plan.limit.as_millis().to_string();
    let rounds = plan.in_rounds("a shared connection", names, |at, _| {
        let printed = output_of(node_program("shared.cjs").args([names[at], &addresses[at], &ms]))?;
        Ok(serde_json::from_str::<[f64; LOADS.len()]>(&printed)?)
    })?;
    let columns = ["each caller sends", "Weir, calls/s", "Redis, calls/s", "ratio"];
    let mut table = Table::new("One connection with 64 callers", &columns);
    for (at, load) in LOADS.into_iter().enumerate() {
        let [weir, redis] = [0, 1].map(|side| median(rounds.get(side)?.iter().map(|it| it[at])));
        table.rows.push(vec![load.into(), rate(weir), rate(redis), ratio(weir, redis)]);
    }
    Ok(table)
}
