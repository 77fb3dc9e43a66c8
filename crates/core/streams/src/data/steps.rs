//! A count of the entries and items that a call visits, so that tests can bound the cost of a command
//! without a clock. No decision depends on it, and a release build counts nothing.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

thread_local! {
    static STEPS: Cell<u64> = const { Cell::new(0) };
}

/// Counts one visited entry of a block, item of a list, or step of a transaction.
#[inline]
pub(crate) fn count() {
    if cfg!(any(test, debug_assertions)) {
        STEPS.set(STEPS.get() + 1);
    }
}

/// The entries and items that `run` visits. Always 0 without debug assertions.
pub fn of<T>(run: impl FnOnce() -> T) -> u64 {
    STEPS.set(0);
    run();
    STEPS.get()
}

/// A map in which a walk over all items counts a step for each.
#[derive(Clone, Debug, Default)]
pub(crate) struct CountedMap<K, V>(BTreeMap<K, V>);

impl<K, V> CountedMap<K, V> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.0.iter().inspect(|_| count())
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

impl<K, V> Deref for CountedMap<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<K, V> DerefMut for CountedMap<K, V> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
