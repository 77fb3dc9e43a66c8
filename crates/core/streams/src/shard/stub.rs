//! A stub is the compact record that an evicted stream leaves in memory. It holds what key listings,
//! expiry, defaults, blocked reads and the state's hash need, so that none of them reads the store.
//!
//! ```text
//! stub        number | size | key | bytes of blocks | memory | groups | flags | expiry ms if flagged
//!             | upkeep if flagged | id timer | last live id XOR last id | size | hash input | aging | sighting ...
//! flags       1: it has an expiry; 2: the hash input has the sum of its blocks' hashes; 4: it is resting
//! upkeep      wake-up ms | for each limit of its retention: 0, or 1 | limit
//! id timer    0 for none; or 1 for a fixed time, or 2 plus the tier | ms
//! hash input  length | last id | the rest of what the stream adds to the hash
//! sighting    group number | consumer number | when the leader last saw that consumer
//! ```
//! Numbers are LEB128. A stub is never stored or sent.

use base::EntryId;

use crate::api::id::StreamNumber;
use crate::api::number::read_number;
use crate::api::policy::Retention;
use crate::api::rules::{Behaviour, Rules};
use crate::data::groups::pending::ConsumerNumber;
use crate::data::idempotence::IdTimer;
use crate::data::idempotence::window::Tier;
use crate::data::key::Key;
use crate::data::stream::Stream;
use crate::encoding::primitives::Put;

use super::aging::Aging;

const EXPIRES: u64 = 1;
const SUMMED: u64 = 2;
const RESTING: u64 = 4;

/// What is known of a key whether its stream is in memory or not.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outline {
    pub(crate) number: StreamNumber,
    pub(crate) length: u64,
    /// The size of all blocks.
    pub(crate) bytes: u64,
    pub(crate) last_id: EntryId,
    pub(crate) last_live_id: EntryId,
    pub(crate) groups_count: u64,
    pub(crate) expires_ms: Option<u64>,
    pub(crate) id_timer: Option<IdTimer>,
    /// The memory that the stream uses while it is loaded.
    pub(crate) memory_bytes: usize,
}

impl Outline {
    pub(crate) fn of(key: &Key) -> Self {
        let of_any_key = Self {
            number: key.number,
            expires_ms: key.expires_ms.get(),
            memory_bytes: key.footprint().lasting(),
            ..Self::default()
        };
        let Some(stream) = key.stream() else { return of_any_key };
        Self {
            length: stream.meta.length,
            bytes: stream.blocks_bytes(),
            last_id: stream.meta.last_id,
            last_live_id: stream.last_live_id(),
            groups_count: stream.groups.len() as u64,
            id_timer: stream.idempotence.timer(),
            ..of_any_key
        }
    }
}

pub(super) fn take_number(from: &mut &[u8]) -> u64 {
    let (number, size) = read_number(from).expect("`Stub::encode` wrote a number here");
    *from = &from[size..];
    number
}

fn take_bytes<'a>(from: &mut &'a [u8]) -> &'a [u8] {
    let size = take_number(from) as usize;
    from.split_off(..size).expect("`Stub::encode` wrote this many bytes")
}

fn put_id_timer(to: &mut Vec<u8>, timer: Option<IdTimer>) {
    let Some(IdTimer { after, ms }) = timer else { return to.put_number(0) };
    to.put_number(after.map_or(1, |tier| 2 + tier as u64));
    to.put_number(ms);
}

fn take_id_timer(from: &mut &[u8]) -> Option<IdTimer> {
    let after = match take_number(from) {
        0 => return None,
        1 => None,
        code => Some(Tier::ALL[code as usize - 2]),
    };
    Some(IdTimer { after, ms: take_number(from) })
}

fn put_retention(to: &mut Vec<u8>, Retention { age_ms, bytes, entries }: Retention) {
    [age_ms, bytes, entries].into_iter().for_each(|limit| to.put_option(limit, Put::put_number));
}

fn take_retention(from: &mut &[u8]) -> Retention {
    let [age_ms, bytes, entries] =
        [(); 3].map(|()| (take_number(from) != 0).then(|| take_number(from)));
    Retention { age_ms, bytes, entries }
}

/// The decoded fields of a stub that follow its key.
struct Decoded<'a> {
    outline: Outline,
    wake_ms: Option<u64>,
    retention: Retention,
    is_summed: bool,
    hash_input: &'a [u8],
    aging: Aging,
    sightings: &'a [u8],
}

