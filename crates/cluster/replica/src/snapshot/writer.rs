//! Verifies a peer's chunks and stages what they say. It never installs the snapshot. Its methods
//! block on the disk.
//!
//! ```text
//! parts and short runs of blocks ───────────────▶ staged snapshot
//! long runs of blocks ─────────────▶ inbox ──────▶
//! blocks to keep:  old checkpoint, or inbox ─────▶
//! ```

use std::collections::VecDeque;
use std::sync::Arc;

use base::ShardId;
use base::sum::crc32c_append;
use bytes::Bytes;
use store::{CheckpointNumber, PUT_PARTS_MAX, Part, Store};
use streams::{Block, block_of_part};

use super::inbox::{Inbox, InboxGuard};
use super::ranges::{BlockRange, BlockRanges};
use super::staging::{StagedParts, Target};
use super::walk::list_blocks;
use super::{KEEP, SnapshotError, Staged, TAG_END, TAG_PARTS, checked};
use crate::root_meta::RootMeta;
use crate::runtime::offload::Offload;
use crate::runtime::types::FieldReader;
use crate::state::Replica;

/// A batch of parts is written to the store once it has this many bytes, even with fewer than `PUT_PARTS_MAX`
/// parts. This bounds what an interrupted transfer loses. A full batch of ordinary blocks has about this size.
const WAITING_BYTES_MAX: usize = 1 << 20;

/// Writes a peer's checkpoint chunk by chunk. Dropping it deletes what was received, except for the
/// blocks in the inbox.
pub struct SnapshotWriter {
    staged: StagedParts,
    /// The blocks of the shard's old checkpoint; `None` unless the sender lets blocks be kept.
    old_blocks: Option<BlockRanges>,
    /// Received parts for the next put.
    received: Batch,
    /// Blocks that were read from the store, for the next put.
    copied: Batch,
    /// Blocks that arrived since the inbox was last saved.
    unsaved: Vec<BlockRange>,
    /// Blocks that are already in this node's store, and must still be added to the staged snapshot.
    to_keep: VecDeque<Stored>,
    last_key: Option<Bytes>,
    count: u64,
    sum: u32,
    meta: Option<Bytes>,
}

/// Blocks in the old checkpoint or in the inbox.
#[derive(Clone, Copy)]
struct Stored {
    shard: ShardId,
    range: BlockRange,
}

/// Parts for one put.
#[derive(Default)]
struct Batch {
    parts: Vec<Part>,
    bytes: usize,
}

impl Batch {
    fn push(&mut self, part: Part) {
        self.bytes += part.value.len();
        self.parts.push(part);
    }

    fn is_full(&self) -> bool {
        self.parts.len() >= PUT_PARTS_MAX || self.bytes >= WAITING_BYTES_MAX
    }

    fn take(&mut self) -> Vec<Part> {
        std::mem::take(self).parts
    }
}

/// The blocks of a replica's checkpoint, which a snapshot need not bring.
pub fn blocks_of(replica: &Replica) -> Result<BlockRanges, store::Error> {
    match replica.store.pin(replica.shard)? {
        Some(pin) => list_blocks(&*pin),
        None => Ok(BlockRanges::default()),
    }
}

impl SnapshotWriter {
    /// A writer for a running replica, whose own checkpoints continue meanwhile.
    pub fn new(replica: &Arc<Replica>) -> Self {
        let target = Target {
            store: replica.store.clone(),
            replica: Some(replica.clone()),
            shard: replica.shard,
            number: replica.staging_number(),
        };
        Self::of(StagedParts::new(target, replica.offload.bulk()))
    }

    /// A writer for a shard without state in the store: see [`crate::repair`].
    pub(crate) fn without_replica(store: Arc<dyn Store>, shard: ShardId, offload: Offload) -> Self {
        let target = Target { store, replica: None, shard, number: CheckpointNumber(1) };
        Self::of(StagedParts::new(target, offload))
    }

    fn of(staged: StagedParts) -> Self {
        Self {
            staged,
            old_blocks: None,
            received: Batch::default(),
            copied: Batch::default(),
            unsaved: Vec::new(),
            to_keep: VecDeque::new(),
            last_key: None,
            count: 0,
            sum: 0,
            meta: None,
        }
    }

    /// Keeps the shard's inbox locked until the snapshot is installed or deleted.
    pub fn with_inbox(mut self, inbox: InboxGuard) -> Self {
        self.staged.inbox = Some(inbox);
        self
    }

    /// Allows the sender to omit blocks that this node already has: `old_blocks` from the old
    /// checkpoint, and the blocks in the inbox, which must be open.
    pub fn keeping(mut self, old_blocks: BlockRanges) -> Self {
        self.old_blocks = Some(old_blocks);
        self
    }

    /// The blocks that this node already has, which the sender may tell it to keep instead of sending
    /// them.
    pub fn known_blocks(&self) -> BlockRanges {
        let mut known = self.old_blocks.clone().unwrap_or_default();
        let arrived = self.inbox().into_iter().flat_map(|inbox| inbox.blocks().iter());
        arrived.for_each(|range| known.insert(range));
        known
    }

