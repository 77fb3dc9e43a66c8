//! Hashes of what a stream holds, taken from the pieces of a backup. They show which entries of a saved
//! stream a present one lacks, without keeping either in memory.
//!
//! Blocks with the same checksum have the same entries. Where blocks differ, as the last ones do after
//! an append, the entries are compared one by one. Their hashes are kept only for the newest blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use super::export::part_named;
use super::pending_values;
use super::request_ids;
use super::{group_values, index_values, values};
use crate::api::error::Fault;
use crate::api::policy::Policy;
use crate::api::restore::Piece;
use crate::data::blocks::block::{Block, Entries};
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::blocks::index_page::IndexPage;
use crate::data::containers::checksum;
use crate::data::groups::group::GroupNumber;
use crate::data::idempotence::fingerprints::EntriesByNumber;
use crate::data::idempotence::fingerprints::Fingerprint;
use crate::data::idempotence::window::Tier;
use crate::data::part_key::{PartKey, TimetablePart};
use crate::data::timetable::page::{self, Kind};
use crate::data::timetable::record::{Fields, Record};
use crate::encoding::Encoded;

/// The most blocks for which the hash of each entry is kept: about 100,000 entries, in 2.4 MB.
const DETAILED_BLOCKS_MAX: usize = 1000;

/// Hashes of one stream's contents. They take about a hundredth of the stream's size.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// The state of each block, by the first id that the block ever had.
    blocks: BTreeMap<EntryId, BlockState>,
    /// The id and the hash of each entry of some blocks, deleted entries included.
    details: BTreeMap<EntryId, Vec<(EntryId, u64)>>,
    /// Blocks that begin above this id are left out of `details`.
    detailed_until: Option<EntryId>,
    first_id: Option<EntryId>,
    groups: BTreeMap<GroupNumber, (Bytes, GroupContents)>,
    /// The due time of each scheduled entry, by the hash of its name and its fields.
    scheduled: BTreeMap<u64, u64>,
    request_ids: BTreeSet<u64>,
}

#[derive(Clone, Copy, Debug)]
struct BlockState {
    /// The checksum of a sealed block; `None` for the open block.
    checksum: Option<u64>,
    live_count: u16,
    /// Bit n is set if the entry at position n is deleted.
    deleted: u128,
}

/// A consumer group. Times are left out, because every delivery changes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupContents {
    pub last_id: EntryId,
    pub policy: Option<Arc<Policy>>,
    /// The sum of the hashes of its pending ids with their counts of deliveries.
    pub pending_hash: u64,
    /// The sum of the hashes of its consumers' names.
    pub consumers_hash: u64,
}

/// The entries of a saved stream that a present one does not have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MissingEntries {
    /// The number of saved entries whose ids the present stream lacks.
    pub absent_count: u64,
    /// The number of saved entries for whose ids the present stream has other contents.
    pub replaced_count: u64,
    /// Whether the counts include whole blocks that differ, some of whose entries may be there.
    pub is_upper_bound: bool,
}

impl Contents {
    /// Empty contents for a stream that will be compared with a saved stream whose last id is
    /// `last_id`.
    pub fn for_comparison_up_to(last_id: EntryId) -> Self {
        Self { detailed_until: Some(last_id), ..Self::default() }
    }

    /// Adds one more piece of the key to the contents. Ignores parts that can't be decoded.
    pub fn add(&mut self, piece: &Piece) {
        for (name, value) in &piece.parts {
            drop(part_named(name).map(|part| self.add_part(part, value)));
        }
    }