/// The compact record that an evicted stream leaves in memory, as encoded by [`Stub::encode`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stub<'a>(pub(crate) &'a [u8]);

impl<'a> Stub<'a> {
    /// Encodes the stub of a stream. `hash_input` is what the stream adds to the hash of the state
    /// under `rules`, after its number and key.
    pub(crate) fn encode(key: &Key, rules: Rules, hash_input: &[u8]) -> Vec<u8> {
        let stream = key.stream().expect("only streams are evicted");
        let mut to = Vec::with_capacity(stream.key.len() + hash_input.len() + 64);
        let Outline {
            number,
            bytes,
            groups_count,
            last_id,
            last_live_id,
            id_timer,
            memory_bytes,
            ..
        } = Outline::of(key);
        to.put_number(number.0);
        to.put_bytes(&stream.key);
        [bytes, memory_bytes as u64, groups_count]
            .into_iter()
            .for_each(|number| to.put_number(number));
        let expires = u64::from(key.expires_ms.get().is_some()) * EXPIRES;
        let wake_ms = stream.wake_ms(rules);
        let resting = u64::from(wake_ms.is_some()) * RESTING;
        to.put_number(expires + resting + u64::from(rules.has(Behaviour::PagedIndex)) * SUMMED);
        key.expires_ms.get().into_iter().for_each(|expires_ms| to.put_number(expires_ms));
        if let Some(wake_ms) = wake_ms {
            to.put_number(wake_ms);
            put_retention(&mut to, stream.meta.retention);
        }
        put_id_timer(&mut to, id_timer);
        // Mostly two zeros.
        to.put_number(last_live_id.ms ^ last_id.ms);
        to.put_number(last_live_id.seq ^ last_id.seq);
        to.put_bytes(hash_input);
        Aging::of(stream).put(&mut to, last_id);
        for group in stream.groups.values() {
            let seen = group.consumers.iter().filter(|(_, it)| it.seen_by_leader_ms > it.seen_ms);
            let sightings = seen.flat_map(|(at, it)| [group.number.0, at.0, it.seen_by_leader_ms]);
            sightings.for_each(|number| to.put_number(number));
        }
        to
    }

    pub(crate) fn number(self) -> StreamNumber {
        StreamNumber(take_number(&mut { self.0 }))
    }

    pub(crate) fn key(self) -> &'a [u8] {
        let from = &mut { self.0 };
        take_number(from);
        take_bytes(from)
    }

    pub(crate) fn outline(self) -> Outline {
        self.read().outline
    }

    /// The stream's item in the list of resting streams, if it has a policy or a retention.
    pub(crate) fn wake_up(self) -> Option<(u64, StreamNumber)> {
        Some((self.read().wake_ms?, self.number()))
    }

    pub(crate) fn retention(self) -> Retention {
        self.read().retention
    }

    pub(crate) fn aging(self) -> Aging {
        self.read().aging
    }

    pub(crate) fn hash_input(self) -> &'a [u8] {
        self.read().hash_input
    }

    /// Whether the stub's hash input has the sum of its blocks' hashes, as it does if the stream was
    /// evicted under rules V11.
    pub(crate) fn is_summed(self) -> bool {
        self.read().is_summed
    }

    fn read(self) -> Decoded<'a> {
        let from = &mut { self.0 };
        let number = take_number(from);
        take_bytes(from);
        let [bytes, memory_bytes, groups_count, flags] = [(); 4].map(|()| take_number(from));
        let expires_ms = (flags & EXPIRES != 0).then(|| take_number(from));
        let wake_ms = (flags & RESTING != 0).then(|| take_number(from));
        let retention = wake_ms.map(|_| take_retention(from)).unwrap_or_default();
        let id_timer = take_id_timer(from);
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
            id_timer,
            memory_bytes: memory_bytes as usize,
        };
        let aging = Aging::take(from, outline.last_id);
        Decoded {
            outline,
            wake_ms,
            retention,
            is_summed: flags & SUMMED != 0,
            hash_input,
            aging,
            sightings: from,
        }
    }

    /// Copies into a reloaded stream the times at which the leader last saw its consumers. The store
    /// doesn't have these times, so the stub kept them.
    pub(crate) fn restore_sightings(self, stream: &mut Stream) {
        let mut sightings = self.read().sightings;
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
