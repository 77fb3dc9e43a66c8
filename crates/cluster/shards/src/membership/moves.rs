//! Moves the shards that this node leads to the nodes that the meta group wants. A new replica is a
//! learner until it has caught up; one joint membership change then exchanges the voters. The work
//! proceeds in small steps, and resumes after a crash or a change of leaders.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{NodeId, ShardId, majority_of};
use openraft::ChangeMembers;
use replication::group::shard::RaftGroup;
use replication::peers::router::Router;
use replication::requests::barrier::confirm_by_heartbeat;
use shard_api::{AdminError, Unavailable};
use tokio::time::timeout;
use topology::{MemberChange, Meta, NodeState, Nodes, Placement};

use crate::common::CommonParts;
use crate::leadership::successors::{Successors, request_transfer, should_lead, take_turn};
use crate::local::groups::Groups;

/// A learner at most this many log entries behind has caught up: the membership change itself waits
/// for the rest.
const BEHIND_MAX: u64 = 64;

/// Timeout for one step.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Why a step of a move was not taken. The next round tries again.
#[derive(Debug, thiserror::Error)]
enum MoveDelay {
    #[error("this node no longer leads")]
    NotLeader,
    #[error("the wanted voters have not caught up")]
    VotersBehind,
    #[error("nothing is committed")]
    NothingCommitted,
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(transparent)]
    NotRecorded(#[from] AdminError),
}

/// The voters of a group, and all its nodes with the learners.
#[derive(PartialEq)]
struct GroupMembers {
    voters: Nodes,
    all: Nodes,
}

impl GroupMembers {
    /// The members in effect, and whether they are committed and no change is half done.
    fn of(group: &RaftGroup) -> (Self, bool) {
        let metrics = group.metrics();
        let config = &metrics.membership_config;
        let is_settled = *config == metrics.committed_membership_config
            && config.membership().get_joint_config().len() == 1;
        let voters = config.voter_ids().map(NodeId).collect();
        let all = config.nodes().map(|(id, ())| NodeId(*id)).collect();
        (Self { voters, all }, is_settled)
    }

    /// The members that the meta group wants for `group`; `None` if the group has no placement and no node is
    /// being replaced.
    fn wanted(group: &RaftGroup, meta: &Meta, router: &Router) -> Option<Self> {
        let present = meta.nodes_that(|state| !state.is_lost());
        let mut voters = match meta.placements().get(&group.shard) {
            Some(placement) => placement.wanted.clone(),
            None if meta.replacements().next().is_some() => present.clone(),
            None => return None,
        };
        if is_planted(Bug::RemovedVotes) {
            voters.extend(group.voters().into_iter().filter(|it| {
                matches!(meta.state_of(*it), Some(NodeState::Removing { .. } | NodeState::Gone))
            }));
        }
        let learners = if group.shard.is_meta() {
            present
        } else {
            // Nothing waits for a standby that has yet to copy the shard.
            let (members, _) = Self::of(group);
            let mut standbys = meta.full_copies();
            standbys.retain(|it| {
                members.all.contains(it) || runs_shard(router, *it, group.shard, meta)
            });
            standbys
        };
        let all = &learners | &voters;
        Some(Self { voters, all })
    }
}

/// Whether a Raft group's committed membership is the one that the meta group wants for it.
pub(super) fn is_in_place(group: &RaftGroup, meta: &Meta, router: &Router) -> bool {
    let Some(wanted) = GroupMembers::wanted(group, meta, router) else { return true };
    let (members, is_settled) = GroupMembers::of(group);
    is_settled && members == wanted
}

/// Changes the members of the groups that this node leads, one step at a time.
pub(super) struct Mover {
    me: NodeId,
    groups: Arc<Groups>,
    router: Arc<Router>,
    successors: Successors,
}

