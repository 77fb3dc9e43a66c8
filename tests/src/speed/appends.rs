//! A load of appends, in the protocol of each system.

use std::rc::Rc;
use std::time::Duration;

use resp_load::{Load, Report, Step, Turn};

use super::commands::{is_text, remove};
use super::side::Protocol;
use super::{Measured, Requests, Side};
use crate::compared::{etcd, nats};
use crate::grpc::block_on;

const WARMUP: Duration = Duration::from_secs(1);

/// The shape of a load.
#[derive(Clone, Copy, Debug)]
pub struct Appends {
    pub connections: usize,
    /// Appends in flight on each connection, in the way of each system's clients: a pipeline over RESP,
    /// a transaction in etcd, a window of unacknowledged messages in NATS.
    pub pipeline: usize,
    pub payload_bytes: usize,
    pub streams: usize,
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
        let payload = "x".repeat(self.payload_bytes);
        let batch = self.batch(side);
        let append = |connection| -> Turn {
            let words = format!("XADD {} * data {payload}", stream_of(connection % self.streams));
            Rc::new([match side.protocol {
                Protocol::Resp => {
                    let add = |step: Step, _| step.request(&words, is_text);
                    (0..batch).fold(Step::default(), add).replicated(side)
                }
                Protocol::Nats | Protocol::Etcd => Step::default().request("append", |_| true),
            }])
        };
        let turns: Vec<Turn> = (0..self.connections).map(append).collect();
        let turn = |connection, _| goes_on(connection).then(|| Rc::clone(&turns[connection]));
        let address = |index: usize| &side.addresses[index % side.addresses.len()];
        let open_nats = async |index: usize| {
            let subject = format!("bench.{}", index % self.streams);
            nats::Producer::open(address(index), &index.to_string(), &subject, &payload).await
        };
        let open_etcd = async |index| etcd::Producer::open(address(index), &payload, batch).await;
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
