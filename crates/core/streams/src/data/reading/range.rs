//! Reading a range of a stream within limits.

use base::EntryId;

use crate::api::budgets::Budgets;
use crate::api::error::Fault;
use crate::api::limits::{RANGE_REST_BYTES, READ_BYTES_MAX, READ_ENTRIES_MAX};
use crate::api::long_range::RangeRest;
use crate::api::query::After;

use super::budget::{ReadBudget, blocks_bytes_max};
use super::walk::Walk;
use crate::data::blocks::block::{Blocks, RawEntry};
use crate::data::blocks::section::Section;
use crate::data::stream::Stream;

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

/// What a read of a range has found.
pub(crate) struct Collected<T> {
    pub(crate) found: Vec<T>,
    /// The last id found, if a limit or the count ended the read. The range may have more entries after
    /// it.
    pub(crate) stopped_at: Option<EntryId>,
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

    /// The first `count` entries of a stream. A `count` of 0 is no limit.
    pub(crate) fn oldest(count: u64) -> Self {
        Self::range(EntryId::MIN, EntryId::MAX, false, count)
    }

    /// The last entry of a stream.
    pub(crate) fn newest() -> Self {
        Self::range(EntryId::MIN, EntryId::MAX, true, 1)
    }

    /// What XREAD reads of one of its `streams` streams.
    pub(crate) fn at(position: After, count: u64, streams: usize) -> Option<Self> {
        match position {
            After::Id(id) => Self::after(id, count, streams),
            After::Newest => Some(Self::newest()),
            After::Last => None,
        }
    }

    /// The read of the next entries of a range that did not fit in one reply.
    pub(crate) fn of_rest(rest: &RangeRest) -> Self {
        Self {
            bytes_max: RANGE_REST_BYTES,
            ..Self::range(rest.start, rest.end, rest.reverse, rest.count)
        }
    }

    pub(crate) fn within(self, budgets: &Budgets) -> Self {
        Self {
            entries_max: self.entries_max.min(budgets.read_entries),
            bytes_max: budgets.read_bytes,
            ..self
        }
    }

    /// The ids that follow `last` in the direction of the read; `None` if the range has none.
    pub(crate) fn behind(self, last: EntryId) -> Option<Self> {
        let rest = if self.reverse {
            Self { end: last.previous()?, ..self }
        } else {
            Self { start: last.next()?, ..self }
        };
        (rest.start <= rest.end).then_some(rest)
    }

    pub(crate) fn contains(&self, id: EntryId) -> bool {
        self.start <= id && id <= self.end
    }

    /// The ids in the range that the budget allows, in the direction of the read.
    pub(crate) fn ids(
        &self,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut ReadBudget,
    ) -> Result<Vec<EntryId>, Fault> {
        Ok(self.collect(stream, blocks, budget, |entry| entry.id)?.found)
    }

    /// The result of `read` for each entry of [`RangeRead::ids`].
    pub(crate) fn collect<T>(
        &self,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut ReadBudget,
        read: impl Fn(&RawEntry<'_>) -> T,
    ) -> Result<Collected<T>, Fault> {
        if self.start > self.end {
            Ok(Collected { found: Vec::new(), stopped_at: None })
        } else if self.reverse {
            self.follow(stream.walk_back_from(self.end), stream, blocks, budget, read)
        } else {
            self.follow(stream.walk_from(self.start), stream, blocks, budget, read)
        }
    }

    /// Implements [`RangeRead::collect`] over `walk`, which must run in the direction of the read.
    fn follow<T>(
        &self,
        mut walk: Walk<'_, impl Iterator<Item = Section>>,
        stream: &Stream,
        blocks: &dyn Blocks,
        budget: &mut ReadBudget,
        read: impl Fn(&RawEntry<'_>) -> T,
    ) -> Result<Collected<T>, Fault> {
        let mut found = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        loop {
            let enough = found.len() as u64 >= self.entries_max || bytes >= self.bytes_max;
            if enough || budget.is_spent() {
                return Ok(Collected { found, stopped_at: last });
            }
            let Some(span) = walk.next_span_within(blocks, self.start, self.end)? else { break };
            let wanted = self.entries_max - found.len() as u64;
            found.reserve(wanted.min(u64::from(span.live)) as usize);
            stream.visit(blocks, &span, self.reverse, |entry| {
                if self.contains(entry.id) {
                    if !budget.admit(|| entry.resp_bytes()) {
                        return false;
                    }
                    found.push(read(entry));
                    last = Some(entry.id);
                    budget.charge_texts(entry.texts_count as u64);
                }
                (found.len() as u64) < self.entries_max
            })?;
            bytes += span.bytes;
            budget.charge_blocks(span.bytes);
        }
        Ok(Collected { found, stopped_at: None })
    }
}
