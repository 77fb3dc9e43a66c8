//! Reading a range of a stream within limits.

use base::EntryId;

use crate::api::error::Fault;
use crate::api::limits::{READ_BYTES_MAX, READ_ENTRIES_MAX};

use super::block::{Blocks, RawEntry};
use super::budget::{ReadBudget, blocks_bytes_max};
use super::section::Section;
use super::stream::Stream;
use super::walk::Walk;

/// A range of ids, both ends included, and how much of it to read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RangeRead {
    pub(crate) start: EntryId,
    pub(crate) end: EntryId,
    pub(crate) reverse: bool,
    pub(crate) entries_max: u64,
    /// No further block is read once the blocks read have this size.
    pub(crate) bytes_max: u64,
}

/// The most entries that a read of `streams` streams delivers of each. A `count` of 0 is no limit.
pub(crate) fn entries_max(count: u64, streams: usize) -> u64 {
    let shared = (READ_ENTRIES_MAX / streams.max(1) as u64).max(1);
    if count == 0 { shared } else { count.min(shared) }
}

impl RangeRead {
    /// The range after an id, for a read of `streams` streams, which share the limits of one read.
    /// A `count` of 0 is no limit.
    pub(crate) fn after(id: EntryId, count: u64, streams: usize) -> Option<Self> {
        let walk = Self::range(id.next()?, EntryId::MAX, false, count);
        let entries_max = entries_max(count, streams);
        let bytes_max = blocks_bytes_max(streams);
        Some(Self { entries_max, bytes_max, ..walk })
    }

    /// The range from `start` to `end`. A `count` of 0 is no limit.
    pub(crate) fn range(start: EntryId, end: EntryId, reverse: bool, count: u64) -> Self {
        let entries_max = if count == 0 { READ_ENTRIES_MAX } else { count.min(READ_ENTRIES_MAX) };
        Self { start, end, reverse, entries_max, bytes_max: READ_BYTES_MAX }
    }

    /// The ids in the range that the budget allows, in the direction of the read.
    pub(crate) fn ids(
        &self,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut ReadBudget,
    ) -> Result<Vec<EntryId>, Fault> {
        self.collect(stream, blocks, budget, |entry| entry.id)
    }

    /// The result of `read` for each entry of [`RangeRead::ids`].
    pub(crate) fn collect<T>(
        &self,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut ReadBudget,
        read: impl Fn(&RawEntry<'_>) -> T,
    ) -> Result<Vec<T>, Fault> {
        if self.start > self.end {
            Ok(Vec::new())
        } else if self.reverse {
            self.follow(stream.walk_back_from(self.end), stream, blocks, budget, read)
        } else {
            self.follow(stream.walk_from(self.start), stream, blocks, budget, read)
        }
    }

    /// [`RangeRead::collect`] along a walk in the direction of the read.
    fn follow<T>(
        &self,
        mut walk: Walk<'_, impl Iterator<Item = Section>>,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut ReadBudget,
        read: impl Fn(&RawEntry<'_>) -> T,
    ) -> Result<Vec<T>, Fault> {
        let mut found = Vec::new();
        let mut bytes = 0;
        loop {
            let enough = found.len() as u64 >= self.entries_max || bytes >= self.bytes_max;
            if enough || budget.is_spent() {
                break;
            }
            let Some(span) = walk.next_span_within(blocks, self.start, self.end)? else { break };
            let wanted = self.entries_max - found.len() as u64;
            found.reserve(wanted.min(u64::from(span.live)) as usize);
            stream.visit(blocks, &span, self.reverse, |entry| {
                if self.start <= entry.id && entry.id <= self.end {
                    if !budget.admit(|| entry.resp_bytes()) {
                        return false;
                    }
                    found.push(read(entry));
                    budget.charge_texts(entry.texts_count as u64);
                }
                (found.len() as u64) < self.entries_max
            })?;
            bytes += span.bytes;
            budget.charge_blocks(span.bytes);
        }
        Ok(found)
    }
}
