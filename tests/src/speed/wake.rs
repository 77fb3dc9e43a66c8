//! Time until a blocked reader has a new entry, and until its producer has the reply. With Redis the reader gets the entry
//! before any replica has it, with Weir only once it is durable on a majority.

use std::time::Duration;

use anyhow::ensure;
use bytes::BytesMut;
use hdrhistogram::Histogram;
use resp::write_request;

use super::side::Wait;
use super::table::ms;
use super::{Measured, Plan, Side, Table, tell};
use crate::blocked::check_blocked;
use crate::client::Client;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

const STREAM: &str = "weir-wake";
/// The blocking reads.
pub const READS: [(&str, &str); 3] = [
    ("XREAD", "XREAD BLOCK 0 STREAMS weir-wake $"),
    ("XREADGROUP", "XREADGROUP GROUP g c BLOCK 0 STREAMS weir-wake >"),
    ("XREADGROUP NOACK", "XREADGROUP GROUP g c NOACK BLOCK 0 STREAMS weir-wake >"),
];

/// A reader and a producer.
pub struct Pair<'a> {
    pub reader: &'a str,
    pub writer: &'a str,
    /// How the producer waits for a replica.
    pub wait: Option<Wait>,
    pub times: usize,
}

/// The times of reader and producer.
pub struct Woken {
    pub reader: Histogram<u64>,
    pub producer: Histogram<u64>,
}

impl Pair<'_> {
    /// Measures repeated wake-ups.
    ///
    /// # Errors
    /// A connection broke, or the reader was not woken.
    pub fn measure(&self, read: &str) -> anyhow::Result<Woken> {
        let mut writer = Client::open(self.writer)?;
        let mut reader = Client::open(self.reader)?;
        let mut looker = Client::open(self.reader)?;
        writer.ask(&format!("DEL {STREAM}"));
        writer.ask(&format!("XGROUP CREATE {STREAM} g $ MKSTREAM"));
        let mut woken = Woken { reader: Histogram::new(3)?, producer: Histogram::new(3)? };
        for _ in 0..self.times {
            reader.send_line(read)?;
            // No pause between checks: the XADD after a pause is slower, because the machine was
            // idle. That would count only against the system whose reader takes longer to block.
            wait::until_with_pause(Duration::ZERO, "the reader to be blocked", HANG_LIMIT, || {
                check_blocked(&mut looker, 1)
            })?;
            self.wake(&mut writer, &mut reader, &mut woken)?;
        }
        writer.ask(&format!("DEL {STREAM}"));
        Ok(woken)
    }

    fn wake(
        &self,
        writer: &mut Client,
        reader: &mut Client,
        woken: &mut Woken,
    ) -> anyhow::Result<()> {
        let mut bytes = BytesMut::new();
        write_request(&mut bytes, &["XADD", STREAM, "*", "f", "v"]);
        if let Some(wait) = self.wait {
            write_request(&mut bytes, &wait.words().split(' ').collect::<Vec<_>>());
        }
        // In threads of their own, so that neither delays the other.
        std::thread::scope(|scope| {
            let read = scope.spawn(|| (reader.reply(), wait::now()));
            let began = wait::now();
            let since = |end: Duration| u64::try_from((end - began).as_micros());
            writer.send(&bytes)?;
            let added = writer.reply()?;
            ensure!(added.as_error().is_none(), "XADD: {added}");
            if self.wait.is_some() {
                let held = writer.reply()?;
                ensure!(Wait::has_replica(&held), "WAIT: {held}");
            }
            woken.producer.record(since(wait::now())?)?;
            let joined = read.join();
            let (reply, end) = joined.map_err(|_| anyhow::anyhow!("the reader's thread ended"))?;
            ensure!(!reply?.is_null(), "the reader was given nothing");
            woken.reader.record(since(end)?)?;
            Ok(())
        })
    }
}

/// Pairs of reader and producer: the reader is at the leader or primary, or at another node.
fn pairs(side: &Side) -> Vec<(&'static str, String, String)> {
    let leader = side.leader.clone();
    let mut places = vec![(if side.is_weir() { "leader" } else { "primary" }, leader.clone())];
    if let Some(other) = side.addresses.iter().find(|address| **address != leader) {
        places.push(("follower", other.clone()));
    }
    places.into_iter().map(|(place, reader)| (place, reader, leader.clone())).collect()
}

/// Measures the wake-up of a single reader.
///
/// # Errors
/// A connection broke, or the reader was not woken.
pub fn run(plan: &Plan<'_>) -> anyhow::Result<Table> {
    let times = plan.turns;
    let title = format!(
        "A blocked reader is woken: from sending an XADD, {times} times a round, medians of {} rounds",
        plan.rounds
    );
    let columns =
        ["reader", "system", "has it p50 ms", "p99 ms", "producer p50 ms", "producer p99 ms"];
    let mut table = Table::new(title, &columns);
    for (name, read) in READS {
        let mut all: Vec<(String, Vec<Measured>, Vec<Measured>)> = Vec::new();
        for round in 1..=plan.rounds {
            for side in plan.sides {
                tell(&format!("{name} woken, round {round} of {}: {}", plan.rounds, side.name));
                for (place, reader, writer) in pairs(side) {
                    let pair = Pair { reader: &reader, writer: &writer, wait: side.wait, times };
                    let woken = pair.measure(read)?;
                    let label = format!("{}, at the {place}", side.name);
                    let at = all.iter().position(|it| it.0 == label).unwrap_or_else(|| {
                        all.push((label, Vec::new(), Vec::new()));
                        all.len() - 1
                    });
                    all[at].1.push(Measured::of(&woken.reader, Duration::from_secs(1)));
                    all[at].2.push(Measured::of(&woken.producer, Duration::from_secs(1)));
                }
            }
        }
        for (label, readers, producers) in all {
            let of = |all: &[Measured]| Measured::median(all).unwrap_or_default();
            let reader = of(&readers);
            let producer = of(&producers);
            let times = [reader.p50_ms, reader.p99_ms, producer.p50_ms, producer.p99_ms];
            table.rows.push([name.to_owned(), label].into_iter().chain(times.map(ms)).collect());
        }
    }
    Ok(table)
}
