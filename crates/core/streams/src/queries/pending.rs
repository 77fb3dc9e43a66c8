//! XPENDING, pages of pending entries, and the oldest unacknowledged entry. Only the query for the
//! oldest unacknowledged entry reads a block.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use crate::api::controls::Pause;
use crate::api::error::Refusal;
use crate::api::limits::{PAGE_NAMES_BYTES, READ_ENTRIES_MAX};
use crate::api::policy::Due;
use crate::api::reply::{EntryRef, PendingEntry, PendingStatus, PendingSummary, Reply};
use crate::commands::context::Outcome;
use crate::data::blocks::block::Blocks;
use crate::data::groups::claim_order::ClaimPosition;
use crate::data::groups::group::Group;
use crate::data::groups::pending::{ConsumerNumber, Pending};
use crate::shard::view::View;

use super::lines::LineBudget;

/// If at most this many entries are idle, XPENDING with IDLE sorts them by id instead of searching all
/// pending entries.
const SORTED_IDLE_MAX: usize = 10_000;

/// The arguments of XPENDING with a range.
pub(super) struct Range<'a> {
    pub(super) min_idle_ms: u64,
    pub(super) start: EntryId,
    pub(super) end: EntryId,
    pub(super) count: u64,
    pub(super) consumer: Option<&'a Bytes>,
}

pub(super) fn summary(
    view: View<'_>,
    key: &Bytes,
    name: &Bytes,
) -> Result<Reply<EntryRef>, Refusal> {
    let group = find(view, key, name)?;
    let range = group.pending.first().zip(group.pending.last());
    let owners = group
        .owners
        .difference(&group.meta.leaving)
        .filter_map(|number| group.consumers.get(number));
    let mut consumers = Vec::from_iter(owners.map(|it| (it.name.clone(), it.pending.len() as u64)));
    consumers.sort_unstable();
    Ok(Reply::PendingSummary(PendingSummary {
        total: group.pending.len() as u64,
        range: range.map(|((first, _), (last, _))| (*first, *last)),
        consumers,
    }))
}

pub(super) fn range(
    view: View<'_>,
    key: &Bytes,
    name: &Bytes,
    now_ms: u64,
    range: &Range<'_>,
) -> Result<Reply<EntryRef>, Refusal> {
    let group = find(view, key, name)?;
    if range.start > range.end {
        return Ok(Reply::Pending(Vec::new()));
    }
    let owner = match range.consumer.map(|name| group.consumer_number(name)) {
        Some(None) => return Ok(Reply::Pending(Vec::new())),
        owner => owner.flatten(),
    };
    let within = candidates(group, range, owner, now_ms).take_while(|(id, _)| *id <= range.end);
    let matching = within.filter(|(_, it)| {
        it.is_idle_for(range.min_idle_ms, now_ms) && (owner.is_none() || it.owner() == owner)
    });
    let lines = matching.map(|(id, pending)| PendingEntry {
        id,
        consumer: group.owner_name(pending),
        idle_ms: pending.is_owned().then(|| pending.idle_ms(now_ms)),
        deliveries: pending.deliveries(),
    });
    Ok(Reply::Pending(LineBudget::new(view).take(lines, range.count, |line| &line.consumer)?))
}

