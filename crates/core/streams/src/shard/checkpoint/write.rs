//! Saving the state. Checkpoints are incremental: each contains what changed since the one before,
//! and its cost is proportional to that.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::id::{BlockKey, PageKey};
use crate::api::schedule::TimetableKey;
use crate::data::blocks::block::Block;
use crate::data::blocks::index_page::IndexPage;
use crate::data::containers::checksum::Checksum;
use crate::data::containers::chunks::ChunkMap;
use crate::data::idempotence::Idempotence;
use crate::data::idempotence::window::Tier;
use crate::data::key::Key;
use crate::data::part_key::PartKey;
use crate::data::stream::Stream;
use crate::data::tracked::{NumberChange, TrackedNumber};
use crate::shard::dirty::Dirty;
use crate::shard::state::State;

use super::group_values;
use super::header::{Header, put_header};
use super::index_values;
use super::order_values;
use super::pending_values;
use super::quota_values::{put_number_chunk, put_reason_chunk};
use super::request_ids;
use super::restore_values;
use super::values;

/// Everything that changed since the last checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckpointParts {
    /// Describes the state as a whole; small.
    pub header: Bytes,
    /// New and changed parts: key and value.
    pub put: Vec<(Bytes, Bytes)>,
    /// The keys of obsolete parts; none of them is in `put`.
    pub removed: Vec<Bytes>,
    /// All parts whose keys have one of these prefixes are obsolete.
    pub dropped_prefixes: Vec<Bytes>,
}

/// The blocks and other parts that the state dropped from memory once the store had their checkpoint.
/// The caller can put them into a cache.
#[derive(Clone, Debug, Default)]
pub struct Released {
    pub blocks: Vec<(BlockKey, Arc<Block>)>,
    pub pages: Vec<(PageKey, Arc<IndexPage>)>,
    pub timetable_parts: Vec<(TimetableKey, Bytes)>,
}

impl State {
    /// An estimate of what the next checkpoint would write.
    pub fn dirty(&self) -> Dirty {
        self.local.dirty
    }

    /// Takes the changes since the last call, and folds some pages of indexes. The sealed blocks and
    /// the pages among the parts stay in memory until [`State::release`].
    pub fn checkpoint(&mut self) -> CheckpointParts {
        self.fold();
        self.take_changes()
    }

    fn take_changes(&mut self) -> CheckpointParts {
        let mut parts = CheckpointParts {
            header: put_header(&Header::of(self)),
            dropped_prefixes: std::mem::take(&mut self.local.dropped_prefixes),
            ..CheckpointParts::default()
        };
        // In this order the store visits each of its pages once.
        self.local.changed.sort_unstable();
        for number in std::mem::take(&mut self.local.changed) {
            if let Some(key) = self.keys.loaded.get_mut(&number)
                && std::mem::take(&mut key.is_listed)
            {
                key.checkpoint(&mut parts, &mut self.local.awaiting_release);
                self.keys.account.recount(key);
                self.keys.folding.note(key, self.rules);
                self.keys.evictable.remove(number);
                self.local.frozen.push(number);
            }
        }
        for id in std::mem::take(&mut self.sessions.changed) {
            if let Some(session) = self.sessions.by_id.get_mut(&id)
                && std::mem::take(&mut session.changed)
            {
                parts.put.push((PartKey::Session(id).encode(), values::put_session(session)));
            }
        }
        for (name, restoring) in &mut self.restoring {
            restoring.blocks.checkpoint(&mut parts, &mut self.local.awaiting_release);
            let new = (0..).zip(&restoring.pieces).skip(restoring.stored);
            for (at, piece) in new {
                let key = PartKey::Piece(restoring.blocks.number, at).encode();
                parts.put.push((key, piece.clone()));
            }
            restoring.stored = restoring.pieces.len();
            restoring.is_stored = true;
            let is_changed =
                restoring.progress.as_mut().is_some_and(|it| std::mem::take(&mut it.changed));
            if let Some(progress) = restoring.progress.as_ref().filter(|_| is_changed) {
                let key = PartKey::Progress(restoring.blocks.number).encode();
                parts.put.push((key, restore_values::put_progress(name, restoring, progress)));
            }
        }
        if let Some(departed) = &mut self.departed {
            // Nothing of them is folded: the new shard starts from a copy of their parts.
            let mut theirs = departed.state.take_changes();
            parts.put.append(&mut theirs.put);
            parts.removed.append(&mut theirs.removed);
            parts.dropped_prefixes.append(&mut theirs.dropped_prefixes);
            departed.is_frozen = true;
        }
        self.local.dirty = Dirty::default();
        self.keys.evictable.freeze_pinned();
        parts
    }

