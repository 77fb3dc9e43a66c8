//! The leases on the users that this node has granted as the meta group's leader.

use std::collections::BTreeMap;

use base::NodeId;
use replication::group::shard::RaftGroup;
use shard_api::LEASE;
use tokio::time::Instant;

/// The lease time is divided by this to get the margin for clock drift, which the leader adds before it
/// considers a lease expired.
const DRIFT_PART: u32 = 10;

#[derive(Default)]
pub(super) struct Leases {
    /// The term in which this node leads, and when it first noticed that. Earlier leaders have
    /// granted their leases before then.
    leading: Option<(u64, Instant)>,
    granted: BTreeMap<NodeId, Instant>,
}

impl Leases {
    /// Returns when this node was first seen to lead the group in its current term, or now if it doesn't
    /// lead. No other leader has granted a lease after that time.
    pub(super) fn observe(&mut self, group: &RaftGroup) -> Instant {
        let now = Instant::now();
        let Some(term) = group.leading_term() else {
            self.leading = None;
            return now;
        };
        match self.leading {
            Some((known, since)) if known == term => since,
            Some(_) | None => {
                self.leading = Some((term, now));
                now
            }
        }
    }

    pub(super) fn grant(&mut self, to: NodeId) {
        self.granted.insert(to, Instant::now());
    }

    /// The time by which the lease of node `of` on its copy of the users has certainly ended, allowing
    /// for clock drift.
    pub(super) fn end(&mut self, group: &RaftGroup, of: NodeId) -> Instant {
        let since = self.observe(group);
        let granted = self.granted.get(&of).map_or(since, |at| since.max(*at));
        granted + LEASE + LEASE / DRIFT_PART
    }
}
