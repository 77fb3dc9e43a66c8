//! The descriptions of streams, groups, consumers and pending entries in replies, as bytes.

use crate::api::clock::{AheadPage, TimeAhead};
use crate::api::error::Fault;
use crate::api::policy::{Due, Fate};
use crate::api::reply::{
    ConsumerFullInfo, ConsumerInfo, GroupFullInfo, GroupInfo, GroupStatus, IdempotenceInfo, Page,
    PendingDetail, PendingEntry, PendingStatus, PendingSummary, StreamStatus, StreamSummary,
};

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};
use super::tags::ReplyTag as Tag;

records! {
    AheadPage { ahead_ms, wrong_ms, keys, next }
    ConsumerFullInfo { name, seen_ms, active_ms, pending_count, pending }
    ConsumerInfo { name, pending_count, idle_ms, inactive_ms }
    Due { in_ms, fate }
    IdempotenceInfo { duration_ms, ids_max, producers_count, ids_count, added, duplicates, dropped }
    PendingDetail { id, consumer, delivered_ms, deliveries }
    PendingStatus { id, consumer, idle_ms, deliveries, due }
    PendingSummary { total, range, consumers }
    StreamStatus { key, length, bytes, last_id, groups_count, retention }
}

numbered! {
    Fate, "unknown Fate" {
        0 => DeliverAgain,
        1 => DeliverLast,
        2 => GiveUp,
    }
}

impl Encoded for TimeAhead {
    fn put(&self, to: &mut impl Put) {
        to.put_choice(&Self::ALL, self);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.choice(&Self::ALL)
    }
}

/// The oldest form has an idle time for every entry. A released entry has none, and needs the later tag.
pub(super) fn put_pending(to: &mut impl Put, list: &[PendingEntry]) {
    let has_released = list.iter().any(|pending| pending.idle_ms.is_none());
    to.put_tag(if has_released { Tag::PendingReleased } else { Tag::Pending });
    to.put_list(list, |to, pending| {
        to.put_id(pending.id);
        to.put_bytes(&pending.consumer);
        match pending.idle_ms {
            Some(idle_ms) if !has_released => to.put_number(idle_ms),
            idle_ms => idle_ms.put(to),
        }
        to.put_number(pending.deliveries);
    });
}

pub(super) fn read_pending(
    from: &mut Decoder,
    has_released: bool,
) -> Result<Vec<PendingEntry>, Fault> {
    let list = from.list(|from| {
        Ok(PendingEntry {
            id: from.id()?,
            consumer: from.bytes()?,
            idle_ms: if has_released { Encoded::read(from)? } else { Some(from.number()?) },
            deliveries: from.number()?,
        })
    })?;
    if has_released && list.iter().all(|entry| entry.idle_ms.is_some()) {
        return Err(from.damaged("pending entries tagged as released, and none is"));
    }
    Ok(list)
}

/// Writes a tag and a stream's summary. The tag is `extended` if the summary describes producers, and `plain`
/// otherwise.
pub(super) fn put_summary(to: &mut impl Put, [plain, extended]: [Tag; 2], summary: &StreamSummary) {
    to.put_tag(if summary.idempotence.is_some() { extended } else { plain });
    to.put_number(summary.length);
    to.put_number(summary.blocks_count);
    to.put_number(summary.tree_nodes_count);
    to.put_id(summary.last_id);
    to.put_id(summary.max_deleted_id);
    to.put_number(summary.entries_added);
    to.put_id(summary.first_id);
    if let Some(known) = &summary.idempotence {
        known.put(to);
    }
}

pub(super) fn read_summary(from: &mut Decoder, extended: bool) -> Result<StreamSummary, Fault> {
    Ok(StreamSummary {
        length: from.number()?,
        blocks_count: from.number()?,
        tree_nodes_count: from.number()?,
        last_id: from.id()?,
        max_deleted_id: from.id()?,
        entries_added: from.number()?,
        first_id: from.id()?,
        idempotence: if extended { Some(IdempotenceInfo::read(from)?) } else { None },
    })
}

