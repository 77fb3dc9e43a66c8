//! Detects periods in which a shard was out of service. The next log entry records the outage, and the
//! shard's consumer groups then give the owners of pending entries a grace period.
//!
//! Every replica checks for outages, because any replica may lead next. A replica with a gap between
//! its checks, as after a restart, can't tell what happened meanwhile, and counts the gap as an outage.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use parking_lot::Mutex;
use streams::clock::Outage;

use crate::group::typed::DataGroup;
use crate::peers::router::Router;

/// A follower no longer believes that its shard is in service after this much silence.
const SILENT_MAX: Duration = Duration::from_millis(1500);

/// A sign that a shard is in service.
#[derive(Clone, Copy, Debug)]
struct Sign {
    leader: NodeId,
    /// When the replica checked that the shard was in service.
    looked_ms: u64,
    /// When the replica had last heard from the leader and a majority, as of `looked_ms`.
    heard_ms: u64,
}

/// One replica's observations of its shard's availability. Does no I/O and reads no clock.
#[derive(Default)]
struct History {
    last_sign: Option<Sign>,
    last_outage: Option<Outage>,
}

impl History {
    /// The last outage, if `leader` is in service at `now_ms`.
    fn outage(&self, leader: NodeId, now_ms: u64) -> Option<Outage> {
        let is_unbroken = |sign: &Sign| {
            sign.leader == leader && now_ms.saturating_sub(sign.looked_ms) < Outage::MS_MIN
        };
        if self.last_sign.as_ref().is_some_and(is_unbroken) {
            return self.last_outage;
        }
        let from_ms = self.last_sign.map_or(0, |sign| sign.heard_ms);
        // One that follows within the grace period of another must not cut that short.
        let is_close = |earlier: &Outage| earlier.until_ms + earlier.length_ms() > from_ms;
        let from_ms = self.last_outage.filter(is_close).map_or(from_ms, |earlier| earlier.from_ms);
        Some(Outage { from_ms, until_ms: now_ms })
    }
}

/// Detects the outages of one shard. Clones share their observations.
#[derive(Clone)]
pub struct OutageWatch {
    router: Arc<Router>,
    history: Arc<Mutex<History>>,
}

impl OutageWatch {
    pub fn new(router: Arc<Router>) -> Self {
        Self { router, history: Arc::default() }
    }

    /// Records whether the shard is in service. Calls must be less than [`Outage::MS_MIN`] apart.
    pub(crate) fn look(&self, group: &DataGroup, now_ms: u64) {
        let Some(leader) = group.leader() else { return };
        let Some(silence) = self.silence(group, leader) else { return };
        let outage = self.unlogged_under(group, leader, now_ms);
        let heard_ms = now_ms.saturating_sub(silence.as_millis() as u64);
        let last_sign = Some(Sign { leader, looked_ms: now_ms, heard_ms });
        *self.history.lock() = History { last_sign, last_outage: outage };
    }

    /// The outage that the shard's state doesn't know yet, and that this node must therefore record in
    /// the next log entry that it proposes.
    pub(crate) fn unlogged(&self, group: &DataGroup, now_ms: u64) -> Option<Outage> {
        self.unlogged_under(group, self.router.me().node, now_ms)
    }

    fn unlogged_under(&self, group: &DataGroup, leader: NodeId, now_ms: u64) -> Option<Outage> {
        let outage = self.history.lock().outage(leader, now_ms)?;
        group.replica.with(|data| data.state().unknown_part(outage))
    }

    /// The time since this node last heard from both the leader and a majority; zero on the leader itself.
    /// `None` if the shard is not in service.
    fn silence(&self, group: &DataGroup, leader: NodeId) -> Option<Duration> {
        let me = self.router.me().node;
        if leader == me {
            return group.expired_lease().is_none().then_some(Duration::ZERO);
        }
        let unheard =
            |node| if node == me { Duration::ZERO } else { self.router.unheard_for(node) };
        let mut of_voters = Vec::from_iter(group.voters().into_iter().map(unheard));
        of_voters.sort();
        let of_majority = *of_voters.get(of_voters.len() / 2)?;
        Some(of_majority.max(unheard(leader))).filter(|silence| *silence < SILENT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: NodeId = NodeId(1);

    fn seen_at(looked_ms: u64, last_outage: Option<Outage>) -> History {
        let last_sign = Some(Sign { leader: LEADER, looked_ms, heard_ms: looked_ms - 400 });
        History { last_sign, last_outage }
    }

    #[test]
    fn an_outage_lasts_from_the_last_sign_of_the_leader_to_the_next_leader_or_look() {
        let history = seen_at(1000, None);
        assert_eq!(history.outage(LEADER, 1100), None);
        assert_eq!(history.outage(NodeId(2), 1100), Some(Outage { from_ms: 600, until_ms: 1100 }));
        assert_eq!(history.outage(LEADER, 5000), Some(Outage { from_ms: 600, until_ms: 5000 }));
    }

    #[test]
    fn an_outage_within_the_grace_period_of_another_includes_it() {
        let earlier = Some(Outage { from_ms: 1000, until_ms: 3000 });
        let from_ms = |looked_ms| seen_at(looked_ms, earlier).outage(LEADER, 9000).unwrap().from_ms;
        assert_eq!([from_ms(4000), from_ms(6000)], [1000, 5600]);
    }
}
