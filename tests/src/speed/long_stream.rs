//! A long stream beside one with a hundredth of its entries, each on a cluster of its own.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use resp::Value;
use resp_load::{Load, Step, Turn};

use super::commands::{is_positive, is_text};
use super::table::{ms, ratio};
use super::{Measured, Plan, Requests, Side, Table, measure, tell};
use crate::cluster::{Cluster, Options};
use crate::figures::median;

const STREAM: &str = "weir-long";
/// Entries are small, so that three copies of a hundred million fit on a common disk.
const FIELDS: &str = "d 0123456789abcdef";
/// How many times longer the long stream is.
const FACTOR: usize = 100;
/// The ranges of successive turns are this many entries apart, modulo the length.
const STRIDE: usize = 61_803_403;
/// Progress is shown after this many entries.
const FILL_STEP: usize = 5_000_000;
const FILL_PIPELINE: usize = 2_000;
const FILL_TIMEOUT: Duration = Duration::from_secs(600);
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);

fn turn(words: &str, check: fn(&Value) -> bool) -> Turn {
    Rc::new([Step::default().request(words, check)])
}

fn append() -> Turn {
    turn(&format!("XADD {STREAM} 1-* {FIELDS}"), is_text)
}

/// A cluster whose stream has the ids from `1-0` on.
fn filled(name: &'static str, entries: usize) -> Result<(Cluster, Side)> {
    // The smallest memory: its cache holds about a million of these entries.
    let extra = "[limits]\nmemory = \"64MiB\"\n".to_owned();
    let cluster = Cluster::start(&Options { extra, ..Options::default() })?;
    let side = Side { name, ..Side::weir(&cluster) };
    let addresses = vec![side.leader.clone()];
    let append = append();
    let load =
        Load { addresses, pipeline: FILL_PIPELINE, whole: true, ..side.load(1, FILL_TIMEOUT) };
    for done in (0..entries).step_by(FILL_STEP) {
        tell(&format!("filling the {name} stream: {done} of {entries}"));
        let count = FILL_STEP.min(entries - done);
        measure(&side, &load, &|_, at| (at < count).then(|| Rc::clone(&append)))?;
    }
    Ok((cluster, side))
}

fn ranges(plan: &Plan<'_>, side: &Side, entries: usize) -> Result<Measured> {
    let has_10 = |reply: &Value| reply.as_items().is_some_and(|items| items.len() == 10);
    let turns = std::cell::Cell::new(0);
    measure(side, &side.load(plan.connections, plan.limit), &|_, _| {
        let first = turns.replace(turns.get() + 1) * STRIDE % (entries - 10);
        Some(turn(&format!("XRANGE {STREAM} 1-{first} + COUNT 10"), has_10))
    })
}

/// Each trim removes one block. All rounds together remove at most half of `entries`.
fn trims(plan: &Plan<'_>, side: &Side, entries: usize) -> Result<Measured> {
    let count = (entries / 200 / plan.rounds).max(1);
    let trim = turn(&format!("XTRIM {STREAM} MAXLEN ~ 0 LIMIT 100"), is_positive);
    let load = Load { whole: true, ..side.load(1, plan.limit) };
    measure(side, &load, &|_, at| (at < count).then(|| Rc::clone(&trim)))
}

/// The milliseconds from the start of a node until the cluster is ready.
fn restart(cluster: &mut Cluster) -> Result<f64> {
    let follower = (cluster.leader_of_most().unwrap_or(0) + 1) % cluster.nodes.len();
    Ok(cluster.time_restart(follower, RESTART_TIMEOUT)?.as_secs_f64() * 1e3)
}

/// Measures ranges, appends, trims and restarts with `entries` entries, and with a hundredth.
///
/// # Errors
/// A cluster failed, or a reply was unexpected.
pub fn run(plan: &Plan<'_>, entries: usize) -> Result<Table> {
    let few = entries / FACTOR;
    ensure!(few >= 1000, "--entries must be at least {}", 1000 * FACTOR);
    let (short, short_side) = filled("short", few)?;
    let (long, long_side) = filled("long", entries)?;
    let plan = Plan { sides: &[short_side, long_side], ..*plan };
    let title =
        format!("Streams of {few} and {entries} entries, medians of {} rounds", plan.rounds);
    let columns = ["what", "stream", "per second", "p50 ms", "p99 ms", "CPU us", "ratio"];
    let mut table = Table::new(title, &columns);
    let mut compare = |what, measure: &dyn Fn(&Side) -> Result<Measured>| {
        plan.compare(&mut table, what, &[what], |side| measure(side).map(Some))
    };
    let length = |side: &Side| if side.name == "short" { few } else { entries };
    compare("range of 10", &|side| ranges(&plan, side, length(side)))?;
    let append = append();
    compare("append", &|side| {
        measure(side, &side.load(plan.connections, plan.limit), &|_, _| Some(Rc::clone(&append)))
    })?;
    compare("trim a block", &|side| trims(&plan, side, few))?;
    let mut clusters = [short, long];
    // The store reads all that was written since it was last opened, so the first restart differs.
    for (what, rounds) in [("first restart", 1), ("later restart", plan.rounds)] {
        let mut base = None;
        for (side, cluster) in plan.sides.iter().zip(&mut clusters) {
            let took = median((0..rounds).map(|_| restart(cluster)).collect::<Result<Vec<_>>>()?);
            let against = base.map(|base| ratio(Some(base), took)).unwrap_or_default();
            let row = [what, side.name, "", &ms(took.unwrap_or_default()), "", "", &against];
            table.rows.push(row.map(str::to_owned).into());
            base = took;
        }
    }
    clusters.iter_mut().try_for_each(Cluster::stop)?;
    Ok(table)
}
