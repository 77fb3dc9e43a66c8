//! Saving the state. Checkpoints are incremental: each contains what changed since the one before,
//! and its cost is proportional to that.

use std::collections::BTreeMap;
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
use crate::data::part_key::PartKey;
use crate::data::stream::{Body, Stream};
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
        self.dirty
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
            dropped_prefixes: std::mem::take(&mut self.dropped_prefixes),
            ..CheckpointParts::default()
        };
        // In this order the store visits each of its pages once.
        self.changed.sort_unstable();
        for number in std::mem::take(&mut self.changed) {
            if let Some(stream) = self.streams.get_mut(&number)
                && std::mem::take(&mut stream.changed.listed)
            {
                stream.checkpoint(&mut parts, &mut self.awaiting_release);
                self.account.recount(stream);
                self.folding.note(stream, self.rules);
                self.evictable.remove(number);
                self.frozen.push(number);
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
            restoring.blocks.checkpoint(&mut parts, &mut self.awaiting_release);
            let new = (0..).zip(&restoring.pieces).skip(restoring.stored);
            for (at, piece) in new {
                let key = PartKey::Piece(restoring.blocks.number, at).encode();
                parts.put.push((key, piece.clone()));
            }
            restoring.stored = restoring.pieces.len();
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
        self.dirty = Dirty::default();
        self.evictable.freeze_pinned();
        parts
    }

    /// Call this once the store has the last checkpoint. Returns the parts that stayed in memory only
    /// until the store had them; from now on the state fetches them. The streams of the checkpoint
    /// that have not changed since become evictable.
    pub fn release(&mut self) -> Released {
        let mut released = Released::default();
        self.evictable.release_pinned();
        let mut restoring: BTreeMap<_, _> =
            self.restoring.values_mut().map(|it| (it.blocks.number, &mut it.blocks)).collect();
        for key in std::mem::take(&mut self.awaiting_release) {
            let stream = self
                .streams
                .get_mut(&key.stream)
                .or_else(|| restoring.get_mut(&key.stream).map(|it| &mut **it));
            if let Some(resident) = stream.and_then(|stream| stream.resident.remove(key.block)) {
                released.blocks.push((key, resident.block));
            }
        }
        restoring.values_mut().for_each(|stream| stream.release_pages(&mut released));
        for number in std::mem::take(&mut self.frozen) {
            let Some(stream) = self.streams.get_mut(&number) else { continue };
            stream.release_pages(&mut released);
            self.account.recount(stream);
            if !stream.changed.listed && !self.folding.streams.contains(&number) {
                self.evictable.add(stream, self.rules);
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

impl Stream {
    fn checkpoint(&mut self, parts: &mut CheckpointParts, awaiting: &mut Vec<BlockKey>) {
        let number = self.number;
        if std::mem::take(&mut self.changed.meta) {
            parts.put.push((PartKey::Stream(number).encode(), values::put_stream(self)));
        }
        if self.body.is_some() {
            self.checkpoint_body(parts, awaiting);
        }
        self.checkpoint_numbers(parts);
        if let Some(collection) = self.collection_mut() {
            collection.checkpoint(number, parts);
        }
        self.changed.stored = true;
    }

    fn checkpoint_body(&mut self, parts: &mut CheckpointParts, awaiting: &mut Vec<BlockKey>) {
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
                awaiting.push(key);
                parts.put.push((PartKey::Block(key).encode(), block.bytes().clone()));
            }
        }
        self.checkpoint_pages(parts);
        self.checkpoint_timetable(parts);
        parts.removed.append(&mut self.unsaved.removed);
        self.unsaved.freed_bytes = 0;
        self.unsaved.unfolded_blocks = 0;
        parts.dropped_prefixes.append(&mut self.unsaved.dropped_prefixes);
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
        if self.body.is_none() {
            return;
        }
        self.release_timetable(released);
        let stored: Vec<_> = self.index.resident.extract_if(.., |_, it| it.stored).collect();
        for (_, resident) in stored {
            released.pages.push((self.page_key(&resident.page.folded()), resident.page));
        }
    }

    fn checkpoint_tail(&mut self, parts: &mut CheckpointParts) {
        if !std::mem::take(&mut self.changed.tail) {
            return;
        }
        let key = PartKey::Tail(self.number).encode();
        let was_stored = self.changed.tail_stored;
        match &mut self.tail {
            Some(tail) => parts.put.push((key, values::put_tail(tail))),
            None if was_stored => parts.removed.push(key),
            None => {}
        }
        self.changed.tail_stored = self.tail.is_some();
    }

    fn checkpoint_numbers(&mut self, parts: &mut CheckpointParts) {
        let touched_ms = self.touched_ms;
        let changed = &mut self.changed;
        let expiry = (&mut changed.expiry, &mut changed.expiry_stored);
        let watch = (&mut changed.watch, &mut changed.watch_stored);
        let touched = (&mut changed.touched, &mut changed.touched_stored);
        for ((changed, stored), key, number) in [
            (touched, PartKey::Touched(self.number), touched_ms),
            (expiry, PartKey::Expiry(self.number), self.expires_ms),
            (watch, PartKey::Watch(self.number), self.watched),
        ] {
            if !std::mem::take(changed) {
                continue;
            }
            match number {
                Some(number) => parts.put.push((key.encode(), values::put_lone_number(number))),
                None if *stored => parts.removed.push(key.encode()),
                None => {}
            }
            *stored = number.is_some();
        }
    }

    fn checkpoint_producers(&mut self, parts: &mut CheckpointParts) {
        let stream = self.number;
        let Idempotence { texts, fingerprints, .. } = &mut self.idempotence;
        if let Some(ids) = texts {
            let key = |chunk| PartKey::ProducerChunk(stream, chunk);
            parts.add_chunks(&mut ids.additions, key, request_ids::legacy::put_producer_chunk);
        }
        if let Some(ids) = fingerprints {
            for tier in Tier::ALL {
                let key = |chunk| PartKey::FingerprintChunk(stream, tier, chunk);
                parts.add_chunks(ids.tier_mut(tier), key, request_ids::put_fingerprint_chunk);
            }
        }
        // Their last parts are removed now, so nothing of them has to stay.
        texts.take_if(|ids| ids.additions.len() == 0);
        fingerprints.take_if(|ids| ids.len() == 0);
    }

    fn checkpoint_group(&mut self, name: &Bytes, parts: &mut CheckpointParts) {
        let stream = self.number;
        let Body { groups, counted, .. } = &mut **self;
        let Some(group) = groups.get_mut(name) else { return };
        counted.note_change(name, group);
        if !std::mem::take(&mut group.listed) {
            return;
        }
        if std::mem::take(&mut group.changed) {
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
        if is_planted(Bug::CheckpointWithoutPending) {
            return;
        }
        let key = |chunk| PartKey::PendingChunk(stream, number, chunk);
        parts.add_chunks(&mut group.pending, key, pending_values::put_pending_chunk);
    }
}

impl CheckpointParts {
    /// Adds the chunks of a map that have changed or gone since the last checkpoint.
    fn add_chunks<K: Ord + Copy, V, const MAX: usize>(
        &mut self,
        map: &mut ChunkMap<K, V, MAX, impl Checksum<K, V>>,
        key: impl Fn(u64) -> PartKey,
        encode: fn(&[(K, V)]) -> Bytes,
    ) {
        let changes = map.take_changes();
        for (chunk, items) in changes.put {
            self.put.push((key(chunk).encode(), encode(items)));
        }
        self.removed.extend(changes.removed.into_iter().map(|chunk| key(chunk).encode()));
    }
}
