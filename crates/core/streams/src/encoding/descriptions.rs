//! The descriptions of streams, groups, consumers and pending entries in replies, as bytes.

use crate::api::error::Fault;
use crate::api::policy::{Due, Fate};
use crate::api::reply::{
    ConsumerFullInfo, ConsumerInfo, GroupFullInfo, GroupInfo, GroupStatus, IdempotenceInfo, Page,
    PendingDetail, PendingEntry, PendingStatus, StreamStatus, StreamSummary,
};

use super::policy_values::{put_policy, put_retention, read_policy, read_retention};
use super::primitives::{Decoder, Put};
use super::tags::ReplyTag as Tag;

pub(super) fn read_pending(
    from: &mut Decoder,
    idle_ms: impl FnOnce(&mut Decoder) -> Result<Option<u64>, Fault>,
) -> Result<PendingEntry, Fault> {
    Ok(PendingEntry {
        id: from.id()?,
        consumer: from.bytes()?,
        idle_ms: idle_ms(from)?,
        deliveries: from.number()?,
    })
}

pub(super) fn read_consumer(from: &mut Decoder) -> Result<ConsumerInfo, Fault> {
    Ok(ConsumerInfo {
        name: from.bytes()?,
        pending_count: from.number()?,
        idle_ms: from.number()?,
        inactive_ms: from.option(Decoder::number)?,
    })
}

/// A summary behind one of two tags, which says whether it describes producers.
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
        let bounds = [known.duration_ms, known.ids_max, known.producers_count, known.ids_count];
        let counts = [known.added, known.duplicates, known.dropped];
        bounds.into_iter().chain(counts).for_each(|number| to.put_number(number));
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
        idempotence: if extended { Some(read_idempotence(from)?) } else { None },
    })
}

fn read_idempotence(from: &mut Decoder) -> Result<IdempotenceInfo, Fault> {
    Ok(IdempotenceInfo {
        duration_ms: from.number()?,
        ids_max: from.number()?,
        producers_count: from.number()?,
        ids_count: from.number()?,
        added: from.number()?,
        duplicates: from.number()?,
        dropped: from.number()?,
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
    to.put_list(&group.pending, put_detail);
    to.put_list(&group.consumers, |to, consumer| {
        to.put_bytes(&consumer.name);
        to.put_number(consumer.seen_ms);
        to.put_option(consumer.active_ms, Put::put_number);
        to.put_number(consumer.pending_count);
        to.put_list(&consumer.pending, put_detail);
    });
}

pub(super) fn read_group_full(from: &mut Decoder, extended: bool) -> Result<GroupFullInfo, Fault> {
    Ok(GroupFullInfo {
        info: read_group(from, extended)?,
        pending: from.list(read_detail)?,
        consumers: from.list(|from| {
            Ok(ConsumerFullInfo {
                name: from.bytes()?,
                seen_ms: from.number()?,
                active_ms: from.option(Decoder::number)?,
                pending_count: from.number()?,
                pending: from.list(read_detail)?,
            })
        })?,
    })
}

fn put_detail(to: &mut impl Put, detail: &PendingDetail) {
    to.put_id(detail.id);
    to.put_bytes(&detail.consumer);
    to.put_number(detail.delivered_ms);
    to.put_number(detail.deliveries);
}

fn read_detail(from: &mut Decoder) -> Result<PendingDetail, Fault> {
    Ok(PendingDetail {
        id: from.id()?,
        consumer: from.bytes()?,
        delivered_ms: from.number()?,
        deliveries: from.number()?,
    })
}

pub(super) fn put_stream_status(to: &mut impl Put, stream: &StreamStatus) {
    to.put_bytes(&stream.key);
    to.put_number(stream.length);
    to.put_number(stream.bytes);
    to.put_id(stream.last_id);
    to.put_number(stream.groups_count);
    put_retention(to, stream.retention);
}

pub(super) fn read_stream_status(from: &mut Decoder) -> Result<StreamStatus, Fault> {
    Ok(StreamStatus {
        key: from.bytes()?,
        length: from.number()?,
        bytes: from.number()?,
        last_id: from.id()?,
        groups_count: from.number()?,
        retention: read_retention(from)?,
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
    to.put_option(group.policy.as_ref(), put_policy);
    to.put_number(group.dead_letters_count);
    to.put_bool(group.is_dead_letter_blocked);
}

pub(super) fn read_group_status(from: &mut Decoder) -> Result<GroupStatus, Fault> {
    Ok(GroupStatus {
        info: read_group(from, true)?,
        policy: from.option(read_policy)?,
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

const FATES: [Fate; 3] = [Fate::DeliverAgain, Fate::DeliverLast, Fate::GiveUp];

pub(super) fn put_pending_status(to: &mut impl Put, status: &PendingStatus) {
    to.put_id(status.id);
    to.put_bytes(&status.consumer);
    to.put_option(status.idle_ms, Put::put_number);
    to.put_number(status.deliveries);
    to.put_option(status.due, |to, due| {
        to.put_number(due.in_ms);
        to.put_choice(&FATES, &due.fate);
    });
}

pub(super) fn read_pending_status(from: &mut Decoder) -> Result<PendingStatus, Fault> {
    Ok(PendingStatus {
        id: from.id()?,
        consumer: from.bytes()?,
        idle_ms: from.option(Decoder::number)?,
        deliveries: from.number()?,
        due: from.option(|from| Ok(Due { in_ms: from.number()?, fate: from.choice(&FATES)? }))?,
    })
}
