//! The results of a benchmark run: counts, errors and latencies.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;

/// The longest latency that is recorded exactly, in microseconds.
const LATENCY_US_MAX: u64 = 60_000_000;
/// The precision of latencies in decimal digits.
const LATENCY_DIGITS: u8 = 3;
/// The most different errors that are counted separately.
const ERRORS_MAX: usize = 20;

/// The counts and latencies of a load. A turn is one request with its reply, or several that belong
/// together.
#[derive(Debug)]
pub struct Report {
    /// The length of the measurement.
    pub duration: Duration,
    /// The latencies of the turns (timed units of requests) that succeeded within the measurement.
    pub latencies_us: Histogram<u64>,
    /// How many turns (timed units of requests) succeeded in each second of the measurement.
    pub each_second: Vec<u64>,
    /// Error replies and failed connections, by their texts.
    pub errors: BTreeMap<String, u64>,
    /// How many turns (timed units of requests) were begun in total.
    pub begun: u64,
    /// How many turns (timed units of requests) were due by the fixed rate but did not begin, because
    /// the pipeline was full.
    pub held_back: u64,
    /// How many turns (timed units of requests) have ended, including those outside the measurement and
    /// those that failed.
    pub ended: u64,
    /// The slowest turn that succeeded, and the slowest one that ended with an error reply.
    pub slowest: [Slowest; 2],
}

/// The latency and the circumstances of the slowest turn (timed unit of requests) of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Slowest {
    pub latency: Duration,
    /// When the slow requests began, counted from the start of the measurement.
    pub at: Duration,
    /// How many turns (timed units of requests) were unanswered on the same connection at that time.
    pub behind: usize,
}

impl Report {
    /// A report without any turns.
    ///
    /// # Panics
    /// Never: the bounds of the histogram are valid constants.
    pub fn new(duration: Duration) -> Self {
        let latencies_us = Histogram::new_with_bounds(1, LATENCY_US_MAX, LATENCY_DIGITS);
        Self {
            duration,
            latencies_us: latencies_us.expect("the bounds are valid constants"),
            each_second: Vec::new(),
            errors: BTreeMap::new(),
            begun: 0,
            held_back: 0,
            ended: 0,
            slowest: [Slowest::default(); 2],
        }
    }

    /// Records a turn that succeeded. `at` is the time since the begin of the measurement.
    pub fn done(&mut self, at: Duration, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(LATENCY_US_MAX);
        self.latencies_us.saturating_record(us.max(1));
        let second = usize::try_from(at.as_secs()).unwrap_or(0);
        if self.each_second.len() <= second {
            self.each_second.resize(second + 1, 0);
        }
        self.each_second[second] += 1;
    }

    /// Counts an error reply or a failed connection.
    pub fn error(&mut self, text: &str) {
        let is_new = !self.errors.contains_key(text);
        let text = if is_new && self.errors.len() >= ERRORS_MAX { "others" } else { text };
        *self.errors.entry(text.to_owned()).or_default() += 1;
    }

    /// The number of all errors.
    pub fn errors_count(&self) -> u64 {
        self.errors.values().sum()
    }

    /// The number of turns (timed units of requests) that succeeded within the measurement.
    pub fn done_count(&self) -> u64 {
        self.latencies_us.len()
    }

    /// The throughput: how many turns (timed units of requests) succeeded per second.
    pub fn per_second(&self) -> f64 {
        self.done_count() as f64 / self.duration.as_secs_f64().max(1e-9)
    }

    /// The latency at `quantile`, such as 0.99, in milliseconds.
    pub fn percentile_ms(&self, quantile: f64) -> f64 {
        self.latencies_us.value_at_quantile(quantile) as f64 / 1000.0
    }
}
