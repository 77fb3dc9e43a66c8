//! A checksum that a map keeps up to date with each change, so that replicas can compare large maps without
//! visiting their items.

use xxhash_rust::xxh3::xxh3_64;

/// A checksum that a map keeps of its items. A map without a checksum uses `()`.
pub(crate) trait Checksum<K, V>: Copy + Default {
    fn add(&mut self, key: &K, value: &V);
    fn subtract(&mut self, key: &K, value: &V);
}

impl<K, V> Checksum<K, V> for () {
    fn add(&mut self, _: &K, _: &V) {}
    fn subtract(&mut self, _: &K, _: &V) {}
}

/// A map value that can be hashed together with its key, for a `HashSum`. The hash is part of the cluster's
/// format.
pub(crate) trait Summand<K> {
    fn hash_with(&self, key: &K) -> u64;
}

/// The sum of the hashes of all items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HashSum(pub(crate) u64);

impl<K, V: Summand<K>> Checksum<K, V> for HashSum {
    fn add(&mut self, key: &K, value: &V) {
        self.0 = self.0.wrapping_add(value.hash_with(key));
    }

    fn subtract(&mut self, key: &K, value: &V) {
        self.0 = self.0.wrapping_sub(value.hash_with(key));
    }
}

pub(crate) fn hash_of<const N: usize>(numbers: [u64; N]) -> u64 {
    xxh3_64(numbers.map(u64::to_le_bytes).as_flattened())
}
