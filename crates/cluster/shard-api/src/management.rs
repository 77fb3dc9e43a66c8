//! What operators, the console and the metrics ask of a node, beyond commands and queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base::{ClusterId, NodeId, ShardId, SlotId};
use bytes::Bytes;
use futures::future::BoxFuture;
use streams::Activity;
use streams::lost::LostEntries;
use topology::lineage::{Lineage, Successor};
use topology::{Meta, TokenKey, UserChanges};

use crate::answer::{AdminError, ProposeError};
use crate::backup::{BackupError, ShardBackup};
use crate::member::Member;
use crate::members::Members;
use crate::reach::Unreached;
use crate::scrub::{ScrubCursor, Scrubbed};
use crate::shards::Shards;
use crate::status::DiskUsage;
use crate::unavailable::Unavailable;
use crate::users::KnownUsers;
use crate::vacuum::{NodeVacuum, VacuumId};

/// A node with replicas, as its operators see it.
pub trait Management: Shards + Members {
    /// This node's id.
    fn node_id(&self) -> NodeId;

    /// The writes that this node has sent to a leader on another node, including repeats.
    fn forwarded_count(&self) -> u64;

    /// Checks that a new node, at the addresses in `member`, and the existing members can reach each
    /// other.
    ///
    /// # Errors
    /// The address that fails, and whether the node runs.
    fn check_newcomer(&self, id: NodeId, member: Member) -> BoxFuture<'_, Result<(), Unreached>>;

    /// Records in the meta group that a shard's slots from `cut` on go to a new shard, and returns the
    /// new shard's id. The split runs in the background: see [`crate::NodeStatus::split`]. A repeated
    /// request returns the same id.
    ///
    /// # Errors
    /// One line that says why not.
    fn split_shard(
        &self,
        shard: ShardId,
        cut: SlotId,
    ) -> BoxFuture<'_, Result<ShardId, AdminError>>;

    /// Cancels the split that is under way. The split still takes place if its shard is being cut at
    /// this moment.
    ///
    /// # Errors
    /// One line that says why not.
    fn cancel_split(&self) -> BoxFuture<'_, Result<(), AdminError>>;

    /// Reads and verifies the next part of this node's archive.
    ///
    /// # Errors
    /// The operating system reports an error for a file that is not known to be damaged.
    fn scrub(&self, from: ScrubCursor) -> BoxFuture<'_, Result<Scrubbed, AdminError>>;

    /// Removes from their streams the entries that this node and every other replica have lost, and
    /// returns which entries those are. With `is_dry_run`, makes all checks but changes nothing.
    ///
    /// # Errors
    /// One line that says why not, such as the replica that has not confirmed the loss.
    fn write_off(&self, is_dry_run: bool) -> BoxFuture<'_, Result<Vec<LostEntries>, AdminError>>;

    /// Takes a vacuum of the whole cluster one step further, and returns the progress of each node. Repeat the call, on any
    /// node, until all are done.
    ///
    /// # Errors
    /// The cluster's format is too old, or the members are not known for sure.
    fn vacuum(&self, id: VacuumId) -> BoxFuture<'_, Result<Vec<NodeVacuum>, AdminError>>;

    /// Pins a shard with every write that was acknowledged before this call. `only` names the keys
    /// to read, or is empty for all.
    ///
    /// # Errors
    /// This node cannot provide the backup. The caller should ask another replica.
    fn back_up(
        &self,
        shard: ShardId,
        only: BTreeSet<Bytes>,
    ) -> BoxFuture<'_, Result<Box<dyn ShardBackup>, BackupError>>;

    /// The meta group's state with every change that was acknowledged before this call.
    ///
    /// # Errors
    /// The meta group or its leader cannot answer now. The caller should ask another node.
    fn current_meta(&self) -> BoxFuture<'_, Result<Arc<Meta>, Unavailable>>;

    /// This node's cluster, and that cluster's lineage. Cheap enough to call for each request.
    fn lineage(&self) -> (ClusterId, Arc<Lineage>);

    /// Lifts the fence on this cluster for good, and tells the connected nodes. Returns the cluster that
    /// had replaced this one; `None` if this node was not fenced.
    ///
    /// # Errors
    /// The node cannot write to its disk, and ends.
    fn lift_fence(&self) -> BoxFuture<'_, Result<Option<Successor>, AdminError>>;

    /// The cluster's users, as far as this node knows them.
    fn users(&self) -> &KnownUsers;

    /// Changes the cluster's users, and returns once no node serves clients according to the old
    /// users. Returns false, and changes nothing, if the users' revision is no longer `based_on`.
    ///
    /// # Errors
    /// The change was refused, or its outcome is unknown.
    fn change_users(
        &self,
        based_on: u64,
        changes: UserChanges,
    ) -> BoxFuture<'_, Result<bool, ProposeError>>;

    /// Replaces the key for access tokens, and returns once no node uses the old one. Returns false, and changes
    /// nothing, unless `key` has the next generation.
    ///
    /// # Errors
    /// The change was refused, or its outcome is unknown.
    fn set_token_key(&self, key: TokenKey) -> BoxFuture<'_, Result<bool, ProposeError>>;

    /// The size and free space of this node's volume, and the sizes of its journal and store. Asks the
    /// file system, so it may block.
    fn disk_usage(&self) -> DiskUsage;

    /// The activity of the consumer group `group` of the stream `key` since this node's replica loaded
    /// it; `None` if it is not in memory.
    fn activity_of(&self, key: &[u8], group: &[u8]) -> Option<Activity>;

    /// Sets the function that supplies this node's figures for the console when a peer calls
    /// [`Management::figures_of_peers`]. `source` may block.
    fn serve_figures(&self, source: Box<dyn Fn() -> Option<Bytes> + Send + Sync>);

    /// The figures of the peers that answer within a second.
    fn figures_of_peers(&self) -> BoxFuture<'_, BTreeMap<NodeId, Bytes>>;
}
