//! What operators ask of the cluster's members as a whole.

use base::{Format, NodeId};
use futures::future::BoxFuture;
use topology::MemberChange;

use crate::answer::AdminError;
use crate::member::Member;
use crate::shards::ClusterView;

/// Changes the members, and the format that they share. Each error is one line that says why not.
pub trait Members: ClusterView {
    /// Records a change of the nodes in the meta group. The shards follow in the background: see
    /// [`crate::NodeStatus::placements`].
    fn change_members(&self, change: MemberChange) -> BoxFuture<'_, Result<(), AdminError>>;

    /// Replaces a lost node by a new one in every shard, and returns the new node's id. Returns
    /// once the meta group has recorded the replacement; the shards follow in the background.
    fn replace(&self, lost: NodeId, member: Member) -> BoxFuture<'_, Result<NodeId, AdminError>>;

    /// Switches the cluster to the newest format that this program knows, once every member has
    /// reported that it knows it too. From then on, no node can go back to an earlier version.
    /// Returns the format in use.
    fn finish_upgrade(&self) -> BoxFuture<'_, Result<Format, AdminError>>;
}
