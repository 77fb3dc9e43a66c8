//! Makes a stream restorable whose backup has lost sealed blocks or pages of its index. The lost entries
//! go as by XDEL. The pieces are read twice: the counters come first, and depend on all the rest.

use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;

use super::export::part_named;
use super::{index_values, values};
use crate::api::id::BlockNumber;
use crate::api::lost::LostEntries;
use crate::api::restore::Piece;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::blocks::index_page::IndexPage;
use crate::data::key::Key;
use crate::data::part_key::PartKey;

/// What is left of one key. Give it all pieces by [`Salvage::survey`], and then by [`Salvage::mend`].
#[derive(Debug, Default)]
pub struct Salvage {
    /// The stream's recorded length minus the entries found so far. After the first pass, this is the number of
    /// lost entries.
    unfound_count: u64,
    present: BlockSet,
    /// The loose index entries. They precede their blocks in the backup, so they are checked against `present`
    /// only at the last piece.
    loose: Vec<IndexEntry>,
    /// The blocks that are present, and in the index.
    kept: BlockSet,
    /// The lost entries of each run of consecutive blocks that are in the index but missing from the backup,
    /// with the number of the run's last block.
    gaps: Vec<(BlockNumber, LostEntries)>,
    /// The number of the next mended piece.
    number_next: u64,
}

/// Numbers of blocks, as ranges in ascending order.
#[derive(Debug, Default)]
struct BlockSet(Vec<RangeInclusive<u64>>);

impl BlockSet {
    fn insert(&mut self, BlockNumber(number): BlockNumber) {
        let at = self.0.partition_point(|range| *range.end() < number);
        match at.checked_sub(1).map(|before| &mut self.0[before]) {
            Some(before) if before.end() + 1 == number => *before = *before.start()..=number,
            _ => self.0.insert(at, number..=number),
        }
    }

    fn contains(&self, BlockNumber(number): BlockNumber) -> bool {
        let at = self.0.partition_point(|range| *range.end() < number);
        self.0.get(at).is_some_and(|range| range.contains(&number))
    }
}

impl Salvage {
    /// Examines the next piece in the first pass. Ignores parts that can't be decoded: the restore
    /// refuses them.
    pub fn survey(&mut self, piece: &Piece) {
        for (name, value) in &piece.parts {
            match part_named(name) {
                Some(PartKey::Stream(number)) => {
                    let key = values::read_key(number, value).ok();
                    self.unfound_count =
                        key.as_ref().and_then(Key::stream).map_or(0, |it| it.meta.length);
                }
                Some(PartKey::Tail(_)) => {
                    self.find(values::read_tail(value).map_or(0, |tail| tail.live));
                }
                Some(PartKey::Block(key)) => self.present.insert(key.block),
                Some(PartKey::IndexChunk(..)) => {
                    self.loose.extend(index_values::read_index_chunk(value).unwrap_or_default());
                }
                Some(PartKey::IndexPage(..)) => {
                    let page = IndexPage::decode(value);
                    page.iter().flat_map(IndexPage::entries).for_each(|it| self.judge(piece, it));
                }
                _ => {}
            }
        }
        if piece.is_last {
            std::mem::take(&mut self.loose).into_iter().for_each(|it| self.judge(piece, it));
            self.gaps.sort_by_key(|(last_block, _)| *last_block);
        }
    }

    fn find(&mut self, count: u16) {
        self.unfound_count = self.unfound_count.saturating_sub(count.into());
    }

    fn judge(&mut self, piece: &Piece, entry: IndexEntry) {
        let number = entry.meta.number;
        if self.present.contains(number) {
            self.kept.insert(number);
            return self.find(entry.meta.live);
        }
        let count = entry.meta.live.into();
        match self.gaps.last_mut() {
            Some((last_block, gap)) if last_block.0.checked_add(1) == Some(number.0) => {
                *last_block = number;
                gap.last = entry.last();
                gap.count += count;
            }
            _ => {
                let key = piece.key.clone();
                let gap = LostEntries { key, first: entry.first(), last: entry.last(), count };
                self.gaps.push((number, gap));
            }
        }
    }

    /// The number of lost entries, after the last piece.
    pub fn lost_count(&self) -> u64 {
        self.unfound_count
    }

    /// The lost entries whose ids are known. Those in a lost page of the index are missing here.
    pub fn gaps(&self) -> impl Iterator<Item = &LostEntries> {
        self.gaps.iter().map(|(_, gap)| gap)
    }

    /// The second pass: returns the piece without the lost parts and what depends on them; `None` if
    /// nothing of the piece is left.
    pub fn mend(&mut self, piece: Piece) -> Option<Piece> {
        let mend =
            |(name, value): (Bytes, Bytes)| Some((name.clone(), self.mend_part(&name, value)?));
        let parts: Vec<_> = piece.parts.into_iter().filter_map(mend).collect();
        if parts.is_empty() && !piece.is_last {
            return None;
        }
        self.number_next += 1;
        Some(Piece { number: self.number_next - 1, parts, ..piece })
    }

    fn mend_part(&self, name: &[u8], value: Bytes) -> Option<Bytes> {
        let is_kept = |entry: &IndexEntry| self.kept.contains(entry.meta.number);
        match part_named(name) {
            Some(PartKey::Stream(number)) => {
                let mut key = values::read_key(number, &value).ok()?;
                let Some(stream) = key.stream_mut() else { return Some(value) };
                stream.meta.change().length = stream.meta.length.saturating_sub(self.unfound_count);
                let last_lost = self.last_lost().unwrap_or(stream.meta.last_id);
                stream.note_deleted(last_lost);
                Some(values::put_key(&key))
            }
            Some(PartKey::Block(key)) => self.kept.contains(key.block).then_some(value),
            Some(PartKey::IndexChunk(..)) => {
                let mut entries = index_values::read_index_chunk(&value).ok()?;
                entries.retain(is_kept);
                (!entries.is_empty()).then(|| index_values::put_index_entries(&entries))
            }
            Some(PartKey::IndexPage(..)) => {
                let entries: Vec<_> =
                    IndexPage::decode(&value).ok()?.entries().filter(is_kept).collect();
                IndexPage::of(&entries).map(|page| page.encode())
            }
            _ => Some(value),
        }
    }

    /// The id of the last lost entry. `None` if nothing is lost, or if `gaps` does not cover all lost entries.
    fn last_lost(&self) -> Option<EntryId> {
        let known_count: u64 = self.gaps().map(|gap| gap.count).sum();
        self.gaps().map(|gap| gap.last).max().filter(|_| known_count == self.unfound_count)
    }
}
