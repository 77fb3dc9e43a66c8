//! Changes strings and collections, and keeps their charges up to date. It checks no limit.

use base::planted::{Bug, is_planted};
use bytes::Bytes;

use super::dirty;
use super::state::State;
use crate::api::collection::CollectionType;
use crate::data::stream::Stream;
use crate::data::values::collection::Collection;
use crate::data::values::key_value::KeyValue;

impl State {
    /// Replaces the value of a string by what `change` makes of it. A missing key begins empty.
    pub(crate) fn change_string(&mut self, key: &[u8], change: impl FnOnce(Bytes) -> Bytes) {
        let written_bytes = self.change_value(key, KeyValue::String(Bytes::new()), |record| {
            let Some(KeyValue::String(value)) = &mut record.value else {
                unreachable!("the command has checked the type")
            };
            *value = change(std::mem::take(value));
            record.changed.meta |= !is_planted(Bug::StringNotSaved);
            key.len() + value.len()
        });
        self.dirty.bytes += written_bytes;
    }

    /// Changes the elements of a collection that have these names. A missing key begins empty.
    pub(crate) fn change_collection<'a>(
        &mut self,
        key: &[u8],
        of_type: CollectionType,
        names: impl Iterator<Item = &'a Bytes> + Clone,
        change: impl Fn(&mut Collection, &Bytes),
    ) {
        self.save_elements(key, names.clone());
        let empty = KeyValue::Collection(Box::new(Collection::new(of_type)));
        let parts_count = self.change_value(key, empty, |record| {
            let collection = record.collection_mut().expect("the command has checked the type");
            let parts_before = collection.changed_parts.len();
            names.for_each(|name| change(collection, name));
            collection.changed_parts.len() - parts_before
        });
        self.dirty.parts += parts_count;
        self.dirty.bytes += parts_count * dirty::ELEMENTS_PART_BYTES;
    }

    fn change_value<T>(
        &mut self,
        key: &[u8],
        empty: KeyValue,
        change: impl FnOnce(&mut Stream) -> T,
    ) -> T {
        if self.stream(key).is_none() {
            self.put_stream(key, Stream { value: Some(empty), ..Stream::default() });
        }
        let rules = self.rules;
        let record = self.stream_mut(key).expect("the key exists");
        let charges_before = record.charges(rules);
        let result = change(record);
        let charges = record.charges(rules);
        self.charges = self.charges - charges_before + charges;
        result
    }
}