    fn add_part(&mut self, part: PartKey, value: &Bytes) -> Result<(), Fault> {
        match part {
            PartKey::IndexChunk(..) => {
                let entries = index_values::read_index_chunk(value)?;
                entries.into_iter().for_each(|entry| self.add_sealed(entry));
            }
            PartKey::IndexPage(..) => {
                IndexPage::decode(value)?.entries().for_each(|entry| self.add_sealed(entry));
            }
            PartKey::Block(_) => {
                let block = Block::decode(value)?;
                self.add_details(block.ids().0, block.entries());
            }
            PartKey::Tail(_) => {
                let tail = values::read_tail(value)?;
                let base = tail.open.base();
                let deleted = tail.deletions.map_or(0, |it| it.bits);
                let state = BlockState { checksum: None, live_count: tail.live, deleted };
                self.add_block(base, tail.deletions.map_or(base, |it| it.first), state);
                self.add_details(base, tail.open.entries());
            }
            PartKey::Group(..) | PartKey::PendingChunk(..) | PartKey::ConsumerChunk(..) => {
                self.add_part_of_group(part, value)?;
            }
            // Their producers have long had their answers.
            PartKey::FingerprintChunk(_, Tier::Numbered, _) => {}
            PartKey::FingerprintChunk(..) => {
                let ids =
                    request_ids::read_fingerprint_chunk(value, &mut EntriesByNumber::default())?;
                self.request_ids.extend(ids.iter().map(|(_, it)| it.fingerprint.first_half()));
            }
            PartKey::ProducerChunk(..) => {
                for (_, added) in request_ids::legacy::read_producer_chunk(value)? {
                    self.request_ids
                        .insert(Fingerprint::of(&added.producer, &added.id).first_half());
                }
            }
            PartKey::Timetable(_, TimetablePart::Fetched(_))
                if Kind::of(value) == Some(Kind::Entries) =>
            {
                for item in page::items(value) {
                    self.add_scheduled(&Record::decode(item.key, value.slice_ref(item.value))?);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn add_sealed(&mut self, entry: IndexEntry) {
        let checksum = Some(entry.meta.checksum);
        let deleted = entry.deleted_positions();
        let state = BlockState { checksum, live_count: entry.meta.live, deleted };
        self.add_block(entry.base, entry.first(), state);
    }

    fn add_block(&mut self, base: EntryId, first_id: EntryId, state: BlockState) {
        self.blocks.insert(base, state);
        self.first_id = Some(self.first_id.map_or(first_id, |known| known.min(first_id)));
    }

    fn add_details(&mut self, base: EntryId, entries: Entries<'_>) {
        if self.detailed_until.is_some_and(|last_id| base > last_id) {
            return;
        }
        let hashes = entries.map(|entry| (entry.id, xxh3_64(entry.texts().encoded())));
        self.details.insert(base, hashes.collect());
        if self.details.len() > DETAILED_BLOCKS_MAX {
            self.details.pop_first();
        }
    }

    fn add_part_of_group(&mut self, part: PartKey, value: &Bytes) -> Result<(), Fault> {
        match part {
            PartKey::Group(_, number) => {
                let (name, group) = group_values::read_group(number, value)?;
                let names = group.names.keys().map(|name| xxh3_64(name));
                let contents = GroupContents {
                    last_id: group.meta.last_id,
                    pending_hash: 0,
                    // The first version of a group has its consumers in this part.
                    consumers_hash: names.fold(0, u64::wrapping_add),
                    policy: group.meta.policy.clone(),
                };
                self.groups.insert(number, (name, contents));
            }
            PartKey::PendingChunk(_, number, _) => {
                let Some((_, group)) = self.groups.get_mut(&number) else { return Ok(()) };
                for (id, pending) in pending_values::read_pending_chunk(value)? {
                    let hash = checksum::hash_of([id.ms, id.seq, pending.deliveries()]);
                    group.pending_hash = group.pending_hash.wrapping_add(hash);
                }
            }
            PartKey::ConsumerChunk(_, number, _) => {
                let Some((_, group)) = self.groups.get_mut(&number) else { return Ok(()) };
                for (_, consumer) in group_values::read_consumer_chunk(value)? {
                    group.consumers_hash =
                        group.consumers_hash.wrapping_add(xxh3_64(&consumer.name));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Records a scheduled entry under its hash. The hash covers the due time only if the entry doesn't
    /// repeat, so a repeating entry counts as the same entry whenever it is next due.
    fn add_scheduled(&mut self, record: &Record) {
        let due_ms = record.position.ms;
        let fields_hash = match &record.fields {
            Fields::Inline(texts) => xxh3_64(texts.encoded()),
            Fields::Apart(part) => part.checksum,
        };
        let mut when = Vec::new();
        match &record.repeat {
            Some(repeat) => repeat.put(&mut when),
            None => when.extend(due_ms.to_le_bytes()),
        }
        let hash = hash_of(&[&record.name(), &fields_hash.to_le_bytes(), &when]);
        self.scheduled.insert(hash, due_ms);
    }

    /// The id of the stream's first entry; `None` if it has none.
    pub fn first_id(&self) -> Option<EntryId> {
        self.first_id
    }

    /// The groups by their names.
    pub fn groups(&self) -> BTreeMap<&Bytes, &GroupContents> {
        self.groups.values().map(|(name, group)| (name, group)).collect()
    }

    /// The entries of this stream that `present` does not have.
    pub fn entries_missing_in(&self, present: &Self) -> MissingEntries {
        let present_entries = present.details.keys().flat_map(|base| present.live_details(*base));
        let present_hashes: BTreeMap<EntryId, u64> = present_entries.collect();
        let mut missing = MissingEntries::default();
        for (base, saved) in &self.blocks {
            let other = present.blocks.get(base);
            if let Some(same) =
                other.filter(|it| it.checksum.is_some() && it.checksum == saved.checksum)
            {
                missing.absent_count += u64::from((same.deleted & !saved.deleted).count_ones());
            } else if self.details.contains_key(base) {
                for (id, hash) in self.live_details(*base) {
                    match present_hashes.get(&id) {
                        Some(found) => missing.replaced_count += u64::from(*found != hash),
                        None => missing.absent_count += 1,
                    }
                }
            } else if other.is_some() {
                missing.replaced_count += u64::from(saved.live_count);
                missing.is_upper_bound = true;
            } else {
                missing.absent_count += u64::from(saved.live_count);
                missing.is_upper_bound |= present.first_id.is_some_and(|first| first < *base);
            }
        }
        missing
    }

    /// The ids and hashes of a block's entries that are not deleted.
    fn live_details(&self, base: EntryId) -> impl Iterator<Item = (EntryId, u64)> {
        let deleted = self.blocks.get(&base).map_or(u128::MAX, |block| block.deleted);
        let all = self.details.get(&base).into_iter().flatten().enumerate();
        all.filter(move |(position, _)| deleted & (1 << position) == 0).map(|(_, it)| *it)
    }

    /// The due times of the scheduled entries of this stream that `present` does not have.
    pub fn scheduled_missing_in(&self, present: &Self) -> Vec<u64> {
        let missing =
            self.scheduled.iter().filter(|(hash, _)| !present.scheduled.contains_key(hash));
        missing.map(|(_, due_ms)| *due_ms).collect()
    }

    /// How many request ids of producers this stream remembers, and `present` does not.
    pub fn request_ids_missing_in(&self, present: &Self) -> usize {
        self.request_ids.difference(&present.request_ids).count()
    }
}

/// A hash of several texts that also depends on where each ends.
fn hash_of(texts: &[&[u8]]) -> u64 {
    let mut hasher = Xxh3Default::new();
    for text in texts {
        hasher.update(&(text.len() as u64).to_le_bytes());
        hasher.update(text);
    }
    hasher.digest()
}
