//! Saves and loads the elements of a collection. Its record is in `values`.
//!
//! ```text
//! elements   1 | count | (number | name | content) ...
//!   content  in a hash: the value; in a sorted set: the score, a double LE; in a set: nothing
//!   in a list  each element is: number | item. Its name follows from its number
//! ```

use bytes::Bytes;

use super::write::CheckpointParts;
use crate::api::collection::CollectionType;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::data::part_key::PartKey;
use crate::data::values::collection::{Collection, Content, Element};
use crate::data::values::list;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};

const VERSION: u8 = 1;

/// Element numbers must be below this bound. The part of a large element has the number `2 * number + 1`,
/// which must not overflow.
const NUMBER_END: u64 = 1 << 63;

impl Collection {
    /// Adds the collection's parts that changed since the last call to the checkpoint `parts`. A stored
    /// part that has become empty is listed as removed.
    pub(super) fn checkpoint(&mut self, number: StreamNumber, parts: &mut CheckpointParts) {
        for part in std::mem::take(&mut self.changed_parts).iter() {
            let key = PartKey::Elements(number, part).encode();
            let elements = self.part(part);
            if !elements.is_empty() {
                parts.put.push((key, put_elements(&elements)));
                self.stored_parts.insert(part);
            } else if self.stored_parts.remove(part) {
                parts.removed.push(key);
            }
        }
    }

    /// Adds a part of a checkpoint. Fails if it is damaged, or contradicts another one.
    pub(super) fn load_part(&mut self, part: u64, value: &Bytes) -> Result<(), Fault> {
        for (name, element) in read_elements(self.of_type, value)? {
            if element.part(&name) != part || !self.load(name, element) {
                let detail = "an element is in the wrong part, or there twice".to_owned();
                return Err(Fault::Damaged { what: "elements", detail });
            }
        }
        Ok(())
    }
}

fn put_elements(elements: &[(&Bytes, &Element)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(elements, |to, (name, element)| {
        to.put_number(element.number);
        match &element.content {
            Content::Nothing => to.put_bytes(name),
            Content::Text(text) => {
                to.put_bytes(name);
                to.put_bytes(text);
            }
            Content::Score(score) => {
                to.put_bytes(name);
                score.put(to);
            }
            Content::Item(item) => to.put_bytes(item),
        }
    });
    to.into()
}

/// Decodes the collection elements in a checkpoint part, and copies their texts.
pub(super) fn read_elements(
    of_type: CollectionType,
    value: &Bytes,
) -> Result<Vec<(Bytes, Element)>, Fault> {
    let read_element = |from: &mut Decoder| {
        let number = from.number()?;
        if number >= NUMBER_END {
            return Err(from.damaged("number of an element"));
        }
        let (name, content) = match of_type {
            CollectionType::Hash => (from.copied_bytes()?, Content::Text(from.copied_bytes()?)),
            CollectionType::Set => (from.copied_bytes()?, Content::Nothing),
            CollectionType::SortedSet => {
                (from.copied_bytes()?, Content::Score(Encoded::read(from)?))
            }
            CollectionType::List if number < list::NUMBER_MIN => {
                return Err(from.damaged("number of an item"));
            }
            CollectionType::List => (list::name_of(number), Content::Item(from.copied_bytes()?)),
        };
        Ok((name, Element { number, content }))
    };
    Decoder::decode(value, "elements", VERSION, |from| {
        let elements = from.list(read_element)?;
        if elements.is_empty() { Err(from.damaged("no elements")) } else { Ok(elements) }
    })
}
