//! XSCHEDULED.

use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;

use crate::api::error::{Fault, Stop};
use crate::api::limits::{SCHEDULED_LIST_BYTES, SCHEDULED_LIST_ENTRIES_MAX};
use crate::api::reply::Reply;
use crate::api::schedule::{Scheduled, ScheduledPage};
use crate::data::blocks::block::Blocks;
use crate::data::timetable::record::Guard;
use crate::data::timetable::{Listing, Timetable};
use crate::shard::view::View;

/// Answers XSCHEDULED with one page of a stream's scheduled entries. A missing key has none.
pub(super) fn page<E>(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    after: Option<EntryId>,
    count: u64,
) -> Result<Reply<E>, Stop> {
    let Some(timetable) = view.stream(key)?.and_then(|stream| stream.timetable.as_deref()) else {
        return Ok(Reply::Scheduled(ScheduledPage::default()));
    };
    let Listing { records, has_more } = list(timetable, blocks, after, count)?;
    let mut entries = Vec::with_capacity(records.len());
    for record in &records {
        let fields = timetable.fields(blocks, record)?;
        entries.push(Scheduled {
            position: record.position,
            name: record.name(),
            fields,
            repeat: record.repeat.clone(),
            skipped_count: match record.guard {
                Guard::NoOverlap { skipped_count, .. } => Some(skipped_count),
                Guard::None | Guard::Request | Guard::Debounce { .. } => None,
            },
        });
    }
    let last = records.last().map(|record| record.position).or(after);
    let next = has_more.then(|| last.unwrap_or(EntryId::MIN));
    Ok(Reply::Scheduled(ScheduledPage { entries, next, total: timetable.entries.len() }))
}

/// The range of positions after the cursor `after`, or all positions without a cursor; `None` if no
/// position can follow it.
pub(crate) fn behind(after: Option<EntryId>) -> Option<RangeInclusive<EntryId>> {
    let first = after.map_or(Some(EntryId::MIN), EntryId::next)?;
    Some(first..=EntryId::MAX)
}

/// The scheduled entries of one XSCHEDULED reply, without their long fields.
pub(crate) fn list(
    timetable: &Timetable,
    blocks: &dyn Blocks,
    after: Option<EntryId>,
    count: u64,
) -> Result<Listing, Fault> {
    let Some(range) = behind(after) else { return Ok(Listing::default()) };
    let mut listed = 0;
    let mut bytes = 0;
    timetable.list(blocks, &range, |record| {
        let has_room =
            listed < count.min(SCHEDULED_LIST_ENTRIES_MAX) && bytes < SCHEDULED_LIST_BYTES;
        listed += 1;
        bytes += record.fields_bytes();
        has_room
    })
}
