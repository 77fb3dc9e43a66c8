//! Predicts what a group read would deliver, without changing anything. The read itself uses the
//! prediction, the leader uses it to answer empty reads without a log entry, and it decides when to
//! wake blocked readers.

use std::ops::Bound;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{GroupReadEffect, ReadFrom, ReadGroup, Receiver};
use crate::api::error::Refusal;
use crate::api::limits::{CLAIM_DELETED_MAX, ORDER_SCAN_MAX};
use crate::api::policy::Fate;
use crate::api::rules::{Behaviour, Rules};
use crate::data::groups::claim_order::{ClaimPosition, RetryTurn};
use crate::data::groups::deadlines::{Choice, Claiming, is_retry};
use crate::data::groups::group::Group;
use crate::data::groups::pending::ConsumerNumber;
use crate::data::stream::Stream;
use crate::shard::view::View;

/// The most pending entries that a claim of `entries_max` entries examines.
pub(crate) fn scans_max(entries_max: u64) -> usize {
    let scans_max = entries_max.saturating_add(CLAIM_DELETED_MAX);
    usize::try_from(scans_max).unwrap_or(usize::MAX)
}

/// The first `count` pending entries that a read with `>` would deliver again or give up, in the read's
/// order. Leaves out entries that wait for the turn of their FAIRBY key.
pub(crate) fn redeliveries(
    group: &Group,
    rules: Rules,
    read: &ReadGroup,
    now_ms: u64,
    count: usize,
) -> Vec<(EntryId, Fate)> {
    let offer = group.offer(rules, read.receiver, now_ms);
    // Once a call holds anything else, it can't take a suspect until all of that is settled.
    let goes_first =
        move |fate, it: ClaimPosition| offer.shares_last && offer.isolates(fate, it.is_suspect);
    let is_taken = move |fate, it: ClaimPosition| {
        offer.takes(fate, it.is_suspect) && matches!(it.turn, RetryTurn::None | RetryTurn::Granted)
    };
    let mut all = Vec::new();
    if offer.shares_last && offer.takes_suspect {
        all = chosen(group, rules, read, now_ms, count, move |fate, it| {
            is_taken(fate, it) && goes_first(fate, it)
        });
    }
    let is_other = move |fate, it| is_taken(fate, it) && !goes_first(fate, it);
    all.extend(chosen(group, rules, read, now_ms, count - all.len(), is_other));
    all
}

/// The due retries of a FAIRBY group that are not yet queued for their key's turn, and that a read with
/// `>` would queue. Of the retries that were set aside, this includes only the oldest one that the reader
/// can take. If all of them were queued, other readers would have to pass over each one again.
pub(super) fn unqueued_retries(
    group: &Group,
    rules: Rules,
    read: &ReadGroup,
    now_ms: u64,
) -> Vec<(EntryId, Fate)> {
    if !group.lines_up_retries(rules) {
        return Vec::new();
    }
    let is_unqueued = |fate, it: ClaimPosition| is_retry(fate, it) && it.turn == RetryTurn::None;
    let count = (ORDER_SCAN_MAX as usize / read.streams.len()).max(1);
    let mut all = chosen(group, rules, read, now_ms, count, is_unqueued);

    let offer = group.offer(rules, read.receiver, now_ms);
    let rejoins = move |fate, it: ClaimPosition| {
        it.turn == RetryTurn::SetAside && offer.takes(fate, it.is_suspect)
    };
    all.extend(chosen(group, rules, read, now_ms, 1, rejoins));
    all
}

/// The first `count` of the chosen entries that are due for a read, or that its CLAIM reaches.
fn chosen(
    group: &Group,
    rules: Rules,
    read: &ReadGroup,
    now_ms: u64,
    count: usize,
    choice: impl Choice,
) -> Vec<(EntryId, Fate)> {
    let has_place = group.free_places(rules, now_ms, 1) > 0;
    match (read.claim_idle_ms, group.claim_deadlines(rules)) {
        (Some(min_idle_ms), Some(deadlines)) => deadlines
            .claimable(Claiming { min_idle_ms, has_place }, choice, now_ms)
            .take(count)
            .collect(),
        (Some(idle_ms), None) => {
            let order = group.claim_order.iter();
            let idle = order.take_while(|position| position.claimable_ms(idle_ms) <= now_ms);
            idle.map(|position| (position.id, Fate::DeliverAgain)).take(count).collect()
        }
        (None, _) => {
            let Some(deadlines) = group.deadlines(rules).filter(|_| has_place && !read.no_ack)
            else {
                return Vec::new();
            };
            let choice = move |fate, position| is_retry(fate, position) && choice(fate, position);
            deadlines.due(choice, now_ms).take(count).collect()
        }
    }
}

/// Whether a pending entry is ahead of its group, which was moved back. The group comes to it as a
/// new entry, so it isn't delivered again before that.
pub(super) fn is_ahead(group: &Group, rules: Rules, id: EntryId) -> bool {
    id > group.last_id && (group.strict_deadlines(rules).is_some() || group.waits_for_pending())
}

/// A consumer's pending entries after an id.
pub(crate) fn history(
    group: &Group,
    consumer: ConsumerNumber,
    after: EntryId,
) -> impl Iterator<Item = EntryId> {
    let consumer = group.consumers.get(&consumer).into_iter();
    consumer
        .flat_map(move |it| it.pending.range((Bound::Excluded(after), Bound::Unbounded)))
        .copied()
}

/// The index of the first stream from which the read would begin with an entry's last delivery.
pub(super) fn stream_with_last(view: View<'_>, read: &ReadGroup) -> Option<usize> {
    let begins_with_last = |(key, from): &(Bytes, ReadFrom)| {
        let group = view.stream(key).and_then(|stream| stream.groups.get(&read.group));
        group.is_some_and(|group| first_fate(view, group, read, *from) == Some(Fate::DeliverLast))
    };
    if read.receiver == Receiver::SharedReply || !view.rules().has(Behaviour::LastDeliveryAlone) {
        return None;
    }
    read.streams.iter().position(begins_with_last)
}

