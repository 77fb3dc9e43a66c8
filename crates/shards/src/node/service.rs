//! The interface of a node's shards to the rest of the program. It builds the parts of the node and
//! passes each request to one of them, and decides nothing itself.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::sync::Arc;

use base::{Format, NodeId, ShardId, SlotId};
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use streams::lost::LostEntries;
use topology::{MemberChange, Meta, UserChanges};

use crate::api::answer::{AdminError, ProposeError};
use crate::api::node_error::NodeError;
use crate::api::options::Member;
use crate::api::reach::Unreached;
use crate::api::users::KnownUsers;
use crate::node::backup::{BackupError, ShardBackup};
use crate::node::common::CommonParts;
use crate::node::defaults::DefaultsSync;
use crate::node::fatal::FatalCause;
use crate::node::leadership::transfers::LeaderTransfers;
use crate::node::local::groups::Groups;
use crate::node::local::intake::Intake;
use crate::node::local::storage::Storage;
use crate::node::membership::admission::Admission;
use crate::node::membership::changes;
use crate::node::membership::forming::Formation;
use crate::node::membership::rounds::MemberRounds;
use crate::node::replicas::scrub::{self, ScrubCursor, Scrubbed};
use crate::node::replicas::write_off::WriteOffs;
use crate::node::settings::SettingsSync;
use crate::node::split::runner::Splitter;
use crate::node::status::diagnosis::Diagnoser;
use crate::node::status::figures::FiguresExchange;
use crate::node::status::reader::StatusReader;
use crate::node::tasks::Tasks;
use crate::node::users::sync::UserSync;
use crate::requests::unavailable::Unavailable;

mod build;
mod clients;
mod enrolment;
mod monitoring;
mod simulation;

pub use simulation::SIMULATED_PANIC;

/// Serves all shards of the cluster on this node, from its start to its stop.
pub struct ShardService {
    /// Behind a trait object, the parts' types are hidden from the compiler. It would otherwise walk through
    /// all of them, openraft's included, to prove `Send` for each future that refers to the node.
    parts: Box<dyn Borrow<NodeParts> + Send + Sync>,
}

struct NodeParts {
    common: Arc<CommonParts>,
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    users: Arc<UserSync>,
    settings: Arc<SettingsSync>,
    defaults: Arc<DefaultsSync>,
    formation: Arc<Formation>,
    admission: Arc<Admission>,
    members: Arc<MemberRounds>,
    splitter: Arc<Splitter>,
    status: Arc<StatusReader>,
    diagnoser: Arc<Diagnoser>,
    figures: Arc<FiguresExchange>,
    write_offs: Arc<WriteOffs>,
    leader_transfers: LeaderTransfers,
    tasks: Tasks,
    /// What [`ShardService::stop`] gave up waiting for.
    skipped: Mutex<Vec<String>>,
}

impl ShardService {
    fn parts(&self) -> &NodeParts {
        (*self.parts).borrow()
    }
}

/// The life of the node.
impl ShardService {
    /// From now on, a panic in any of the shards' tasks ends the node: see [`ShardService::failed`].
    pub fn end_on_panic(&self) {
        let CommonParts { fatal, threads, .. } = &*self.parts().common;
        let raise = fatal.raiser();
        threads.on_panic(move |message: &str| raise(FatalCause::of_panic(message)));
    }

    /// Whether this node belongs to a cluster, or learns within a few seconds that a peer's cluster
    /// is formed.
    pub async fn may_join(&self) -> bool {
        self.parts().formation.may_join().await
    }

    /// Returns once the node must end. The process then reports the error and exits with
    /// [`NodeError::exit_code`].
    pub async fn failed(&self) -> NodeError {
        self.parts().common.fatal.raised().await
    }

    /// Returns once this node is removed from its cluster and has handed everything over, or a peer
    /// says that it was replaced. It should then be stopped.
    pub async fn removed(&self) {
        self.parts().members.removed().await;
    }

    /// Transfers every leadership and waits until other nodes lead, for a bounded time. This is the
    /// first step after SIGTERM. The node still accepts and forwards commands.
    pub async fn hand_over(&self) {
        // Peers learn that this node is leaving, so that none transfers a leadership back to it.
        self.parts().common.router.leave();
        self.parts().intake.stop_waiting();
        if let Some(shards) = self.parts().groups.shards() {
            self.parts().leader_transfers.hand_over(shards).await;
        }
    }

    /// Stops all groups, syncs the journal and closes the link, within 10 s. The node accepts no
    /// more requests.
    pub async fn stop(&self) {
        self.parts().tasks.abort_all();
        if let Some(shards) = self.parts().groups.shards() {
            let skipped = shards.stop().await;
            self.parts().skipped.lock().extend(skipped);
        }
        self.parts().common.router.stop();
        self.parts().common.data_dir.unlock();
    }

    /// What [`ShardService::stop`] gave up waiting for because it hung, as text. `None` if
    /// everything has ended. Acknowledged writes are on disk in either case.
    pub fn skipped(&self) -> Option<String> {
        let skipped = self.parts().skipped.lock();
        (!skipped.is_empty()).then(|| skipped.join(", "))
    }

