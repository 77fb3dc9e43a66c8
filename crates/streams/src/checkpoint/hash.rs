//! The hash of a state, by which replicas compare themselves.

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use crate::api::settings::ShardSettings;
use crate::data::deletions::Deletions;
use crate::data::group::{Group, Owner};
use crate::data::idempotence::Idempotence;
use crate::data::stream::Stream;
use crate::encoding::primitives::Put;
use crate::encoding::reply::put_reply;
use crate::encoding::{put_policy, put_retention};
use crate::shard::listed::Listed;
use crate::shard::slots::Ownership;
use crate::shard::state::State;

use super::values::{Header, put_header};

impl State {
    /// A hash that is equal on all replicas which applied the same commands, whatever was saved,
    /// loaded or evicted. It includes the boundaries of blocks, and leaves out what
    /// [`State::note_seen`] notes. The cost is proportional to the metadata: it reads nothing
    /// from the store.
    pub fn hash(&self) -> u64 {
        let mut hasher = Hasher { hash: Some(Box::default()), buffer: Vec::new() };
        hasher.buffer.put_number(self.clock.now_ms);
        hasher.buffer.put_number(self.stream_next);
        if self.settings != ShardSettings::default() {
            hasher.buffer.put_raw(b"settings");
            self.settings.numbers().into_iter().for_each(|it| hasher.buffer.put_number(it));
        }
        if self.rules.are_strict() {
            hasher.buffer.put_raw(b"strict");
        }
        if self.rules.are_paged() {
            hasher.buffer.put_raw(b"paged");
        }
        hasher.buffer.put_number(self.keys_count());
        for listed in self.listed_by_number() {
            hasher.buffer.put_number(listed.number().0);
            hasher.buffer.put_bytes(listed.key());
            match listed {
                Listed::Loaded(stream) => hasher.stream(stream),
                Listed::Evicted(stub) => hasher.buffer.put_raw(stub.hash_input()),
            }
            hasher.drain();
        }
        hasher.buffer.put_size(self.sessions.by_node.len());
        for (node, session) in &self.sessions.by_node {
            hasher.buffer.put_number(node.0);
            hasher.buffer.put_number(session.incarnation.count);
            hasher.buffer.put_u64_le(session.incarnation.random);
            hasher.buffer.put_number(session.last_applied);
            hasher.buffer.put_size(session.kept.len());
            for reply in &session.kept {
                put_reply(&mut hasher, reply);
                hasher.drain();
            }
        }
        for restoring in self.restoring.values() {
            hasher.buffer.put_number(restoring.blocks.number.0);
            restoring.pieces.iter().for_each(|piece| hasher.buffer.put_u64_le(xxh3_64(piece)));
            hasher.drain();
        }
        if self.slots != Ownership::default() {
            hasher.buffer.put_raw(&put_header(&Header::of(self)));
            hasher
                .buffer
                .put_option(self.departed.as_ref().map(|it| it.state.hash()), Put::put_u64_le);
        }
        hasher.finish()
    }
}

/// The bytes that a stream adds to the hash, after its number and key. The hash of the state can't
/// be composed of hashes of streams, so the stub of an evicted stream keeps these bytes.
pub(super) fn hash_input(stream: &Stream) -> Vec<u8> {
    let mut hasher = Hasher { hash: None, buffer: Vec::with_capacity(128) };
    hasher.stream(stream);
    hasher.buffer
}

/// Takes the place of a consumer's number, which is never as great.
const NO_CONSUMER: u64 = u64::MAX;

const DRAIN_BYTES: usize = 16 << 10;

/// Collects a few kilobytes before it hashes them: hashing number by number is slow.
struct Hasher {
    /// `None` leaves all bytes in the buffer.
    hash: Option<Box<Xxh3Default>>,
    buffer: Vec<u8>,
}

