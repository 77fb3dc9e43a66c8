//! A sorted set for places where most sets have a single item. It allocates nothing for that one.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::shared_set::SharedSet;
use crate::data::heap::HeapBytes;

#[derive(Clone, Debug, Default)]
pub(crate) enum SmallSet<T> {
    #[default]
    Empty,
    One(T),
    Many(Arc<SharedSet<T>>),
}

impl<T: Ord + Copy> SmallSet<T> {
    pub(crate) fn first(&self) -> Option<T> {
        match self {
            Self::Empty => None,
            Self::One(item) => Some(*item),
            Self::Many(items) => items.first().copied(),
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = T> {
        let others = match self {
            Self::Many(items) => {
                items.first().map(|first| items.range((Excluded(*first), Unbounded)))
            }
            Self::Empty | Self::One(_) => None,
        };
        self.first().into_iter().chain(others.into_iter().flatten().copied())
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One(_) => 1,
            Self::Many(items) => items.len(),
        }
    }

    pub(crate) fn insert(&mut self, item: T) {
        match self {
            Self::Empty => *self = Self::One(item),
            Self::One(only) if *only == item => {}
            Self::One(other) => *self = Self::Many(SharedSet::from_iter([*other, item]).into()),
            Self::Many(items) => drop(Arc::make_mut(items).insert(item)),
        }
    }

    /// Returns whether the set had the item.
    pub(crate) fn remove(&mut self, item: T) -> bool {
        let len_before = self.len();
        match self {
            Self::One(only) if *only == item => *self = Self::Empty,
            Self::Empty | Self::One(_) => {}
            Self::Many(items) => {
                if Arc::make_mut(items).remove(&item) && items.len() == 1 {
                    *self = items.first().copied().map_or(Self::Empty, Self::One);
                }
            }
        }
        self.len() < len_before
    }
}

impl<T> HeapBytes for SmallSet<T> {
    fn heap_bytes(&self) -> usize {
        match self {
            Self::Empty | Self::One(_) => 0,
            Self::Many(items) => size_of::<SharedSet<T>>() + items.heap_bytes(),
        }
    }
}
