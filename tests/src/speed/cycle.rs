//! The cycle of a queue: XADD, XREADGROUP COUNT 10, XACK, one step after the other.

use resp_load::Step;

use super::commands::{gives_some, is_positive, is_text, remove};
use super::measured::single;
use super::{Measured, Plan, Requests, Side, Table, events, prepare};
use crate::speed;

const PAYLOAD_BYTES: usize = 100;
/// Connections, and entries per step.
const CASES: [(bool, usize); 3] = [(false, 1), (true, 1), (true, 10)];

fn stream_of(connection: usize) -> String {
    format!("weir-cycle:{connection}")
}

/// The steps of one cycle of `entries` entries.
fn steps(side: &Side, connection: usize, turn: usize, entries: usize) -> Vec<Step> {
    let stream = stream_of(connection);
    let payload = events::one(PAYLOAD_BYTES);
    let ids: Vec<String> =
        (0..entries).map(|at| format!("{}-0", turn * entries + at + 1)).collect();
    let add = |step: Step, id: &String| {
        step.request(&format!("XADD {stream} {id} data {payload}"), is_text)
    };
    let read = format!("XREADGROUP GROUP g c COUNT 10 STREAMS {stream} >");
    let ack = format!("XACK {stream} g {}", ids.join(" "));
    vec![
        ids.iter().fold(Step::default(), add).replicated(side),
        single(side, &read, gives_some),
        single(side, &ack, is_positive),
    ]
}

pub(super) fn measure(
    plan: &Plan<'_>,
    side: &Side,
    connections: usize,
    entries: usize,
) -> anyhow::Result<Option<Measured>> {
    for connection in 0..connections {
        let stream = stream_of(connection);
        let lines = [format!("DEL {stream}"), format!("XGROUP CREATE {stream} g 0 MKSTREAM")];
        prepare(side, connection, lines)?;
    }
    let turn = |connection, turn| Some(steps(side, connection, turn, entries).into());
    let measured = speed::measure(side, &side.load(connections, plan.limit), &turn)?;
    remove(side, connections, stream_of)?;
    Ok(Some(measured.per_entry(entries)))
}

/// Measures whole cycles.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn run(plan: &Plan<'_>) -> anyhow::Result<Table> {
    let title = format!(
        "Full cycle XADD, XREADGROUP COUNT 10, XACK: entries a second, {PAYLOAD_BYTES} B, medians of {} rounds",
        plan.rounds
    );
    let columns = [
        "connections x entries",
        "system",
        "entries/s",
        "cycle p50 ms",
        "p99 ms",
        "CPU us",
        "ratio",
    ];
    let mut table = Table::new(title, &columns);
    for (many, entries) in CASES {
        let connections = if many { plan.connections } else { 1 };
        let name = format!("{connections} x {entries}");
        plan.compare(&mut table, &format!("cycle {name}"), &[&name], |side| {
            measure(plan, side, connections, entries)
        })?;
    }
    Ok(table)
}
