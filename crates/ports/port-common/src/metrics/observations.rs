//! The functions that record events for the metrics, one for each event, and the values they change. An
//! observation takes a few nanoseconds and allocates nothing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base::{Clock, ShardId, SystemClock};
use parking_lot::{Mutex, const_mutex};
use shard_api::{Observer, Outcome};
use streams::command::{Command, SettlementCommand};
use streams::reply::Reply;

use super::refusals::observe_outcome;
use super::subjects::Port;

/// The upper bounds of the latency buckets, in seconds: from a sync of a fast disk to the request
/// timeout.
pub const LATENCY_BOUNDS: [f64; 16] = [
    0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0,
];

pub(super) static APPENDS: AtomicU64 = AtomicU64::new(0);
pub(super) static ATOMIC_APPENDS: AtomicU64 = AtomicU64::new(0);
pub(super) static DELIVERIES_EXTENDED: AtomicU64 = AtomicU64::new(0);
pub(super) static SCRIPTS: AtomicU64 = AtomicU64::new(0);
pub(super) static APPEND_LATENCY: Histogram = Histogram::new();
pub(super) static JOURNAL_SYNCS: Histogram = Histogram::new();
pub(super) static LOG_LINES_DROPPED: AtomicU64 = AtomicU64::new(0);
pub(super) static CONNECTIONS: AtomicU64 = AtomicU64::new(0);
pub(super) static CONNECTIONS_ACCEPTED: AtomicU64 = AtomicU64::new(0);
/// When the node was started, in seconds since 1970.
pub static STARTED_AT: AtomicU64 = AtomicU64::new(0);
/// When the certificate expires, in seconds since 1970; 0 without certificates.
pub static CERTIFICATE_EXPIRY: AtomicU64 = AtomicU64::new(0);

/// The counts of requests, indexed by [`Port`].
pub(super) static REQUESTS: [AtomicU64; Port::ALL.len()] = [const { AtomicU64::new(0) }; _];
pub(super) static REQUEST_LATENCY: [Histogram; Port::ALL.len()] = [const { Histogram::new() }; _];

/// When this node has last sent each shard to a backup, in seconds since 1970.
pub(super) static BACKUPS: Mutex<BTreeMap<ShardId, u64>> = const_mutex(BTreeMap::new());

/// Durations, counted by upper bound, and their sum.
#[derive(Debug)]
pub(super) struct Histogram {
    /// One count for each of `LATENCY_BOUNDS`, plus a last count for durations above the highest bound.
    counts: [AtomicU64; LATENCY_BOUNDS.len() + 1],
    sum_ns: AtomicU64,
}

impl Histogram {
    pub(super) const fn new() -> Self {
        Self {
            counts: [const { AtomicU64::new(0) }; LATENCY_BOUNDS.len() + 1],
            sum_ns: AtomicU64::new(0),
        }
    }

    pub(super) fn observe(&self, elapsed: Duration) {
        self.observe_each(1, elapsed);
    }

    fn observe_each(&self, count: u64, elapsed: Duration) {
        let seconds = elapsed.as_secs_f64();
        let bucket = LATENCY_BOUNDS.partition_point(|bound| *bound < seconds);
        self.counts[bucket].fetch_add(count, Ordering::Relaxed);
        let ns = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
        self.sum_ns.fetch_add(ns.saturating_mul(count), Ordering::Relaxed);
    }

    /// The count of each bucket, and the sum in seconds.
    pub(super) fn read(&self) -> ([u64; LATENCY_BOUNDS.len() + 1], f64) {
        let counts = self.counts.each_ref().map(|count| count.load(Ordering::Relaxed));
        (counts, Duration::from_nanos(self.sum_ns.load(Ordering::Relaxed)).as_secs_f64())
    }
}

/// Counts the outcome of a command once it is known.
pub(super) fn observer_of(command: &Command) -> Observer {
    match command {
        Command::AddAll(_) | Command::AddMulti(_) => atomic_append_done,
        Command::AddEach(_) => appends_done,
        Command::Settlement(SettlementCommand::Extend { .. }) => extension_done,
        Command::Script(_) => script_done,
        _ => write_done,
    }
}

fn atomic_append_done(elapsed: Duration, count: u64, outcome: &Outcome) {
    if let Ok(Reply::Ids(ids)) = outcome {
        ATOMIC_APPENDS.fetch_add(1, Ordering::Relaxed);
        APPENDS.fetch_add(ids.len() as u64, Ordering::Relaxed);
        APPEND_LATENCY.observe(elapsed);
    }
    write_done(elapsed, count, outcome);
}

fn appends_done(elapsed: Duration, count: u64, outcome: &Outcome) {
    if let Ok(reply) = outcome {
        let added = (0..count as usize)
            .filter(|at| matches!(reply.of_append(*at), Reply::Added(_)))
            .count() as u64;
        APPENDS.fetch_add(added, Ordering::Relaxed);
        APPEND_LATENCY.observe_each(added, elapsed);
    }
    write_done(elapsed, count, outcome);
}

fn extension_done(elapsed: Duration, count: u64, outcome: &Outcome) {
    if let Ok(Reply::Ids(ids)) = outcome {
        DELIVERIES_EXTENDED.fetch_add(ids.len() as u64, Ordering::Relaxed);
    }
    write_done(elapsed, count, outcome);
}

fn script_done(elapsed: Duration, count: u64, outcome: &Outcome) {
    if outcome.is_ok() {
        SCRIPTS.fetch_add(1, Ordering::Relaxed);
    }
    write_done(elapsed, count, outcome);
}

fn write_done(elapsed: Duration, count: u64, outcome: &Outcome) {
    if let Ok(Reply::Added(_)) = outcome {
        APPENDS.fetch_add(1, Ordering::Relaxed);
        APPEND_LATENCY.observe(elapsed);
    }
    observe_outcome(count, outcome);
}

/// Counts an answered request, and records its latency. `elapsed` is `None` for a request that may wait
/// for entries.
pub fn observe_request(port: Port, elapsed: Option<Duration>) {
    observe_requests(port, 1, elapsed);
}

/// As [`observe_request`], for requests that were answered together.
pub fn observe_requests(port: Port, count: u64, elapsed: Option<Duration>) {
    REQUESTS[port as usize].fetch_add(count, Ordering::Relaxed);
    if let Some(elapsed) = elapsed {
        REQUEST_LATENCY[port as usize].observe_each(count, elapsed);
    }
}

/// A backup has received a whole shard from this node.
pub fn observe_backup(shard: ShardId) {
    BACKUPS.lock().insert(shard, SystemClock.wall_ms() / 1000);
}

pub(super) fn observe_journal_sync(elapsed: Duration) {
    JOURNAL_SYNCS.observe(elapsed);
}

/// A client's connection was accepted.
pub fn observe_connection_opened() {
    CONNECTIONS.fetch_add(1, Ordering::Relaxed);
    CONNECTIONS_ACCEPTED.fetch_add(1, Ordering::Relaxed);
}

/// A client's connection was closed.
pub fn observe_connection_closed() {
    CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
}

/// Counts a line that the log had no room for.
pub fn observe_dropped_log_line() {
    LOG_LINES_DROPPED.fetch_add(1, Ordering::Relaxed);
}
