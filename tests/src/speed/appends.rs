//! A load of appends.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use resp_load::{Load, Report, Step, Turn};

use super::commands::{is_text, remove};
use super::{Measured, Requests, Side, events};
use crate::grpc::block_on;

const WARMUP: Duration = Duration::from_secs(1);

/// The size of all different events. They repeat too seldom for a compressor to notice.
const EVENTS_BYTES: usize = 1 << 20;

/// The shape of a load.
#[derive(Clone, Copy, Debug)]
pub struct Appends {
    pub connections: usize,
    /// Appends in flight on each connection.
    pub pipeline: usize,
    pub payload_bytes: usize,
    pub streams: usize,
    /// What each XADD has between its key and its fields.
    pub id_and_options: &'static str,
}

impl Appends {
    /// The load for a side, with a warm-up before `duration`.
    pub fn load(&self, side: &Side, duration: Duration) -> Load {
        Load { warmup: WARMUP, ..side.load(self.connections, duration) }
    }

    /// Each append has an event of its own, and goes to the next stream.
    fn turns(&self, side: &Side, events: &[String]) -> Vec<Turn> {
        let streams = (0..self.streams).map(stream_of).cycle();
        let lines =
            Vec::from_iter(streams.zip(events).map(|(stream, event)| {
                format!("XADD {stream} {} data {event}", self.id_and_options)
            }));
        let turn = |lines: &[String]| -> Turn {
            let step = lines.iter().fold(Step::default(), |step, line| step.request(line, is_text));
            Rc::new([step.replicated(side)])
        };
        lines.chunks_exact(self.pipeline).map(turn).collect()
    }

    /// Runs a load and deletes what it has appended. `goes_on` gets the number of a connection, which ends once it returns
    /// false.
    ///
    /// # Errors
    /// A connection broke, or a reply was unexpected.
    pub fn measure(
        &self,
        side: &Side,
        load: &Load,
        goes_on: impl Fn(usize) -> bool,
    ) -> anyhow::Result<(Measured, Report)> {
        // Made in advance, since the load must cost little beside the servers.
        let events = Vec::from_iter(
            events::of_size(self.payload_bytes).take(EVENTS_BYTES / self.payload_bytes),
        );
        let turns = self.turns(side, &events);
        let begun = Cell::new(0);
        let turn = |connection, _| {
            goes_on(connection)
                .then(|| Rc::clone(&turns[begun.replace(begun.get() + 1) % turns.len()]))
        };
        let (measured, report) = Measured::of_load(side, || block_on(load.run(&turn)))?;
        remove(side, self.streams, stream_of)?;
        Ok((measured.per_entry(self.pipeline), report))
    }
}

fn stream_of(stream: usize) -> String {
    format!("weir-appends:{stream}")
}
