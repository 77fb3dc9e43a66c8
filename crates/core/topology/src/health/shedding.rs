//! Decides when a node sends away the clients of a shard: it has not served the shard for a while, and
//! another node does, or may. If no node serves a shard, its clients stay where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{ShardId, TimeoutScale};

use super::view::Health;
use super::vitals::{Service, Vitals};

/// How long this node must fail to serve a shard before it sends the shard's clients away. An election or a
/// leadership transfer ends most outages within this time.
const SHED_AFTER: Duration = Duration::from_secs(5);

/// How long a peer must have served a shard before the shard counts as served elsewhere. At the end of an
/// outage, some nodes notice a moment before the others that the shard is back.
const ELSEWHERE_MIN: Duration = Duration::from_millis(1500);

/// The shards whose clients should go to another node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shedding {
    /// The shards that this node doesn't serve and a ready peer does. Their requests fail at once.
    pub served_elsewhere: BTreeSet<ShardId>,
    /// The shards that the node doesn't serve while it reaches no majority. The other nodes may be down only
    /// for a moment, so requests for these shards wait as usual, except for blocked reads.
    pub cut_off: BTreeSet<ShardId>,
}

impl Shedding {
    pub fn contains(&self, shard: ShardId) -> bool {
        self.served_elsewhere.contains(&shard) || self.cut_off.contains(&shard)
    }

    pub fn is_empty(&self) -> bool {
        self.served_elsewhere.is_empty() && self.cut_off.is_empty()
    }

    /// Whether a ready peer serves all that this node serves, and a shard that this one sheds.
    pub(super) fn has_better_peer(&self, health: &Health) -> bool {
        ready_peers(health).any(|peer| {
            peer.unserved.is_subset(health.unserved())
                && !self.served_elsewhere.is_subset(&peer.unserved)
        })
    }
}

fn ready_peers(health: &Health) -> impl Iterator<Item = &Vitals> {
    let peers = health.vitals.iter().filter(|(node, _)| **node != health.me);
    peers.map(|(_, vitals)| vitals).filter(|it| it.service == Service::Ready)
}

/// The shards that this node doesn't serve.
#[derive(Debug, Default)]
pub(super) struct Outages {
    by_shard: BTreeMap<ShardId, Outage>,
    /// Whether this node has reached a majority since it started. Until then it does not count as cut off, so a
    /// node that starts before the others keeps its clients.
    had_majority: bool,
}

#[derive(Debug, Default)]
struct Outage {
    length: Duration,
    /// For how long a peer has served the shard.
    elsewhere: Duration,
}

impl Outages {
    pub(super) fn observe(
        &mut self,
        health: &Health,
        is_cut_off: bool,
        passed: Duration,
        scale: TimeoutScale,
    ) -> Shedding {
        self.had_majority |= !is_cut_off;
        self.by_shard.retain(|shard, _| health.unserved().contains(shard));
        let mut shedding = Shedding::default();
        for shard in health.unserved() {
            let outage = self.by_shard.entry(*shard).or_default();
            let is_served_elsewhere = ready_peers(health).any(|it| !it.unserved.contains(shard));
            outage.length += passed;
            outage.elsewhere =
                if is_served_elsewhere { outage.elsewhere + passed } else { Duration::ZERO };
            if outage.length < scale.apply(SHED_AFTER) {
                continue;
            }
            if outage.elsewhere >= ELSEWHERE_MIN {
                shedding.served_elsewhere.insert(*shard);
            }
            if is_cut_off && self.had_majority {
                shedding.cut_off.insert(*shard);
            }
        }
        shedding
    }
}