/// Hashes long texts where they are. A kept reply can contain many megabytes of entries, and the
/// shard waits while it is hashed.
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

    fn stream(&mut self, stream: &Stream) {
        let to = &mut self.buffer;
        // A stub reads the length and the last id from these bytes.
        to.put_number(stream.length);
        to.put_id(stream.last_id);
        to.put_id(stream.max_deleted_id);
        to.put_number(stream.entries_added);
        to.put_bool(stream.rewound);
        to.put_number(stream.block_next);
        to.put_number(stream.group_next);
        to.put_size(stream.index.len());
        for (base, meta) in stream.index.iter() {
            let deletions = stream.deletions.get(&meta.number);
            let sizes = [u64::from(meta.entries), u64::from(meta.live), u64::from(meta.bytes)];
            self.block(*base, meta.last, meta.number.0, sizes, deletions, meta.checksum);
        }
        self.buffer.put_bool(stream.tail.is_some());
        if let Some(tail) = &stream.tail {
            let open = &tail.open;
            let entries = u64::from(open.entries_count());
            let sizes = [entries, u64::from(tail.live), u64::from(tail.listpack_bytes)];
            let content = xxh3_64(open.content());
            let base = open.base();
            let last = open.last();
            self.block(base, last, tail.number.0, sizes, tail.deletions.as_ref(), content);
        }
        if let Some(expires_ms) = stream.expires_ms {
            self.buffer.put_raw(b"expires");
            self.buffer.put_number(expires_ms);
        }
        if let Some(number) = stream.watched {
            self.buffer.put_raw(b"watched");
            self.buffer.put_number(number);
        }
        if let Some(value) = &stream.string {
            self.buffer.put_raw(b"string");
            self.buffer.put_u64_le(xxh3_64(value));
            self.drain();
        }
        if stream.retention.is_set() {
            self.buffer.put_raw(b"retention");
            put_retention(&mut self.buffer, stream.retention);
        }
        self.producers(&stream.idempotence);
        self.buffer.put_size(stream.groups.len());
        for (name, group) in &stream.groups {
            self.group(name, group);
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
        to.put_size(idempotence.additions.len());
        for (number, addition) in idempotence.additions.iter() {
            let to = &mut self.buffer;
            to.put_number(*number);
            to.put_number(addition.added_ms);
            to.put_bytes(&addition.producer);
            to.put_bytes(&addition.id);
            to.put_id(addition.entry);
            self.drain();
        }
    }

    fn block(
        &mut self,
        base: EntryId,
        last: EntryId,
        number: u64,
        sizes: [u64; 3],
        deletions: Option<&Deletions>,
        checksum: u64,
    ) {
        let to = &mut self.buffer;
        to.put_id(base);
        to.put_id(last);
        to.put_number(number);
        sizes.into_iter().for_each(|size| to.put_number(size));
        to.put_u64_le(checksum);
        to.put_option(deletions, |to, deletions| {
            to.put_raw(&deletions.bits.to_le_bytes());
            to.put_id(deletions.first);
            to.put_id(deletions.last);
        });
        self.drain();
    }

    fn group(&mut self, name: &Bytes, group: &Group) {
        let to = &mut self.buffer;
        to.put_bytes(name);
        to.put_number(group.number.0);
        to.put_id(group.last_id);
        to.put_option(group.entries_read, Put::put_number);
        to.put_number(group.consumer_next);
        if let Some(policy) = &group.policy {
            to.put_raw(b"policy");
            put_policy(to, policy);
        }
        if group.lost_count > 0 {
            to.put_raw(b"lost");
            to.put_number(group.lost_count);
        }
        for number in &group.leaving {
            to.put_raw(b"leaving");
            to.put_number(number.0);
        }
        to.put_size(group.consumers.len());
        for (number, consumer) in group.consumers.iter() {
            let to = &mut self.buffer;
            to.put_number(number.0);
            to.put_bytes(&consumer.name);
            to.put_number(consumer.seen_ms);
            to.put_option(consumer.active_ms, Put::put_number);
            self.drain();
        }
        self.buffer.put_size(group.pending.len());
        for (id, pending) in group.pending.iter() {
            let to = &mut self.buffer;
            to.put_id(*id);
            match pending.owner {
                Owner::Consumer(number) => to.put_number(number.0),
                Owner::Released { turn } => {
                    to.put_number(NO_CONSUMER);
                    to.put_number(turn);
                }
            }
            if pending.entry_deleted {
                to.put_number(NO_CONSUMER - 1);
            }
            if let Some(token) = pending.token {
                to.put_number(NO_CONSUMER - 2);
                to.put_number(token.get());
            }
            to.put_number(pending.delivered_ms);
            to.put_number(pending.deliveries);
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
        put_reply(&mut encoded, &reply);
        let mut hasher = Hasher { hash: Some(Box::default()), buffer: Vec::new() };
        put_reply(&mut hasher, &reply);
        assert!(hasher.buffer.capacity() <= DRAIN_BYTES, "{}", hasher.buffer.capacity());
        assert_eq!(hasher.finish(), xxh3_64(&encoded));
    }
}
