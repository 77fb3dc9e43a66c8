//! Measurements of Weir and other systems: all do the same work, each in the way of its own clients, in turns
//! within one run.

pub mod appends;
pub mod backlog;
pub mod brokers;
pub mod chart;
pub mod commands;
pub mod comparison;
pub mod conditions;
pub mod cycle;
mod events;
pub mod features;
pub mod groups;
pub mod history;
pub mod job_options;
pub mod libraries;
pub mod long_stream;
pub mod measured;
pub mod production;
pub mod queue;
pub mod range;
pub mod scale;
pub mod shared;
pub mod side;
pub mod table;
pub mod volume;
pub mod wake;

use std::time::Duration;

pub use measured::{Measured, Requests, measure, prepare};
pub use side::Side;
pub use table::Table;
use table::{ms, rate, ratio};

use crate::wait;

/// The sides are idle if, for this long, they use at most this share of a core together.
const IDLE_FOR: Duration = Duration::from_millis(100);
const IDLE_SHARE: f64 = 0.15;

/// The servers to compare, and the size of the measurements.
pub struct Plan<'a> {
    /// In the order of each round. The ratio is that of the last one to the first one.
    pub sides: &'a [Side],
    /// Each round measures every side. The tables show medians.
    pub rounds: usize,
    /// Turns per connection, if each turn consumes entries.
    pub turns: usize,
    /// Longest time of a measurement.
    pub limit: Duration,
    /// Connections of the loads with many connections.
    pub connections: usize,
    /// Groups of the stream with many groups.
    pub groups: usize,
    /// Streams that appends are spread over.
    pub streams: usize,
}

impl Plan<'_> {
    /// Measures each side in every round. Returns the medians; `None` for a side that lacks the command.
    ///
    /// # Errors
    /// A connection broke, or a reply was unexpected.
    pub fn medians(
        &self,
        what: &str,
        mut measure: impl FnMut(&Side) -> anyhow::Result<Option<Measured>>,
    ) -> anyhow::Result<Vec<Option<Measured>>> {
        let names = Vec::from_iter(self.sides.iter().map(|side| side.name));
        let all = self.in_rounds(what, &names, |at, _| measure(&self.sides[at]))?;
        let median = |found: Vec<_>| Measured::median(&Vec::from_iter(found.into_iter().flatten()));
        Ok(all.into_iter().map(median).collect())
    }

    /// Lets the systems with these names take turns, and returns the results of each. `measure` gets the system's index
    /// and the number of the round.
    fn in_rounds<T>(
        &self,
        what: &str,
        names: &[&str],
        mut measure: impl FnMut(usize, usize) -> anyhow::Result<T>,
    ) -> anyhow::Result<Vec<Vec<T>>> {
        let mut all = Vec::from_iter(names.iter().map(|_| Vec::new()));
        for round in 1..=self.rounds {
            for (at, name) in names.iter().enumerate() {
                tell(&format!("{what}, round {round} of {}: {name}", self.rounds));
                self.settle();
                all[at].push(measure(at, round)?);
            }
        }
        Ok(all)
    }

    /// Waits until no side still works on what it was given before, which the next one would pay for.
    fn settle(&self) {
        let cpu_seconds = || self.sides.iter().map(Side::cpu_seconds).sum::<f64>();
        let end = wait::now() + self.limit;
        loop {
            let before = cpu_seconds();
            wait::pause(IDLE_FOR);
            if cpu_seconds() - before <= IDLE_SHARE * IDLE_FOR.as_secs_f64() || wait::now() >= end {
                return;
            }
        }
    }

    /// Measures as [`Plan::medians`] does. Returns a row for each side: these names, the side, its measurements, and their
    /// ratio to those of the first side.
    ///
    /// # Errors
    /// As [`Plan::medians`].
    fn compare(
        &self,
        table: &mut Table,
        what: &str,
        names: &[&str],
        measure: impl FnMut(&Side) -> anyhow::Result<Option<Measured>>,
    ) -> anyhow::Result<()> {
        let found = self.medians(what, measure)?;
        let base = found.first().copied().flatten().map(|it| it.per_second);
        for (at, (side, found)) in self.sides.iter().zip(&found).enumerate() {
            let Some(found) = found else { continue };
            let against = (at > 0).then(|| ratio(Some(found.per_second), base));
            let mut row: Vec<String> = names.iter().copied().map(str::to_owned).collect();
            row.extend([
                side.name.to_owned(),
                rate(Some(found.per_second)),
                ms(found.p50_ms),
                ms(found.p99_ms),
                rate(Some(found.cpu_us)),
                against.unwrap_or_default(),
            ]);
            table.rows.push(row);
        }
        Ok(())
    }
}

/// Prints a line of progress.
pub fn tell(line: &str) {
    use std::io::Write;
    drop(writeln!(std::io::stderr(), "{line}"));
}
