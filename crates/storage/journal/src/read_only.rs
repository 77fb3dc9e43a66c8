//! Reads the logs in the journal of a stopped node. Opens no file for writing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Access, Disk, DiskFile, ShardId};
use bytes::Bytes;

use crate::error::{Damage, IoContext, OpenError};
use crate::format::{RECORD_HEADER_BYTES, get_record, padded};
use crate::guard::Witness;
use crate::index::ShardLog;
use crate::replay::Replay;
use crate::scan::open_error;
use crate::segment::file_name;
use crate::survey::survey;
use crate::types::{LogState, Record};

/// The logs that the node would have after its next start. The default has none.
#[derive(Default)]
pub struct ReadOnlyJournal {
    replay: Replay,
    /// The segments in use, by number.
    segments: BTreeMap<u64, (PathBuf, Arc<dyn DiskFile>)>,
}

impl ReadOnlyJournal {
    /// Checks the journal in `dir`, and indexes its entries.
    ///
    /// # Errors
    /// The same errors as when opening the journal.
    pub fn open(disk: &dyn Disk, dir: &Path, witness: &Witness) -> Result<Self, OpenError> {
        let Some(found) = survey(disk, dir, witness)? else { return Ok(Self::default()) };
        let mut journal = Self { replay: found.replay, segments: BTreeMap::new() };
        // These batches may have been synced and acknowledged, although no mark says so yet.
        for batch in found.tail {
            journal.replay.batch(batch.at, &batch.body, batch.records).map_err(|error| {
                open_error(&dir.join(file_name(batch.at.segment)), batch.at.offset, error)
            })?;
        }
        for head in found.heads {
            let path = dir.join(file_name(head.number));
            let file = disk.open(&path, Access::Read).doing("opening", &path)?;
            journal.segments.insert(head.number, (path, file));
        }
        Ok(journal)
    }

    /// The shards that have a log.
    pub fn shards(&self) -> impl Iterator<Item = ShardId> {
        self.replay.logs.keys().copied()
    }

    /// The state of a shard's log.
    pub fn log_state(&self, shard: ShardId) -> LogState {
        self.replay.logs.get(&shard).map(ShardLog::log_state).unwrap_or_default()
    }

    /// The term of an entry; `None` if the log does not have the entry.
    pub fn term(&self, shard: ShardId, index: u64) -> Option<u64> {
        self.log_with(shard, index).map(|log| log.term(index))
    }

    /// An entry; `None` if the log does not have it.
    ///
    /// # Errors
    /// The segment cannot be read, or has changed since it was checked.
    pub fn entry(&self, shard: ShardId, index: u64) -> Result<Option<Record>, OpenError> {
        let Some(log) = self.log_with(shard, index) else { return Ok(None) };
        let entry = log.entry(index);
        let batch = usize::try_from(entry.at().batch).expect("the positions are in memory");
        let position = self.replay.positions[batch];
        let (path, file) = &self.segments[&position.segment];
        let offset = position.offset + u64::from(entry.at().offset);
        let mut bytes = vec![0; RECORD_HEADER_BYTES + padded(entry.length as usize)];
        file.read_exact_at(&mut bytes, offset).doing("reading", path)?;
        let (head, length) = get_record(&bytes).map_err(|error| open_error(path, offset, error))?;
        if head.shard != shard || head.index != index {
            return Err(Damage::new(path, offset, "a different record is here").into());
        }
        let payload = Bytes::from(bytes).slice(RECORD_HEADER_BYTES..RECORD_HEADER_BYTES + length);
        Ok(Some(Record { term: head.term, index, kind: head.entry_kind, payload }))
    }

    fn log_with(&self, shard: ShardId, index: u64) -> Option<&ShardLog> {
        let log = self.replay.logs.get(&shard)?;
        (log.first()?.0..log.end()).contains(&index).then_some(log)
    }
}
