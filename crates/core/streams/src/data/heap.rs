//! Estimates what containers take on the heap, in constant time. `tests/shard/memory.rs` compares the sums
//! with a counting allocator.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A node of the standard library's B-tree has room for this many items, and a header of `NODE_HEADER_BYTES`.
const NODE_ITEMS: usize = 11;
const NODE_HEADER_BYTES: usize = 16;

/// The items that a node has on average. Ascending keys leave six, and random ones between seven and eight.
const NODE_MEAN_ITEMS: usize = 7;

/// A node's share of the pointers in its parent.
const EDGE_BYTES: usize = 14;

/// The counter that `Bytes` allocates when it is first cloned.
pub(crate) const SHARING_BYTES: usize = 24;

/// Something that owns memory on the heap.
pub(crate) trait HeapBytes {
    /// Its bytes on the heap. A container leaves out what its items own.
    fn heap_bytes(&self) -> usize;
}

/// The bytes of a B-tree with `len` items of type `T`.
pub(crate) const fn tree_bytes<T>(len: usize) -> usize {
    let node_bytes = NODE_HEADER_BYTES + NODE_ITEMS * size_of::<T>();
    match len {
        0 => 0,
        1..=NODE_ITEMS => node_bytes,
        _ => node_bytes + (node_bytes + EDGE_BYTES) * len / NODE_MEAN_ITEMS,
    }
}

/// The bytes of up to `trees_max` B-trees among which `len` items are spread in an unknown way.
pub(crate) fn forest_bytes<T>(trees_max: usize, len: usize) -> usize {
    let in_one_tree = tree_bytes::<T>(len);
    let spread_evenly = trees_max.min(len) * tree_bytes::<T>(1);
    in_one_tree.midpoint(in_one_tree.max(spread_evenly))
}

/// Frees the node that a B-tree keeps after its last item was removed. Memory is estimated from the tree's
/// length, so that node would not be counted.
pub(crate) fn free_if_empty<T: Default + HeapBytes>(tree: &mut T) {
    if tree.heap_bytes() == 0 {
        *tree = T::default();
    }
}

impl<K, V> HeapBytes for BTreeMap<K, V> {
    fn heap_bytes(&self) -> usize {
        tree_bytes::<(K, V)>(self.len())
    }
}

impl<T> HeapBytes for BTreeSet<T> {
    fn heap_bytes(&self) -> usize {
        tree_bytes::<T>(self.len())
    }
}

impl<T> HeapBytes for Vec<T> {
    fn heap_bytes(&self) -> usize {
        self.capacity() * size_of::<T>()
    }
}

impl<T> HeapBytes for VecDeque<T> {
    fn heap_bytes(&self) -> usize {
        self.capacity() * size_of::<T>()
    }
}

impl<T: HeapBytes> HeapBytes for Option<Box<T>> {
    fn heap_bytes(&self) -> usize {
        self.as_ref().map_or(0, |it| size_of::<T>() + it.heap_bytes())
    }
}
