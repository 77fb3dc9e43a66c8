//! Changes strings and collections, and keeps their charges up to date. It checks no limit.

use bytes::Bytes;

use super::dirty;
use super::state::State;
use crate::api::collection::CollectionType;
use crate::data::key::{Key, KeyValue};
use crate::data::values::collection::Collection;

impl State {
    /// Replaces the value of a string by what `change` makes of it. A missing key begins empty.
    pub(crate) fn change_string(&mut self, key: &[u8], change: impl FnOnce(Bytes) -> Bytes) {
        let written_bytes = self.change_value(key, KeyValue::String(Bytes::new()), |record| {
            let value = record.string_mut().expect("the command has checked the type");
            *value = change(std::mem::take(value));
            key.len() + value.len()
        });
        self.local.dirty.bytes += written_bytes;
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
        self.local.dirty.parts += parts_count;
        self.local.dirty.bytes += parts_count * dirty::ELEMENTS_PART_BYTES;
    }

    fn change_value<T>(
        &mut self,
        key: &[u8],
        empty: KeyValue,
        change: impl FnOnce(&mut Key) -> T,
    ) -> T {
        if self.key(key).is_none() {
            let number = self.take_number();
            self.add_key(Key::new(number, key, empty));
        }
        self.change_charged(key, change)
    }
}
