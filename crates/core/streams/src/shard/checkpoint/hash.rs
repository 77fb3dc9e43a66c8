//! The hash of a state, by which replicas compare themselves.

mod legacy;

use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use crate::api::limits::EVICTED_ITEMS_MAX;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::data::blocks::deletions::put_deletions;
use crate::data::blocks::tail::Tail;
use crate::data::containers::checksum::{HashSum, Summand};
use crate::data::containers::chunks::ChunkMap;
use crate::data::groups::group::Group;
use crate::data::idempotence::Idempotence;
use crate::data::key::{Key, KeyValue};
use crate::data::stream::Stream;
use crate::encoding::Encoded;
use crate::encoding::primitives::Put;
use crate::shard::listed::Listed;
use crate::shard::restoring::Restoring;
use crate::shard::slots::ShardSlots;
use crate::shard::state::State;
use crate::shard::stub::Stub;

use super::defaults_values::put_defaults;
use super::group_values::put_calls_and_grace;
use super::header::{Header, put_header, put_lowering};
use super::order_values::put_key;
use super::pending_values;
use super::restore_values::put_progress;
use super::timetable;

impl State {
    /// A hash that is equal on all replicas that applied the same commands, regardless of which data each has
    /// in memory or in the store. It includes block boundaries. It excludes the consumer activity that only the
    /// leader records ([`State::note_seen`]). Under the newest rules the cost is proportional to the number of
    /// keys and groups. It reads nothing from the store.
    pub fn hash(&self) -> u64 {
        let sums_blocks = self.rules.has(Behaviour::PagedIndex);
        let sums_groups = self.rules.has(Behaviour::SummedGroups);
        let mut hasher =
            Hasher { hash: Some(Box::default()), sums_blocks, sums_groups, buffer: Vec::new() };
        hasher.buffer.put_number(self.clock.now_ms);
        hasher.buffer.put_number(self.stream_next);
        if self.settings != ShardSettings::default() {
            hasher.buffer.put_raw(b"settings");
            self.settings.numbers().into_iter().for_each(|it| hasher.buffer.put_number(it));
            self.settings.value_limits.iter().for_each(|it| it.put(&mut hasher.buffer));
        }
        if self.defaults.revision > 0 {
            hasher.buffer.put_raw(b"defaults");
            put_defaults(&mut hasher.buffer, &self.defaults);
        }
        if let Some(lowering) = self.lowering {
            hasher.buffer.put_raw(b"lowered");
            put_lowering(&mut hasher.buffer, lowering);
        }
        self.rules.hash_words().for_each(|word| hasher.buffer.put_raw(word.as_bytes()));
        hasher.buffer.put_number(self.keys_count());
        for listed in self.listed_by_number() {
            hasher.buffer.put_number(listed.number().0);
            hasher.buffer.put_bytes(listed.key());
            match listed {
                Listed::Loaded(key) => hasher.key(key),
                Listed::Evicted(stub) => hasher.stub(stub),
            }
            hasher.drain();
        }
        hasher.buffer.put_size(self.sessions.by_id.len());
        for (id, session) in &self.sessions.by_id {
            hasher.buffer.put_number(id.node.0);
            if let Some(read_session) = id.read_session {
                hasher.buffer.put_number(read_session.0.into());
            }
            hasher.buffer.put_number(session.incarnation.count);
            hasher.buffer.put_u64_le(session.incarnation.random);
            hasher.buffer.put_number(session.last_applied);
            hasher.buffer.put_size(session.kept.len());
            for reply in &session.kept {
                reply.put(&mut hasher);
                hasher.drain();
            }
        }
        for (key, restoring) in &self.restoring {
            hasher.restoring(key, restoring);
        }
        if self.slots != ShardSlots::default() {
            hasher.buffer.put_raw(&put_header(&Header::of(self)));
            hasher
                .buffer
                .put_option(self.departed.as_ref().map(|it| it.state.hash()), Put::put_u64_le);
        }
        hasher.finish()
    }
}

impl Stub<'_> {
    /// Encodes a stream's stub, the record that stays in memory when the stream is evicted. The state's
    /// hash can't be composed of hashes of streams, so the stub keeps the bytes that the stream adds to
    /// it.
    pub(super) fn bytes_of(key: &Key, rules: Rules) -> Vec<u8> {
        Stub::encode(key, rules, &hash_input(key, rules.has(Behaviour::PagedIndex)))
    }

    /// Whether this is the stub of a stream in exactly this state.
    pub(super) fn stands_for(self, key: &Key) -> bool {
        key.number == self.number()
            && key.name() == self.key()
            && hash_input(key, self.is_summed()) == self.hash_input()
    }
}

