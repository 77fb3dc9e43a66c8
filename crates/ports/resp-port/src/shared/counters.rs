//! Counters of a node's RESP ports, for INFO and for the node's metrics.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;

/// Counters since the ports were opened, or since CONFIG RESETSTAT.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) connections: Counter,
    pub(crate) connections_refused: Counter,
    pub(crate) commands: Counter,
    pub(crate) errors: Counter,
    pub(crate) input_bytes: Counter,
    pub(crate) output_bytes: Counter,
    pub(crate) output_closed: Counter,
    pub(crate) accept_failed: Counter,
    pub(crate) logins_failed: Counter,
    pub(crate) http: Counter,
    /// The number of requests with an unknown Sentinel master name, which reveal a misconfigured client. The
    /// count limits how often they are logged.
    pub(crate) unknown_masters: Counter,
    pub(crate) other_databases: Counter,
    pub(crate) glide_probes: Counter,
    /// How often this node knew no master, and gave a Sentinel client another node as a guess.
    pub(crate) guessed_masters: AtomicUsize,
    pub(crate) withheld_errors: Counter,
    /// Changes by requests since the last SAVE, which Redis calls `rdb_changes_since_last_save`.
    pub(crate) changes: Counter,
    /// Keys that reads found, and that they did not find.
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
    /// Commands a second.
    pub(crate) command_rate: Rate,
    pub(crate) input_rate: Rate,
    pub(crate) output_rate: Rate,
}

impl Counters {
    /// The current values. `clients` is the number of open connections.
    pub(crate) fn stats(&self, clients: usize) -> Stats {
        Stats {
            clients,
            connections: self.connections.get(),
            connections_refused: self.connections_refused.get(),
            commands: self.commands.get(),
            errors: self.errors.get(),
            output_closed: self.output_closed.get(),
            accept_failed: self.accept_failed.get(),
        }
    }

    /// CONFIG RESETSTAT: sets to zero the counters that Redis resets.
    pub(crate) fn reset(&self) {
        [
            &self.connections,
            &self.connections_refused,
            &self.commands,
            &self.errors,
            &self.input_bytes,
            &self.output_bytes,
            &self.output_closed,
            &self.hits,
            &self.misses,
        ]
        .iter()
        .for_each(|counter| counter.reset());
    }
}

/// The growth of a counter per second, measured between two calls of [`Rate::update`].
#[derive(Debug, Default)]
pub(crate) struct Rate(Mutex<Measurement>);

#[derive(Clone, Copy, Debug, Default)]
struct Measurement {
    at_ms: u64,
    value: u64,
    per_second: u64,
}

impl Rate {
    /// Takes the counter's current value. Returns the growth per second up to the last measurement;
    /// there is at most one measurement a second.
    pub(crate) fn update(&self, value: u64, now_ms: u64) -> u64 {
        let mut last = self.0.lock();
        let passed_ms = now_ms.saturating_sub(last.at_ms);
        if passed_ms >= 1000 {
            let per_second = value.saturating_sub(last.value) * 1000 / passed_ms;
            *last = Measurement { at_ms: now_ms, value, per_second };
        }
        last.per_second
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, by: usize) {
        self.0.fetch_add(by as u64, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    /// Adds one, and returns whether to log it: the 1st, 2nd, 4th, 8th and so on, so that clients
    /// can't fill the log.
    pub(crate) fn add_and_should_log(&self) -> bool {
        (self.0.fetch_add(1, Ordering::Relaxed) + 1).is_power_of_two()
    }
}

/// The state of a node's RESP ports at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub clients: usize,
    pub connections: u64,
    pub connections_refused: u64,
    pub commands: u64,
    pub errors: u64,
    /// Connections that were closed because their client did not read its output.
    pub output_closed: u64,
    /// Connections that could not be accepted for lack of descriptors or memory.
    pub accept_failed: u64,
}
