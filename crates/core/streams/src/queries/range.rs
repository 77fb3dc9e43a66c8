//! XRANGE and XREVRANGE. Under rules V13, a reply is never truncated silently.

use base::EntryId;

use crate::api::error::{Fault, Refusal, Stop};
use crate::api::long_range::RangeRest;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::reading::budget::ReadBudget;
use crate::data::reading::range::{Collected, RangeRead};
use crate::data::stream::Stream;
use crate::shard::view::View;

use super::found::Found;

/// A range that a client has asked for.
pub(super) struct Range<'a> {
    pub(super) view: View<'a>,
    pub(super) blocks: &'a dyn Blocks,
    pub(super) stream: &'a Stream,
    /// The range to read, cut down to the limits of one read.
    pub(super) read: RangeRead,
    /// The client's COUNT, which may exceed the limits of one read.
    pub(super) count: Option<u64>,
}

impl Range<'_> {
    /// The reply to XRANGE or XREVRANGE: all entries of the range or, if they exceed the limits of one
    /// read, the first entries and a description of the rest.
    pub(super) fn reply<E: Found>(&self) -> Result<Reply<E>, Stop> {
        // A later step could change the rest, and an older node could not read its description.
        if self.view.is_of_step() || !self.view.rules().has(Behaviour::WholeReplies) {
            return Ok(Reply::Entries(self.all()?));
        }
        let (entries, unread) = self.first(ReadBudget::of_long_range())?;
        let rest =
            unread.map(|unread| describe(self.stream, self.blocks, unread)).transpose()?.flatten();
        Ok(match rest {
            Some(rest) => Reply::LongRange { entries, rest: Box::new(rest) },
            None => Reply::Entries(entries),
        })
    }

    /// All entries of the range. Refuses the read if they exceed the limits of one read.
    pub(super) fn all<E: Found>(&self) -> Result<Vec<E>, Stop> {
        let (entries, unread) = self.first(ReadBudget::unbounded())?;
        let Some(RangeRead { start, end, reverse, .. }) = unread else { return Ok(entries) };
        let mut walk = self.stream.walk_along(start, end, reverse);
        match walk.next_span_within(self.blocks, start, end)? {
            Some(_) => Err(Refusal::ReadTooLarge.into()),
            None => Ok(entries),
        }
    }

    /// Reads the first entries of the range, within the limits of one read. Also returns the remaining range if
    /// those limits cut the read short.
    fn first<E: Found>(&self, budget: ReadBudget) -> Result<(Vec<E>, Option<RangeRead>), Fault> {
        let Self { view, blocks, stream, .. } = *self;
        let mut budget = budget.within(view.read_bytes_max());
        let read = self.read.within(view.budgets());
        let Collected { found, stopped_at } =
            read.collect(stream, blocks, &mut budget, |entry| E::of(stream, entry))?;
        let entries_max = self.count.unwrap_or(u64::MAX) - found.len() as u64;
        let cut_at =
            stopped_at.filter(|_| entries_max > 0 && view.rules().has(Behaviour::WholeReplies));
        Ok((found, cut_at.and_then(|last| RangeRead { entries_max, ..read }.behind(last))))
    }
}

/// Counts the unread entries by the index, and finds the last one. Reads only the blocks at both
/// ends. `None` if there are no such entries.
pub(super) fn describe(
    stream: &Stream,
    blocks: &dyn Blocks,
    unread: RangeRead,
) -> Result<Option<RangeRest>, Fault> {
    let RangeRead { start, end, reverse, entries_max, .. } = unread;
    let mut walk = stream.walk_along(start, end, reverse);
    let mut count = 0;
    let mut last = None;
    while count < entries_max
        && let Some(section) = walk.next_within(start, end)
    {
        let is_inside = unread.contains(section.first()) && unread.contains(section.last());
        match section {
            _ if is_inside && section.live() <= entries_max - count => {
                count += section.live();
                last = Some(if reverse { section.first() } else { section.last() });
            }
            Section::Page(page) => walk.open(blocks, &page)?,
            Section::Block(span) => stream.visit(blocks, &span, reverse, |entry| {
                if unread.contains(entry.id) {
                    count += 1;
                    last = Some(entry.id);
                }
                count < entries_max
            })?,
        }
    }
    Ok(last.map(|last: EntryId| RangeRest {
        key: stream.key.clone(),
        stream: stream.number,
        start: if reverse { last } else { start },
        end: if reverse { end } else { last },
        reverse,
        count,
    }))
}

/// The next entries of a long range.
pub(super) fn more<E: Found>(
    view: View<'_>,
    blocks: &dyn Blocks,
    rest: &RangeRest,
) -> Result<Vec<E>, Fault> {
    let stream = view.find_stream(&rest.key).filter(|stream| stream.number == rest.stream);
    let Some(stream) = stream else { return Ok(Vec::new()) };
    let budget = &mut ReadBudget::unbounded();
    Ok(RangeRead::of_rest(rest)
        .collect(stream, blocks, budget, |entry| E::of(stream, entry))?
        .found)
}
