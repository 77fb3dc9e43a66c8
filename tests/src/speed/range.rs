//! Ranges of 100 entries from a large stream.

use std::rc::Rc;

use resp::Value;
use resp_load::{Connection, Step, Turn};

use super::{Measured, Plan, Requests, Side, Table, events, prepare};
use crate::grpc::block_on;

const STREAM: &str = "weir-range";
const ENTRIES: usize = 10_000;
const COUNT: usize = 100;
/// Distance between the ranges of two turns, so that the whole stream is read, and not in order.
const STRIDE: usize = 3_571;

fn has_100(reply: &Value) -> bool {
    reply.as_items().is_some_and(|items| items.len() == COUNT)
}

/// The first entry of a turn's range.
fn first(connection: usize, turn: usize) -> usize {
    1 + (connection * 997 + turn * STRIDE) % (ENTRIES - COUNT)
}

fn request(command: &str, connection: usize, turn: usize) -> String {
    let first = first(connection, turn);
    match command {
        "XRANGE" => format!("XRANGE {STREAM} {first}-0 + COUNT {COUNT}"),
        "XREVRANGE" => format!("XREVRANGE {STREAM} {}-0 - COUNT {COUNT}", first + COUNT),
        _ => format!("XREAD COUNT {COUNT} STREAMS {STREAM} {first}-0"),
    }
}

pub(super) fn measure(
    plan: &Plan<'_>,
    side: &Side,
    command: &str,
    connections: usize,
) -> anyhow::Result<Option<Measured>> {
    let check = if command == "XREAD" { |reply: &Value| !reply.is_null() } else { has_100 };
    let turn = |connection, turn| -> Option<Turn> {
        Some(Rc::new([Step::default().request(&request(command, connection, turn), check)]))
    };
    let load = side.load(connections, plan.limit);
    // Otherwise the load's one thread would be the limit for every side.
    let open = async |index| load.open(index).await.map(Connection::shallow);
    Ok(Some(Measured::of_load(side, || block_on(load.run_over(open, &turn)))?.0))
}

/// Runs `work` while the sides have the stream.
pub(super) fn with_stream<T>(
    sides: &[Side],
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let payload = events::one(100);
    let delete = || [format!("DEL {STREAM}")];
    for side in sides {
        let entries = (1..=ENTRIES).map(|id| format!("XADD {STREAM} {id}-0 data {payload}"));
        prepare(side, 0, delete().into_iter().chain(entries))?;
    }
    let done = work()?;
    sides.iter().try_for_each(|side| prepare(side, 0, delete()))?;
    Ok(done)
}

/// Measures ranges over one connection and over many.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn run(plan: &Plan<'_>) -> anyhow::Result<Table> {
    with_stream(plan.sides, || compare(plan))
}

fn compare(plan: &Plan<'_>) -> anyhow::Result<Table> {
    let title = format!(
        "{COUNT} entries of 100 B of a stream of {ENTRIES}: answers a second, medians of {} rounds",
        plan.rounds
    );
    let columns =
        ["command", "connections", "system", "answers/s", "p50 ms", "p99 ms", "CPU us", "ratio"];
    let mut table = Table::new(title, &columns);
    for command in ["XRANGE", "XREVRANGE", "XREAD"] {
        for connections in [1, plan.connections] {
            let what = format!("{command} of {COUNT}, {connections} connections");
            let names = [command, &connections.to_string()];
            plan.compare(&mut table, &what, &names, |side| {
                measure(plan, side, command, connections)
            })?;
        }
    }
    Ok(table)
}