    /// Bytes that this node's shards hold in memory because they aren't in the store yet.
    pub fn dirty_bytes(&self) -> usize {
        self.parts().groups.storage().map_or(0, Storage::dirty_bytes)
    }
}

/// Requests of operators. Their futures are boxed: the types are too deep for the compiler in
/// callers.
impl ShardService {
    /// If this node leads the shard, requests a transfer to a voter that has caught up. Doesn't
    /// report whether the transfer succeeds.
    pub async fn step_down(&self, shard: ShardId) {
        if let Some(group) = self.parts().groups.get(shard) {
            self.parts().leader_transfers.step_down(&group).await;
        }
    }

    /// Switches the cluster to the newest format that this program knows, once every member has
    /// reported that it knows it too. From then on, no node can go back to an earlier version.
    /// Returns the format in use.
    ///
    /// # Errors
    /// One line that says why not.
    pub async fn finish_upgrade(&self) -> Result<Format, AdminError> {
        self.parts().settings.finish_upgrade().boxed().await
    }

    /// Checks that a new node and the members reach each other at these addresses.
    ///
    /// # Errors
    /// The address that fails, and whether the node runs.
    pub async fn check_newcomer(&self, id: NodeId, member: Member) -> Result<(), Unreached> {
        self.parts().admission.check(id, &member.into()).boxed().await
    }

    /// Records a change of the nodes in the meta group. The shards follow in the background: see
    /// [`NodeStatus::placements`].
    ///
    /// # Errors
    /// One line that says why not.
    pub async fn change_members(&self, change: MemberChange) -> Result<(), AdminError> {
        changes::change(&self.parts().groups, change).boxed().await
    }

    /// Replaces a lost node by a new one in every shard, and returns the new node's id. Returns
    /// once the meta group has recorded the replacement; the shards follow in the background.
    ///
    /// # Errors
    /// One line that says why not.
    pub async fn replace(&self, lost: NodeId, member: Member) -> Result<NodeId, AdminError> {
        changes::replace(&self.parts().groups, &self.parts().common.router, lost, member.into())
            .boxed()
            .await
    }

    /// Records in the meta group that a shard's slots from `cut` on go to a new shard, and returns
    /// that. The shard follows in the background: see [`NodeStatus::split`]. A repeated request
    /// returns the same shard.
    ///
    /// # Errors
    /// One line that says why not.
    pub async fn split_shard(&self, shard: ShardId, cut: SlotId) -> Result<ShardId, AdminError> {
        self.parts().splitter.begin(shard, cut).boxed().await
    }

    /// Gives up the split that is under way. It takes place all the same if its shard is being cut
    /// at this moment.
    ///
    /// # Errors
    /// One line that says why not.
    pub async fn cancel_split(&self) -> Result<(), AdminError> {
        self.parts().splitter.cancel().boxed().await
    }

    /// Reads and verifies the next part of this node's archive.
    ///
    /// # Errors
    /// The operating system refuses a file that may be whole.
    pub async fn scrub(&self, from: ScrubCursor) -> Result<Scrubbed, AdminError> {
        scrub::step(&self.parts().groups, from).boxed().await
    }

    /// Removes from their streams the entries that this node has lost, and every other replica too.
    /// Returns them. `is_dry_run` makes all checks, and changes nothing.
    ///
    /// # Errors
    /// One line that says why not, such as the replica that has not confirmed the loss.
    pub async fn write_off(&self, is_dry_run: bool) -> Result<Vec<LostEntries>, AdminError> {
        self.parts().write_offs.run(is_dry_run).boxed().await
    }

    /// Pins a shard with every write that was acknowledged before this call. `only` names the keys
    /// to read, or is empty for all.
    ///
    /// # Errors
    /// Another replica should be asked.
    pub async fn back_up(
        &self,
        shard: ShardId,
        only: BTreeSet<Bytes>,
    ) -> Result<ShardBackup, BackupError> {
        ShardBackup::begin(&self.parts().common, &self.parts().groups, shard, only).boxed().await
    }

    /// The meta group's state with every change that was acknowledged before this call.
    ///
    /// # Errors
    /// Another node should be asked.
    pub async fn current_meta(&self) -> Result<Arc<Meta>, Unavailable> {
        self.parts().groups.current_meta().boxed().await
    }

    /// The cluster's users, as far as this node knows them.
    pub fn users(&self) -> &KnownUsers {
        self.parts().users.known()
    }

    /// Changes users, and returns once no node serves clients by the old ones. Returns false, and
    /// changes nothing, if their revision is no longer `based_on`.
    ///
    /// # Errors
    /// The change was refused, or its outcome is unknown.
    pub async fn change_users(
        &self,
        based_on: u64,
        changes: UserChanges,
    ) -> Result<bool, ProposeError> {
        self.parts().users.change(based_on, changes).boxed().await
    }
}