    /// Where the writer's work should run.
    pub fn offload(&self) -> &Offload {
        self.staged.offload()
    }

    /// The inbox, if this transfer uses it.
    fn inbox(&self) -> Option<&Inbox> {
        self.staged.inbox.as_deref().filter(|_| self.old_blocks.is_some())
    }

    /// Writes the parts of a chunk, and notes the blocks to keep.
    pub fn accept(&mut self, chunk: &Bytes) -> Result<(), SnapshotError> {
        let accepted = self.write_chunk(chunk);
        self.report(accepted)
    }

    /// Makes the blocks that the inbox has received survive a restart.
    pub fn save(&mut self) -> Result<(), SnapshotError> {
        let saved = self.save_inbox();
        self.report(saved)
    }

    /// Whether [`SnapshotWriter::keep_some`] has work.
    pub fn has_blocks_to_keep(&self) -> bool {
        !self.to_keep.is_empty() || (self.meta.is_some() && !self.copied.parts.is_empty())
    }

    /// Stages some of the blocks that are to be kept: at most as many as one put takes.
    pub fn keep_some(&mut self) -> Result<(), SnapshotError> {
        let kept = self.keep_next();
        self.report(kept)
    }

    /// Completes the transfer. Fails if the last chunk is missing.
    pub fn finish(mut self) -> Result<Staged, SnapshotError> {
        while self.has_blocks_to_keep() {
            self.keep_some()?;
        }
        let meta = self.meta.take().ok_or(SnapshotError::Order("the last chunk is missing"))?;
        Ok(Staged { parts: self.staged, meta })
    }

    /// Breaks the replica, if there is one, when `result` is [`SnapshotError::Broken`]. Returns `result`.
    fn report(&self, result: Result<(), SnapshotError>) -> Result<(), SnapshotError> {
        if let Err(SnapshotError::Broken(broken)) = &result
            && let Some(replica) = &self.staged.target.replica
        {
            replica.break_with(broken);
        }
        result
    }

    fn write_chunk(&mut self, chunk: &Bytes) -> Result<(), SnapshotError> {
        if self.meta.is_some() {
            return Err(SnapshotError::Order("a chunk after the last"));
        }
        let body = checked(chunk)?;
        let mut reader = FieldReader::new("chunk", body);
        reader.version()?;
        match reader.u8()? {
            TAG_PARTS => self.accept_items(chunk, &mut reader),
            TAG_END => self.accept_end(chunk, &mut reader),
            _ => Err(reader.error("unknown tag").into()),
        }
    }

    fn accept_items(
        &mut self,
        chunk: &Bytes,
        reader: &mut FieldReader<'_>,
    ) -> Result<(), SnapshotError> {
        for _ in 0..reader.u32()? {
            self.count += 1;
            let key_bytes = reader.u16()?;
            if key_bytes == KEEP {
                self.accept_keep(BlockRange::decode(reader)?)?;
                continue;
            }
            let key = chunk.slice_ref(reader.take(usize::from(key_bytes))?);
            let value_bytes = usize::try_from(reader.u32()?).expect("u32 is a usize");
            let value = chunk.slice_ref(reader.take(value_bytes)?);
            self.accept_part(Part { key, value })?;
        }
        Ok(reader.end()?)
    }

    fn accept_part(&mut self, part: Part) -> Result<(), SnapshotError> {
        self.check_order(&part.key, part.key.clone())?;
        self.sum = crc32c_append(crc32c_append(self.sum, &part.key), &part.value);
        self.received.push(part);
        if self.received.is_full() {
            self.write_received()?;
        }
        Ok(())
    }

    fn accept_keep(&mut self, range: BlockRange) -> Result<(), SnapshotError> {
        self.check_order(&range.key(range.first), range.key(range.last))?;
        self.sum = crc32c_append(self.sum, &range.encode());
        let mut rest = Some(range);
        while let Some(range) = rest {
            let stored = self.find_start(range);
            let stored = stored.ok_or(SnapshotError::Order("an unknown block is to be kept"))?;
            self.keep_later(stored);
            rest = range.after(stored.range.last);
        }
        Ok(())
    }

    /// Refuses keys that don't ascend. A block could otherwise be staged twice, in different ways.
    fn check_order(&mut self, first: &Bytes, last: Bytes) -> Result<(), SnapshotError> {
        if self.last_key.as_ref().is_some_and(|before| before >= first) {
            return Err(SnapshotError::Order("the keys of a snapshot do not ascend"));
        }
        self.last_key = Some(last);
        Ok(())
    }

    /// Finds the first blocks of `range` in the inbox, or else in the old checkpoint.
    fn find_start(&self, range: BlockRange) -> Option<Stored> {
        let find = |shard, blocks: &BlockRanges| {
            let found = blocks.containing(range.block(range.first))?;
            Some(Stored { shard, range: BlockRange { last: found.last.min(range.last), ..range } })
        };
        let arrived = self.inbox().and_then(|inbox| find(inbox.id(), inbox.blocks()));
        arrived.or_else(|| find(self.staged.target.shard, self.old_blocks.as_ref()?))
    }