/// The bytes that a stream adds to the hash, after its number and key.
fn hash_input(key: &Key, sums_blocks: bool) -> Vec<u8> {
    let mut hasher =
        Hasher { hash: None, sums_blocks, sums_groups: false, buffer: Vec::with_capacity(128) };
    hasher.key(key);
    hasher.buffer
}

/// The hash of every key begins with the counters and the blocks of a stream, and ends with the number of its groups.
/// For other types they are zeros.
const NO_ENTRIES: [u8; 11] = [0; 11];

const DRAIN_BYTES: usize = 16 << 10;

/// Collects a few kilobytes before it hashes them: hashing number by number is slow.
struct Hasher {
    /// The running hash. If it is `None`, nothing is hashed and all bytes stay in `buffer`.
    hash: Option<Box<Xxh3Default>>,
    /// Whether a stream's sealed blocks are represented by the sum of their hashes.
    sums_blocks: bool,
    /// Whether the long lists of a group are represented by their checksums.
    sums_groups: bool,
    buffer: Vec<u8>,
}

/// Hashes long texts without copying them into the buffer. A kept reply can contain many megabytes of entries,
/// and the shard waits while it is hashed.
impl Put for Hasher {
    fn put_u8(&mut self, value: u8) {
        self.buffer.push(value);
    }

    fn put_raw(&mut self, bytes: &[u8]) {
        match &mut self.hash {
            Some(hash) if self.buffer.len() + bytes.len() >= DRAIN_BYTES => {
                hash.update(&self.buffer);
                hash.update(bytes);
                self.buffer.clear();
            }
            _ => self.buffer.extend_from_slice(bytes),
        }
    }
}

impl Hasher {
    fn drain(&mut self) {
        if self.buffer.len() >= DRAIN_BYTES
            && let Some(hash) = &mut self.hash
        {
            hash.update(&self.buffer);
            self.buffer.clear();
        }
    }

    fn finish(self) -> u64 {
        let mut hash = self.hash.unwrap_or_default();
        hash.update(&self.buffer);
        hash.digest()
    }

    fn key(&mut self, key: &Key) {
        match key.value() {
            KeyValue::Stream(stream) => self.stream(key, stream),
            KeyValue::String(value) => self.other_type(key, |to| {
                to.put_raw(b"string");
                to.put_u64_le(xxh3_64(value));
            }),
            KeyValue::Collection(collection) => self.other_type(key, |to| {
                to.put_raw(b"collection");
                collection.of_type.put(to);
                to.put_u64_le(collection.hash());
            }),
        }
    }

    fn other_type(&mut self, key: &Key, put_value: impl FnOnce(&mut Vec<u8>)) {
        self.buffer.put_raw(&NO_ENTRIES);
        self.optional_numbers(key);
        put_value(&mut self.buffer);
        self.buffer.put_size(0);
    }

    fn optional_numbers(&mut self, key: &Key) {
        let touched_ms = key.stream().and_then(|stream| stream.touched_ms.get());
        for (name, number) in [
            (b"expires", key.expires_ms.get()),
            (b"touched", touched_ms),
            (b"watched", key.watched.get()),
        ] {
            if let Some(number) = number {
                self.buffer.put_raw(name);
                self.buffer.put_number(number);
            }
        }
    }

