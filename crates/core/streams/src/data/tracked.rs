//! Values that can't change without the next checkpoint knowing of it.

use std::ops::Deref;

/// A value that a checkpoint saves as a whole. It reads like the value itself, and changes only through
/// [`Tracked::change`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Tracked<T> {
    value: T,
    is_changed: bool,
}

impl<T> Tracked<T> {
    /// A value that the store has.
    pub(crate) fn saved(value: T) -> Self {
        Self { value, is_changed: false }
    }

    pub(crate) fn unsaved(value: T) -> Self {
        Self { value, is_changed: true }
    }

    pub(crate) fn change(&mut self) -> &mut T {
        self.is_changed = true;
        &mut self.value
    }

    /// Lets the next checkpoint save the value, although it is the same.
    pub(crate) fn mark_changed(&mut self) {
        self.is_changed = true;
    }

    /// Access for the code that loads or saves the value. It doesn't count as a change.
    pub(crate) fn for_checkpoint(&mut self) -> &mut T {
        &mut self.value
    }

    /// Whether the value has changed since the last call.
    pub(crate) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }
}

impl<T> Deref for Tracked<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

/// An optional number that has a part of its own in checkpoints. Every key has some, so it is no larger than an
/// `Option<u64>`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TrackedNumber {
    number: u64,
    is_set: bool,
    is_changed: bool,
    is_stored: bool,
}

/// What a checkpoint does with the part of a [`TrackedNumber`].
pub(crate) enum NumberChange {
    Put(u64),
    Remove,
}

impl TrackedNumber {
    /// A number that the store has.
    pub(crate) fn saved(number: u64) -> Self {
        Self { number, is_set: true, is_changed: false, is_stored: true }
    }

    pub(crate) fn get(self) -> Option<u64> {
        self.is_set.then_some(self.number)
    }

    /// Returns the number before.
    pub(crate) fn set(&mut self, number: Option<u64>) -> Option<u64> {
        let before = self.get();
        self.is_changed |= number != before;
        self.is_set = number.is_some();
        self.number = number.unwrap_or(0);
        before
    }

    /// The change since the last call.
    pub(crate) fn take_change(&mut self) -> Option<NumberChange> {
        if !std::mem::take(&mut self.is_changed) {
            return None;
        }
        let was_stored = std::mem::replace(&mut self.is_stored, self.is_set);
        self.get().map(NumberChange::Put).or(was_stored.then_some(NumberChange::Remove))
    }
}
