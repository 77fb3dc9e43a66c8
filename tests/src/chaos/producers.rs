//! Producers that measure the pause of a failover: one at each node, which appends to every shard
//! again and again. The other clients choose their streams at random, so their gaps are too coarse.
//! The checker doesn't see these appends.

use std::io;
use std::ops::Range;
use std::time::Duration;

use base::{SLOTS_COUNT, slot_of};
use bytes::BytesMut;
use resp::write_request;

use super::fault::PastFault;
use crate::client::Client;
use crate::wait;
use crate::workers::{Work, Workers};

/// Shortest time from the beginning of one round to that of the next.
const ROUND_EVERY: Duration = Duration::from_millis(5);

/// For each node, the times in which its producer waited until every shard had taken an entry.
pub(super) type Rounds = Vec<Vec<Range<Duration>>>;

/// The running producers, in the order of their nodes.
pub(super) struct Producers(Vec<Workers<Producer>>);

impl Producers {
    pub(super) fn start(addresses: &[String], shards: u16) -> Self {
        let mut requests = BytesMut::new();
        for shard in 0..shards {
            let key = key_in(shard, shards);
            write_request(&mut requests, &["XADD", &key, "MAXLEN", "~", "100", "*", "v", "1"]);
        }
        let start = |address: &String| {
            let requests = requests.clone();
            let producer = Producer { requests, shards, since: None, rounds: Vec::new() };
            Workers::start(std::slice::from_ref(address), [producer])
        };
        Self(addresses.iter().map(start).collect())
    }

    pub(super) fn finish(self) -> anyhow::Result<Rounds> {
        let rounds = |workers: Workers<Producer>| {
            Ok(workers.finish()?.into_iter().flat_map(|producer| producer.rounds).collect())
        };
        self.0.into_iter().map(rounds).collect()
    }
}

/// The longest round between a fault and the recovery from it, at a node that it didn't hit.
pub(super) fn pause_of(done: &PastFault, rounds: &Rounds) -> Option<Duration> {
    let others = rounds.iter().enumerate().filter(|(node, _)| *node != done.fault.node);
    let all = others.flat_map(|(_, rounds)| rounds);
    let during = all.filter(|round| round.end >= done.at && round.start < done.healed);
    during.map(|round| round.end - round.start).max()
}

/// A key of one of the equal ranges of slots that a new cluster's shards have.
fn key_in(shard: u16, shards: u16) -> String {
    let slots_count = usize::from(SLOTS_COUNT);
    let is_there = |key: &String| {
        usize::from(slot_of(key.as_bytes()).0) * usize::from(shards) / slots_count
            == usize::from(shard)
    };
    (0..u32::MAX).map(|number| format!("pause:{number}")).find(is_there).expect("a shard has slots")
}

struct Producer {
    requests: BytesMut,
    shards: u16,
    /// When the current round began. A refusal doesn't end a round; a broken connection discards it.
    since: Option<Duration>,
    rounds: Vec<Range<Duration>>,
}

impl Work for Producer {
    fn turn(&mut self, client: &mut Client) -> io::Result<Duration> {
        let since = self.since.take().unwrap_or_else(wait::now);
        client.send(&self.requests)?;
        let mut is_whole = true;
        for _ in 0..self.shards {
            is_whole &= client.reply()?.as_error().is_none();
        }
        if is_whole {
            self.rounds.push(since..wait::now())
        } else {
            self.since = Some(since)
        }
        Ok(ROUND_EVERY)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fault::{Action, Fault};
    use super::*;

    #[test]
    fn a_pause_is_the_longest_round_at_another_node_during_the_fault() {
        let at = Duration::from_millis;
        let fault =
            Fault { action: Action::Pause, node: 0, leads: true, length: at(0), killed: None };
        let done = PastFault { fault, at: at(1_000), healed: at(4_000), had_effect: true };
        let frozen = vec![at(999)..at(3_900)];
        let other = vec![at(0)..at(990), at(998)..at(1_828), at(4_000)..at(9_000)];
        assert_eq!(pause_of(&done, &vec![frozen.clone(), other]), Some(at(830)));
        assert_eq!(pause_of(&done, &vec![frozen]), None);
    }
}
