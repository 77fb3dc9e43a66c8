//! Encodes a pinned checkpoint as chunks. When and where they are sent is up to the caller.

use std::ops::Range;

use base::planted::{Bug, is_planted};
use base::sum::crc32c_append;
use bytes::{BufMut, Bytes, BytesMut};
use streams::block_of_part;

use super::ranges::{BlockRange, BlockRanges};
use super::walk::KeyWalk;
use super::{CHUNK_BYTES, KEEP, Pinned, TAG_END, TAG_PARTS, VERSION, seal};
use crate::holds::Hold;
use crate::machine::Broken;
use crate::runtime::types::DecodeError;

/// Where a chunk of items has their count.
const COUNT_AT: Range<usize> = 2..6;

/// A chunk ends once it lists this many ranges of blocks for the receiver to keep. Such ranges take few bytes,
/// but finding them takes time.
const KEEPS_MAX: usize = 256;

/// Room for the part that completes a chunk, if it is an ordinary block.
const LAST_PART_BYTES: usize = 8 * 1024;

/// Reads a checkpoint chunk by chunk. Dropping it releases the checkpoint.
pub struct SnapshotReader {
    pinned: Pinned,
    walk: KeyWalk,
    /// The blocks that the receiver has.
    known: BlockRanges,
    ended: bool,
    count: u64,
    sum: u32,
}

impl SnapshotReader {
    pub(super) fn new(pinned: Pinned) -> Self {
        let walk = KeyWalk::default();
        Self { pinned, walk, known: BlockRanges::default(), ended: false, count: 0, sum: 0 }
    }

    /// Omits the data of the `known` blocks, which the receiver already has: the chunks tell it to
    /// keep its own copies.
    pub fn keeping(self, known: BlockRanges) -> Self {
        Self { known, ..self }
    }

    /// Keeps no more of the log for the receiver than for an absent follower. If entries that the
    /// receiver needs are then purged, it needs another transfer, which omits the blocks that this
    /// transfer has delivered.
    pub fn keep_no_log(&self) {
        self.pinned.hold.keep_nothing();
    }

    /// The hold on the log entries after the checkpoint, to keep them after the transfer until the
    /// follower has caught up.
    pub fn into_hold(self) -> Hold {
        self.pinned.hold
    }

    /// Whether the log entries after the checkpoint are still kept. Without them the snapshot is
    /// useless.
    pub fn keeps_log(&self) -> bool {
        self.pinned.hold.index().is_some()
    }

    /// Reads `count` chunks, or those that are left, on another thread. A chunk above
    /// [`CHUNK_BYTES`] counts as several.
    pub async fn read(mut self, count: usize) -> Result<(Self, Vec<Bytes>), Broken> {
        let offload = self.pinned.replica.offload.bulk();
        let read = move || {
            let mut chunks = Vec::new();
            let mut left = count;
            while left > 0
                && let Some(chunk) = self.next_chunk()?
            {
                left = left.saturating_sub((chunk.len() / CHUNK_BYTES).max(1));
                chunks.push(chunk);
            }
            Ok((self, chunks))
        };
        offload.run(read).await
    }

    /// The next chunk; `None` after the last one. An error has already been reported to the replica.
    pub(crate) fn next_chunk(&mut self) -> Result<Option<Bytes>, Broken> {
        let chunk = self.read_chunk();
        if let Err(broken) = &chunk {
            self.pinned.replica.break_with(broken);
        }
        chunk
    }

    fn read_chunk(&mut self) -> Result<Option<Bytes>, Broken> {
        if self.ended {
            return Ok(None);
        }
        let mut body = BytesMut::with_capacity(CHUNK_BYTES + LAST_PART_BYTES);
        body.put_slice(&[VERSION, TAG_PARTS]);
        // The count is filled in below.
        body.put_u32_le(0);
        let mut count = 0u32;
        let mut keeps = 0;
        while body.len() < CHUNK_BYTES && keeps < KEEPS_MAX {
            let Some(key) = self.walk.next(&*self.pinned.pin)? else { break };
            match self.pass_known(&key)? {
                Some(range) => {
                    self.put_keep(range, &mut body);
                    keeps += 1;
                }
                None => self.put_part(&key, &mut body)?,
            }
            count += 1;
        }
        if count == 0 {
            self.ended = true;
            return Ok(Some(self.end()));
        }
        self.count += u64::from(count);
        body[COUNT_AT].copy_from_slice(&count.to_le_bytes());
        Ok(Some(seal(body)))
    }

    /// If the receiver has the block with this key, skips that block and some that follow it. Returns the
    /// range of skipped blocks.
    fn pass_known(&mut self, key: &[u8]) -> Result<Option<BlockRange>, Broken> {
        let Some(block) = block_of_part(key) else { return Ok(None) };
        let Some(known) = self.known.containing(block) else { return Ok(None) };
        Ok(Some(self.walk.pass_blocks(&*self.pinned.pin, block, known.last)?))
    }

    fn put_keep(&mut self, range: BlockRange, body: &mut BytesMut) {
        let range = range.encode();
        body.put_u16_le(KEEP);
        body.put_slice(&range);
        self.sum = crc32c_append(self.sum, &range);
    }

    fn put_part(&mut self, key: &Bytes, body: &mut BytesMut) -> Result<(), Broken> {
        let mut value = self.pinned.pin.get(key)?;
        if is_planted(Bug::ChunkEncodedLate) {
            let replica = &self.pinned.replica;
            value = replica.store.get(replica.shard, key)?.or(value);
        }
        let value = value.ok_or(DecodeError { what: "checkpoint", detail: "a part is missing" })?;
        body.put_u16_le(u16::try_from(key.len()).expect("keys are short"));
        body.put_slice(key);
        body.put_u32_le(u32::try_from(value.len()).expect("parts are far below 4 GiB"));
        body.put_slice(&value);
        self.sum = crc32c_append(crc32c_append(self.sum, key), &value);
        Ok(())
    }

    fn end(&self) -> Bytes {
        let mut body = BytesMut::new();
        body.put_slice(&[VERSION, TAG_END]);
        body.put_u64_le(self.count);
        body.put_u32_le(self.sum);
        body.put_slice(&self.pinned.pin.root().meta);
        seal(body)
    }
}