    fn stream(&mut self, key: &Key, stream: &Stream) {
        let to = &mut self.buffer;
        // A stub reads the length and the last id from these bytes.
        to.put_number(stream.meta.length);
        to.put_id(stream.meta.last_id);
        to.put_id(stream.meta.max_deleted_id);
        to.put_number(stream.meta.entries_added);
        to.put_bool(stream.meta.rewound);
        to.put_number(stream.meta.block_next);
        to.put_number(stream.meta.group_next);
        let totals = stream.index.totals();
        if self.sums_blocks {
            self.summed_blocks(totals.blocks, totals.hash);
        } else {
            self.listed_blocks(stream);
        }
        self.buffer.put_bool(stream.tail.is_some());
        if let Some(tail) = &*stream.tail {
            self.tail(tail);
        }
        if let Some(id) = stream.meta.max_trimmed_id {
            self.buffer.put_raw(b"trimmed");
            self.buffer.put_id(id);
        }
        if let Some(links) = stream.links() {
            self.buffer.put_raw(b"links");
            super::link_values::put_links(&mut self.buffer, links);
        }
        self.optional_numbers(key);
        if stream.meta.retention.is_set() {
            self.buffer.put_raw(b"retention");
            stream.meta.retention.put(&mut self.buffer);
        }
        if let Some(timetable) = &stream.timetable {
            timetable::put_hashed(&mut self.buffer, timetable);
        }
        self.producers(&stream.idempotence);
        self.buffer.put_size(stream.groups.len());
        for (name, group) in stream.groups.iter() {
            self.group(name, group, stream.counted_losses(name, group));
            self.quotas_and_reasons(group, stream.ahead_count(group));
            self.jobs(group);
        }
    }

    fn producers(&mut self, idempotence: &Idempotence) {
        if !idempotence.is_used() {
            return;
        }
        let to = &mut self.buffer;
        to.put_option(idempotence.duration_ms, Put::put_number);
        to.put_option(idempotence.ids_max, Put::put_number);
        for number in [
            idempotence.number_next,
            idempotence.added,
            idempotence.duplicates,
            idempotence.dropped,
        ] {
            to.put_number(number);
        }
        to.put_size(idempotence.len());
        if let Some(ids) = idempotence.fingerprints() {
            to.put_u64_le(ids.hash());
        } else if let Some(ids) = idempotence.texts() {
            self.listed_ids(ids);
        }
    }

    /// Hashes the number of sealed blocks and the sum of their hashes. The sum is omitted if there are no
    /// sealed blocks, so that such a stream adds the same bytes under all rules.
    fn summed_blocks(&mut self, count: u64, sum: u64) {
        self.buffer.put_number(count);
        if count > 0 {
            self.buffer.put_u64_le(sum);
        }
    }

    fn stub(&mut self, stub: Stub<'_>) {
        if self.sums_blocks == stub.is_summed() {
            return self.buffer.put_raw(stub.hash_input());
        }
        self.sum_listed_blocks(stub.hash_input()).expect("`Hasher::stream` wrote these bytes");
    }

    fn tail(&mut self, tail: &Tail) {
        let to = &mut self.buffer;
        to.put_id(tail.open.base());
        to.put_id(tail.open.last());
        to.put_number(tail.number.0);
        to.put_number(tail.open.entries_count().into());
        to.put_number(tail.live.into());
        to.put_number(tail.listpack_bytes.into());
        to.put_u64_le(xxh3_64(tail.open.content()));
        to.put_option(tail.deletions.as_ref(), put_deletions);
    }

    fn restoring(&mut self, key: &[u8], restoring: &Restoring) {
        self.buffer.put_number(restoring.blocks.number.0);
        restoring.pieces.iter().for_each(|piece| self.buffer.put_u64_le(xxh3_64(piece)));
        if let Some(progress) = &restoring.progress {
            let totals = restoring.blocks.index.totals();
            self.buffer.put_raw(&put_progress(key, restoring, progress));
            self.summed_blocks(totals.blocks, totals.hash);
        }
        self.drain();
    }

    fn group(&mut self, name: &Bytes, group: &Group, lost_count: u64) {
        let to = &mut self.buffer;
        to.put_bytes(name);
        to.put_number(group.number.0);
        to.put_id(group.meta.last_id);
        to.put_option(group.meta.entries_read, Put::put_number);
        to.put_number(group.meta.consumer_next);
        if let Some(policy) = &group.meta.policy {
            to.put_raw(b"policy");
            policy.put(to);
        }
        if lost_count > 0 {
            to.put_raw(b"lost");
            to.put_number(lost_count);
        }
        if let Some(until_ms) = group.meta.paused_until_ms {
            to.put_raw(b"paused");
            to.put_number(until_ms);
        }
        if let Some((key, id)) = group.meta.last_dead_letter.as_deref() {
            to.put_raw(b"dead letter");
            to.put_bytes(key);
            to.put_id(*id);
        }
        for number in &group.meta.leaving {
            to.put_raw(b"leaving");
            to.put_number(number.0);
        }
        if group.meta.owes_round {
            to.put_raw(b"round");
        }
        if group.has_calls_or_grace() {
            to.put_raw(b"calls");
            put_calls_and_grace(to, group);
        }
        to.put_size(group.consumers.len());
        for (number, consumer) in self.listed(&group.consumers) {
            let to = &mut self.buffer;
            to.put_number(number.0);
            to.put_bytes(&consumer.name);
            to.put_number(consumer.seen_ms);
            to.put_option(consumer.active_ms, Put::put_number);
            self.drain();
        }
        self.buffer.put_size(group.pending.len());
        for (id, pending) in self.listed(&group.pending) {
            pending_values::put_hashed(&mut self.buffer, *id, pending);
            self.drain();
        }
        for (id, key) in
            group.order.as_ref().map(|order| self.listed(&order.keys)).into_iter().flatten()
        {
            self.buffer.put_raw(b"key");
            self.buffer.put_id(*id);
            put_key(&mut self.buffer, *key);
            self.drain();
        }
    }

