//! A key that is no stream. It has the record of a [`Stream`], with a value and without entries or
//! groups, so that expiry, WATCH, SCAN, RENAME and COPY exist once for all types.

use std::ops::{Add, Sub};

use bytes::Bytes;

use crate::api::key::KeyType;
use crate::api::limits::{
    COLLECTION_OVERHEAD_BYTES, ELEMENT_OVERHEAD_BYTES, SMALL_COLLECTION_ELEMENTS_MAX,
    SMALL_COLLECTION_OVERHEAD_BYTES, SMALL_ELEMENT_OVERHEAD_BYTES, STRING_OVERHEAD_BYTES,
};
use crate::api::rules::{Behaviour, Rules};

use super::collection::{Collection, Size};
use crate::data::stream::Stream;

/// The value of a key that is not a stream.
#[derive(Clone, Debug)]
pub(crate) enum KeyValue {
    String(Bytes),
    Collection(Box<Collection>),
}

/// The bytes that keys count against the limits of their shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Charges {
    pub(crate) strings: usize,
    pub(crate) collections: usize,
}

impl Charges {
    pub(crate) fn of_string(key: &[u8], value_bytes: usize) -> Self {
        Self { strings: STRING_OVERHEAD_BYTES + key.len() + value_bytes, collections: 0 }
    }

    pub(crate) fn of_collection(key: &[u8], size: Size, rules: Rules) -> Self {
        let overhead = if size.is_small() && rules.has(Behaviour::SmallCollections) {
            SMALL_COLLECTION_OVERHEAD_BYTES + size.count * SMALL_ELEMENT_OVERHEAD_BYTES
        } else {
            COLLECTION_OVERHEAD_BYTES + size.count * ELEMENT_OVERHEAD_BYTES
        };
        Self { strings: 0, collections: overhead + key.len() + size.bytes }
    }

    /// An upper bound of the charge for adding elements to a collection. It covers the cases that the
    /// collection must be created, or stops counting as small.
    pub(crate) fn of_added(key: &[u8], added: Size, rules: Rules) -> Self {
        let charged_anew = if rules.has(Behaviour::SmallCollections) {
            SMALL_COLLECTION_ELEMENTS_MAX + 1
        } else {
            0
        };
        Self::of_collection(key, Size { count: added.count + charged_anew, ..added }, rules)
    }

    /// The greater of each charge.
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            strings: self.strings.max(other.strings),
            collections: self.collections.max(other.collections),
        }
    }

    pub(crate) fn total(self) -> usize {
        self.strings + self.collections
    }
}

impl Add for Charges {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let strings = self.strings + other.strings;
        Self { strings, collections: self.collections + other.collections }
    }
}

impl Sub for Charges {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        let strings = self.strings - other.strings;
        Self { strings, collections: self.collections - other.collections }
    }
}

impl Stream {
    pub(crate) fn key_type(&self) -> KeyType {
        match &self.value {
            None => KeyType::Stream,
            Some(KeyValue::String(_)) => KeyType::String,
            Some(KeyValue::Collection(collection)) => KeyType::Collection(collection.of_type),
        }
    }

    pub(crate) fn string(&self) -> Option<&Bytes> {
        let Some(KeyValue::String(value)) = &self.value else { return None };
        Some(value)
    }

    pub(crate) fn collection(&self) -> Option<&Collection> {
        let Some(KeyValue::Collection(collection)) = &self.value else { return None };
        Some(collection)
    }

    pub(crate) fn collection_mut(&mut self) -> Option<&mut Collection> {
        let Some(KeyValue::Collection(collection)) = &mut self.value else { return None };
        Some(collection)
    }

    /// The bytes that the key counts against the shard's memory limits; nothing if it is a stream.
    pub(crate) fn charges(&self, rules: Rules) -> Charges {
        self.charges_as(&self.key, rules)
    }

    /// The bytes that the value would count against the shard's memory limits if it were stored under
    /// `key`.
    pub(crate) fn charges_as(&self, key: &[u8], rules: Rules) -> Charges {
        match &self.value {
            None => Charges::default(),
            Some(KeyValue::String(value)) => Charges::of_string(key, value.len()),
            Some(KeyValue::Collection(it)) => Charges::of_collection(key, it.size(), rules),
        }
    }
}
