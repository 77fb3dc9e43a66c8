//! What strings and collections count against the limits of their shard.

use std::ops::{Add, Sub};

use crate::api::limits::{
    COLLECTION_OVERHEAD_BYTES, ELEMENT_OVERHEAD_BYTES, SMALL_COLLECTION_ELEMENTS_MAX,
    SMALL_COLLECTION_OVERHEAD_BYTES, SMALL_ELEMENT_OVERHEAD_BYTES, STRING_OVERHEAD_BYTES,
};
use crate::api::rules::{Behaviour, Rules};

use super::collection::Size;

/// The bytes that keys count against the limits of their shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Charges {
    pub(crate) strings: usize,
    pub(crate) collections: usize,
}

impl Charges {
    pub(crate) fn of_string(key: &[u8], value_bytes: usize) -> Self {
        Self { strings: STRING_OVERHEAD_BYTES + key.len() + value_bytes, collections: 0 }
    }

    pub(crate) fn of_collection(key: &[u8], size: Size, rules: Rules) -> Self {
        let overhead = if size.is_small() && rules.has(Behaviour::SmallCollections) {
            SMALL_COLLECTION_OVERHEAD_BYTES + size.count * SMALL_ELEMENT_OVERHEAD_BYTES
        } else {
            COLLECTION_OVERHEAD_BYTES + size.count * ELEMENT_OVERHEAD_BYTES
        };
        Self { strings: 0, collections: overhead + key.len() + size.bytes }
    }

    /// An upper bound of the charge for adding elements to a collection. It covers the cases that the
    /// collection must be created, or stops counting as small.
    pub(crate) fn of_added(key: &[u8], added: Size, rules: Rules) -> Self {
        let charged_anew = if rules.has(Behaviour::SmallCollections) {
            SMALL_COLLECTION_ELEMENTS_MAX + 1
        } else {
            0
        };
        Self::of_collection(key, Size { count: added.count + charged_anew, ..added }, rules)
    }

    /// The greater of each charge.
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            strings: self.strings.max(other.strings),
            collections: self.collections.max(other.collections),
        }
    }

    pub(crate) fn total(self) -> usize {
        self.strings + self.collections
    }
}

impl Add for Charges {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let strings = self.strings + other.strings;
        Self { strings, collections: self.collections + other.collections }
    }
}

impl Sub for Charges {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        let strings = self.strings - other.strings;
        Self { strings, collections: self.collections - other.collections }
    }
}
