//! Chooses a shard's most up-to-date replica, and applies its log to its store: a copy, except in a promotion.

use std::cmp::Reverse;
use std::sync::Arc;

use base::planted::{Bug, is_planted};
use base::{NodeId, ShardId};
use bytes::Bytes;
use journal::LogId;
use openraft::EntryPayload;
use replica::log::to_journal;
use replica::machine::data::{BlockCache, Data, ReplicaMachine, StateMemory};
use replica::machine::{Broken, JournalFault};
use replica::parts::with_all_parts;
use replica::root_meta::RootMeta;
use replica::runtime::types::{SnapshotMeta, StoredMembership, decode_entry, is_quorum, log_id};
use replica::state::blocks_of;
use shard_api::NodeError;
use store::Store;
use streams::lost::LostEntries;
use streams::{Batch, Dialect};
use topology::Meta;

use super::checkpoint;
use super::directory::{Directory, Purpose};
use super::finding::Finding;
use super::repair::repair;

/// A replay writes a checkpoint when this much has changed, which bounds its memory.
const DIRTY_BYTES_MAX: usize = 64 << 20;

/// The most keys that a [`Finding::Unconfirmed`] lists.
const KEYS_NAMED_MAX: usize = 5;

/// Memory for the blocks, and for the streams, of the one shard that is being replayed.
const CACHE_BYTES: usize = 64 << 20;

/// One directory's replica of a shard, as a possible source for the replay.
struct Candidate<'a> {
    /// The directory's index in the list of all directories.
    at: usize,
    directory: &'a Directory,
    shard: ShardId,
    /// `None` if the log has to be applied from its first entry.
    checkpoint: Option<RootMeta>,
    /// The last log entry that the checkpoint and the log reach without a gap.
    end: LogId,
    /// Whether the log entries up to `end` include everything that the node has acknowledged.
    is_whole: bool,
}

/// A shard after its replay.
struct Replayed<M> {
    machine: M,
    membership: StoredMembership,
    /// The commands beyond the last log entry that is known to be committed, and some of their keys.
    unconfirmed: usize,
    unconfirmed_keys: Vec<Bytes>,
    /// The stream entries that were written off because no directory can read them.
    lost: Vec<LostEntries>,
}

/// The last checkpoint in the store, from which a replay can begin again.
struct Saved {
    /// The index of the first log entry that it lacks.
    next: u64,
    header: Bytes,
}

/// The inputs of a replay that come from outside the directory being replayed.
struct Surroundings<'a> {
    meta: &'a Meta,
    /// The last log entry that is known to be committed.
    committed: Option<u64>,
    /// The directories that may supply lost blocks.
    sources: Vec<&'a Directory>,
    purpose: Purpose,
}

/// The machine into which a data shard is replayed.
pub(super) fn empty_shard(
    shard: ShardId,
    store: Arc<dyn Store>,
    dialect: Option<&'static dyn Dialect>,
) -> Data {
    let cache = Arc::new(BlockCache::new(CACHE_BYTES));
    Data::new(shard, store, cache, StateMemory::unlimited(CACHE_BYTES)).with_dialect(dialect)
}

/// Replays a shard, and saves it in the chosen directory's store. Returns the index of that directory and the
/// machine; `None` if no directory has the shard.
pub(super) fn most_up_to_date<M: ReplicaMachine>(
    directories: &[Directory],
    meta: &Meta,
    shard: ShardId,
    new: impl Fn(Arc<dyn Store>) -> M,
    purpose: Purpose,
    findings: &mut Vec<Finding>,
) -> Result<Option<(usize, M)>, NodeError> {
    let found = directories.iter().enumerate();
    let mut candidates: Vec<_> =
        found.filter_map(|(at, it)| Candidate::find(at, it, shard, findings)).collect();
    candidates.sort_by_key(|it| Reverse((it.end, it.is_whole)));
    let checkpoints = candidates.iter().map(Candidate::checkpointed);
    let committed = directories.iter().map(|it| committed_in(it, shard)).chain(checkpoints);
    let committed = committed.flatten().map(|it| it.index).max();
    let replay = |candidate: &Candidate<'_>, findings: &mut Vec<Finding>| {
        let directory = candidate.directory;
        let others = candidates.iter().filter(|other| other.at != candidate.at);
        let sources = others.map(|it| it.directory).collect();
        let around = Surroundings { meta, committed, sources, purpose };
        match candidate.replay(new(directory.store.clone()), &around) {
            Ok(replayed) => Ok(Some((candidate.at, replayed))),
            Err(broken @ Broken::Store(store::Error::Io(_))) => {
                Err(directory.failure(shard, &broken))
            }
            Err(broken) => {
                findings.push(damage(directory, shard, &broken));
                Ok(None)
            }
        }
    };
    let mut usable = &candidates[..];
    let (mut at, mut replayed) = loop {
        let Some(first) = usable.first() else { return Ok(None) };
        match replay(first, findings)? {
            Some(found) => break found,
            None => usable = &usable[1..],
        }
    };
    // Of two replicas with the same log, one may lack a page of an index that the other doesn't need.
    for rival in usable[1..].iter().take_while(|it| it.end == usable[0].end) {
        if replayed.lost.is_empty() {
            break;
        }
        if let Some((other_at, other)) = replay(rival, findings)?
            && other.lost_count() < replayed.lost_count()
        {
            at = other_at;
            replayed = other;
        }
    }
    let Replayed { machine, membership, unconfirmed, unconfirmed_keys, lost } = replayed;
    findings.extend(lost.into_iter().map(|entries| Finding::EntriesLost { shard, entries }));
    findings.extend(possible_loss(directories, usable, &membership, committed));
    if unconfirmed > 0 {
        findings.push(Finding::Unconfirmed {
            shard,
            commands: unconfirmed,
            keys: unconfirmed_keys,
        });
    }
    Ok(Some((at, machine)))
}

