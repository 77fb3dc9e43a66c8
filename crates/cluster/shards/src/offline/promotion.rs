//! Turns the directory of a stopped node into a new cluster of one voter. See `docs/internals/design/promotion.md`.
//!
//! ```text
//! lineage ─▶ identity: promoting ─▶ each data shard's checkpoint ─▶ the meta group's ─▶ the logs ─▶ identity: formed
//! ```
//!
//! Every step leaves a directory that a survey reads like any other, so a repetition begins anew.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use base::{Clock, ClusterId, Disk, Entropy, Feature, NodeId, ShardId};
use journal::Witness;
use journal::guard::{self, Forming, GuardError, Identity, JOURNAL_DIR, Named, Stage};
use replica::log::to_journal;
use replica::machine::{Broken, Machine};
use replica::meta::MetaMachine;
use replica::root_meta::RootMeta;
use replica::runtime::types::{
    LogId, Membership, SnapshotMeta, StoredMembership, Vote, decode_vote, encode_vote, log_id,
};
use shard_api::NodeError;
use shard_api::settings::{PROMOTION, cluster_number};
use store::Store;
use streams::PromotedSlots;
use topology::Meta;
use topology::MetaCommand;
use topology::lineage::{FenceId, FormerCluster, Lineage, Successor};

use super::checkpoint;
use super::directory::{Directory, OfflineEnvironment, Purpose, identity_of};
use super::finding::Finding;
use super::promotion_plan::{Obstacle, Plan, plan};
use super::replay;
use super::stopped_nodes::StoppedNodes;
use crate::disk::lineage_file;

/// The segment size of the journal that a promotion writes. It is small because the journal holds only a vote
/// and a position for each shard. The node later begins a segment of its usual size.
const SEGMENT_BYTES: u64 = 1 << 20;

/// The result of reading a stopped node's directory before a promotion. The directory is locked, and
/// unchanged.
pub struct PromotionSurvey {
    environment: OfflineEnvironment,
    read: StoppedNodes,
}

/// A promotion that is possible, and has not begun.
pub struct Promotion {
    environment: OfflineEnvironment,
    directory: Directory,
    old_meta: Meta,
    plan: Plan,
    left_out: Vec<ShardId>,
    /// The lineage that the promotion saves for the new cluster.
    lineage: Lineage,
}

impl PromotionSurvey {
    /// Applies the logs to a copy of the store in `scratch`. It reads no history in the archive.
    ///
    /// # Errors
    /// As for [`StoppedNodes::read`].
    pub fn read(
        environment: OfflineEnvironment,
        dir: &Path,
        scratch: &Path,
    ) -> Result<Self, NodeError> {
        let read =
            StoppedNodes::read_for(Purpose::Promotion, &environment, &[dir.to_owned()], scratch)?;
        Ok(Self { environment, read })
    }

    /// How recent each shard is, and what may be missing.
    pub fn findings(&self) -> &[Finding] {
        self.read.findings()
    }

    /// Plans the new cluster from the surveyed directory, and returns the promotion that will create
    /// it.
    ///
    /// # Errors
    /// The directory is damaged or lacks slots: no peer could supply them afterwards.
    pub fn into_promotion(mut self) -> Result<Promotion, NodeError> {
        let directory = self.read.directories.remove(0);
        let planned = match self.obstacle_in(&directory)? {
            Some(obstacle) => Err(obstacle),
            None => plan(directory.node, &self.read.meta, &self.read.standings),
        };
        let plan = planned.map_err(|obstacle| {
            NodeError::Untrusted(format!(
                "cannot promote {}: {obstacle}; promote another node, or save the data of all \
                 survivors with `weir backup --data-dir`, and restore that",
                directory.path.display()
            ))
        })?;
        let lineage = self.new_lineage(&directory)?;
        let Self { environment, read } = self;
        let left_out =
            read.standings.into_keys().filter(|it| !plan.slots.contains_key(it)).collect();
        let promotion =
            Promotion { environment, directory, old_meta: read.meta, plan, left_out, lineage };
        // A cut reads blocks. If one is damaged, that must show in the copy.
        for (shard, slots) in &promotion.plan.slots {
            if *slots == PromotedSlots::Cut {
                promotion.promote_shard(*shard, *slots)?;
            }
        }
        Ok(promotion)
    }

    /// The saved lineage, with the present cluster as a former one.
    fn new_lineage(&self, directory: &Directory) -> Result<Lineage, GuardError> {
        let saved = lineage_file::load(&*self.environment.disk, &directory.path)?;
        // The interrupted promotion has recorded the former cluster, and has drawn the present id.
        if self.findings().iter().any(|it| matches!(it, Finding::HalfPromoted { .. })) {
            return Ok(saved);
        }
        let mut lineage = saved.of_cluster(directory.cluster);
        lineage.add_former(self.read.meta.as_former(directory.cluster, directory.node));
        Ok(lineage)
    }

    fn obstacle_in(&self, directory: &Directory) -> Result<Option<Obstacle>, NodeError> {
        let disk = &*self.environment.disk;
        guard::check_uncontradicted(disk, &directory.path)?;
        let is_damage =
            |it: &Finding| matches!(it, Finding::Damage { .. } | Finding::LogLost { .. });
        Ok(if !guard::damaged_parts(disk, &directory.path)?.is_empty() {
            Some(Obstacle::Unrepaired)
        } else if directory.store.lacks_files() {
            Some(Obstacle::NoFiles)
        } else if Named::load(disk, &directory.path)?.is_some_and(|it| it.stage == Stage::Removed) {
            Some(Obstacle::NoMember)
        } else {
            self.findings().iter().any(is_damage).then_some(Obstacle::Damaged)
        })
    }
}

