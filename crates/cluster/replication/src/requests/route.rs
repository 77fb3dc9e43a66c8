//! Finds the node that receives this node's requests for a shard: the leader that its own replica
//! knows or a peer has reported, or else the one that a refusal named. After a refusal the next
//! request waits a moment. The shard's group decides who leads; a route only follows it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use tokio::sync::watch;
use tokio::time::Instant;
use topology::health::Shedding;

use crate::group::role::RoleChanges;
use crate::group::shard::RaftGroup;
use crate::peers::router::Router;
use crate::peers::router::report::Report;
use crate::requests::shard::Shard;

/// Pause after a leader refused a request or didn't answer.
const RETRY: Duration = Duration::from_millis(20);

/// How often to check whether a leader on this node still reaches a majority.
const MAJORITY_CHECK_EVERY: Duration = Duration::from_millis(50);

/// A change that may affect a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The local replica or a peer has reported news, so the shard's leader may have changed.
    Leader,
    /// The shard's group on this node was replaced or removed. Requests sent to the old one are
    /// lost.
    RaftGroup,
    /// The node is stopping.
    End,
}

/// Tracks the node to which this node sends a shard's requests: the leader, as far as it is known.
pub struct Route {
    node: NodeId,
    /// The shard's group on this node, while it runs.
    current: watch::Receiver<Option<Arc<Shard>>>,
    here: Option<Arc<Shard>>,
    shard: ShardId,
    reports: watch::Receiver<BTreeMap<NodeId, Report>>,
    reported: Option<(u64, NodeId)>,
    shedding: watch::Receiver<Shedding>,
    leaders: Option<RoleChanges>,
    /// The leader according to the local replica or the peers' reports, when the target was last determined.
    known: Option<NodeId>,
    target: Option<NodeId>,
    /// The leader that a refusal named. Used while the replica on this node knows none.
    hint: Option<NodeId>,
    router: Arc<Router>,
    /// The end of the current pause. Only [`Route::update_target`] compares it with the clock, so that
    /// a caller that was given no target also gets a time to try again.
    paused_until: Option<Instant>,
    /// When the connections to a majority were last checked, and whether they existed.
    majority: Option<(Instant, bool)>,
}

impl Route {
    /// A route to a shard. `current` is its group on this node.
    pub fn new(
        shard: ShardId,
        mut current: watch::Receiver<Option<Arc<Shard>>>,
        router: Arc<Router>,
    ) -> Self {
        current.mark_changed();
        Self {
            node: router.me().node,
            current,
            shard,
            reports: router.reports.subscribe(),
            reported: router.reported_leader(shard),
            shedding: router.shedding(),
            here: None,
            leaders: None,
            known: None,
            target: None,
            hint: None,
            router,
            paused_until: None,
            majority: None,
        }
    }

    /// Determines the current leader, and ends a pause that is over. Returns `true` if the leader has
    /// changed.
    pub(crate) fn update_target(&mut self) -> bool {
        self.paused_until.take_if(|until| *until <= Instant::now());
        if self.here.is_none() && self.reported.is_none() && self.hint.is_none() {
            // This node has no replica of the shard. Any peer may know the leader.
            self.hint = self.next_peer();
            if self.hint.is_none() {
                self.pause();
            }
        }
        let known =
            RaftGroup::leader_or(self.here.as_ref().map(|here| &*here.group), self.reported);
        if known.is_some() && known != self.known {
            // The refusals before an election say nothing about its winner.
            self.paused_until = None;
        }
        self.known = known;
        if known == Some(self.node) && !self.reaches_majority() {
            // A leader without a majority commits nothing now, but the entries in its log may be
            // committed later. A request that waits here instead is certainly not executed.
            self.pause();
        }
        let leader = known.or(self.hint);
        let has_changed = leader != self.target;
        self.target = leader;
        has_changed
    }

    /// Whether a majority of the shard's voters is connected. Cached for [`MAJORITY_CHECK_EVERY`],
    /// because this is checked for each command.
    fn reaches_majority(&mut self) -> bool {
        if let Some((checked_at, reaches)) = self.majority
            && checked_at.elapsed() < MAJORITY_CHECK_EVERY
        {
            return reaches;
        }
        let voters = self.here.as_ref().map(|here| here.group.voters()).unwrap_or_default();
        let reaches = self.router.reaches_majority(&voters);
        self.majority = Some((Instant::now(), reaches));
        reaches
    }

