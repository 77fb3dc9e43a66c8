//! The items of a chunk, which clones share until one of them changes.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// It reads like a [`Vec`]. Any mutable access first copies items that a clone shares.
#[derive(Clone, Debug)]
pub(super) struct SharedVec<T>(Arc<Items<T>>);

#[derive(Debug)]
struct Items<T>(Vec<T>);

/// What each [`SharedVec`] has on the heap beside its items: two counters and a [`Vec`].
pub(super) const OVERHEAD_BYTES: usize = 2 * size_of::<usize>() + size_of::<Vec<()>>();

/// A copy has the capacity of its original, since containers sum the capacities up.
impl<T: Clone> Clone for Items<T> {
    fn clone(&self) -> Self {
        let mut copy = Vec::with_capacity(self.0.capacity());
        copy.extend_from_slice(&self.0);
        Self(copy)
    }
}

impl<T: Clone> SharedVec<T> {
    pub(super) fn into_vec(self) -> Vec<T> {
        Arc::unwrap_or_clone(self.0).0
    }
}

impl<T> From<Vec<T>> for SharedVec<T> {
    fn from(items: Vec<T>) -> Self {
        Self(Arc::new(Items(items)))
    }
}

impl<T> Deref for SharedVec<T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        &self.0.0
    }
}

impl<T: Clone> DerefMut for SharedVec<T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut Arc::make_mut(&mut self.0).0
    }
}
