//! Turns the directory of a stopped node into a new cluster of one voter. See `docs/design/promotion.md`.
//!
//! ```text
//! identity: promoting ─▶ each data shard's checkpoint ─▶ the meta group's ─▶ the logs ─▶ identity: formed
//! ```
//!
//! Every step leaves a directory that a survey reads like any other, so a repetition begins anew.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use base::{Clock, ClusterId, Disk, Entropy, NodeId, ShardId};
use journal::guard::{
    self, DataLock, Forming, GuardError, Identity, JOURNAL_DIR, Named, STORE_DIR, Stage,
};
use replica::log::to_journal;
use replica::machine::{Broken, Machine};
use replica::meta::MetaMachine;
use replica::root_meta::RootMeta;
use replica::runtime::types::{
    LogId, Membership, SnapshotMeta, StoredMembership, Vote, decode_vote, encode_vote, log_id,
};
use shard_api::NodeError;
use store::{Sled, Store};
use streams::{Dialect, PromotedSlots};
use topology::Meta;

use super::checkpoint;
use super::directory::{Directory, identity_of, open_archive};
use super::finding::Finding;
use super::promotion_plan::{Obstacle, Plan, plan};
use super::replay::{self, Archives};
use super::stopped_nodes::StoppedNodes;
use crate::split::fork::first_position;

/// Only a vote and a position for each shard are written. The node begins a segment of its own size.
const SEGMENT_BYTES: u64 = 1 << 20;

/// What a directory has. It is locked, and unchanged.
pub struct PromotionSurvey {
    disk: Arc<dyn Disk>,
    dialect: Option<&'static dyn Dialect>,
    read: StoppedNodes,
}

/// A promotion that is possible, and has not begun.
pub struct Promotion {
    disk: Arc<dyn Disk>,
    dialect: Option<&'static dyn Dialect>,
    directory: Directory,
    old_meta: Meta,
    plan: Plan,
}

impl PromotionSurvey {
    /// Applies the logs to a copy of the store in `scratch`. It reads no history in the archive.
    ///
    /// # Errors
    /// As for [`StoppedNodes::read`].
    pub fn read(
        disk: Arc<dyn Disk>,
        dialect: Option<&'static dyn Dialect>,
        dir: &Path,
        scratch: &Path,
    ) -> Result<Self, NodeError> {
        // A copied directory may lack the file of its lock, and would then be read without one.
        identity_of(&*disk, dir)?;
        drop(DataLock::take(&*disk, dir)?);
        let read = StoppedNodes::read_with(
            &*disk,
            dialect,
            &[dir.to_owned()],
            scratch,
            Archives::Trusted,
        )?;
        Ok(Self { disk, dialect, read })
    }

    /// How recent each shard is, and what may be missing.
    pub fn findings(&self) -> &[Finding] {
        self.read.findings()
    }

    /// Decides what the new cluster is.
    ///
    /// # Errors
    /// The directory is damaged or lacks slots: no peer could supply them afterwards.
    pub fn into_promotion(mut self) -> Result<Promotion, NodeError> {
        let directory = self.read.directories.remove(0);
        guard::check_uncontradicted(&*self.disk, &directory.path)?;
        let has_notes = !guard::damaged_parts(&*self.disk, &directory.path)?.is_empty();
        let named = Named::load(&*self.disk, &directory.path)?;
        let planned = if has_notes || directory.store.lacks_files() {
            Err(Obstacle::Incomplete)
        } else if named.is_some_and(|it| it.stage == Stage::Removed) {
            Err(Obstacle::NoMember)
        } else {
            self.plan_for(&directory)
        };
        let plan = planned.map_err(|obstacle| {
            NodeError::Untrusted(format!(
                "cannot promote {}: {obstacle}; promote another node, or save the data of all \
                 survivors with `weir backup --data-dir`, and restore that",
                directory.path.display()
            ))
        })?;
        let Self { disk, dialect, read } = self;
        let promotion = Promotion { disk, dialect, directory, old_meta: read.meta, plan };
        // A cut reads blocks. If one is damaged, that must show in the copy.
        for (shard, slots) in &promotion.plan.slots {
            if *slots == PromotedSlots::Cut {
                promotion.promote_shard(*shard, *slots)?;
            }
        }
        Ok(promotion)
    }

    fn plan_for(&self, directory: &Directory) -> Result<Plan, Obstacle> {
        let StoppedNodes { meta, standings, .. } = &self.read;
        if self.read.findings().iter().any(|it| it.is_loss() || it.damage().is_some()) {
            return Err(Obstacle::Incomplete);
        }
        // A later split would give its new shard this id, and find the old cluster's log there.
        let has_only_log = |shard: &ShardId| {
            let has_log =
                directory.journal.log_state(*shard).last > Some(to_journal(first_position()));
            has_log && !shard.is_meta() && !standings.contains_key(shard)
        };
        match directory.journal.shards().into_iter().find(has_only_log) {
            Some(shard) => Err(Obstacle::NoShard(shard)),
            None => plan(directory.node, meta, standings),
        }
    }
}

impl Promotion {
    /// The node keeps its id.
    pub fn node(&self) -> NodeId {
        self.directory.node
    }

    /// The other nodes of the old cluster.
    pub fn others(&self) -> Vec<NodeId> {
        let living = self.old_meta.nodes_that(|state| !state.is_lost());
        living.into_iter().filter(|node| *node != self.node()).collect()
    }

