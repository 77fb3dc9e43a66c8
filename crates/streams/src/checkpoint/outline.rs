//! What the pieces of a backup say about their key, without its entries.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use super::export::part_key;
use super::values;
use crate::api::id::StreamNumber;
use crate::api::restore::Piece;
use crate::data::part_key::PartKey;

/// A key as it was backed up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// `None` for a stream.
    pub string: Option<Bytes>,
    pub length: u64,
    pub last_id: EntryId,
    pub entries_added: u64,
    pub has_retention: bool,
    /// The last delivered id of each group.
    pub groups: BTreeMap<Bytes, EntryId>,
}

impl Outline {
    /// Takes in one more piece of the key. A part that does not decode says nothing.
    pub fn add(&mut self, piece: &Piece) {
        for (name, value) in &piece.parts {
            let part = PartKey::decode(&part_key(StreamNumber(0), name));
            if let Some(PartKey::Stream(number)) = part
                && let Ok(stream) = values::read_stream(number, value)
            {
                self.string = stream.string;
                self.length = stream.length;
                self.last_id = stream.last_id;
                self.entries_added = stream.entries_added;
                self.has_retention = stream.retention.is_set();
            }
            if let Some(PartKey::Group(_, number)) = part
                && let Ok((name, group)) = values::read_group(number, value)
            {
                self.groups.insert(name, group.last_id);
            }
        }
    }
}
