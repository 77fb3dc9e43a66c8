//! Appends under the conditions in which gathering them into batches could do harm, and over a longer time.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use resp_load::Load;

use super::appends::Appends;
use super::table::{ms, rate, ratio};
use super::{Measured, Plan, Side, Table};
use crate::machine::slow::slow_down;
use crate::wait;
use crate::workers::Workers;

/// Appends a second of the load that doesn't wait for replies: a small part of what a cluster can take.
const FIXED_RATE: f64 = 5_000.0;

/// The long load lasts this many times as long as the others.
const LONG: u32 = 12;

#[derive(Clone, Copy)]
enum Condition {
    FixedRate,
    Leaving,
    SlowFollower,
    BusyMachine,
}

const CONDITIONS: [(Condition, &str); 4] = [
    (Condition::FixedRate, "5,000 a second, whatever the replies"),
    (Condition::Leaving, "the clients leave one by one"),
    (Condition::SlowFollower, "a follower is stopped for 80 of each 100 ms"),
    (Condition::BusyMachine, "another process keeps a core busy"),
];

fn appends(plan: &Plan<'_>) -> Appends {
    Appends {
        connections: plan.connections,
        pipeline: 1,
        payload_bytes: 100,
        streams: plan.streams,
        id_and_options: "*",
    }
}

fn measure(plan: &Plan<'_>, side: &Side, condition: Condition) -> anyhow::Result<Measured> {
    let appends = appends(plan);
    let mut side = side.clone();
    let mut load = appends.load(&side, plan.limit);
    let _disturbance = match condition {
        Condition::FixedRate => {
            load = Load { rate: Some(FIXED_RATE), pipeline: 1000, ..load };
            None
        }
        Condition::Leaving => {
            load.whole = true;
            None
        }
        Condition::SlowFollower => {
            let follower = side.pids.iter().rposition(|pid| Some(*pid) != side.pid);
            let follower = follower.context("there is no follower")?;
            // Clients avoid it. Redis's replicas have none anyway.
            side.addresses.retain(|address| Some(address) != load.addresses.get(follower));
            load.addresses.clone_from(&side.addresses);
            Some(slow_down(side.pids[follower])?)
        }
        Condition::BusyMachine => {
            Some(Workers::spawn([|stop: &AtomicBool| while !stop.load(Ordering::Relaxed) {}]))
        }
    };
    let begin = wait::now() + load.warmup;
    let stays_for =
        |connection| plan.limit.mul_f64((connection + 1) as f64 / plan.connections as f64);
    let all_stay = !matches!(condition, Condition::Leaving);
    let goes_on = |connection| all_stay || wait::now() < begin + stays_for(connection);
    Ok(appends.measure(&side, &load, goes_on)?.0)
}

/// Measures each condition.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn run(plan: &Plan<'_>) -> anyhow::Result<Table> {
    let title =
        format!("Appends on {} connections, medians of {} rounds", plan.connections, plan.rounds);
    let columns = ["condition", "system", "appends/s", "p50 ms", "p99 ms", "CPU us", "ratio"];
    let mut table = Table::new(title, &columns);
    for (condition, name) in CONDITIONS {
        plan.compare(&mut table, name, &[name], |side| measure(plan, side, condition).map(Some))?;
    }
    Ok(table)
}

/// Compares the end of a long load with its beginning. Redis shows how much the machine itself varies.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn steady(plan: &Plan<'_>) -> anyhow::Result<Table> {
    let appends = appends(plan);
    let long = plan.limit * LONG;
    let part = plan.limit.as_secs() as usize;
    let all = long.as_secs() as usize;
    let title = format!("Appends a second in the first and the last {part} of {all} s");
    let mut table = Table::new(title, &["system", "first", "last", "ratio", "all", "p99 ms"]);
    for side in plan.sides {
        plan.settle();
        let (measured, report) = appends.measure(side, &appends.load(side, long), |_| true)?;
        let mean = |from: usize| {
            Some(report.each_second.iter().skip(from).take(part).sum::<u64>() as f64 / part as f64)
        };
        let first = mean(0);
        let last = mean(all - part);
        table.rows.push(vec![
            side.name.to_owned(),
            rate(first),
            rate(last),
            ratio(last, first),
            rate(Some(measured.per_second)),
            ms(measured.p99_ms),
        ]);
    }
    Ok(table)
}