pub(super) fn put_group(to: &mut impl Put, group: &GroupInfo, extended: bool) {
    to.put_bytes(&group.name);
    to.put_number(group.consumers_count);
    to.put_number(group.pending_count);
    to.put_id(group.last_delivered_id);
    to.put_option(group.entries_read, Put::put_number);
    to.put_option(group.lag, Put::put_number);
    if extended {
        to.put_option(group.unread, Put::put_number);
        to.put_number(group.nacked_count.unwrap_or(0));
    }
}

pub(super) fn read_group(from: &mut Decoder, extended: bool) -> Result<GroupInfo, Fault> {
    Ok(GroupInfo {
        name: from.bytes()?,
        consumers_count: from.number()?,
        pending_count: from.number()?,
        last_delivered_id: from.id()?,
        entries_read: from.option(Decoder::number)?,
        lag: from.option(Decoder::number)?,
        unread: if extended { from.option(Decoder::number)? } else { None },
        nacked_count: if extended { Some(from.number()?) } else { None },
    })
}

pub(super) fn put_group_full(to: &mut impl Put, group: &GroupFullInfo, extended: bool) {
    put_group(to, &group.info, extended);
    group.pending.put(to);
    group.consumers.put(to);
}

pub(super) fn read_group_full(from: &mut Decoder, extended: bool) -> Result<GroupFullInfo, Fault> {
    Ok(GroupFullInfo {
        info: read_group(from, extended)?,
        pending: Encoded::read(from)?,
        consumers: Encoded::read(from)?,
    })
}

/// Writes the counts of lost entries only if there are any, which needs rules V10.
pub(super) fn put_group_page(to: &mut impl Put, page: &Page<GroupStatus>) {
    if !has_losses(page) {
        return put_page(to, Tag::GroupPage, page, put_group_status);
    }
    put_page(to, Tag::GroupPageWithLosses, page, |to, group| {
        put_group_status(to, group);
        to.put_number(group.lost_count);
    });
}

pub(super) fn read_group_page_with_losses(from: &mut Decoder) -> Result<Page<GroupStatus>, Fault> {
    let page = read_page(from, |from| {
        let status = read_group_status(from)?;
        Ok(GroupStatus { lost_count: from.number()?, ..status })
    })?;
    if has_losses(&page) {
        Ok(page)
    } else {
        Err(from.damaged("groups tagged for losses have none"))
    }
}

fn has_losses(page: &Page<GroupStatus>) -> bool {
    page.items.iter().any(|group| group.lost_count > 0)
}

fn put_group_status(to: &mut impl Put, group: &GroupStatus) {
    put_group(to, &group.info, true);
    group.policy.put(to);
    to.put_number(group.dead_letters_count);
    to.put_bool(group.is_dead_letter_blocked);
}

pub(super) fn read_group_status(from: &mut Decoder) -> Result<GroupStatus, Fault> {
    Ok(GroupStatus {
        info: read_group(from, true)?,
        policy: Encoded::read(from)?,
        dead_letters_count: from.number()?,
        is_dead_letter_blocked: from.bool()?,
        lost_count: 0,
    })
}

pub(super) fn put_page<T, P: Put>(
    to: &mut P,
    tag: Tag,
    page: &Page<T>,
    put: impl FnMut(&mut P, &T),
) {
    to.put_tag(tag);
    to.put_list(&page.items, put);
    to.put_option(page.next.as_deref(), Put::put_bytes);
}

pub(super) fn read_page<T>(
    from: &mut Decoder,
    read: impl FnMut(&mut Decoder) -> Result<T, Fault>,
) -> Result<Page<T>, Fault> {
    Ok(Page { items: from.list(read)?, next: from.option(Decoder::bytes)? })
}
