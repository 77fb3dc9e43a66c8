//! A key that is no stream. It has the record of a [`Stream`], with a value and without entries or
//! groups, so that expiry, WATCH, SCAN, RENAME and COPY exist once for all types.

use std::ops::{Add, Sub};

use bytes::Bytes;

use crate::api::key::KeyType;
use crate::api::limits::{COLLECTION_OVERHEAD_BYTES, STRING_OVERHEAD_BYTES};

use super::collection::Collection;
use crate::data::stream::Stream;

/// What a key has in the place of entries and groups.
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

    pub(crate) fn of_collection(key: &[u8], elements_charge: usize) -> Self {
        Self { strings: 0, collections: COLLECTION_OVERHEAD_BYTES + key.len() + elements_charge }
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
    pub(crate) fn charges(&self) -> Charges {
        self.charges_as(&self.key)
    }

    /// The bytes that the value would count against the shard's memory limits if it were stored under
    /// `key`.
    pub(crate) fn charges_as(&self, key: &[u8]) -> Charges {
        match &self.value {
            None => Charges::default(),
            Some(KeyValue::String(value)) => Charges::of_string(key, value.len()),
            Some(KeyValue::Collection(it)) => Charges::of_collection(key, it.elements_charge()),
        }
    }
}
