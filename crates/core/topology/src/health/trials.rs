//! Judges a node by the leaderships that it was given. A fault that is too mild to count as sickness can still keep a
//! node from leading, and each attempt pauses a healthy shard for an election.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ShardId};

use super::back_off::rest_after;

/// By then, a transfer has succeeded or has ended in an election.
const TRANSFER_TIME: Duration = Duration::from_secs(5);

/// A leadership that is kept for this long has lasted.
const TRIAL_TIME: Duration = Duration::from_secs(120);

/// The leader of each shard, as far as this node knows.
pub type Leaders = BTreeMap<ShardId, Option<NodeId>>;

pub fn led_count(leaders: &Leaders, node: NodeId) -> usize {
    leaders.values().filter(|it| **it == Some(node)).count()
}

/// What has become of the transfers to one node. Times are on any monotonic clock.
#[derive(Debug, Default)]
pub struct Trials {
    open: BTreeMap<ShardId, Trial>,
    /// The failures since a leadership last lasted.
    failures_count: u32,
    rests_until: Duration,
}

#[derive(Debug)]
struct Trial {
    began: Duration,
    /// How many shards the node led before.
    led_count: usize,
}

impl Trials {
    pub fn begin(&mut self, shard: ShardId, led_count: usize, now: Duration) {
        self.open.insert(shard, Trial { began: now, led_count });
    }

    /// Forgets the transfers of shards that the node has a reason to give up.
    pub fn excuse(&mut self, has_reason: impl Fn(ShardId) -> bool) {
        self.open.retain(|shard, _| !has_reason(*shard));
    }

    /// Returns whether a transfer to `node` has just turned out to have failed.
    pub fn judge(&mut self, node: NodeId, leaders: &Leaders, now: Duration) -> bool {
        let has_failed = self.open.iter().any(|(shard, trial)| {
            let is_led_by_another =
                leaders.get(shard).copied().flatten().is_some_and(|it| it != node);
            // A node that has got several leaderships at once may pass one on for balance.
            is_led_by_another
                && led_count(leaders, node) <= trial.led_count
                && now >= trial.began + TRANSFER_TIME
        });
        if has_failed {
            self.open.clear();
            self.failures_count += 1;
            self.rests_until = now + rest_after(self.failures_count);
        } else if self.open.extract_if(.., |_, it| now >= it.began + TRIAL_TIME).count() > 0 {
            self.failures_count = 0;
        }
        has_failed
    }

    /// Whether the node must get no leadership that another node can keep.
    pub fn is_resting(&self, now: Duration) -> bool {
        now < self.rests_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of an hour at which node 2 is given a shard, if it keeps the shard for so long each time.
    fn transfers_if_kept_for(seconds: u64) -> Vec<u64> {
        let mut trials = Trials::default();
        let mut transfers = Vec::new();
        for second in (0..3600).step_by(10) {
            let now = Duration::from_secs(second);
            let leads = transfers.last().is_some_and(|began| second < began + seconds);
            trials.judge(
                NodeId(2),
                &[(ShardId(0), Some(NodeId(1 + u64::from(leads))))].into(),
                now,
            );
            if !leads && !trials.is_resting(now) {
                trials.begin(ShardId(0), 0, now);
                transfers.push(second);
            }
        }
        transfers
    }

    #[test]
    fn transfers_that_fail_or_do_not_last_become_ever_rarer() {
        assert_eq!(transfers_if_kept_for(0), [0, 70, 320, 1290]);
        assert_eq!(transfers_if_kept_for(100), [0, 160, 500, 1560]);
        assert_eq!(transfers_if_kept_for(1000), [0, 1000, 2000, 3000]);
    }
}