/// The pending entries that may match a range, in id order from its start. Where possible, an index by idle
/// time or by consumer excludes entries that cannot match.
fn candidates<'a>(
    group: &'a Group,
    range: &Range<'_>,
    owner: Option<ConsumerNumber>,
    now_ms: u64,
) -> Box<dyn Iterator<Item = (EntryId, &'a Pending)> + 'a> {
    let with_state = |id| Some((id, group.pending.get(&id)?));
    let is_idle = |it: ClaimPosition| it.claimable_ms(range.min_idle_ms) <= now_ms;
    let tiers = || group.claim_order.tiers();
    // A recovery loop asks again and again for idle entries, and mostly there are few.
    if range.min_idle_ms > 0
        && !group.has_marked_deleted()
        && tiers().map(|it| it.count(is_idle)).sum::<usize>() <= SORTED_IDLE_MAX
    {
        let idle = tiers().flat_map(|tier| tier.iter().take_while(|it| is_idle(*it)));
        let ids = BTreeSet::from_iter(idle.map(|it| it.id).filter(|id| *id >= range.start));
        return Box::new(ids.into_iter().filter_map(with_state));
    }
    match owner.and_then(|number| group.consumers.get(&number)) {
        Some(consumer) => {
            Box::new(consumer.pending.range(range.start..).copied().filter_map(with_state))
        }
        None => Box::new(group.pending.from(range.start).map(|(id, pending)| (*id, pending))),
    }
}

pub(super) fn oldest(view: View<'_>, blocks: &dyn Blocks, key: &Bytes, name: &Bytes) -> Outcome {
    let group = find(view, key, name)?;
    let unfinished = group.first_unfinished();
    // A group that was moved back has undelivered entries before its pending ones.
    let end = unfinished.unwrap_or(EntryId::MAX);
    let stream = view.stream(key)?.ok_or(Refusal::NoKey)?;
    let undelivered = stream.first_unread_below(blocks, group, end)?;
    Ok(Reply::Ids(Vec::from_iter(undelivered.or(unfinished))))
}

pub(super) fn page(
    view: View<'_>,
    key: &Bytes,
    name: &Bytes,
    from: EntryId,
    count: u64,
) -> Result<Reply<EntryRef>, Refusal> {
    let group = find(view, key, name)?;
    let deadlines = group.deadlines(view.rules());
    let now_ms = view.now_ms();
    let mut list = Vec::new();
    let mut names_bytes = 0;
    for (id, pending) in group.pending.from(from) {
        if list.len() as u64 >= count.min(READ_ENTRIES_MAX) || names_bytes >= PAGE_NAMES_BYTES {
            break;
        }
        let consumer = group.last_consumer_name(pending);
        names_bytes += consumer.len();
        let position = deadlines.zip(pending.claim_position(*id));
        let due = position.and_then(|(deadlines, position)| deadlines.of(position));
        let due = due.map(|(due_ms, fate)| Due { in_ms: due_ms.saturating_sub(now_ms), fate });
        list.push(PendingStatus {
            id: *id,
            consumer,
            idle_ms: pending.is_owned().then(|| pending.idle_ms(now_ms)),
            deliveries: pending.deliveries(),
            due: due.and_then(|due| after_pause(due, group.pause(now_ms))),
        });
    }
    Ok(Reply::PendingPage(list))
}

pub(super) fn reasons(
    view: View<'_>,
    key: &Bytes,
    name: &Bytes,
    start: EntryId,
    end: EntryId,
) -> Result<Reply<EntryRef>, Refusal> {
    let from_start = find(view, key, name)?.reasons.iter().flat_map(|it| it.texts.from(start));
    let within = from_start.take_while(|(id, _)| **id <= end);
    Ok(Reply::Reasons(within.map(|(id, reason)| (*id, reason.clone())).collect()))
}

pub(super) fn blocker(view: View<'_>, key: &Bytes, name: &Bytes, id: EntryId) -> Outcome {
    let group = find(view, key, name)?;
    let order = group.order.as_ref().filter(|_| !group.blocked_within(&(id..=id)).is_empty());
    Ok(order.map_or(Reply::Nil, |order| Reply::Ids(Vec::from_iter(order.blocker_of(id)))))
}

/// Postpones `due` to the end of the group's pause, if that is later. `None` if the group is paused until it is
/// resumed.
fn after_pause(due: Due, pause: Pause) -> Option<Due> {
    match pause {
        Pause::None => Some(due),
        Pause::ForMs(left_ms) => Some(Due { in_ms: due.in_ms.max(left_ms), ..due }),
        Pause::UntilResumed => None,
    }
}

pub(super) fn find<'a>(view: View<'a>, key: &Bytes, name: &Bytes) -> Result<&'a Group, Refusal> {
    let stream = view.stream(key)?;
    stream.and_then(|stream| stream.groups.get(name)).ok_or_else(|| Refusal::no_group(key, name))
}
