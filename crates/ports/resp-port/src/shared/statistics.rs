//! Calls and durations of each command, and the number of each error, for INFO and LATENCY. Memory
//! doesn't grow with traffic.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dialect::spec::Spec;
use parking_lot::Mutex;
use streams::collection::Value;
use streams::error::Refusal;
use streams::reply::{Entry, Reply};

/// Buckets of a histogram. Bucket n holds calls of up to 2^n us; the last also holds longer ones.
const BUCKETS_COUNT: usize = 32;

/// Error codes that are counted separately; Weir has fewer.
const CODES_MAX: usize = 128;

/// The counters of one command.
#[derive(Debug, Default)]
pub(crate) struct CommandCounters {
    calls: AtomicU64,
    us: AtomicU64,
    rejected: AtomicU64,
    failed: AtomicU64,
    buckets: [AtomicU64; BUCKETS_COUNT],
}

/// The values of a command's counters at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommandStats {
    pub(crate) calls: u64,
    pub(crate) us: u64,
    /// Refused before execution: a wrong number of arguments, or no authentication.
    pub(crate) rejected: u64,
    pub(crate) failed: u64,
    buckets: [u64; BUCKETS_COUNT],
}

impl CommandCounters {
    pub(crate) fn record(&self, count: u64, failed_count: u64, took: Duration) {
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.calls.fetch_add(count, Ordering::Relaxed);
        self.us.fetch_add(us.saturating_mul(count), Ordering::Relaxed);
        self.failed.fetch_add(failed_count, Ordering::Relaxed);
        // The smallest n with us <= 2^n.
        let bucket = (u64::BITS - us.saturating_sub(1).leading_zeros()) as usize;
        self.buckets[bucket.min(BUCKETS_COUNT - 1)].fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn record_rejected(&self) {
        self.rejected.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> CommandStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        CommandStats {
            calls: read(&self.calls),
            us: read(&self.us),
            rejected: read(&self.rejected),
            failed: read(&self.failed),
            buckets: self.buckets.each_ref().map(read),
        }
    }

    fn reset(&self) {
        [&self.calls, &self.us, &self.rejected, &self.failed]
            .into_iter()
            .chain(&self.buckets)
            .for_each(|counter| counter.store(0, Ordering::Relaxed));
    }
}

impl CommandStats {
    /// Cumulative histogram: upper bounds in microseconds, each with the number of calls up to it.
    /// Bounds that add no call are left out.
    pub(crate) fn histogram(&self) -> Vec<(u64, u64)> {
        let mut sum = 0;
        let mut steps = Vec::new();
        for (at, count) in self.buckets.iter().enumerate().filter(|(_, count)| **count > 0) {
            sum += count;
            steps.push((1 << at, sum));
        }
        steps
    }

    /// The duration in microseconds that `per_mille` of 1,000 calls did not exceed, rounded up to a
    /// bucket's bound.
    pub(crate) fn percentile(&self, per_mille: u64) -> u64 {
        let steps = self.histogram();
        let all = steps.last().map_or(0, |(_, sum)| *sum);
        let wanted = (all * per_mille).div_ceil(1000);
        steps.iter().find(|(_, sum)| *sum >= wanted).map_or(0, |(us, _)| *us)
    }
}

/// The statistics of one node.
#[derive(Debug)]
pub(crate) struct Statistics {
    /// By the address of the command's `Spec`.
    commands: BTreeMap<usize, (&'static Spec, CommandCounters)>,
    errors: Mutex<BTreeMap<String, u64>>,
}

impl Statistics {
    pub(crate) fn new(specs: impl Iterator<Item = &'static Spec>) -> Self {
        let counters = |spec| (address(spec), (spec, CommandCounters::default()));
        Self { commands: specs.map(counters).collect(), errors: Mutex::default() }
    }

    /// The counters of a command; `None` if it wasn't given to [`Statistics::new`].
    pub(crate) fn of(&self, spec: &'static Spec) -> Option<&CommandCounters> {
        self.commands.get(&address(spec)).map(|(_, counters)| counters)
    }

    /// The commands that were called or rejected at least once, by name.
    pub(crate) fn commands(&self) -> BTreeMap<String, CommandStats> {
        let all = self.commands.values().map(|(spec, counters)| (spec, counters.stats()));
        let used = all.filter(|(_, stats)| stats.calls > 0 || stats.rejected > 0);
        used.map(|(spec, stats)| (spec.path(), stats)).collect()
    }

    /// Counts an error reply by its code, which is its first word.
    pub(crate) fn record_error(&self, text: &str) {
        let code = text.split(' ').next().unwrap_or_default();
        let mut errors = self.errors.lock();
        if errors.contains_key(code) || errors.len() < CODES_MAX {
            *errors.entry(code.to_owned()).or_default() += 1;
        }
    }

