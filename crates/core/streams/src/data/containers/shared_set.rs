//! A sorted set whose clones share most of their items: a [`SharedMap`] without values.

use std::ops::RangeBounds;

use super::shared_map::SharedMap;
use crate::data::heap::HeapBytes;

#[derive(Clone, Debug)]
pub(crate) struct SharedSet<T>(SharedMap<T, ()>);

impl<T> Default for SharedSet<T> {
    fn default() -> Self {
        Self(SharedMap::default())
    }
}

impl<T: Ord + Clone> SharedSet<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn first(&self) -> Option<&T> {
        self.0.first_key_value().map(|(item, ())| item)
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.iter().map(|(item, ())| item)
    }

    pub(crate) fn range<R: RangeBounds<T>>(
        &self,
        items: R,
    ) -> impl DoubleEndedIterator<Item = &T> + use<'_, T, R> {
        self.0.range(items).map(|(item, ())| item)
    }

    /// Returns whether the set lacked the item.
    pub(crate) fn insert(&mut self, item: T) -> bool {
        self.0.insert(item, ()).is_none()
    }

    /// Returns whether the set had the item.
    pub(crate) fn remove(&mut self, item: &T) -> bool {
        self.0.remove(item).is_some()
    }
}

impl<T: Ord + Clone> Extend<T> for SharedSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        self.0.extend(items.into_iter().map(|item| (item, ())));
    }
}

impl<T: Ord + Clone> FromIterator<T> for SharedSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self(items.into_iter().map(|item| (item, ())).collect())
    }
}

impl<T> HeapBytes for SharedSet<T> {
    fn heap_bytes(&self) -> usize {
        self.0.heap_bytes()
    }
}
