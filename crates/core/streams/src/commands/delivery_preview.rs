//! Predicts what a whole group read would do, without changing anything: it asks the [`ReaderView`] of each of
//! its streams. The leader uses that to answer empty reads without a log entry.

use std::ops::Bound;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{GroupReadEffect, ReadFrom, ReadGroup};
use crate::api::error::Refusal;
use crate::api::limits::CLAIM_DELETED_MAX;
use crate::api::policy::Fate;
use crate::api::rules::{Behaviour, Rules};
use crate::data::groups::group::Group;
use crate::data::groups::pending::ConsumerNumber;
use crate::data::groups::reader_view::ReaderView;
use crate::shard::view::View;

impl<'a> View<'a> {
    pub(crate) fn group(self, key: &[u8], name: &[u8]) -> Option<&'a Group> {
        self.find_stream(key)?.groups.get(name)
    }

    pub(crate) fn reader_view(self, key: &[u8], name: &[u8]) -> Option<ReaderView<'a>> {
        let stream = self.find_stream(key)?;
        Some(ReaderView::new(stream, stream.groups.get(name)?, self.rules(), self.now_ms()))
    }
}

/// The most pending entries that a claim of `entries_max` entries examines.
pub(crate) fn scans_max(entries_max: u64) -> usize {
    let scans_max = entries_max.saturating_add(CLAIM_DELETED_MAX);
    usize::try_from(scans_max).unwrap_or(usize::MAX)
}

/// Whether a pending entry must not be retried because the group's position was moved back before it. The group
/// will read it again as a new entry.
pub(super) fn is_ahead(group: &Group, rules: Rules, id: EntryId) -> bool {
    id > group.meta.last_id
        && (group.strict_deadlines(rules).is_some() || group.waits_for_pending())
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

/// The index in `read.streams` of the first stream whose first delivery would be an entry's last allowed one.
pub(super) fn stream_with_last(view: View<'_>, read: &ReadGroup) -> Option<usize> {
    let begins_with_last = |(key, from): &(Bytes, ReadFrom)| {
        first_fate(view, key, read, *from) == Some(Fate::DeliverLast)
    };
    if read.receiver.shares_reply() || !view.rules().has(Behaviour::LastDeliveryAlone) {
        return None;
    }
    read.streams.iter().position(begins_with_last)
}

/// The fate of the first pending entry that the read would deliver from `key`. `None` if there is no such
/// entry, or the group has no dead-letter stream.
fn first_fate(view: View<'_>, key: &[u8], read: &ReadGroup, from: ReadFrom) -> Option<Fate> {
    let group = view.group(key, &read.group)?;
    group.dead_letter_key().filter(|_| !group.is_paused_or_throttled(view.now_ms()))?;
    let rules = view.rules();
    match from {
        ReadFrom::New => {
            let all = view.reader_view(key, &read.group)?.of(read).pending().take(scans_max(0));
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
        if view.group(key, &read.group).is_none() {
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
    let has_other_effect = |(key, from): &(Bytes, ReadFrom)| {
        let Some(group) = view.group(key, &read.group) else { return false };
        let Some(consumer) = group.consumer_number(&read.consumer) else { return true };
        let ReadFrom::History(after) = from else { return false };
        let cancelled = group.cancelled_runs_in_history(view.rules(), consumer, *after);
        !group.is_paused_or_throttled(view.now_ms())
            && history(group, consumer, *after).chain(cancelled).next().is_some()
    };
    Ok(ready_ms(view, read).is_some_and(|at_ms| at_ms <= view.now_ms())
        || read.streams.iter().any(has_other_effect))
}

/// The earliest time at which the read has work to do in any stream that it names with `>`.
pub(crate) fn ready_ms(view: View<'_>, read: &ReadGroup) -> Option<u64> {
    let new = read.streams.iter().filter(|(_, from)| *from == ReadFrom::New);
    new.filter_map(|(key, _)| view.reader_view(key, &read.group)?.of(read).next_ms()).min()
}
