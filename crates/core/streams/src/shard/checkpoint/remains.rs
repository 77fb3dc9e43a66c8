//! Finds the deleted entries whose fields a stored checkpoint still has, and blanks them in sealed blocks. It needs no state
//! in memory, so it loads no evicted stream.
//!
//! A search goes by the numbers of streams and blocks. Each of its steps may therefore read a later checkpoint.

use bytes::Bytes;

use super::increment::StoredParts;
use super::{index_values, values};
use crate::api::id::{BlockKey, BlockNumber, PageNumber, StreamNumber};
use crate::api::limits::BLANKED_STREAMS_MAX;
use crate::data::blocks::block::Block;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::blocks::index_page::IndexPage;
use crate::data::part_key::{PartKey, block_of_part, block_part_key, page_part_key, stream_prefix};

/// The keys in one listing. Most streams have fewer parts of a kind.
const LISTED_KEYS: usize = 4;

/// The most pages of an index that one step reads.
const STEP_PAGES: usize = 8;

/// A step ends when it has read blocks of this size.
const STEP_BYTES: u64 = 4 << 20;

/// Unchanged blocks between two blanked ones are written again too, up to this size. Otherwise the archive would need a record
/// for every few blocks.
const GAP_BYTES_MAX: u64 = 256 << 10;

/// What one step of a search has found.
#[derive(Debug)]
pub struct Remains<T, Position> {
    pub found: Vec<T>,
    /// Where the next step begins; `None` at the end.
    pub next: Option<Position>,
}

/// The streams from `from` on whose open blocks have deleted entries that are not blank.
pub fn open_blocks_to_blank<S: StoredParts>(
    stored: &S,
    from: StreamNumber,
) -> Result<Remains<StreamNumber, StreamNumber>, S::Error> {
    let mut found = Vec::new();
    let mut next = first_stream(stored, from)?;
    for _ in 0..BLANKED_STREAMS_MAX {
        let Some(stream) = next else { break };
        let key = PartKey::Tail(stream).encode();
        let before = PartKey::IndexChunk(stream, u64::MAX).encode();
        if stored.keys(Some(&before), 1)?.contains(&key)
            && values::read_tail(&stored.value(&key)?)?.blank()
        {
            found.push(stream);
        }
        next = first_stream(stored, StreamNumber(stream.0 + 1))?;
    }
    Ok(Remains { found, next })
}

/// The keys and new values of the sealed blocks from `from` on that have deleted entries which are not blank.
pub fn blanked_blocks<S: StoredParts>(
    stored: &S,
    from: BlockKey,
) -> Result<Remains<(Bytes, Bytes), BlockKey>, S::Error> {
    let mut step = Blanking { stored, parts: Vec::new(), read_bytes: 0 };
    let start_of = |stream| {
        if stream == from.stream { from } else { BlockKey { stream, block: BlockNumber(0) } }
    };
    let mut next = first_stream(stored, from.stream)?.map(start_of);
    for _ in 0..BLANKED_STREAMS_MAX {
        let Some(start) = next else { break };
        if let Some(block) = step.blank_from(start)? {
            next = Some(BlockKey { block, ..start });
            break;
        }
        next = first_stream(stored, StreamNumber(start.stream.0 + 1))?.map(start_of);
    }
    Ok(Remains { found: step.parts, next })
}

/// Whether a peer's copy of a sealed block has all entries that are live in the checkpoint. A peer that is ahead may have blanked
/// more, which a replay of the log would still read.
pub fn has_live_entries<S: StoredParts>(
    stored: &S,
    key: &[u8],
    value: &Bytes,
) -> Result<bool, S::Error> {
    let Some(key) = block_of_part(key).filter(|_| Block::is_blanked(value)) else {
        return Ok(true);
    };
    let Ok(block) = Block::decode(value) else { return Ok(false) };
    let (entries, _) = index_from(stored, key, 1)?;
    let own = entries.first().filter(|entry| entry.meta.number == key.block);
    Ok(own.is_some_and(|entry| block.blank_positions() & !entry.deleted_positions() == 0))
}

/// One step of [`blanked_blocks`].
struct Blanking<'a, S> {
    stored: &'a S,
    parts: Vec<(Bytes, Bytes)>,
    read_bytes: u64,
}

