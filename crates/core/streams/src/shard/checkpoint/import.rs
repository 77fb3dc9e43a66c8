//! Puts the pieces of a backup together again. They come from a client, so one that does not fit is
//! a reason to refuse, never a fault.
//!
//! The index grows piece by piece, and a running hash checks it against the
//! blocks, so no step takes longer for a longer stream.

mod legacy;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::export::part_key;
use super::index_values;
use super::load::Loader;
use super::restore_values;
use super::values::COUNTER_MAX;
use crate::api::id::{BlockNumber, PageNumber};
use crate::api::limits::ELEMENT_BYTES_MAX;
use crate::api::restore::Piece;
use crate::data::blocks::block::Block;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::blocks::index_page::IndexPage;
use crate::data::blocks::section::{Section, are_in_order};
use crate::data::groups::group::Group;
use crate::data::key::Key;
use crate::data::part_key::{PartKey, TimetablePart};
use crate::data::values::collection::Collection;
use crate::shard::restoring::Restoring;

impl Restoring {
    /// Adds the next piece; `None` if it is invalid, and the restore must be given up.
    pub(crate) fn add(&mut self, now_ms: u64, piece: &Piece) -> Option<()> {
        let last_name = self.last_name();
        let names = piece.parts.iter().map(|(name, _)| name);
        let is_ascending = last_name.iter().chain(names).is_sorted_by(|one, next| one < next);
        if !is_ascending || (piece.parts.is_empty() && !piece.is_last) {
            return None;
        }
        let is_paged = self.progress.is_some();
        let mut kept = Piece { key: piece.key.clone(), parts: Vec::new(), ..*piece };
        for (name, value) in &piece.parts {
            let part = PartKey::decode(&part_key(self.blocks.number, name))?;
            match part {
                PartKey::Block(key) => {
                    let entry = self.add_block(key.block, value)?;
                    kept.parts.extend((!is_paged).then(|| (name.clone(), legacy::summary(&entry))));
                }
                PartKey::IndexChunk(..) if is_paged => self.add_entries(value)?,
                PartKey::IndexPage(_, number) if is_paged => self.add_page(number, value)?,
                PartKey::Timetable(_, TimetablePart::Fetched(number)) => {
                    let digest = self.add_timetable_part(number, value)?;
                    kept.parts.extend(digest.map(|digest| (name.clone(), digest)));
                }
                PartKey::IndexPage(..) | PartKey::SummaryChunk(..) | PartKey::Timetable(..) => {
                    return None;
                }
                _ => kept.parts.push((name.clone(), value.clone())),
            }
        }
        if !is_paged || !kept.parts.is_empty() {
            self.pieces.push(restore_values::put_restored(now_ms, self.attempt, &kept));
        }
        if let Some(progress) = &mut self.progress {
            progress.pieces_count += 1;
            progress.changed = true;
            if let Some((name, _)) = piece.parts.last() {
                progress.last_name = Bytes::copy_from_slice(name);
            }
        }
        self.touched_ms = now_ms;
        Some(())
    }

    /// The parts of the pieces received so far that are kept until the last piece arrives.
    pub(crate) fn kept_parts(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        let pieces = self.pieces.iter().filter_map(|it| restore_values::read_restored(it).ok());
        pieces.flat_map(|(_, _, piece)| piece.parts)
    }

    /// The name of the last part that was added.
    fn last_name(&self) -> Option<Bytes> {
        if let Some(progress) = &self.progress {
            return Some(progress.last_name.clone());
        }
        let (_, _, mut piece) = restore_values::read_restored(self.pieces.last()?).ok()?;
        piece.parts.pop().map(|(name, _)| name)
    }

    /// Decodes and adds a sealed block. Returns the entry that the stream's index must have for the block, or
    /// `None` if the block is malformed.
    fn add_block(&mut self, number: BlockNumber, value: &Bytes) -> Option<IndexEntry> {
        // A copy: the value is a slice of a whole batch.
        let block = Arc::new(Block::decode(&Bytes::copy_from_slice(value)).ok()?);
        let entry = IndexEntry::of_block(number, &block);
        self.blocks.resident.insert(number, block);
        self.blocks.unsaved.sealed.push(number);
        if let Some(progress) = &mut self.progress {
            progress.balance = progress.balance.wrapping_add(entry.hash());
        }
        Some(entry)
    }

    /// Decodes a chunk of index entries that are not folded into a page, and adds them to the block index.
    fn add_entries(&mut self, value: &Bytes) -> Option<()> {
        for entry in index_values::read_index_chunk(value).ok()? {
            if !self.blocks.index.has_place_for(&entry.into()) {
                return None;
            }
            self.blocks.index.insert(entry);
            self.expect_block(entry);
        }
        Some(())
    }