    /// Returns the items of a list that the caller has to hash. With `sums_groups`, hashes the checksum of a
    /// long list and returns only its first item, which shows whose turn it is in a line. An evictable stream
    /// has no long lists, so its stub stays valid when the rules change.
    fn listed<'a, K: Ord + Copy, V: Summand<K> + Clone, const MAX: usize>(
        &mut self,
        list: &'a ChunkMap<K, V, MAX, HashSum>,
    ) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, MAX> {
        let is_summed = self.sums_groups && list.len() > EVICTED_ITEMS_MAX;
        if is_summed {
            self.buffer.put_u64_le(list.checksum().0);
        }
        list.iter().take(if is_summed { 1 } else { list.len() })
    }

    /// Hashes the numbers of a group's lists, its cancelled jobs and its marks.
    fn jobs(&mut self, group: &Group) {
        if let Some(list) = group.meta.outcomes {
            self.buffer.put_raw(b"outcomes");
            self.buffer.put_number(list.0);
        }
        if let Some(reopened) = &group.meta.reopened {
            self.buffer.put_raw(b"reopened");
            super::group_values::put_reopened(&mut self.buffer, reopened);
        }
        if group.meta.saves_or_expires() {
            self.buffer.put_raw(b"saved");
            super::group_values::put_saving_and_expiry(&mut self.buffer, &group.meta);
        }
        if let Some(marks) = group.marks.as_ref().filter(|it| it.by_job.len() > 0) {
            self.buffer.put_raw(b"marks");
            self.buffer.put_u64_le(marks.by_job.checksum().0);
        }
        if let Some(cancelled) = group.cancelled.as_ref().filter(|it| it.len() > 0) {
            self.buffer.put_raw(b"cancelled");
            self.buffer.put_u64_le(cancelled.ahead.checksum().0);
            self.buffer.put_u64_le(cancelled.runs.checksum().0);
        }
    }

    fn quotas_and_reasons(&mut self, group: &Group, ahead_count: u64) {
        if ahead_count > 0 {
            self.buffer.put_raw(b"ahead");
            self.buffer.put_number(ahead_count);
        }
        let line = group.order.as_ref().map(|order| &order.turns.line);
        for (name, queue) in [(b"turn", line), (b"rate", group.delivery_times.as_deref())] {
            for (_, number) in queue.map(|queue| self.listed(queue)).into_iter().flatten() {
                self.buffer.put_raw(name);
                self.buffer.put_number(*number);
                self.drain();
            }
        }
        for (id, reason) in group.reasons.iter().flat_map(|reasons| reasons.texts.iter()) {
            self.buffer.put_raw(b"reason");
            self.buffer.put_id(*id);
            self.buffer.put_bytes(reason);
            self.drain();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::reply::{Entry, Reply};

    #[test]
    fn a_large_reply_is_hashed_as_its_encoding_without_a_copy() {
        let texts = [7, 1 << 20, 0, 1 << 20, 9].map(|bytes| Reply::Text(vec![1; bytes].into()));
        let reply = Reply::<Entry>::Transaction(texts.into());
        let mut encoded = Vec::new();
        reply.put(&mut encoded);
        let mut hasher = Hasher {
            hash: Some(Box::default()),
            sums_blocks: false,
            sums_groups: false,
            buffer: Vec::new(),
        };
        reply.put(&mut hasher);
        assert!(hasher.buffer.capacity() <= DRAIN_BYTES, "{}", hasher.buffer.capacity());
        assert_eq!(hasher.finish(), xxh3_64(&encoded));
    }
}