    fn keep_later(&mut self, stored: Stored) {
        let first = stored.range.block(stored.range.first);
        match self.to_keep.back_mut() {
            Some(before) if before.shard == stored.shard && before.range.is_followed_by(first) => {
                before.range.last = stored.range.last;
            }
            Some(_) | None => self.to_keep.push_back(stored),
        }
    }

    fn accept_end(
        &mut self,
        chunk: &Bytes,
        reader: &mut FieldReader<'_>,
    ) -> Result<(), SnapshotError> {
        if (reader.u64()?, reader.u32()?) != (self.count, self.sum) {
            return Err(reader.error("parts are missing").into());
        }
        let meta = chunk.slice_ref(reader.rest());
        if RootMeta::decode(&meta).is_err() {
            return Err(reader.error("its root does not decode").into());
        }
        self.write_received()?;
        self.save_inbox()?;
        self.meta = Some(meta);
        Ok(())
    }

    /// Writes the batch of received parts. Long runs of blocks go into the inbox if it admits them. All other
    /// parts are staged.
    fn write_received(&mut self) -> Result<(), SnapshotError> {
        let mut parts = self.received.take();
        let StagedParts { target, inbox, .. } = &mut self.staged;
        if let Some(inbox) = inbox.as_deref_mut().filter(|_| self.old_blocks.is_some()) {
            let mut blocks = Vec::new();
            let mut others = Vec::new();
            for run in parts.chunk_by(are_consecutive_blocks) {
                match inbox.admit(&*target.store, run) {
                    Some(range) => {
                        self.unsaved.push(range);
                        blocks.extend_from_slice(run);
                    }
                    None => others.extend_from_slice(run),
                }
            }
            if !blocks.is_empty() {
                inbox.put(&*target.store, &blocks)?;
            }
            parts = others;
        }
        if !parts.is_empty() {
            target.put(&parts)?;
        }
        Ok(())
    }

    fn save_inbox(&mut self) -> Result<(), SnapshotError> {
        let StagedParts { target, inbox, .. } = &mut self.staged;
        let Some(inbox) = inbox.as_deref_mut() else { return Ok(()) };
        inbox.save(&*target.store)?;
        let shard = inbox.id();
        for range in std::mem::take(&mut self.unsaved) {
            self.keep_later(Stored { shard, range });
        }
        Ok(())
    }

    fn keep_next(&mut self) -> Result<(), SnapshotError> {
        for _ in 0..PUT_PARTS_MAX {
            let Some(stored) = self.to_keep.pop_front() else { break };
            let last = self.keep_start(stored)?;
            if let Some(range) = stored.range.after(last) {
                self.to_keep.push_front(Stored { range, ..stored });
            }
            if self.copied.is_full() {
                break;
            }
        }
        let is_last = self.meta.is_some() && self.to_keep.is_empty();
        if self.copied.is_full() || (is_last && !self.copied.parts.is_empty()) {
            self.staged.target.put(&self.copied.take())?;
        }
        Ok(())
    }

    /// Adds the first blocks of `stored` to the snapshot by sharing their archived copy. If none can be shared,
    /// copies one block. Returns the number of the last block added.
    fn keep_start(&mut self, stored: Stored) -> Result<u64, SnapshotError> {
        let Stored { shard, range } = stored;
        let shared = self.staged.target.share(shard, range);
        if let Some(last) = shared.map_err(|error| self.keeping_failed(shard, Some(error)))? {
            return Ok(last);
        }
        let key = range.key(range.first);
        match self.staged.target.store.get(shard, &key) {
            Ok(Some(value)) => self.copied.push(Part { key, value }),
            failed => return Err(self.keeping_failed(shard, failed.err())),
        }
        Ok(range.first)
    }

    /// The error for a block that must be kept, but is missing or unreadable. The replica may have removed the
    /// block after it was reported to the sender. Deletes the inbox if the block is missing or damaged there.
    fn keeping_failed(&mut self, shard: ShardId, error: Option<store::Error>) -> SnapshotError {
        let StagedParts { target, inbox, .. } = &mut self.staged;
        let inbox = inbox.as_deref_mut().filter(|inbox| inbox.id() == shard);
        match (error, inbox) {
            (None | Some(store::Error::Damaged { .. }), Some(inbox)) => {
                inbox.delete(&*target.store).map_or_else(Into::into, |()| SnapshotError::BlockGone)
            }
            (None, None) => SnapshotError::BlockGone,
            (Some(error), _) => error.into(),
        }
    }
}

/// A blanked block is a run of its own, since the inbox admits none.
fn are_consecutive_blocks(part: &Part, next: &Part) -> bool {
    match (block_of_part(&part.key), block_of_part(&next.key)) {
        (Some(block), Some(next_block)) => {
            BlockRange::of(block).is_followed_by(next_block)
                && ![part, next].iter().any(|it| Block::is_blanked(&it.value))
        }
        _ => false,
    }
}