impl<S: StoredParts> Blanking<'_, S> {
    /// Blanks blocks of one stream. Returns the block at which the next step begins, unless the stream is finished.
    fn blank_from(&mut self, start: BlockKey) -> Result<Option<BlockNumber>, S::Error> {
        let (entries, next) = index_from(self.stored, start, STEP_PAGES)?;
        let mut last_blanked = None;
        for (at, entry) in entries.iter().enumerate().filter(|(_, it)| it.deletions.is_some()) {
            if self.read_bytes >= STEP_BYTES {
                return Ok(Some(entry.meta.number));
            }
            let (key, value) = self.read(start.stream, entry)?;
            let Some(blanked) = Block::decode(&value)?.blanked(entry.deleted_positions()) else {
                continue;
            };
            let gap = last_blanked.replace(at).map_or(&[][..], |last| &entries[last + 1..at]);
            if gap.iter().map(|it| u64::from(it.meta.bytes)).sum::<u64>() <= GAP_BYTES_MAX {
                for unchanged in gap {
                    let part = self.read(start.stream, unchanged)?;
                    self.parts.push(part);
                }
            }
            self.parts.push((key, blanked.bytes().clone()));
        }
        Ok(next)
    }

    fn read(
        &mut self,
        stream: StreamNumber,
        entry: &IndexEntry,
    ) -> Result<(Bytes, Bytes), S::Error> {
        let key = block_part_key(BlockKey { stream, block: entry.meta.number });
        let value = self.stored.value(&key)?;
        self.read_bytes += value.len() as u64;
        Ok((key, value))
    }
}

/// The first stream, or key of another type, with at least this number.
fn first_stream<S: StoredParts>(
    stored: &S,
    from: StreamNumber,
) -> Result<Option<StreamNumber>, S::Error> {
    let keys = stored.keys(Some(&stream_prefix(from)), 1)?;
    Ok(keys.first().and_then(|key| PartKey::decode(key)?.stream()))
}

/// The index entries of a stream's blocks from `start` on, by their numbers, up to the end of `pages_max` folded pages. Also
/// returns the first number that is left out, if there may be more blocks.
fn index_from<S: StoredParts>(
    stored: &S,
    start: BlockKey,
    pages_max: usize,
) -> Result<(Vec<IndexEntry>, Option<BlockNumber>), S::Error> {
    let BlockKey { stream, block } = start;
    let mut entries = Vec::new();
    let last_chunk = PartKey::IndexChunk(stream, u64::MAX).encode();
    for key in keys_within(stored, PartKey::Stream(stream).encode(), &last_chunk, usize::MAX)? {
        entries.extend(index_values::read_index_chunk(&stored.value(&key)?)?);
    }
    let before_page = match block.page().0.checked_sub(1) {
        Some(page) => page_part_key(stream, PageNumber(page)),
        None => PartKey::ProducerChunk(stream, u64::MAX).encode(),
    };
    let pages =
        keys_within(stored, before_page, &page_part_key(stream, PageNumber(u64::MAX)), pages_max)?;
    let mut next = None;
    for key in &pages {
        let page = IndexPage::decode(&stored.value(key)?)?;
        entries.extend(page.entries());
        next = page.folded().summary.number.blocks().end().0.checked_add(1).map(BlockNumber);
    }
    let next = next.filter(|_| pages.len() == pages_max);
    entries.retain(|it| block <= it.meta.number && next.is_none_or(|next| it.meta.number < next));
    entries.sort_unstable_by_key(|it| it.meta.number);
    Ok((entries, next))
}

/// The first `count_max` keys after `after`, up to `last`.
fn keys_within<S: StoredParts>(
    stored: &S,
    after: Bytes,
    last: &Bytes,
    count_max: usize,
) -> Result<Vec<Bytes>, S::Error> {
    let mut keys: Vec<Bytes> = Vec::new();
    while keys.len() < count_max {
        let limit = LISTED_KEYS.min(count_max - keys.len());
        let mut listed = stored.keys(Some(keys.last().unwrap_or(&after)), limit)?;
        listed.retain(|key| key <= last);
        let is_all = listed.len() < limit;
        keys.append(&mut listed);
        if is_all {
            break;
        }
    }
    Ok(keys)
}
