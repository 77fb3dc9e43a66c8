//! Repairs a damaged journal with the journals of other nodes. For clusters where so many journals
//! are damaged that no majority is left to restore them. Each log becomes exactly what it was,
//! apart from entries covered by a checkpoint, or nothing is changed. Entries and votes are never
//! invented or chosen by majority.
//!
//! The repaired logs go into one new segment. Its name makes all older segments unneeded at once,
//! so a crash leaves either the damaged journal or the repaired one. The older segments stay until
//! the node starts, because other nodes' repairs may need them.

mod rebuild;
mod remains;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Access, Disk, DiskFile, ShardId};

use crate::error::{Damage, DiskError, IoContext, OpenError};
use crate::format::{
    BATCH_HEADER_BYTES, SegmentHead, ShardState, get_record, padded, record_sum, seal_batch,
};
use crate::guard::{GuardError, JOURNAL_DIR, Witness, load_witness};
use crate::segment::{ActiveSegment, file_name};
use crate::types::Position;
use crate::verify::verify;
use rebuild::{RebuildError, RebuiltLog, rebuild};
pub(crate) use remains::collect;
use remains::{Entry, JournalRemains, ShardRemains, collect_all};

/// A batch is closed when it exceeds this size.
const BATCH_BYTES: usize = 1024 * 1024;

/// The result of a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// The damage found. If it is empty, nothing was changed.
    pub damage: Vec<Damage>,
    /// How many entries came from each of the other directories.
    pub taken: Vec<u64>,
    /// Shards whose log begins after another node's checkpoint. This node must fetch that
    /// checkpoint before it votes.
    pub behind: Vec<ShardId>,
}

/// Why a journal can't be repaired. The journal is left unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    #[error(
        "entry {index} of shard {shard} is damaged in all of these directories: give those of \
         all nodes. If these are \
         all, repair and start the other nodes, then replace this one with `weir node replace`"
    )]
    MissingEntry { shard: ShardId, index: u64 },
    #[error(
        "entry {index} of shard {shard} differs between these directories: one of them belongs to another cluster"
    )]
    DifferentEntry { shard: ShardId, index: u64 },
    #[error(
        "the last entry of shard {shard} is unknown: repair the other nodes, then replace this one \
         with `weir node replace`"
    )]
    UnknownEnd { shard: ShardId },
    #[error(
        "{} has no witness file, so this node's votes are unknown: replace the node with \
         `weir node replace`",
        dir.display()
    )]
    NoWitness { dir: PathBuf },
    /// Damage that other nodes' journals can't repair.
    #[error("{0}; other journals can't repair that: replace this node with `weir node replace`")]
    Unrepairable(Damage),
    #[error("{} changed while it was read: stop that node first", file.display())]
    FileChanged { file: PathBuf },
    #[error(transparent)]
    Guard(#[from] GuardError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl RepairError {
    /// Exit code of the process: 2 if the data can't be trusted, 3 if the operating system reported
    /// an error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::MissingEntry { .. }
            | Self::DifferentEntry { .. }
            | Self::UnknownEnd { .. }
            | Self::NoWitness { .. }
            | Self::Unrepairable(_) => 2,
            Self::Guard(error) => error.exit_code(),
            Self::Open(error) => error.exit_code(),
            Self::FileChanged { .. } | Self::Disk(_) => 3,
        }
    }
}

/// Repairs the journal in the data directory `dir` of a stopped node with those in `others`. `salt`
/// is random, as in [`crate::Options`].
///
/// # Errors
/// An entry is damaged everywhere, or an I/O error. Nothing was changed.
pub fn repair(
    disk: &dyn Disk,
    dir: &Path,
    others: &[PathBuf],
    salt: u64,
) -> Result<Repaired, RepairError> {
    let no_witness = || RepairError::NoWitness { dir: dir.to_owned() };
    let witness = load_witness(disk, dir)?.ok_or_else(no_witness)?;
    let mut places = vec![dir.join(JOURNAL_DIR)];
    let mut found = vec![collect(disk, &places[0], &witness)?];
    if found[0].damage.is_empty() {
        return check(disk, &places[0], &witness).map(|()| Repaired::default());
    }
    for other in others {
        // Entries of other nodes identify themselves, so their witnesses may be missing.
        let witness = load_witness(disk, other).ok().flatten().unwrap_or_default();
        places.push(other.join(JOURNAL_DIR));
        found.push(collect_all(disk, &places[places.len() - 1], &witness)?);
    }
    let logs = rebuild_all(&found, &witness)?;
    let mut taken = vec![0; others.len()];
    for (whose, _) in logs.iter().flat_map(|(_, log)| &log.entries) {
        whose.checked_sub(1).into_iter().for_each(|other| taken[other] += 1);
    }
    let is_behind = |(shard, log): &&(ShardId, RebuiltLog)| {
        log.purged.map(|id| id.index) > witness.checkpoints.get(shard).map(|id| id.index)
    };
    let behind = logs.iter().filter(is_behind).map(|(shard, _)| *shard).collect();
    let damage = std::mem::take(&mut found[0].damage);
    let dir = places[0].clone();
    Copies { disk, places, found, open: None }.write(&logs, salt)?;
    check(disk, &dir, &witness)?;
    Ok(Repaired { damage, taken, behind })
}

