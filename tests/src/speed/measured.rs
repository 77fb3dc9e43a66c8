//! Many connections that send requests or pipelines, each after the reply to the previous one. Every reply is checked, so
//! that a fast error can't pass for speed.

use std::time::Duration;

use anyhow::bail;
use hdrhistogram::Histogram;
use resp::Value;
use resp_load::{Load, Report, Step, Turn};

use super::side::{Side, Wait};
use crate::client::Client;
use crate::figures::median;
use crate::grpc::block_on;

/// Checks a reply.
pub type Check = fn(&Value) -> bool;

/// Requests that are given as words with one space between them.
pub trait Requests {
    /// Adds a request.
    fn request(self, words: &str, check: Check) -> Self;

    /// Adds the wait for a replica, if the side needs one behind the appends of this step.
    fn replicated(self, side: &Side) -> Self;
}

impl Requests for Step {
    fn request(self, words: &str, check: Check) -> Self {
        let asked: String = words.chars().take(80).collect();
        self.ask(&words.split(' ').collect::<Vec<_>>(), move |reply| {
            let is_good = reply.as_error().is_none() && check(reply);
            if is_good { Ok(()) } else { Err(format!("{asked}: {:.200}", reply.to_string())) }
        })
    }

    fn replicated(self, side: &Side) -> Self {
        match side.wait {
            Some(wait) => self.request(wait.words(), Wait::has_replica),
            None => self,
        }
    }
}

/// A step of one request. Only an append waits for a replica: if Redis loses a delivery or an
/// acknowledgement, the entry comes again, so its users don't wait for those.
pub(super) fn single(side: &Side, words: &str, check: Check) -> Step {
    let step = Step::default().request(words, check);
    if words.starts_with("XADD ") { step.replicated(side) } else { step }
}

/// Results of a load.
#[derive(Clone, Copy, Debug, Default)]
pub struct Measured {
    /// Turns per second.
    pub per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// Processor time of all processes of the side per turn; 0 if it was not measured.
    pub cpu_us: f64,
}

impl Measured {
    /// The median of each value; `None` without measurements.
    pub fn median(of: &[Self]) -> Option<Self> {
        let middle = |value: fn(&Self) -> f64| median(of.iter().map(value));
        Some(Self {
            per_second: middle(|it| it.per_second)?,
            p50_ms: middle(|it| it.p50_ms)?,
            p99_ms: middle(|it| it.p99_ms)?,
            cpu_us: middle(|it| it.cpu_us)?,
        })
    }

    /// Runs a load on a side.
    ///
    /// # Errors
    /// A connection broke, or a reply was unexpected.
    pub fn of_load(side: &Side, run: impl FnOnce() -> Report) -> anyhow::Result<(Self, Report)> {
        let cpu_before = side.cpu_seconds();
        let report = run();
        let cpu_us = (side.cpu_seconds() - cpu_before) * 1e6 / report.ended.max(1) as f64;
        if let Some(error) = report.errors.keys().next() {
            bail!("{}: {error}", side.name);
        }
        Ok((Self { cpu_us, ..Self::of(&report.latencies_us, report.duration) }, report))
    }

    /// The rate and the processor time for each of `count` entries that a turn had.
    #[must_use]
    pub fn per_entry(self, count: usize) -> Self {
        let per_second = self.per_second * count as f64;
        Self { per_second, cpu_us: self.cpu_us / count as f64, ..self }
    }

    /// The results of individually measured times.
    pub fn of(times_us: &Histogram<u64>, took: Duration) -> Self {
        let at = |quantile| times_us.value_at_quantile(quantile) as f64 / 1000.0;
        Self {
            per_second: times_us.len() as f64 / took.as_secs_f64().max(1e-9),
            p50_ms: at(0.5),
            p99_ms: at(0.99),
            cpu_us: 0.0,
        }
    }
}

/// Runs a load that [`Side::load`] made. `turn` gets the number of a connection and of its turn.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn measure(
    side: &Side,
    load: &Load,
    turn: &dyn Fn(usize, usize) -> Option<Turn>,
) -> anyhow::Result<Measured> {
    Ok(Measured::of_load(side, || block_on(load.run(turn)))?.0)
}

/// Sends requests that must succeed before or after a measurement, through the node of a connection.
///
/// # Errors
/// The connection broke, or a reply is an error.
pub fn prepare(
    side: &Side,
    connection: usize,
    lines: impl IntoIterator<Item = String>,
) -> anyhow::Result<()> {
    let mut client = Client::open(&side.addresses[connection % side.addresses.len()])?;
    // Waits for the replicas, so that the measurement doesn't.
    let wait = side.wait.map(|wait| wait.words().to_owned());
    client.ask_all(lines.into_iter().chain(wait))
}