    /// Changes the directory, and returns the new cluster's id.
    ///
    /// # Errors
    /// The disk fails. No node starts from a half-changed directory, until a new promotion succeeds.
    pub fn run(
        mut self,
        entropy: &dyn Entropy,
        clock: Arc<dyn Clock>,
    ) -> Result<ClusterId, NodeError> {
        let dir = self.directory.path.clone();
        let cluster = ClusterId::draw(entropy);
        let identity =
            Identity { cluster, forming: Forming::Formed, ..identity_of(&*self.disk, &dir)? };
        identity.save_as_promoting(&*self.disk, &dir).map_err(GuardError::from)?;

        self.open_original_store().map_err(refused)?;
        let mut positions = BTreeMap::new();
        for (shard, slots) in &self.plan.slots {
            positions.insert(*shard, self.promote_shard(*shard, *slots)?);
        }
        // Last, because a replay of the others needs the old one's write-offs.
        let mut meta = MetaMachine::from(self.plan.meta.clone());
        positions
            .insert(ShardId::META, self.save_first(ShardId::META, &mut meta).map_err(refused)?);
        self.restart_logs(&positions, entropy, clock)?;

        identity.save(&*self.disk, &dir).map_err(GuardError::from)?;
        Ok(cluster)
    }

    /// Also deletes inboxes and unfinished copies. Their blocks have numbers that will be used anew.
    fn open_original_store(&mut self) -> Result<(), store::Error> {
        let Directory { path, store, .. } = &mut self.directory;
        let sled = Sled::open(&path.join(STORE_DIR), store::Options::default())?;
        *store = Arc::new(open_archive(Arc::new(sled), path)?);
        let is_kept = |id: &ShardId| id.is_meta() || self.plan.slots.contains_key(id);
        store.shards().into_iter().filter(|id| !is_kept(id)).try_for_each(|id| store.forget(id))
    }

    fn promote_shard(&self, shard: ShardId, slots: PromotedSlots) -> Result<LogId, NodeError> {
        let directories = std::slice::from_ref(&self.directory);
        let new = |store| replay::empty_shard(shard, store, self.dialect);
        let mut findings = Vec::new();
        let replayed = replay::most_up_to_date(
            directories,
            &self.old_meta,
            shard,
            new,
            Archives::Trusted,
            &mut findings,
        )?;
        let Some((_, mut data)) = replayed else {
            let damage: String = findings.iter().filter_map(Finding::damage).collect();
            return Err(NodeError::Untrusted(format!(
                "{damage}shard {shard} cannot be read again"
            )));
        };
        data.promote(slots).and_then(|()| self.save_first(shard, &mut data)).map_err(refused)
    }

    /// Writes a shard's first checkpoint in the new cluster: in a new term, behind all that it has.
    fn save_first(&self, shard: ShardId, machine: &mut impl Machine) -> Result<LogId, Broken> {
        let Directory { store, journal, node, .. } = &self.directory;
        let root = store.root(shard)?.map(|it| RootMeta::decode(&it.meta)).transpose()?;
        let saved = root.and_then(|it| it.snapshot.last_log_id).map(to_journal).unwrap_or_default();
        let log = journal.log_state(shard);
        let logged = log.last.unwrap_or_default();
        let vote = log.vote.as_deref().map(decode_vote).transpose()?;
        let term = vote.map_or(0, |it| it.leader_id.term).max(saved.term).max(logged.term);
        // A repetition must not reach a write-off that lies beyond the log.
        let write_offs = self.old_meta.write_offs(shard).map(|it| it.after_index);
        let index = write_offs.fold(saved.index.max(logged.index), u64::max);
        let position = log_id(term + 1, index + 1);

        let voters = Membership::new_with_defaults(vec![[node.0].into()], []);
        let last_membership = StoredMembership::new(Some(position), voters);
        let first = SnapshotMeta { last_log_id: Some(position), last_membership };
        checkpoint::save(&**store, shard, machine, &first)?;
        Ok(position)
    }

    /// Empties the logs, so that a new node can only begin with a copy of the checkpoints.
    fn restart_logs(
        &self,
        positions: &BTreeMap<ShardId, LogId>,
        entropy: &dyn Entropy,
        clock: Arc<dyn Clock>,
    ) -> Result<(), NodeError> {
        let Directory { path, witness, node, .. } = &self.directory;
        let options = journal::Options {
            segment_bytes: SEGMENT_BYTES,
            salt: entropy.next_u64(),
            ..journal::Options::default()
        };
        let opened = journal::open(self.disk.clone(), &path.join(JOURNAL_DIR), options, witness);
        let (journal, mut committer) = opened.map_err(refused)?;
        committer.keep_witness(path, clock).map_err(refused)?;
        // The committer returns the error that these callbacks get.
        for (shard, position) in positions {
            let position = to_journal(*position);
            journal.save_vote(
                *shard,
                encode_vote(&Vote::new(position.term, node.0)),
                Box::new(drop),
            );
            journal.begin_after(*shard, position, Box::new(drop));
            journal.note_checkpoint(*shard, position);
        }
        journal.sync_witness(Box::new(drop));
        while committer.step().map_err(refused)? {}
        Ok(())
    }
}

fn refused(error: impl std::error::Error) -> NodeError {
    NodeError::Refused(error.to_string())
}
