//! Hashes sealed blocks and request ids under older rules, which list each one in place of a sum.

use bytes::Bytes;

use crate::api::error::Fault;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::idempotence::legacy::TextIds;
use crate::data::stream::Stream;
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::checkpoint::request_ids::legacy::put_addition;

use super::Hasher;

/// How many numbers [`Hasher::stream`] writes before the block count. An entry id counts as two numbers.
const COUNTERS: usize = 9;

impl Hasher {
    pub(super) fn listed_ids(&mut self, ids: &TextIds) {
        for (number, addition) in ids.additions.iter() {
            put_addition(&mut self.buffer, *number, addition);
            self.drain();
        }
    }

    pub(super) fn listed_blocks(&mut self, stream: &Stream) {
        self.buffer.put_number(stream.index.totals().blocks);
        for entry in stream.index.loose_entries() {
            entry.put(&mut self.buffer);
            self.drain();
        }
    }

    /// Hashes a stream that was evicted before rules V11 as if it had been evicted under rules V11.
    pub(super) fn sum_listed_blocks(&mut self, hash_input: &[u8]) -> Result<(), Fault> {
        let mut from = Decoder::new(Bytes::copy_from_slice(hash_input), "stub");
        for _ in 0..COUNTERS {
            self.buffer.put_number(from.number()?);
        }
        let entries = from.list(IndexEntry::read)?;
        let sum = entries.iter().map(IndexEntry::hash).fold(0, u64::wrapping_add);
        self.summed_blocks(entries.len() as u64, sum);
        self.buffer.put_raw(from.rest());
        Ok(())
    }
}