    /// The number of error replies by code.
    pub(crate) fn errors(&self) -> BTreeMap<String, u64> {
        self.errors.lock().clone()
    }

    pub(crate) fn reset(&self) {
        self.commands.values().for_each(|(_, counters)| counters.reset());
        self.errors.lock().clear();
    }
}

/// Counts a read's hits and misses: the keys that exist according to its reply, and those that don't. A
/// reply without entries counts as neither: the stream may exist and be empty.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn lookups(name: &str, keys_count: usize, reply: &Reply<Entry>) -> (usize, usize) {
    let found = |found: usize| (found.min(keys_count), 0);
    let one = |exists: bool| (usize::from(exists), usize::from(!exists));
    if keys_count == 0 {
        return (0, 0);
    }
    match reply {
        Reply::Count(count) if matches!(name, "EXISTS" | "TOUCH") => {
            let hits = usize::try_from(*count).unwrap_or(usize::MAX).min(keys_count);
            (hits, keys_count - hits)
        }
        Reply::Type(found) => one(found.is_some()),
        Reply::Strings(values) => {
            let hits = values.iter().flatten().count();
            (hits, values.len() - hits)
        }
        // TTL, PTTL, EXPIRETIME and PEXPIRETIME.
        Reply::Signed(number) => one(*number != -2),
        Reply::NoKey | Reply::Refused(Refusal::NoKey) => one(false),
        Reply::Count(count) => found(usize::from(*count > 0)),
        Reply::Listing(listing) => found(
            listing.values.iter().any(|it| !matches!(it, Value::Nil | Value::Count(0))).into(),
        ),
        Reply::Entries(entries) | Reply::LongRange { entries, .. } => {
            found(usize::from(!entries.is_empty()))
        }
        Reply::Streams(streams) => {
            found(streams.iter().filter(|(_, entries)| !entries.is_empty()).count())
        }
        Reply::Stream(_)
        | Reply::StreamFull(_)
        | Reply::Groups(_)
        | Reply::Consumers(_)
        | Reply::PendingSummary(_)
        | Reply::Pending(_)
        | Reply::Text(_) => one(true),
        Reply::Ok
        | Reply::Nil
        | Reply::Added(_)
        | Reply::Deleted(_)
        | Reply::Ids(_)
        | Reply::Deliveries(_)
        | Reply::AutoClaimed { .. }
        | Reply::Policy(_)
        | Reply::Fetched { .. }
        | Reply::Settled(_)
        | Reply::Redriven(_)
        | Reply::StreamPage(_)
        | Reply::GroupPage(_)
        | Reply::PendingPage(_)
        | Reply::Holds(_)
        | Reply::Jobs(_)
        | Reply::Job(_)
        | Reply::Erased(_)
        | Reply::Whereabouts(_)
        | Reply::Forecast(_)
        | Reply::Crons(_)
        | Reply::Reasons(_)
        | Reply::KeysAhead(_)
        | Reply::Script(_)
        | Reply::Publishing { .. }
        | Reply::Scheduled(_)
        | Reply::Watched(_)
        | Reply::Transaction(_)
        | Reply::Resolved(_)
        | Reply::Keys(_)
        | Reply::Scanned { .. }
        | Reply::Refused(_) => (0, 0),
    }
}

fn address(spec: &'static Spec) -> usize {
    std::ptr::from_ref(spec).addr()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_in_the_smallest_bucket_that_holds_them() {
        let counters = CommandCounters::default();
        for us in [0, 1, 2, 3, 4, 5, 1000, 1024, 1025] {
            counters.record(1, u64::from(us == 3), Duration::from_micros(us));
        }
        counters.record(1, 0, Duration::MAX);
        let stats = counters.stats();
        assert_eq!((stats.calls, stats.failed), (10, 1));
        let expected = vec![(1, 2), (2, 3), (4, 5), (8, 6), (1024, 8), (2048, 9), (1 << 31, 10)];
        assert_eq!(stats.histogram(), expected);
        assert_eq!((stats.percentile(500), stats.percentile(900)), (4, 2048));
        counters.reset();
        assert_eq!(counters.stats(), CommandStats::default());
        assert_eq!(counters.stats().percentile(990), 0);
    }

    #[test]
    fn errors_are_counted_by_their_first_word() {
        let statistics = Statistics::new(std::iter::empty());
        for text in ["ERR syntax error", "NOGROUP No such key", "ERR other"] {
            statistics.record_error(text);
        }
        let expected = BTreeMap::from([("ERR".to_owned(), 2), ("NOGROUP".to_owned(), 1)]);
        assert_eq!(statistics.errors(), expected);
        (0..10_000).for_each(|code| statistics.record_error(&format!("CODE{code} x")));
        assert_eq!(statistics.errors().len(), CODES_MAX);
    }
}