/// The last log entry that a directory knows to be committed.
fn committed_in(directory: &Directory, shard: ShardId) -> Option<LogId> {
    let log = directory.journal.log_state(shard);
    log.committed.max(log.purged).max(directory.witness.checkpoints.get(&shard).copied())
}

/// Whether acknowledged writes may be missing. The first of `usable` was replayed.
///
/// Every committed entry is in the log of some node of any majority, and so in the most up-to-date
/// log of that majority.
fn possible_loss(
    directories: &[Directory],
    usable: &[Candidate<'_>],
    membership: &StoredMembership,
    committed: Option<u64>,
) -> Option<Finding> {
    let Candidate { directory, shard, end, .. } = usable[0];
    // The witness may lag, so it cannot prove that a lost journal ended at the checkpoint.
    let is_log_lost =
        !directory.is_journal_whole && directory.journal.log_state(shard).last.is_none();
    let is_whole = |node| usable.iter().any(|it| it.is_whole && it.directory.node == node);
    let absent: Vec<NodeId> =
        membership.voter_ids().map(NodeId).filter(|it| !is_whole(*it)).collect();
    let had_more = |it: &Directory| {
        let last = it.journal.log_state(shard).last.max(it.witness.ends.get(&shard).copied());
        absent.contains(&it.node) && last > Some(end)
    };
    if committed > Some(end.index) {
        Some(Finding::LogLost { shard })
    } else if is_quorum(membership, is_whole) && membership.voter_ids().next().is_some() {
        None
    } else if is_log_lost || directories.iter().any(had_more) {
        Some(Finding::LogLost { shard })
    } else {
        Some(Finding::NoMajority { shard, absent })
    }
}

fn damage(directory: &Directory, shard: ShardId, broken: &Broken) -> Finding {
    Finding::Damage { dir: directory.path.clone(), what: format!("shard {shard}: {broken}") }
}

impl<'a> Candidate<'a> {
    /// `None` if the directory has neither a checkpoint of the shard nor its log from the beginning.
    fn find(
        at: usize,
        directory: &'a Directory,
        shard: ShardId,
        findings: &mut Vec<Finding>,
    ) -> Option<Self> {
        let read = || {
            let root = directory.store.root(shard)?;
            root.map(|it| RootMeta::decode(&it.meta)).transpose()
        };
        let checkpoint = read().unwrap_or_else(|broken: Broken| {
            findings.push(damage(directory, shard, &broken));
            None
        });
        // The unfinished copy of a split has no position.
        let checkpoint = checkpoint.filter(|it| it.snapshot.last_log_id.is_some());
        let base = checkpoint.as_ref().and_then(|it| it.snapshot.last_log_id).map(to_journal);
        let log = directory.journal.log_state(shard);
        let has_gap = log.purged.map(|it| it.index) > base.map(|it| it.index);
        // After a snapshot was installed, the log may still have the entries of a deposed leader.
        let continues = log.purged == base
            || base.is_some_and(|it| directory.journal.term(shard, it.index) == Some(it.term));
        let end = if continues { log.last } else { base }?;
        let is_whole = directory.is_journal_whole && !has_gap;
        Some(Self { at, directory, shard, checkpoint, end, is_whole })
    }

    fn checkpointed(&self) -> Option<LogId> {
        self.checkpoint.as_ref()?.snapshot.last_log_id.map(to_journal)
    }

    /// Loads the checkpoint into `machine`, applies the log, and saves the result. Lost blocks are written off
    /// just before the first log entry that needs one, or else at the end. Earlier writes thus have the same
    /// results that their clients got.
    fn replay<M: ReplicaMachine>(
        &self,
        machine: M,
        around: &Surroundings<'_>,
    ) -> Result<Replayed<M>, Broken> {
        let (mut replayed, mut saved) = self.load(machine)?;
        let is_checked = around.purpose == Purpose::Backup;
        let lost = match replayed.machine.as_data().filter(|_| is_checked) {
            Some(data) => repair(self.directory, &around.sources, self.shard, data)?,
            None => Vec::new(),
        };
        let end = if is_planted(Bug::PromotedWithoutLog) && !self.shard.is_meta() {
            saved.next
        } else {
            self.end.index + 1
        };
        let mut write_off_before = end;
        let mut noted_before = saved.next;
        let mut index = saved.next;
        loop {
            replayed.follow_write_offs(around.meta, self.shard, index)?;
            if let Some(data) = replayed.machine.as_data().filter(|_| index == write_off_before) {
                replayed.lost = data.write_off(&lost)?;
            }
            if index >= end || replayed.machine.dirty().bytes > DIRTY_BYTES_MAX {
                saved = self.save(&mut replayed, index)?;
            }
            if index >= end {
                return Ok(replayed);
            }
            let is_unconfirmed = Some(index) > around.committed && index >= noted_before;
            match self.apply(&mut replayed, index, is_unconfirmed) {
                Err(Broken::Store(store::Error::ArchiveDamaged { .. }))
                    if write_off_before == end =>
                {
                    // The log entry is half applied.
                    self.load_saved(&mut replayed.machine, &saved.header)?;
                    write_off_before = index;
                    index = saved.next;
                }
                applied => index = applied.map(|()| index + 1)?,
            }
            noted_before = noted_before.max(index);
        }
    }

    fn apply<M: ReplicaMachine>(
        &self,
        replayed: &mut Replayed<M>,
        index: u64,
        is_unconfirmed: bool,
    ) -> Result<(), Broken> {
        let record = self.directory.journal.entry(self.shard, index);
        let record = record.map_err(JournalFault::ReadOffline)?;
        let record = record.ok_or(JournalFault::EntryMissing(index))?;
        let entry = decode_entry(record.term, index, record.kind, record.payload)?;
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(new) => {
                replayed.membership = StoredMembership::new(Some(entry.log_id), new);
            }
            EntryPayload::Normal(proposal) => {
                replayed.machine.apply(&proposal.0, false)?;
                if is_unconfirmed {
                    replayed.note_unconfirmed(self.shard, &proposal.0)?;
                }
            }
        }
        Ok(())
    }

    /// The state at the checkpoint.
    fn load<M: ReplicaMachine>(&self, mut machine: M) -> Result<(Replayed<M>, Saved), Broken> {
        let Directory { store, journal, .. } = self.directory;
        let (header, membership) = match &self.checkpoint {
            Some(root) => {
                self.load_saved(&mut machine, &root.header)?;
                (root.header.clone(), root.snapshot.last_membership.clone())
            }
            None => {
                store.forget(self.shard)?;
                Default::default()
            }
        };
        let next = match self.checkpointed() {
            Some(checkpoint) => checkpoint.index + 1,
            None => journal.log_state(self.shard).first_index.unwrap_or(0),
        };
        let replayed = Replayed {
            machine,
            membership,
            unconfirmed: 0,
            unconfirmed_keys: Vec::new(),
            lost: Vec::new(),
        };
        Ok((replayed, Saved { next, header }))
    }

    fn load_saved(&self, machine: &mut impl ReplicaMachine, header: &[u8]) -> Result<(), Broken> {
        let store = &*self.directory.store;
        with_all_parts(store, self.shard, machine.unwanted(), |parts| machine.load(header, parts))
    }

    /// Writes a checkpoint with all log entries before `next`.
    fn save<M: ReplicaMachine>(
        &self,
        replayed: &mut Replayed<M>,
        next: u64,
    ) -> Result<Saved, Broken> {
        let Directory { store, journal, .. } = self.directory;
        let id_of = |index| match self.checkpointed() {
            Some(loaded) if loaded.index == index => Some(log_id(loaded.term, index)),
            _ => Some(log_id(journal.term(self.shard, index)?, index)),
        };
        let position = SnapshotMeta {
            last_log_id: next.checked_sub(1).and_then(id_of),
            last_membership: replayed.membership.clone(),
        };
        let header = checkpoint::save(&**store, self.shard, &mut replayed.machine, &position)?;
        Ok(Saved { next, header })
    }
}

impl<M: ReplicaMachine> Replayed<M> {
    fn lost_count(&self) -> u64 {
        self.lost.iter().map(|entries| entries.count).sum()
    }

    /// Applies the operators' write-offs that precede the log entry with this index.
    fn follow_write_offs(&mut self, meta: &Meta, shard: ShardId, index: u64) -> Result<(), Broken> {
        for write_off in meta.write_offs(shard).filter(|it| it.after_index + 1 == index) {
            if let Some(data) = self.machine.as_data() {
                data.write_off(&blocks_of(write_off))?;
            }
        }
        Ok(())
    }

    fn note_unconfirmed(&mut self, shard: ShardId, proposal: &Bytes) -> Result<(), Broken> {
        if shard.is_meta() {
            self.unconfirmed += 1;
            return Ok(());
        }
        for command in Batch::decode(proposal)?.runs.iter().flat_map(|run| &run.commands) {
            self.unconfirmed += 1;
            for key in command.keys() {
                let named = &mut self.unconfirmed_keys;
                if named.len() < KEYS_NAMED_MAX && !named.contains(key) {
                    named.push(key.clone());
                }
            }
        }
        Ok(())
    }
}