    /// Does a part of the work of [`State::release`]: it returns only blocks, at most `count_max`. `None` if no
    /// block is left.
    pub fn release_blocks(&mut self, count_max: usize) -> Option<Released> {
        let awaiting = &mut self.local.awaiting_release;
        if awaiting.is_empty() {
            return self.departed.as_mut()?.state.release_blocks(count_max);
        }
        let mut released = Released::default();
        let mut restoring: BTreeMap<_, _> =
            self.restoring.values_mut().map(|it| (it.blocks.number, &mut *it.blocks)).collect();
        for key in awaiting.drain(..count_max.min(awaiting.len())) {
            let stream = self
                .keys
                .loaded
                .get_mut(&key.stream)
                .and_then(|it| it.stream_mut())
                .or_else(|| restoring.get_mut(&key.stream).map(|it| &mut **it));
            if let Some(resident) = stream.and_then(|stream| stream.resident.remove(key.block)) {
                released.blocks.push((key, resident.block));
            }
        }
        Some(released)
    }

    /// Call this once the store has the last checkpoint. Returns the parts that stayed in memory only
    /// until the store had them; from now on the state fetches them. The streams of the checkpoint
    /// that have not changed since become evictable.
    pub fn release(&mut self) -> Released {
        let mut released = self.release_blocks(usize::MAX).unwrap_or_default();
        self.local.awaiting_release.shrink_to_fit();
        self.keys.evictable.release_pinned();
        self.restoring.values_mut().for_each(|it| it.blocks.release_pages(&mut released));
        for number in std::mem::take(&mut self.local.frozen) {
            let Some(key) = self.keys.loaded.get_mut(&number) else { continue };
            if let Some(stream) = key.stream_mut() {
                stream.release_pages(&mut released);
            }
            self.keys.account.recount(key);
            if !key.is_listed && !self.keys.folding.streams.contains(&number) {
                self.keys.evictable.add(key, self.rules);
            }
        }
        if let Some(departed) = &mut self.departed {
            let mut theirs = departed.state.release();
            released.blocks.append(&mut theirs.blocks);
            released.pages.append(&mut theirs.pages);
            released.timetable_parts.append(&mut theirs.timetable_parts);
            departed.is_stored = departed.is_frozen;
        }
        released
    }
}

impl Key {
    fn checkpoint(&mut self, parts: &mut CheckpointParts, awaiting: &mut VecDeque<BlockKey>) {
        let number = self.number;
        if self.take_change() {
            parts.put.push((PartKey::Stream(number).encode(), values::put_key(self)));
        }
        if let Some(stream) = self.stream_mut() {
            stream.checkpoint(parts, awaiting);
        }
        parts.add_number(&mut self.expires_ms, PartKey::Expiry(number));
        parts.add_number(&mut self.watched, PartKey::Watch(number));
        if let Some(collection) = self.collection_mut() {
            collection.checkpoint(number, parts);
        }
        self.is_stored = true;
    }
}

impl Stream {
    fn checkpoint(&mut self, parts: &mut CheckpointParts, awaiting: &mut VecDeque<BlockKey>) {
        let number = self.number;
        self.checkpoint_index(parts);
        self.checkpoint_tail(parts);
        self.checkpoint_producers(parts);
        self.catch_up_dormant();
        self.catch_up_overrun();
        for name in std::mem::take(&mut self.unsaved.groups) {
            self.checkpoint_group(&name, parts);
        }
        for block in std::mem::take(&mut self.unsaved.sealed) {
            let key = BlockKey { stream: number, block };
            if let Some(block) = self.resident.mark_stored(block) {
                awaiting.push_back(key);
                parts.put.push((PartKey::Block(key).encode(), block.bytes().clone()));
            }
        }
        self.checkpoint_pages(parts);
        self.checkpoint_timetable(parts);
        parts.removed.append(&mut self.unsaved.removed);
        self.unsaved.freed_bytes = 0;
        self.unsaved.unfolded_blocks = 0;
        parts.dropped_prefixes.append(&mut self.unsaved.dropped_prefixes);
        parts.add_number(&mut self.touched_ms, PartKey::Touched(number));
    }

    fn checkpoint_index(&mut self, parts: &mut CheckpointParts) {
        let stream = self.number;
        let index = &mut self.index;
        let key = |chunk| PartKey::IndexChunk(stream, chunk).encode();
        let changes = index.loose.take_changes();
        for (chunk, items) in changes.put {
            parts.put.push((key(chunk), index_values::put_index_chunk(items, &index.deletions)));
        }
        parts.removed.extend(changes.removed.into_iter().map(key));
    }

    fn checkpoint_pages(&mut self, parts: &mut CheckpointParts) {
        let stream = self.number;
        let index = &mut self.index;
        for (page, resident) in &mut index.resident {
            if !std::mem::replace(&mut resident.stored, true) {
                parts
                    .put
                    .push((PartKey::IndexPage(stream, *page).encode(), resident.page.encode()));
            }
        }
        let key = |chunk| PartKey::SummaryChunk(stream, chunk).encode();
        let changes = index.folded.take_changes();
        for (chunk, items) in changes.put {
            parts.put.push((key(chunk), index_values::put_summary_chunk(items)));
        }
        parts.removed.extend(changes.removed.into_iter().map(key));
        index.unfolded.clear();
    }

    /// Hands over the resident pages that a checkpoint contains.
    fn release_pages(&mut self, released: &mut Released) {
        self.release_timetable(released);
        let stored: Vec<_> = self.index.resident.extract_if(.., |_, it| it.stored).collect();
        for (_, resident) in stored {
            released.pages.push((self.page_key(&resident.page.folded()), resident.page));
        }
    }

