//! The interface of a node's shards to the rest of the program. It builds the parts of the node and
//! passes each request to one of them, and decides nothing itself.

use std::borrow::Borrow;
use std::sync::Arc;

use base::ShardId;
use parking_lot::Mutex;
use shard_api::{NodeError, StopDelays};

use crate::common::CommonParts;
use crate::defaults::DefaultsSync;
use crate::fatal::FatalCause;
use crate::leadership::transfers::LeaderTransfers;
use crate::lineage::LineageKeeper;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::storage::Storage;
use crate::membership::admission::Admission;
use crate::membership::forming::Formation;
use crate::membership::rounds::MemberRounds;
use crate::repair::write_off::WriteOffs;
use crate::settings::SettingsSync;
use crate::split::runner::Splitter;
use crate::status::diagnosis::Diagnoser;
use crate::status::figures::FiguresExchange;
use crate::status::reader::StatusReader;
use crate::tasks::Tasks;
use crate::upgrade::Upgrade;
use crate::users::sync::UserSync;
use crate::vacuum::turns::Vacuum;

mod build;
mod clients;
mod enrolment;
mod management;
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
    upgrade: Arc<Upgrade>,
    defaults: Arc<DefaultsSync>,
    formation: Arc<Formation>,
    admission: Arc<Admission>,
    members: Arc<MemberRounds>,
    splitter: Arc<Splitter>,
    status: Arc<StatusReader>,
    diagnoser: Arc<Diagnoser>,
    figures: Arc<FiguresExchange>,
    write_offs: Arc<WriteOffs>,
    vacuum: Arc<Vacuum>,
    lineage: Arc<LineageKeeper>,
    leader_transfers: LeaderTransfers,
    tasks: Tasks,
    stop_delays: StopDelays,
    /// Descriptions of the shutdown steps that timed out in [`ShardService::stop`].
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

    /// If this node leads the shard, requests a transfer to a voter that has caught up. Doesn't
    /// report whether the transfer succeeds.
    pub async fn step_down(&self, shard: ShardId) {
        if let Some(group) = self.parts().groups.get(shard) {
            self.parts().leader_transfers.step_down(&group).await;
        }
    }
}
