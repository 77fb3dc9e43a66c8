//! A load of appends, in the protocol of each system.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use resp_load::{Load, Report, Step, Turn};

use super::commands::{is_text, remove};
use super::side::Protocol;
use super::{Measured, Requests, Side, events};
use crate::compared::{etcd, nats};
use crate::grpc::block_on;

const WARMUP: Duration = Duration::from_secs(1);

/// The size of all different events. They repeat too seldom for a compressor to notice.
const EVENTS_BYTES: usize = 1 << 20;

/// The shape of a load.
#[derive(Clone, Copy, Debug)]
pub struct Appends {
    pub connections: usize,
    /// Appends in flight on each connection, in the way of each system's clients: a pipeline over RESP,
    /// a transaction in etcd, a window of unacknowledged messages in NATS.
    pub pipeline: usize,
    pub payload_bytes: usize,
    pub streams: usize,
    /// What each XADD has between its key and its fields.
    pub id_and_options: &'static str,
}

impl Appends {
    /// The load for a side, with a warm-up before `duration`.
    pub fn load(&self, side: &Side, duration: Duration) -> Load {
        let pipeline = self.pipeline / self.batch(side);
        Load { pipeline, warmup: WARMUP, ..side.load(self.connections, duration) }
    }

    /// The appends of one turn.
    fn batch(&self, side: &Side) -> usize {
        match side.protocol {
            Protocol::Resp | Protocol::Etcd => self.pipeline,
            Protocol::Nats => 1,
        }
    }

    /// Each append has an event of its own, and goes to the next stream.
    fn turns(&self, side: &Side, events: &[String]) -> Vec<Turn> {
        if side.protocol != Protocol::Resp {
            return vec![Rc::new([Step::default().request("append", |_| true)])];
        }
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
        // NATS and etcd compress nothing.
        let payload = &events[0];
        let batch = self.batch(side);
        let address = |index: usize| &side.addresses[index % side.addresses.len()];
        let open_nats = async |index: usize| {
            let subject = format!("bench.{}", index % self.streams);
            nats::Producer::open(address(index), &index.to_string(), &subject, payload).await
        };
        let open_etcd = async |index| etcd::Producer::open(address(index), payload, batch).await;
        let (measured, report) = Measured::of_load(side, || match side.protocol {
            Protocol::Resp => block_on(load.run(&turn)),
            Protocol::Nats => block_on(load.run_over(open_nats, &turn)),
            Protocol::Etcd => block_on(load.run_over(open_etcd, &turn)),
        })?;
        match side.protocol {
            Protocol::Resp => remove(side, self.streams, stream_of)?,
            Protocol::Nats => nats::purge(address(0)).map_err(anyhow::Error::msg)?,
            // It keeps old revisions, and a run stays far below its quota.
            Protocol::Etcd => {}
        }
        Ok((measured.per_entry(batch), report))
    }
}

fn stream_of(stream: usize) -> String {
    format!("weir-appends:{stream}")
}
