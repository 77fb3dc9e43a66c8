//! The streams that are only in the store. Each leaves a stub in memory: what lists of keys, expiry,
//! blocked reads and the hash of the state need, so that none of them reads the store.
//!
//! ```text
//! stub        size | key | number | bytes of blocks | groups | expiry ms?
//!             | last live id XOR last id | size | hash input | sighting ...
//! hash input  length | last id | the rest of what the stream adds to the hash
//! sighting    group number | consumer number | when the leader last saw that consumer
//! ```
//! Numbers are LEB128. A stub is one allocation, and is never stored or sent.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use base::EntryId;

use crate::api::id::StreamNumber;
use crate::api::number::read_number;
use crate::data::group::ConsumerNumber;
use crate::data::stream::Stream;
use crate::encoding::primitives::Put;

/// What is known of a key whether its stream is in memory or not.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outline {
    pub(crate) number: StreamNumber,
    pub(crate) length: u64,
    /// The size of all blocks.
    pub(crate) bytes: u64,
    pub(crate) last_id: EntryId,
    pub(crate) last_live_id: EntryId,
    pub(crate) groups_count: u64,
    pub(crate) expires_ms: Option<u64>,
}

impl Outline {
    pub(crate) fn of(stream: &Stream) -> Self {
        Self {
            number: stream.number,
            length: stream.length,
            bytes: stream.blocks_bytes(),
            last_id: stream.last_id,
            last_live_id: stream.last_live_id(),
            groups_count: stream.groups.len() as u64,
            expires_ms: stream.expires_ms,
        }
    }
}

fn take_number(from: &mut &[u8]) -> u64 {
    let (number, size) = read_number(from).expect("`Stub::new` wrote a number here");
    *from = &from[size..];
    number
}

fn take_bytes<'a>(from: &mut &'a [u8]) -> &'a [u8] {
    let size = take_number(from) as usize;
    from.split_off(..size).expect("`Stub::new` wrote this many bytes")
}

/// What an evicted stream leaves in memory. Stubs compare by their keys.
#[derive(Clone, Debug)]
pub(crate) struct Stub(Arc<[u8]>);

impl Stub {
    /// `hash_input` is what the stream adds to the hash of the state, after its number and key.
    pub(crate) fn new(stream: &Stream, hash_input: &[u8]) -> Self {
        let mut to = Vec::with_capacity(stream.key.len() + hash_input.len() + 64);
        let Outline { number, bytes, groups_count, last_id, last_live_id, .. } =
            Outline::of(stream);
        to.put_bytes(&stream.key);
        [number.0, bytes, groups_count].into_iter().for_each(|number| to.put_number(number));
        to.put_option(stream.expires_ms, Put::put_number);
        // Mostly two zeros.
        to.put_number(last_live_id.ms ^ last_id.ms);
        to.put_number(last_live_id.seq ^ last_id.seq);
        to.put_bytes(hash_input);
        for group in stream.groups.values() {
            let seen = group.consumers.iter().filter(|(_, it)| it.seen_by_leader_ms > it.seen_ms);
            let sightings = seen.flat_map(|(at, it)| [group.number.0, at.0, it.seen_by_leader_ms]);
            sightings.for_each(|number| to.put_number(number));
        }
        Self(to.into())
    }

    pub(crate) fn key(&self) -> &[u8] {
        take_bytes(&mut &self.0[..])
    }

    pub(crate) fn outline(&self) -> Outline {
        self.read().0
    }

    pub(crate) fn hash_input(&self) -> &[u8] {
        self.read().1
    }

    /// The outline, the hash input and the sightings.
    fn read(&self) -> (Outline, &[u8], &[u8]) {
        let from = &mut &self.0[..];
        take_bytes(from);
        let [number, bytes, groups_count, has_expiry] = [(); 4].map(|()| take_number(from));
        let expires_ms = (has_expiry != 0).then(|| take_number(from));
        let [live_ms, live_seq] = [(); 2].map(|()| take_number(from));
        let hash_input = take_bytes(from);
        let mut head = hash_input;
        let [length, ms, seq] = [(); 3].map(|()| take_number(&mut head));
        let outline = Outline {
            number: StreamNumber(number),
            length,
            bytes,
            last_id: EntryId::new(ms, seq),
            last_live_id: EntryId::new(ms ^ live_ms, seq ^ live_seq),
            groups_count,
            expires_ms,
        };
        (outline, hash_input, from)
    }

    /// Gives the stream, loaded again, what only the leader knew of its consumers.
    pub(crate) fn restore_sightings(&self, stream: &mut Stream) {
        let mut sightings = self.read().2;
        while !sightings.is_empty() {
            let [group, consumer, seen_ms] = [(); 3].map(|()| take_number(&mut sightings));
            let group = stream.groups.values_mut().find(|it| it.number.0 == group);
            let number = ConsumerNumber(consumer);
            if let Some(consumer) = group.and_then(|it| it.consumers.get_unstored_mut(&number)) {
                consumer.seen_by_leader_ms = seen_ms;
            }
        }
    }
}

impl Borrow<[u8]> for Stub {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for Stub {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl PartialOrd for Stub {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Stub {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Stub {}

/// The stubs of a shard, by key and by number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evicted {
    by_key: BTreeSet<Stub>,
    by_number: BTreeMap<StreamNumber, Stub>,
}

impl Evicted {
    /// Sorts many stubs at once, which is faster than inserting them and fills the trees' nodes.
    /// `None` if two have the same key or number.
    pub(crate) fn of(stubs: Vec<Stub>) -> Option<Self> {
        let count = stubs.len();
        let by_number = stubs.iter().map(|stub| (stub.outline().number, stub.clone())).collect();
        let all = Self { by_number, by_key: stubs.into_iter().collect() };
        (all.by_key.len() == count && all.by_number.len() == count).then_some(all)
    }

    /// The stubs whose keys meet a condition, and the others.
    pub(crate) fn partition(self, meets: impl Fn(&[u8]) -> bool) -> (Self, Self) {
        // Trees are built much faster from whole lists than item by item.
        let by_key: (Vec<_>, Vec<_>) = self.by_key.into_iter().partition(|it| meets(it.key()));
        let by_number: (Vec<_>, Vec<_>) =
            self.by_number.into_iter().partition(|(_, it)| meets(it.key()));
        let of = |by_key, by_number| Self {
            by_key: BTreeSet::from_iter(by_key),
            by_number: BTreeMap::from_iter(by_number),
        };
        (of(by_key.0, by_number.0), of(by_key.1, by_number.1))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_number.len()
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Stub> {
        self.by_key.get(key)
    }

    pub(crate) fn numbered(&self, number: StreamNumber) -> Option<&Stub> {
        self.by_number.get(&number)
    }

    /// The stubs in the byte order of their keys, from the key `from` on.
    pub(crate) fn by_key<'a>(&'a self, from: &[u8]) -> impl Iterator<Item = &'a Stub> + use<'a> {
        self.by_key.range::<[u8], _>((Included(from), Unbounded))
    }

    pub(crate) fn by_number(&self) -> impl Iterator<Item = &Stub> {
        self.by_number.values()
    }

    pub(crate) fn insert(&mut self, stub: Stub) {
        self.by_number.insert(stub.outline().number, stub.clone());
        self.by_key.insert(stub);
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Outline> {
        let outline = self.by_key.take(key)?.outline();
        self.by_number.remove(&outline.number);
        Some(outline)
    }
}
