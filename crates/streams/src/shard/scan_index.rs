//! The order in which SCAN visits keys: by a hash of the key, so that a position stays valid when
//! keys are added or removed. Derived from the keys, never stored.

use std::collections::BTreeSet;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::api::id::StreamNumber;

/// The size of a position in bits. Together with the number of a shard, which has 14 bits, it fits
/// the 53 bits of a floating-point number: some clients have no 64-bit integers.
pub const SCAN_POSITION_BITS: u32 = 39;

/// The position of a key.
fn position_of(key: &[u8]) -> u64 {
    xxh3_64(key) >> (u64::BITS - SCAN_POSITION_BITS)
}

/// The streams of a shard by the positions of their keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScanIndex(BTreeSet<(u64, StreamNumber)>);

impl ScanIndex {
    /// Sorts many keys at once, which is faster than inserting them.
    pub(crate) fn of<'a>(keys: impl Iterator<Item = (&'a [u8], StreamNumber)>) -> Self {
        Self(keys.map(|(key, number)| (position_of(key), number)).collect())
    }

    /// The streams that meet a condition, and the others.
    pub(crate) fn partition(self, meets: impl Fn(&StreamNumber) -> bool) -> (Self, Self) {
        let (met, others): (Vec<_>, Vec<_>) = self.0.into_iter().partition(|(_, it)| meets(it));
        (Self(BTreeSet::from_iter(met)), Self(BTreeSet::from_iter(others)))
    }

    pub(crate) fn insert(&mut self, key: &Bytes, number: StreamNumber) {
        self.0.insert((position_of(key), number));
    }

    pub(crate) fn remove(&mut self, key: &[u8], number: StreamNumber) {
        self.0.remove(&(position_of(key), number));
    }

    /// The positions and streams from `position` on, in order.
    pub(crate) fn from(&self, position: u64) -> impl Iterator<Item = (u64, StreamNumber)> {
        self.0.range((position, StreamNumber(0))..).copied()
    }
}
