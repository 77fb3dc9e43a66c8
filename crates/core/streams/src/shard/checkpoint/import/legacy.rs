//! Restores a stream under rules without a paged index. The restore keeps a summary of each block, and
//! its last piece checks the whole index against them.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{are_below, is_consistent};
use crate::api::id::BlockNumber;
use crate::data::blocks::block::NoBlocks;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::key::Key;

/// Returns the stream with a copy of its index that no checkpoint contains. `None` unless the stream is
/// consistent, and its index names exactly the blocks with these summaries.
pub(super) fn with_summarised_blocks(
    mut key: Key,
    mut summaries: BTreeMap<BlockNumber, Bytes>,
) -> Option<Key> {
    let is_consistent = is_consistent(&key);
    let Some(stream) = key.stream_mut() else {
        return (is_consistent && summaries.is_empty()).then_some(key);
    };
    for entry in stream.index.loose_entries() {
        if summaries.remove(&entry.meta.number)? != summary(&entry) {
            return None;
        }
    }
    let mut numbers = Vec::from_iter(stream.index.loose_entries().map(|entry| entry.meta.number.0));
    numbers.extend(stream.tail.as_ref().map(|tail| tail.number.0));
    let has_its_blocks =
        summaries.is_empty() && are_below(numbers.into_iter(), stream.meta.block_next);
    stream.index = stream.loose_index(&NoBlocks).ok()?;
    (has_its_blocks && is_consistent).then_some(key)
}

/// Encodes the values on which a block and its index entry must agree: base id, last id, checksum and number of
/// entries.
pub(super) fn summary(IndexEntry { base, meta, .. }: &IndexEntry) -> Bytes {
    [base.ms, base.seq, meta.last.ms, meta.last.seq, meta.checksum, meta.entries.into()]
        .into_iter()
        .flat_map(u64::to_le_bytes)
        .collect()
}
