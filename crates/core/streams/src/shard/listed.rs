//! The keys of a shard, whether their streams are in memory or evicted. Nothing here reads the
//! store.

use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;

use crate::api::id::StreamNumber;
use crate::api::key::KeyType;
use crate::api::policy::Retention;
use crate::data::key::Key;
use crate::data::stream::Stream;

use super::state::State;
use super::stub::{Outline, Stub};

/// An existing key of the shard: the key in memory, or the stub that stands for an evicted stream.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Listed<'a> {
    Loaded(&'a Key),
    /// The stub of a stream that is only in the store. A string or a collection is never evicted.
    Evicted(Stub<'a>),
}

impl<'a> Listed<'a> {
    pub(crate) fn key(self) -> &'a [u8] {
        match self {
            Self::Loaded(key) => key.name(),
            Self::Evicted(stub) => stub.key(),
        }
    }

    /// The key, for a reply or an event.
    pub(crate) fn to_key(self) -> Bytes {
        match self {
            Self::Loaded(key) => key.name().clone(),
            Self::Evicted(stub) => Bytes::copy_from_slice(stub.key()),
        }
    }

    pub(crate) fn number(self) -> StreamNumber {
        match self {
            Self::Loaded(key) => key.number,
            Self::Evicted(stub) => stub.number(),
        }
    }

    /// The key's stream, if it has one in memory.
    pub(crate) fn loaded_stream(self) -> Option<&'a Stream> {
        let Self::Loaded(key) = self else { return None };
        key.stream()
    }

    pub(crate) fn outline(self) -> Outline {
        match self {
            Self::Loaded(key) => Outline::of(key),
            Self::Evicted(stub) => stub.outline(),
        }
    }

    pub(crate) fn key_type(self) -> KeyType {
        match self {
            Self::Loaded(key) => key.key_type(),
            Self::Evicted(_) => KeyType::Stream,
        }
    }

    pub(crate) fn retention(self) -> Retention {
        match self {
            Self::Loaded(key) => key.stream().map(|it| it.meta.retention).unwrap_or_default(),
            Self::Evicted(stub) => stub.retention(),
        }
    }

    pub(crate) fn is_expired(self, now_ms: u64) -> bool {
        match self {
            Self::Loaded(key) => key.is_expired(now_ms),
            Self::Evicted(stub) => stub.outline().expires_ms.is_some_and(|last| now_ms > last),
        }
    }
}

impl State {
    pub(crate) fn listed(&self, key: &[u8]) -> Option<Listed<'_>> {
        self.loaded_key(key)
            .map(Listed::Loaded)
            .or_else(|| self.keys.evicted.get(key).map(Listed::Evicted))
    }

    pub(crate) fn listed_as(&self, number: StreamNumber) -> Option<Listed<'_>> {
        let loaded = self.keys.loaded.get(&number).map(|key| Listed::Loaded(key));
        loaded.or_else(|| self.keys.evicted.numbered(number).map(Listed::Evicted))
    }

    /// The keys in byte order, from the key `from` on.
    pub(crate) fn listed_by_key<'a>(
        &'a self,
        from: &[u8],
    ) -> impl Iterator<Item = Listed<'a>> + use<'a> {
        let names = self.keys.names.range::<[u8], _>((Included(from), Unbounded));
        let loaded = names.filter_map(|(_, number)| self.listed_as(*number));
        merge(loaded, self.keys.evicted.by_key(from).map(Listed::Evicted), Listed::key)
    }

    /// All keys in the order of their numbers.
    pub(crate) fn listed_by_number(&self) -> impl Iterator<Item = Listed<'_>> {
        self.listed_from(StreamNumber(0))
    }

    /// The keys in the order of their stream numbers, starting at `first`.
    pub(crate) fn listed_from(&self, first: StreamNumber) -> impl Iterator<Item = Listed<'_>> {
        let loaded = self.keys.loaded.range(first..).map(|(_, key)| Listed::Loaded(key));
        merge(loaded, self.keys.evicted.by_number(first).map(Listed::Evicted), Listed::number)
    }
}

/// Merges two lists that are sorted by `order`.
fn merge<T: Copy, K: Ord>(
    one: impl Iterator<Item = T>,
    other: impl Iterator<Item = T>,
    order: impl Fn(T) -> K,
) -> impl Iterator<Item = T> {
    let mut one = one.peekable();
    let mut other = other.peekable();
    std::iter::from_fn(move || match (one.peek(), other.peek()) {
        (Some(first), Some(second)) if order(*second) < order(*first) => other.next(),
        (Some(_), _) => one.next(),
        (None, _) => other.next(),
    })
}
