//! Appends of the overload test: at a fixed rate, independent of the replies, or as fast as replies arrive. Half of them go to
//! one stream.

use std::rc::Rc;
use std::time::Duration;

use resp::Value;
use resp_load::{Load, Report, Slowest, Step, Turn};

/// Pending requests per connection.
pub(super) const PENDING_MAX: usize = 1_000;
/// Pending requests per connection of a load without a fixed rate.
const UNPACED: usize = 16;
/// Pending bytes per connection.
const PENDING_BYTES: usize = 4 << 20;
/// Streams beside the one that all connections write to.
const STREAMS: usize = 15;
/// Entries that trimming keeps, so that the disk doesn't fill.
const KEPT: &str = "200000";
const SAMPLES_MAX: usize = 5;
/// First word of a refusal for lack of memory.
const BUSY: &str = "BUSY";

/// Runs a load of appends, and waits for pending replies at its end. `rate` is the number of appends per second of all
/// connections; without it, each connection sends as fast as it gets replies.
pub(super) async fn flood(
    addresses: &[String],
    connections: usize,
    rate: Option<f64>,
    duration: Duration,
    entry_bytes: usize,
) -> Report {
    let pending = (PENDING_BYTES / entry_bytes).clamp(1, PENDING_MAX);
    let addresses = addresses.to_vec();
    let pipeline = rate.map_or(UNPACED, |_| pending);
    let load = Load { addresses, connections, pipeline, rate, duration, ..Load::default() };
    let turns: Vec<_> = (0..connections).map(|index| turns(index, entry_bytes)).collect();
    load.run(&|index, turn| Some(Rc::clone(&turns[index][(index + turn) % 2]))).await
}

/// The appends of a connection, sent in turn: to the stream that all connections write to, and to another one.
fn turns(index: usize, entry_bytes: usize) -> [Turn; 2] {
    let value = "x".repeat(entry_bytes);
    let own = format!("over:{}", index % STREAMS);
    let (keys, kept) =
        if entry_bytes > 1_000 { (["huge"; 2], "100") } else { (["hot", &own], KEPT) };
    keys.map(|key| {
        let append = ["XADD", key, "MAXLEN", "~", kept, "*", "v", &value];
        let check = |reply: &Value| match reply.as_error() {
            None => Ok(()),
            Some(error) if error.starts_with(BUSY) => Err(BUSY.to_owned()),
            Some(error) => Err(error.to_owned()),
        };
        Rc::new([Step::default().ask(&append, check)]) as Turn
    })
}

/// The run with the median p99 of three, since a shared disk may be slow for a moment, with the replies and errors of all.
pub(super) fn median(mut all: [Report; 3]) -> Report {
    all.sort_by(|one, other| one.percentile_ms(0.99).total_cmp(&other.percentile_ms(0.99)));
    let [first, mut middle, last] = all;
    for report in [first, last] {
        middle.ended += report.ended;
        for (text, count) in report.errors {
            *middle.errors.entry(text).or_default() += count;
        }
    }
    middle
}

/// Number of appends that were refused with -BUSY.
pub(super) fn busy(report: &Report) -> u64 {
    report.errors.get(BUSY).copied().unwrap_or(0)
}

/// Some of the other refusals and broken connections.
pub(super) fn samples(report: &Report) -> impl Iterator<Item = String> {
    let others = report.errors.iter().filter(|(text, _)| *text != BUSY);
    others.take(SAMPLES_MAX).map(|(text, count)| format!("{count} x {text:.80}"))
}

/// Describes the slowest append that succeeded and the slowest refusal: its time, when it was sent, and how many requests
/// were pending before it.
pub(super) fn slowest_texts(report: &Report) -> [(&str, String); 2] {
    let text = |Slowest { latency, at, behind }: Slowest| {
        format!("{:.2} s, asked at {} s behind {behind}", latency.as_secs_f64(), at.as_secs())
    };
    let [done, refused] = report.slowest;
    [("done", text(done)), ("refused", text(refused))]
}
