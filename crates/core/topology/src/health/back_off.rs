//! Decides when a node gives its leaderships to healthier voters, and when it may get them back. Both times
//! grow if that happens again and again, so that a fault which comes and goes moves few leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::ShardId;

use super::vitals::SAMPLE_EVERY;

/// A leadership is transferred only after another voter was healthier in at least this many samples in a row.
/// Nodes notice the same fault up to two samples apart.
const SAMPLES_MIN: u32 = 4;

/// The most samples that a leadership transfer waits for. With more, the transfer would happen after the
/// clients have been sent to other nodes.
const SAMPLES_MAX: u32 = 7;

/// Transfers within this time belong to the same episode.
const EPISODE: Duration = Duration::from_secs(10);

/// How long balancing gives the node no leadership after the first episode. Each further episode multiplies
/// this time by `REST_FACTOR`, up to about four hours.
const REST_FIRST: Duration = Duration::from_secs(60);
const REST_FACTOR: u32 = 4;
const EPISODES_MAX: u32 = 5;

#[derive(Debug, Default)]
pub struct BackOff {
    /// In how many samples in a row each shard has had a healthier voter.
    samples: BTreeMap<ShardId, u32>,
    episodes_count: u32,
    since_transfer: Duration,
}

impl BackOff {
    /// Takes the shards that have a healthier voter in this sample, and returns those to transfer now.
    pub fn due(&mut self, shards: &BTreeSet<ShardId>) -> Vec<ShardId> {
        self.since_transfer += SAMPLE_EVERY;
        if self.since_transfer > REST_FACTOR * self.rest() {
            self.episodes_count = 0;
        }
        self.samples.retain(|shard, _| shards.contains(shard));
        for shard in shards {
            *self.samples.entry(*shard).or_default() += 1;
        }
        let needed = (SAMPLES_MIN + self.episodes_count).min(SAMPLES_MAX);
        let due = self.samples.extract_if(.., |_, count| *count >= needed);
        let due: Vec<ShardId> = due.map(|(shard, _)| shard).collect();
        if !due.is_empty() {
            if self.episodes_count == 0 || self.since_transfer > EPISODE {
                self.episodes_count = (self.episodes_count + 1).min(EPISODES_MAX);
            }
            self.since_transfer = Duration::ZERO;
        }
        due
    }

    /// Whether balancing must give the node nothing yet. A sick node often looks healthy once it leads nothing.
    pub fn is_resting(&self) -> bool {
        self.since_transfer < self.rest()
    }

    fn rest(&self) -> Duration {
        rest_after(self.episodes_count)
    }
}

/// How long balancing gives a node no leadership after so many episodes.
pub(super) fn rest_after(episodes_count: u32) -> Duration {
    let earlier = episodes_count.min(EPISODES_MAX).checked_sub(1);
    earlier.map_or(Duration::ZERO, |earlier| REST_FIRST * REST_FACTOR.pow(earlier))
}