    /// Whether this node has not served the shard for a while, and knows that another node does.
    pub(crate) fn is_served_elsewhere(&self) -> bool {
        self.shedding.borrow().served_elsewhere.contains(&self.shard)
    }

    /// Whether the shard's clients should go to another node.
    pub(crate) fn is_shed(&self) -> bool {
        self.shedding.borrow().contains(self.shard)
    }

    /// The next connected peer after the current target.
    fn next_peer(&self) -> Option<NodeId> {
        let peers = self.router.peers();
        let connected = || peers.iter().filter(|(_, peer)| peer.connected).map(|(id, _)| *id);
        connected().find(|id| Some(*id) > self.target).or_else(|| connected().next())
    }

    /// The node to send requests to; `None` during a pause or without a known leader.
    pub(crate) fn target(&self) -> Option<NodeId> {
        self.target.filter(|_| self.paused_until.is_none())
    }

    /// The group on this node, if this node is the target.
    pub fn here(&self) -> Option<&Arc<Shard>> {
        self.here.as_ref().filter(|_| self.target == Some(self.node))
    }

    /// The group on this node, whoever leads.
    pub fn replica(&self) -> Option<&Arc<Shard>> {
        self.here.as_ref()
    }

    /// The end of the current pause, if there is one.
    pub(crate) fn retry_at(&self) -> Option<Instant> {
        self.paused_until
    }

    /// Records that the target node refused a request or did not answer. `leader` is the node that it
    /// named as the leader, if any.
    pub fn refused(&mut self, leader: Option<NodeId>) {
        self.hint = leader.filter(|leader| Some(*leader) != self.target);
    }

    /// Sends no requests for `RETRY`.
    pub fn pause(&mut self) {
        self.paused_until = Some(Instant::now() + RETRY);
    }

    /// Waits for the next change. Cancel safe.
    pub async fn changed(&mut self) -> Change {
        tokio::select! {
            biased;
            () = leader_changed(&mut self.leaders) => Change::Leader,
            Ok(()) = self.reports.changed() => {
                self.reported = self.router.reported_leader(self.shard);
                Change::Leader
            }
            changed = self.current.changed() => {
                if changed.is_err() {
                    return Change::End;
                }
                self.here = self.current.borrow_and_update().clone();
                self.leaders = self.here.as_ref().map(|here| here.group.role_changes());
                // A refusal may have named this node.
                self.hint = None;
                Change::RaftGroup
            }
        }
    }
}

/// Waits until the local replica's role changes; forever if there is no group.
async fn leader_changed(leaders: &mut Option<RoleChanges>) {
    let Some(changes) = leaders else { return std::future::pending().await };
    // The group may have ended. Another may take its place.
    if changes.changed().await.is_err() {
        *leaders = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise each request would wait until the shard's data is restored.
    #[tokio::test]
    async fn a_node_without_a_group_for_the_shard_finds_the_leader_through_its_peers() {
        let (_here, current) = watch::channel(None);
        let mut route = Route::new(
            ShardId(0),
            current,
            crate::rig::router_connected_to(Arc::default(), [2, 3]),
        );
        assert!(route.update_target());
        assert_eq!(route.target(), Some(NodeId(2)));
        assert!(!route.update_target(), "the target stays the same");
        route.refused(None);
        assert!(route.update_target());
        assert_eq!(route.target(), Some(NodeId(3)));
        route.refused(Some(NodeId(5)));
        assert!(route.update_target());
        assert_eq!(route.target(), Some(NodeId(5)));
    }

    /// Otherwise the request would wait for its timeout, and a blocked reader for ever.
    #[tokio::test(start_paused = true)]
    async fn a_request_that_is_held_back_at_the_end_of_a_pause_is_retried() {
        let (_here, current) = watch::channel(None);
        let router = crate::rig::router_connected_to(Arc::default(), [2, 3]);
        let mut route = Route::new(ShardId(0), current, router);
        route.pause();
        route.update_target();
        assert_eq!(route.target(), None);
        tokio::time::advance(RETRY).await;
        assert_eq!(route.retry_at(), Some(Instant::now()));
        route.update_target();
        assert_eq!((route.target(), route.retry_at()), (Some(NodeId(2)), None));
    }
}