/// The fate of the first pending entry that a read delivers, in a group that gives entries up.
fn first_fate(view: View<'_>, group: &Group, read: &ReadGroup, from: ReadFrom) -> Option<Fate> {
    group.dead_letter_key().filter(|_| !group.is_held(view.now_ms()))?;
    let rules = view.rules();
    match from {
        ReadFrom::New => {
            let all = redeliveries(group, rules, read, view.now_ms(), scans_max(0)).into_iter();
            let is_delivered = |id| !is_ahead(group, rules, id) && !group.needs_turn(rules, id);
            let mut fates = all.filter(|(id, _)| is_delivered(*id)).map(|(_, fate)| fate);
            fates.find(|fate| *fate != Fate::GiveUp)
        }
        ReadFrom::History(after) => {
            let own =
                history(group, group.consumer_number(&read.consumer)?, after).take(scans_max(0));
            let mut fates = own.filter_map(|id| {
                group.fate_on_claim(rules, id, group.pending.get(&id)?, 0, view.now_ms())
            });
            fates.find(|fate| *fate != Fate::GiveUp)
        }
    }
}

/// Fails unless every stream and group of the read exists. A read must not deliver from one stream
/// and then be refused for another.
pub(super) fn check_groups(view: View<'_>, read: &ReadGroup) -> Result<(), Refusal> {
    for (key, _) in &read.streams {
        let stream = view.stream(key);
        if stream.is_none_or(|stream| !stream.groups.contains_key(&read.group)) {
            return Err(Refusal::NoGroupForRead {
                key: Bytes::copy_from_slice(key),
                group: Bytes::copy_from_slice(&read.group),
            });
        }
    }
    Ok(())
}

/// Predicts whether a group read would do nothing, make an entry's last allowed delivery, or make
/// another change.
pub(crate) fn effect_of(view: View<'_>, read: &ReadGroup) -> Result<GroupReadEffect, Refusal> {
    Ok(if !would_deliver(view, read)? {
        GroupReadEffect::Nothing
    } else if stream_with_last(view, read).is_some() {
        GroupReadEffect::LastDelivery
    } else {
        GroupReadEffect::Change
    })
}

/// Whether the read would deliver or block an entry, or create its consumer.
pub(crate) fn would_deliver(view: View<'_>, read: &ReadGroup) -> Result<bool, Refusal> {
    check_groups(view, read)?;
    let claimable = claimable_ms(view, read).is_some_and(|at_ms| at_ms <= view.now_ms());
    Ok(claimable
        || read.streams.iter().any(|(key, from)| {
            let Some(stream) = view.stream(key) else { return false };
            let Some(group) = stream.groups.get(&read.group) else { return false };
            let Some(consumer) = group.consumer(&read.consumer) else { return true };
            match from {
                _ if group.is_held(view.now_ms()) => false,
                ReadFrom::New => {
                    let offer = group.offer(view.rules(), read.receiver, view.now_ms());
                    offer.entries_max > 0 && has_new(stream, group, view.rules(), view.now_ms())
                }
                ReadFrom::History(after) => {
                    let later = (Bound::Excluded(*after), Bound::Unbounded);
                    consumer.pending.range(later).next().is_some()
                }
            }
        }))
}

/// Whether a group may have an entry to deliver for the first time.
pub(super) fn has_new(stream: &Stream, group: &Group, rules: Rules, now_ms: u64) -> bool {
    let has_unread = stream.length > 0 && stream.last_live_id() > group.last_id;
    group.new_count(rules, now_ms, has_unread.into()) > 0
}

/// The time from which the read has a pending entry to deliver, because of its CLAIM or because of
/// a policy; `None` if there is none. CLAIM ignores pending ids above the stream's last one: they
/// don't exist, and would wake a blocked reader again and again.
pub(crate) fn claimable_ms(view: View<'_>, read: &ReadGroup) -> Option<u64> {
    let new = read.streams.iter().filter(|(_, from)| *from == ReadFrom::New);
    let first = |(key, _): &(Bytes, ReadFrom)| {
        let stream = view.stream(key)?;
        let group = stream.groups.get(&read.group)?;
        let at_ms = next_redelivery_ms(view, stream, group, read)?;
        Some(at_ms.max(group.held_until_ms()))
    };
    new.filter_map(first).min()
}

/// [`claimable_ms`] for one stream, whatever the pause and the rate of its group.
fn next_redelivery_ms(
    view: View<'_>,
    stream: &Stream,
    group: &Group,
    read: &ReadGroup,
) -> Option<u64> {
    let rules = view.rules();
    let now_ms = view.now_ms();
    let offer = group.offer(rules, read.receiver, now_ms);
    let is_taken = |fate, position: ClaimPosition| offer.takes(fate, position.is_suspect);
    let has_place = group.free_places(rules, now_ms, 1) > 0;
    let Some(min_idle_ms) = read.claim_idle_ms else {
        let deadlines = group.deadlines(rules).filter(|_| has_place && !read.no_ack)?;
        return deadlines.next_ms(|fate, it| is_retry(fate, it) && is_taken(fate, it));
    };
    if let Some(deadlines) = group.claim_deadlines(rules) {
        return deadlines.next_claim_ms(Claiming { min_idle_ms, has_place }, is_taken, now_ms);
    }
    let mut order = group.claim_order.iter().take(scans_max(0));
    let first = order.find(|position| position.id <= stream.last_id)?;
    Some(first.claimable_ms(min_idle_ms))
}
