//! A key: what all types have, such as a name and an expiry, and a value of one type.

use base::planted::{Bug, is_planted};
use bytes::Bytes;

use super::stream::Stream;
use super::tracked::TrackedNumber;
use super::values::charges::Charges;
use super::values::collection::Collection;
use crate::api::id::StreamNumber;
use crate::api::key::KeyType;
use crate::api::rules::Rules;

#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) number: StreamNumber,
    name: Bytes,
    value: KeyValue,
    /// The last millisecond at which the key exists.
    pub(crate) expires_ms: TrackedNumber,
    /// The number that WATCH returned for the key, if the key hasn't changed since.
    pub(crate) watched: TrackedNumber,
    /// Whether the name or the string has changed since the last checkpoint.
    is_changed: bool,
    /// Whether the key is in its shard's list of changed keys.
    pub(crate) is_listed: bool,
    /// Whether a checkpoint contains the key.
    pub(crate) is_stored: bool,
    /// Whether the key has changed since its memory was last counted.
    pub(crate) is_uncounted: bool,
    /// The memory at the last count. A stream counts its own.
    pub(crate) counted_bytes: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum KeyValue {
    Stream(Box<Stream>),
    String(Bytes),
    Collection(Box<Collection>),
}

impl Key {
    /// A key that no checkpoint contains.
    pub(crate) fn new(number: StreamNumber, name: &[u8], value: KeyValue) -> Self {
        let mut key = Self {
            number,
            name: Bytes::new(),
            value,
            expires_ms: TrackedNumber::default(),
            watched: TrackedNumber::default(),
            is_changed: true,
            is_listed: false,
            is_stored: false,
            is_uncounted: false,
            counted_bytes: 0,
        };
        key.set_name(name);
        key
    }

    /// A key that the store has.
    pub(crate) fn saved(number: StreamNumber, name: &[u8], value: KeyValue) -> Self {
        Self { is_changed: false, is_stored: true, ..Self::new(number, name, value) }
    }

    pub(crate) fn name(&self) -> &Bytes {
        &self.name
    }

    pub(crate) fn set_name(&mut self, name: &[u8]) {
        // A copy: the argument is a slice of a whole batch.
        self.name = Bytes::copy_from_slice(name);
        self.is_changed = true;
        if let KeyValue::Stream(stream) = &mut self.value {
            stream.number = self.number;
            stream.key = self.name.clone();
        }
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.get().is_some_and(|last_ms| now_ms > last_ms)
    }

    pub(crate) fn value(&self) -> &KeyValue {
        &self.value
    }

    pub(crate) fn into_value(self) -> KeyValue {
        self.value
    }

    pub(crate) fn key_type(&self) -> KeyType {
        match &self.value {
            KeyValue::Stream(_) => KeyType::Stream,
            KeyValue::String(_) => KeyType::String,
            KeyValue::Collection(collection) => KeyType::Collection(collection.of_type),
        }
    }

    pub(crate) fn stream(&self) -> Option<&Stream> {
        let KeyValue::Stream(stream) = &self.value else { return None };
        Some(stream)
    }

    pub(crate) fn stream_mut(&mut self) -> Option<&mut Stream> {
        let KeyValue::Stream(stream) = &mut self.value else { return None };
        Some(stream)
    }

    pub(crate) fn string(&self) -> Option<&Bytes> {
        let KeyValue::String(value) = &self.value else { return None };
        Some(value)
    }

    pub(crate) fn string_mut(&mut self) -> Option<&mut Bytes> {
        let KeyValue::String(value) = &mut self.value else { return None };
        self.is_changed |= !is_planted(Bug::StringNotSaved);
        Some(value)
    }

    pub(crate) fn collection(&self) -> Option<&Collection> {
        let KeyValue::Collection(collection) = &self.value else { return None };
        Some(collection)
    }

    pub(crate) fn collection_mut(&mut self) -> Option<&mut Collection> {
        let KeyValue::Collection(collection) = &mut self.value else { return None };
        Some(collection)
    }

    /// A clone in which a collection is empty.
    pub(crate) fn clone_without_elements(&self) -> Self {
        let Some(collection) = self.collection() else { return self.clone() };
        let value = KeyValue::Collection(Collection::new(collection.of_type).into());
        Self { name: self.name.clone(), value, ..*self }
    }

    /// Whether the key's first part in a checkpoint has changed since the last call.
    pub(crate) fn take_change(&mut self) -> bool {
        let of_stream = self
            .stream_mut()
            .is_some_and(|it| it.meta.take_change() | it.idempotence.take_change());
        std::mem::take(&mut self.is_changed) | of_stream
    }

    /// The bytes that the key counts against the shard's memory limits; nothing if it is a stream.
    pub(crate) fn charges(&self, rules: Rules) -> Charges {
        self.charges_as(&self.name, rules)
    }

    /// As [`Key::charges`], if the key had another name.
    pub(crate) fn charges_as(&self, name: &[u8], rules: Rules) -> Charges {
        match &self.value {
            KeyValue::Stream(_) => Charges::default(),
            KeyValue::String(value) => Charges::of_string(name, value.len()),
            KeyValue::Collection(it) => Charges::of_collection(name, it.size(), rules),
        }
    }
}
