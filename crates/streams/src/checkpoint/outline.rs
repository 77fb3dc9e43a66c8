//! What the pieces of a backup say about their key, without its entries.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::collection::read_elements;
use super::export::part_key;
use super::values;
use crate::api::id::StreamNumber;
use crate::api::key::KeyType;
use crate::api::restore::Piece;
use crate::data::part_key::PartKey;

/// A key as it was backed up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// `None` for a stream.
    pub value: Option<ValueOutline>,
    pub length: u64,
    pub last_id: EntryId,
    pub entries_added: u64,
    pub has_retention: bool,
    /// The last delivered id of each group.
    pub groups: BTreeMap<Bytes, EntryId>,
}

/// A string or a collection. Keys with the same value have the same outline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueOutline {
    key_type: KeyType,
    /// Of a collection: the sum of its elements' hashes, which leaves out their order.
    hash: u64,
}

impl Outline {
    /// Takes in one more piece of the key. A part that does not decode says nothing.
    pub fn add(&mut self, piece: &Piece) {
        for (name, value) in &piece.parts {
            let part = PartKey::decode(&part_key(StreamNumber(0), name));
            if let Some(PartKey::Stream(number)) = part
                && let Ok(stream) = values::read_stream(number, value)
            {
                let hash = stream.string().map_or(0, |value| xxh3_64(value));
                let outline = ValueOutline { key_type: stream.key_type(), hash };
                self.value = stream.value.is_some().then_some(outline);
                self.length = stream.length;
                self.last_id = stream.last_id;
                self.entries_added = stream.entries_added;
                self.has_retention = stream.retention.is_set();
            }
            if let Some(PartKey::Elements(..)) = part
                && let Some(outline) = &mut self.value
                && let KeyType::Collection(of_type) = outline.key_type
                && let Ok(elements) = read_elements(of_type, value)
            {
                let hashes = elements.iter().map(|(name, it)| it.content.hash_with(name));
                outline.hash = hashes.fold(outline.hash, u64::wrapping_add);
            }
            if let Some(PartKey::Group(_, number)) = part
                && let Ok((name, group)) = values::read_group(number, value)
            {
                self.groups.insert(name, group.last_id);
            }
        }
    }
}