/// Checks the journal as a node does at start.
fn check(disk: &dyn Disk, dir: &Path, witness: &Witness) -> Result<(), RepairError> {
    match verify(disk, dir, witness) {
        Ok(_) => Ok(()),
        Err(OpenError::Damaged(damage)) => Err(RepairError::Unrepairable(damage)),
        Err(error) => Err(error.into()),
    }
}

type Logs = Vec<(ShardId, RebuiltLog)>;

fn rebuild_all(found: &[JournalRemains], witness: &Witness) -> Result<Logs, RepairError> {
    let nothing = ShardRemains::default();
    let rebuild_one = |shard: &ShardId| {
        let all: Vec<&ShardRemains> =
            found.iter().map(|one| one.shards.get(shard).unwrap_or(&nothing)).collect();
        match rebuild(&all, witness.checkpoints.get(shard).copied()) {
            Ok(log) => Ok((*shard, log)),
            Err(RebuildError::MissingEntry(index)) => {
                Err(RepairError::MissingEntry { shard: *shard, index })
            }
            Err(RebuildError::DifferentEntry(index)) => {
                Err(RepairError::DifferentEntry { shard: *shard, index })
            }
            Err(RebuildError::UnknownEnd) => Err(RepairError::UnknownEnd { shard: *shard }),
        }
    };
    found[0].shards.keys().map(rebuild_one).collect()
}

/// The journals of several nodes; the damaged one is first.
struct Copies<'a> {
    disk: &'a dyn Disk,
    places: Vec<PathBuf>,
    found: Vec<JournalRemains>,
    /// The file that was read last.
    open: Option<(PathBuf, Arc<dyn DiskFile>)>,
}

impl Copies<'_> {
    /// Copies an entry's record to a batch.
    fn copy(&mut self, whose: usize, entry: Entry, batch: &mut Vec<u8>) -> Result<(), RepairError> {
        let path = self.places[whose].join(file_name(entry.at.segment));
        let file = match self.open.take().filter(|(open, _)| *open == path) {
            Some((_, file)) => file,
            None => self.disk.open(&path, Access::Read).doing("opening", &path)?,
        };
        let from = batch.len();
        batch.resize(from + entry.length, 0);
        file.read_exact_at(&mut batch[from..], entry.at.offset).doing("reading", &path)?;
        if get_record(&batch[from..]).is_err() || record_sum(&batch[from..]) != entry.sum {
            return Err(RepairError::FileChanged { file: path });
        }
        batch.resize(from + padded(entry.length), 0);
        self.open = Some((path, file));
        Ok(())
    }

    /// Writes the logs to a new segment and gives it its name.
    fn write(mut self, logs: &Logs, salt: u64) -> Result<(), RepairError> {
        let disk = self.disk;
        let dir = self.places[0].clone();
        let number = self.found[0].newest + 1;
        let state = |(shard, log): &(ShardId, RebuiltLog)| {
            let vote = self.found[0].shards[shard].vote.clone();
            (*shard, ShardState { vote, committed: None, purged: log.purged })
        };
        let shards = logs.iter().map(state).collect();
        let head = SegmentHead { number, salt, previous_end: 0, oldest: number, shards };
        let mut active = ActiveSegment::prepare(disk, &dir, &head, None)?;
        let file = active.segment.path.clone();
        let written = self.fill(&mut active, logs).and_then(|()| Ok(active.publish(disk, &dir)?));
        if written.is_err() {
            // Free the space: the disk may be full.
            drop(disk.remove(&file));
        }
        written
    }

    fn fill(&mut self, active: &mut ActiveSegment, logs: &Logs) -> Result<(), RepairError> {
        let mut batch = vec![0; BATCH_HEADER_BYTES];
        let mut records = 0;
        for (shard, log) in logs {
            for (whose, id) in &log.entries {
                let entry = self.found[*whose].shards[shard].entries[id];
                self.copy(*whose, entry, &mut batch)?;
                records += 1;
                if batch.len() >= BATCH_BYTES {
                    seal_and_write(active, &mut batch, &mut records, active.start)?;
                }
            }
        }
        seal_and_write(active, &mut batch, &mut records, active.start)?;
        active.sync()?;
        // An empty batch states that everything before it is synced, so that later damage there
        // isn't taken for a torn write.
        seal_and_write(active, &mut batch, &mut records, active.offset)?;
        Ok(())
    }
}

/// `synced` is the offset up to which the segment is known to be synced.
fn seal_and_write(
    active: &mut ActiveSegment,
    batch: &mut Vec<u8>,
    records: &mut u32,
    synced: u64,
) -> Result<(), DiskError> {
    let synced = Position { offset: synced, ..active.position() };
    seal_batch(batch, *records, synced, active.seed, active.offset);
    active.write(batch)?;
    batch.truncate(BATCH_HEADER_BYTES);
    *records = 0;
    Ok(())
}