impl Promotion {
    /// The id of the promoted node, which stays the same in the new cluster.
    pub fn node(&self) -> NodeId {
        self.directory.node
    }

    /// The shards that are deleted, because the shards that they were split from still have their keys.
    pub fn left_out(&self) -> &[ShardId] {
        &self.left_out
    }

    /// The cluster that goes on without this node if its nodes run; `None` if there are no others.
    pub fn left_behind(&self) -> Option<&FormerCluster> {
        self.lineage.left_behind()
    }

    /// The cluster that has already replaced the node's cluster, if the node knows of one.
    pub fn successor(&self) -> Option<Successor> {
        self.lineage.clone().of_cluster(self.directory.cluster).successor().cloned()
    }

    /// Declares the former cluster replaced. Its nodes learn of the fence when they ask the promoted
    /// node.
    ///
    /// # Errors
    /// The cluster's format is too old, so its nodes may not know fences.
    pub fn fence(&mut self, entropy: &dyn Entropy) -> Result<(), NodeError> {
        if !self.has_fences() {
            return Err(NodeError::Config(format!(
                "--fence needs format {}, and this cluster has format {}: promote without it, and make \
                 sure that the old nodes stay stopped",
                Feature::Fences.since(),
                self.plan.meta.format()
            )));
        }
        self.lineage.fence_former(FenceId(entropy.next_u64()));
        Ok(())
    }

    /// Whether the cluster's format is new enough for a fence.
    pub fn has_fences(&self) -> bool {
        self.plan.meta.format().has(Feature::Fences)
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
        let disk = self.environment.disk.clone();
        let cluster = ClusterId::draw(entropy);
        let identity = Identity { cluster, forming: Forming::Formed, ..identity_of(&*disk, &dir)? };
        if self.has_fences() {
            lineage_file::save(&*disk, &dir, &self.lineage).map_err(GuardError::from)?;
        }
        identity.save_as_promoting(&*disk, &dir).map_err(GuardError::from)?;

        self.directory = self.directory.into_original(&self.environment).map_err(refused)?;
        self.forget_unplanned().map_err(refused)?;
        let mut positions = BTreeMap::new();
        for (shard, slots) in &self.plan.slots {
            positions.insert(*shard, self.promote_shard(*shard, *slots)?);
        }
        self.record_origin(clock.wall_ms());
        // Last, because a replay of the others needs the old one's write-offs.
        let mut meta = MetaMachine::from(self.plan.meta.clone());
        positions
            .insert(ShardId::META, self.save_first(ShardId::META, &mut meta).map_err(refused)?);
        self.replace_journal(&positions, entropy, clock)?;

        identity.save(&*disk, &dir).map_err(GuardError::from)?;
        Ok(cluster)
    }

    /// Deletes inboxes, unfinished copies and the shards that are not in the promotion's plan, because their
    /// block numbers will be reused.
    fn forget_unplanned(&self) -> Result<(), store::Error> {
        let store = &self.directory.store;
        let is_kept = |id: &ShardId| id.is_meta() || self.plan.slots.contains_key(id);
        store.shards().into_iter().filter(|id| !is_kept(id)).try_for_each(|id| store.forget(id))
    }

    fn record_origin(&mut self, now_ms: u64) {
        let former = cluster_number(self.directory.cluster.to_string().as_bytes());
        let values = PROMOTION.map(str::to_owned).into_iter().zip([former, now_ms]).collect();
        self.plan.meta.apply(MetaCommand::Configure { values });
    }

    fn promote_shard(&self, shard: ShardId, slots: PromotedSlots) -> Result<LogId, NodeError> {
        let directories = std::slice::from_ref(&self.directory);
        let new = |store| replay::empty_shard(shard, store, self.environment.dialect);
        let mut findings = Vec::new();
        let replayed = replay::most_up_to_date(
            directories,
            &self.old_meta,
            shard,
            new,
            Purpose::Promotion,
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

    /// Writes a shard's first checkpoint in the new cluster, and returns its position. The position has a new
    /// term, and an index after the shard's old checkpoint, log entries and write-offs.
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

    /// Begins empty logs, so that a new node can only begin with a copy of the checkpoints, and a later
    /// split finds no log under the id of its new shard.
    fn replace_journal(
        &self,
        positions: &BTreeMap<ShardId, LogId>,
        entropy: &dyn Entropy,
        clock: Arc<dyn Clock>,
    ) -> Result<(), NodeError> {
        let Directory { path, node, .. } = &self.directory;
        let disk = &self.environment.disk;
        let dir = path.join(JOURNAL_DIR);
        // While the witness is empty, a repetition ignores the journal.
        let witness = Witness::default();
        guard::save_witness(&**disk, path, &witness).map_err(refused)?;
        empty_dir(&**disk, &dir).map_err(refused)?;

        let options = journal::Options {
            segment_bytes: SEGMENT_BYTES,
            salt: entropy.next_u64(),
            ..journal::Options::default()
        };
        let opened = journal::open(disk.clone(), &dir, options, &witness);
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

fn empty_dir(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.list(dir)?.iter().try_for_each(|name| disk.remove(&dir.join(name)))?;
    disk.sync_dir(dir)
}

fn refused(error: impl std::error::Error) -> NodeError {
    NodeError::Refused(error.to_string())
}
