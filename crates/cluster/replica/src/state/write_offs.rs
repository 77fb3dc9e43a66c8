//! Applies the write-offs (removals of blocks that every replica has lost) that the meta group has
//! decided for a stuck shard. Each takes effect between two log entries, on every replica. This module
//! does not decide on write-offs.

use std::ops::Range;

use bytes::Bytes;
use streams::id::{BlockNumber, StreamNumber};
use streams::lost::LostBlocks;
use topology::{BlockRange, Meta, WriteOff};

use super::{Replica, ReplicaState};
use crate::machine::data::Data;
use crate::machine::{Broken, JournalFault};
use crate::runtime::types::decode_entry;

/// Converts the block ranges of a write-off to the type that the state machine uses.
pub fn blocks_of(write_off: &WriteOff) -> Vec<LostBlocks> {
    let of_range = |range: &BlockRange| LostBlocks {
        stream: StreamNumber(range.stream),
        first: BlockNumber(range.first),
        last: BlockNumber(range.last),
    };
    write_off.blocks.iter().map(of_range).collect()
}

/// Converts lost blocks to the ranges that the meta group stores.
pub fn ranges_of(blocks: &[LostBlocks]) -> Vec<BlockRange> {
    let of_blocks =
        |it: &LostBlocks| BlockRange { stream: it.stream.0, first: it.first.0, last: it.last.0 };
    blocks.iter().map(of_blocks).collect()
}

impl Replica {
    /// Records the write-offs that `meta` has for this shard, and applies those that are due. Blocks
    /// on the store if a write-off is new.
    ///
    /// # Errors
    /// The replica has applied log entries beyond a write-off without applying the write-off, as it
    /// can if a file is put back at that very moment. It then differs from its peers, and counts as
    /// damaged.
    pub fn follow_write_offs(&self, meta: &Meta) -> Result<(), Broken> {
        for write_off in meta.write_offs(self.shard) {
            let mut state = self.state.lock();
            if state.write_offs.contains(write_off) {
                continue;
            }
            state.write_offs.push(write_off.clone());
            state.apply_due_write_offs()?;
            if state.has_missed(write_off)? {
                return Err(self.damaged(
                    "of a write-off",
                    &"the replica has applied later entries without it",
                ));
            }
        }
        Ok(())
    }

    /// Applies the whole log of a replica whose group doesn't run, and saves nothing. Returns the key
    /// of the lost part at which that stops, if there is one. The replica must be closed afterwards.
    pub fn dry_run(&self) -> Result<Option<Bytes>, Broken> {
        let first = self.applied().map_or(0, |applied| applied.index + 1);
        let applied = (first..=self.last_index()).try_for_each(|index| {
            let records = self.journal.read(self.shard, index..index + 1, 1);
            let record = records.map_err(JournalFault::ReadForRepair)?.into_iter().next();
            let record = record.ok_or(JournalFault::EntryMissing(index))?;
            let entry = decode_entry(record.term, index, record.kind, record.payload)?;
            self.apply(entry, false).map(drop)
        });
        (self.report_dirty)(0);
        match applied {
            Err(Broken::Store(store::Error::ArchiveDamaged { key, .. })) => Ok(Some(key)),
            applied => applied.map(|()| None),
        }
    }
}

impl ReplicaState {
    /// Records the applied log index, and applies the write-offs of lost blocks that are scheduled after
    /// that index. Calling it again changes nothing.
    pub(super) fn apply_due_write_offs(&mut self) -> Result<(), Broken> {
        let applied = self.applied.map(|applied| applied.index);
        if let Some(index) = applied {
            let goes_on = (self.replayed.end..=self.replayed.end + 1).contains(&index);
            self.replayed = if goes_on { self.replayed.start..index } else { index..index };
        }
        let due = self.write_offs.iter().filter(|it| Some(it.after_index) == applied);
        let blocks: Vec<LostBlocks> = due.flat_map(blocks_of).collect();
        if !blocks.is_empty() {
            let write_off = |data: &mut Data| data.write_off(&blocks);
            let lost = self.change(|machine| machine.as_data().map(write_off).transpose())?;
            // Replicas that can't get this far wait for a checkpoint without the blocks.
            self.is_forced |= lost.is_some_and(|entries| !entries.is_empty());
        }
        Ok(())
    }

    fn has_missed(&mut self, write_off: &WriteOff) -> Result<bool, Broken> {
        let Range { start, end } = self.replayed;
        if self.applied.is_some_and(|it| it.index == end)
            && (start + 1..end).contains(&write_off.after_index)
        {
            return Ok(true);
        }
        // A checkpoint may have been made with the write-off, or without it.
        let has_passed = self.applied.is_some_and(|it| it.index > write_off.after_index);
        let Some(data) = self.machine.as_data().filter(|_| has_passed) else {
            return Ok(false);
        };
        match data.lost_entries(&blocks_of(write_off)) {
            // Only a page with other blocks is read, and its loss is a matter of its own.
            Err(Broken::Store(store::Error::ArchiveDamaged { .. })) => Ok(false),
            entries => Ok(!entries?.is_empty()),
        }
    }
}