impl Mover {
    pub(super) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        Self {
            me: parts.me,
            groups,
            router: parts.router.clone(),
            successors: Successors::new(parts),
        }
    }

    /// If this node leads the group, takes the next step towards the group's wanted membership, or
    /// transfers a leadership that this node must give up.
    pub(super) async fn step(&self, group: &RaftGroup, meta: &Meta) {
        let shard = group.shard;
        let Some(term) = group.leading_term() else { return };
        if !should_lead(meta, self.me, shard)
            && let Some(to) = self.successor(group, meta)
        {
            tracing::info!(%shard, %to, "transferring a leadership that this node is to give up");
            return request_transfer(group, to).await;
        }
        let is_moving = meta.placements().get(&shard).is_some_and(Placement::is_moving);
        if is_in_place(group, meta, &self.router) && !is_moving {
            return;
        }
        let wanted =
            GroupMembers::wanted(group, meta, &self.router).map(|it| it.voters).unwrap_or_default();
        let near = self.successors.keeping_up(group, &wanted, BEHIND_MAX).await;
        if let Ok(Err(why)) = timeout(TIMEOUT, self.advance(group, term, &near)).await {
            tracing::debug!(%shard, %why, "a move is delayed");
        }
    }

    /// The voter that should lead in this node's place.
    fn successor(&self, group: &RaftGroup, meta: &Meta) -> Option<NodeId> {
        let wanted = &meta.placements().get(&group.shard)?.wanted;
        let suitable = self.successors.suitable(group, meta);
        if !suitable.is_empty() || wanted.contains(&self.me) {
            return take_turn(&suitable, usize::from(group.shard.0));
        }
        // A leader that has to leave its group also hands over to a drained or full node.
        self.successors.caught_up(group).into_iter().find(|voter| wanted.contains(voter))
    }

    /// Makes the next change to the group's membership, or records the move as finished if no change is left.
    /// `near` has the followers that have caught up.
    async fn advance(&self, group: &RaftGroup, term: u64, near: &Nodes) -> Result<(), MoveDelay> {
        // This node has led since before it read the placement. No other leader can therefore have
        // finished a later move, and no later leader will work on an earlier one.
        let meta = self.groups.current_meta().await?;
        let confirmed = confirm_by_heartbeat(group).await;
        if confirmed.is_err() || group.leading_term() != Some(term) {
            return Err(MoveDelay::NotLeader);
        }
        let Some(wanted) = GroupMembers::wanted(group, &meta, &self.router) else { return Ok(()) };
        if !is_in_place(group, &meta, &self.router) {
            let change = self.next_change(group, &meta, &wanted, near)?;
            // Former voters stay as learners if they are standbys, and in the meta group.
            let keeps_learners = wanted.all != wanted.voters;
            group
                .raft
                .change_membership(change, keeps_learners)
                .await
                .map_err(Unavailable::raft)?;
            return Ok(());
        }
        match meta.placements().get(&group.shard) {
            Some(placement) if placement.is_moving() => {
                self.record_moved(group, placement.revision, &wanted.voters).await
            }
            Some(_) | None => Ok(()),
        }
    }

    async fn record_moved(
        &self,
        group: &RaftGroup,
        revision: u64,
        voters: &Nodes,
    ) -> Result<(), MoveDelay> {
        let shard = group.shard;
        let committed = group.replica.applied().max(*group.metrics().membership_config.log_id());
        let committed = committed.ok_or(MoveDelay::NothingCommitted)?;
        let since = (committed.leader_id.term, committed.index);
        self.groups.change_members(MemberChange::Moved { shard, revision, since }).await?;
        let nodes: Vec<String> = voters.iter().map(ToString::to_string).collect();
        tracing::info!(%shard, nodes = nodes.join(","), "a shard has moved");
        Ok(())
    }

    /// Chooses the group's next membership change. A move first adds learners, then replaces the voters, and
    /// finally removes the nodes that are no longer wanted.
    fn next_change(
        &self,
        group: &RaftGroup,
        meta: &Meta,
        wanted: &GroupMembers,
        near: &Nodes,
    ) -> Result<ChangeMembers<u64, ()>, MoveDelay> {
        let (now, is_settled) = GroupMembers::of(group);
        let mut learners = &wanted.all - &now.all;
        // A node that is still copying the shard would be sent a snapshot of it, too.
        learners.retain(|peer| runs_shard(&self.router, *peer, group.shard, meta));
        if !learners.is_empty() {
            return Ok(ChangeMembers::AddNodes(learners.iter().map(|node| (node.0, ())).collect()));
        }
        if now.voters == wanted.voters && is_settled {
            return Ok(ChangeMembers::RemoveNodes(raft_ids(&(&now.all - &wanted.all))));
        }
        let mut voters = wanted.voters.clone();
        // A leader never removes itself. It hands over to one of the new voters.
        voters.insert(self.me);
        let mut near = near & &voters;
        near.insert(self.me);
        let new_voters = &voters - &now.voters;
        let is_ready = new_voters.is_subset(&near) && near.len() >= majority_of(voters.len());
        let is_needed = voters != now.voters || !is_settled;
        if is_ready && is_needed {
            Ok(ChangeMembers::ReplaceAllVoters(raft_ids(&voters)))
        } else {
            Err(MoveDelay::VotersBehind)
        }
    }
}

/// Whether a peer runs a shard's group. Without placements, every node runs every group.
fn runs_shard(router: &Router, peer: NodeId, shard: ShardId, meta: &Meta) -> bool {
    if shard.is_meta() || meta.placements().is_empty() {
        return true;
    }
    router.reports.borrow().get(&peer).is_some_and(|report| report.replicas.contains_key(&shard))
}

fn raft_ids(nodes: &Nodes) -> BTreeSet<u64> {
    nodes.iter().map(|node| node.0).collect()
}