    fn checkpoint_tail(&mut self, parts: &mut CheckpointParts) {
        if !self.tail.take_change() {
            return;
        }
        let key = PartKey::Tail(self.number).encode();
        match self.tail.for_checkpoint() {
            Some(tail) => parts.put.push((key, values::put_tail(tail))),
            None if self.has_stored_tail => parts.removed.push(key),
            None => {}
        }
        self.has_stored_tail = self.tail.is_some();
    }

    fn checkpoint_producers(&mut self, parts: &mut CheckpointParts) {
        let stream = self.number;
        let Idempotence { texts, fingerprints, .. } = self.idempotence.for_checkpoint();
        if let Some(ids) = texts {
            let key = |chunk| PartKey::ProducerChunk(stream, chunk);
            parts.add_chunks(&mut ids.additions, key, request_ids::legacy::put_producer_chunk);
        }
        if let Some(ids) = fingerprints {
            for tier in Tier::ALL {
                let key = |chunk| PartKey::FingerprintChunk(stream, tier, chunk);
                let (records, entries) = ids.for_checkpoint(tier);
                parts.add_chunks(records, key, |chunk| {
                    request_ids::put_fingerprint_chunk(chunk, entries)
                });
            }
        }
        // Their last parts are removed now, so nothing of them has to stay.
        texts.take_if(|ids| ids.additions.len() == 0);
        fingerprints.take_if(|ids| ids.len() == 0);
    }

    fn checkpoint_group(&mut self, name: &Bytes, parts: &mut CheckpointParts) {
        let stream = self.number;
        let Self { groups, counted, .. } = self;
        let Some(group) = groups.get_mut(name) else { return };
        counted.note_change(name, group);
        if !std::mem::take(&mut group.listed) {
            return;
        }
        if group.meta.take_change() {
            let key = PartKey::Group(stream, group.number).encode();
            parts.put.push((key, group_values::put_group(name, group)));
        }
        group.stored = true;
        let number = group.number;
        let key = |chunk| PartKey::ConsumerChunk(stream, number, chunk);
        parts.add_chunks(&mut group.consumers, key, group_values::put_consumer_chunk);
        if let Some(order) = &mut group.order {
            let key = |chunk| PartKey::KeyChunk(stream, number, chunk);
            parts.add_chunks(&mut order.keys, key, order_values::put_key_chunk);
            let key = |chunk| PartKey::TurnChunk(stream, number, chunk);
            parts.add_chunks(&mut order.turns.line, key, put_number_chunk);
        }
        if let Some(times) = &mut group.delivery_times {
            let key = |chunk| PartKey::RateChunk(stream, number, chunk);
            parts.add_chunks(times, key, put_number_chunk);
        }
        if let Some(reasons) = &mut group.reasons {
            let key = |chunk| PartKey::ReasonChunk(stream, number, chunk);
            parts.add_chunks(&mut reasons.texts, key, put_reason_chunk);
        }
        if let Some(cancelled) = &mut group.cancelled {
            let key = |chunk| PartKey::CancelledChunk(stream, number, chunk);
            parts.add_chunks(&mut cancelled.ahead, key, order_values::put_cancelled_chunk);
            let key = |chunk| PartKey::CancelledRunChunk(stream, number, chunk);
            parts.add_chunks(&mut cancelled.runs, key, pending_values::put_pending_chunk);
        }
        group.cancelled.take_if(|cancelled| cancelled.len() == 0);
        if let Some(marks) = &mut group.marks {
            let key = |chunk| PartKey::MarkChunk(stream, number, chunk);
            parts.add_chunks(&mut marks.by_job, key, order_values::put_mark_chunk);
        }
        group.marks.take_if(|marks| marks.by_job.len() == 0);
        if is_planted(Bug::CheckpointWithoutPending) {
            return;
        }
        let key = |chunk| PartKey::PendingChunk(stream, number, chunk);
        parts.add_chunks(&mut group.pending, key, pending_values::put_pending_chunk);
    }
}

impl CheckpointParts {
    fn add_number(&mut self, number: &mut TrackedNumber, key: PartKey) {
        match number.take_change() {
            Some(NumberChange::Put(number)) => {
                self.put.push((key.encode(), values::put_lone_number(number)))
            }
            Some(NumberChange::Remove) => self.removed.push(key.encode()),
            None => {}
        }
    }

    /// Adds the chunks of a map that have changed or gone since the last checkpoint.
    fn add_chunks<K: Ord + Copy, V: Clone, const MAX: usize>(
        &mut self,
        map: &mut ChunkMap<K, V, MAX, impl Checksum<K, V>>,
        key: impl Fn(u64) -> PartKey,
        encode: impl Fn(&[(K, V)]) -> Bytes,
    ) {
        let changes = map.take_changes();
        for (chunk, items) in changes.put {
            self.put.push((key(chunk).encode(), encode(items)));
        }
        self.removed.extend(changes.removed.into_iter().map(|chunk| key(chunk).encode()));
    }
}
