//! Keeps the spare capacity of a chunk small, so that memory follows the number of items in both
//! directions. A `Vec` alone doubles, and never shrinks.

/// Makes room for one more item. A full chunk grows by half.
pub(super) fn reserve_one<T>(chunk: &mut Vec<T>) {
    if chunk.len() == chunk.capacity() {
        chunk.reserve_exact(chunk.len().div_ceil(2).max(1));
    }
}

/// Frees the spare capacity of a chunk that is less than half full. Shrinking a fuller chunk would free
/// nothing, because the allocator would keep the same allocation.
pub(super) fn release<T>(chunk: &mut Vec<T>) {
    if 2 * chunk.len() < chunk.capacity() {
        chunk.shrink_to_fit();
    }
}