    /// Decodes a page of the stream's block index and adds it to the index. Returns `None` if the page is
    /// malformed, has a different number, or is out of order.
    fn add_page(&mut self, number: PageNumber, value: &Bytes) -> Option<()> {
        let page = IndexPage::decode(value).ok()?;
        let folded = page.folded();
        let is_valid = folded.summary.number == number
            && are_in_order(page.entries().map(Section::from))
            && self.blocks.index.has_place_for(&Section::Page(folded));
        if !is_valid {
            return None;
        }
        page.entries().for_each(|entry| self.expect_block(entry));
        self.blocks.index.insert_page(page);
        Some(())
    }

    /// Records that the index refers to a block, by subtracting the entry's hash from the restore's `balance`.
    /// `add_block` adds the same hash, so the block may arrive before or after its index entry.
    fn expect_block(&mut self, entry: IndexEntry) {
        if let Some(progress) = &mut self.progress {
            progress.balance = progress.balance.wrapping_sub(entry.without_deletions().hash());
        }
    }

    /// The key that the pieces describe, under its old name and without its sealed blocks; `None`
    /// if they contradict each other. Takes the index out of the restore.
    pub(crate) fn assemble(&mut self) -> Option<Key> {
        let number = self.blocks.number;
        let mut loader = Loader::of_key();
        let mut summaries = BTreeMap::new();
        let mut digests = Vec::new();
        for piece in &self.pieces {
            let (_, _, piece) = restore_values::read_restored(piece).ok()?;
            for (name, value) in piece.parts {
                let key = part_key(number, &name);
                match PartKey::decode(&key)? {
                    PartKey::Block(key) => drop(summaries.insert(key.block, value)),
                    PartKey::Timetable(..) => digests.push(value),
                    _ => loader.part(&key, &value).ok()?,
                }
            }
        }
        let Some(progress) = &self.progress else {
            return legacy::with_summarised_blocks(loader.finish_key(None).ok()??, summaries);
        };
        let is_balanced = progress.balance == 0;
        let mut key = loader.finish_key(Some(std::mem::take(&mut self.blocks.index))).ok()??;
        if !digests.is_empty() {
            let stream = key.stream_mut()?;
            stream.timetable = Some(self.assemble_timetable(&digests)?);
            stream.link_outcomes().then_some(())?;
        }
        key.stream_mut().into_iter().for_each(|stream| stream.continue_behind_seeks());
        let has_its_tail = key.stream().is_none_or(|stream| {
            let tail = stream.tail.iter().map(|tail| tail.number.0);
            stream.ends_in_order() && are_below(tail, stream.meta.block_next)
        });
        (is_balanced && has_its_tail && is_consistent(&key)).then_some(key)
    }
}

/// Whether a restored key is consistent. Above all, each counter must be ahead of the numbers that it has
/// issued. Block numbers are not checked here.
fn is_consistent(key: &Key) -> bool {
    let Some(stream) = key.stream() else {
        return key.collection().is_none_or(has_elements_within_limits);
    };
    let is_group_consistent = |group: &Group| {
        are_below(group.consumers.iter().map(|(it, _)| it.0), group.meta.consumer_next)
            && group
                .pending
                .iter()
                .all(|(_, it)| it.token().is_none_or(|it| it.get() < COUNTER_MAX))
    };
    let numbers = stream.groups.values().flat_map(|it| {
        [Some(it.number.0), it.meta.outcomes.map(|it| it.0), it.meta.saved_values.map(|it| it.0)]
    });
    let of_links = stream.links().into_iter().flat_map(|it| it.lists());
    let lists = stream.timetable.iter().flat_map(|it| it.outcomes.lists());
    are_below(numbers.flatten().chain(of_links.map(|it| it.0)), stream.meta.group_next)
        && are_below(lists.map(|(it, _)| it.0), stream.meta.group_next)
        && stream.idempotence.number_next < COUNTER_MAX
        && stream.groups.values().all(is_group_consistent)
        && stream.last_live_id() <= stream.meta.last_id
        && stream.meta.length <= stream.meta.entries_added
}

fn has_elements_within_limits(collection: &Collection) -> bool {
    collection.in_order(0..collection.len()).all(|(name, element)| {
        element.number < COUNTER_MAX && element.content.bytes_with(name) <= ELEMENT_BYTES_MAX
    })
}

/// Whether all `numbers` are distinct and below the counter `next`, and `next` is below `COUNTER_MAX`.
fn are_below(mut numbers: impl Iterator<Item = u64>, next: u64) -> bool {
    let mut seen = BTreeSet::new();
    next < COUNTER_MAX && numbers.all(|number| number < next && seen.insert(number))
}
