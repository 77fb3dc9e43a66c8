//! What the retention of a stream removes: whole blocks from its head for its length and its size,
//! and single entries for their age.

use std::ops::RangeInclusive;

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::rules::Rules;

use super::group::Group;
use super::stream::Stream;

/// The most blocks that one step removes: less than a millisecond of work.
pub(crate) const BLOCKS_MAX: usize = 1000;

/// How far an id may be from the clock if it is a time. Counters and times in seconds lie before
/// this range, times in microseconds behind it.
const AGE_MS_MAX: u64 = 20 * 365 * 86_400_000;
const AHEAD_MS_MAX: u64 = 86_400_000;

/// The first parts of the ids that are times in milliseconds.
pub(crate) fn times_around(now_ms: u64) -> RangeInclusive<u64> {
    now_ms.saturating_sub(AGE_MS_MAX)..=now_ms.saturating_add(AHEAD_MS_MAX)
}

impl Stream {
    /// The id below which retention removes whole blocks at `now_ms`; `None` if it removes none. A
    /// block goes once any limit allows it, but never the part that a group protects. Under the
    /// strict rules, [`Stream::aged_out`] takes the place of the age here.
    pub(crate) fn retention_cut(&self, rules: Rules, now_ms: u64) -> Option<EntryId> {
        let limits = self.retention;
        let age_ms = limits.age_ms.filter(|_| !rules.are_strict());
        let protected = self.protected_from();
        let mut length = self.length;
        let mut bytes = self.blocks_bytes();
        let mut cut = None;
        for span in self.spans_from(EntryId::MIN).take(BLOCKS_MAX) {
            length -= u64::from(span.live);
            bytes = bytes.saturating_sub(span.bytes);
            let is_old = |age_ms: u64| span.last_ever.ms.saturating_add(age_ms) < now_ms;
            let may_go = age_ms.is_some_and(is_old)
                || limits.entries.is_some_and(|entries| length >= entries)
                || limits.bytes.is_some_and(|limit| bytes >= limit);
            if !may_go || span.last_ever >= protected {
                break;
            }
            cut = span.last_ever.next();
        }
        cut
    }

    /// The ids that are times, are older than KEEP-MS at `now_ms`, and that no group protects.
    pub(crate) fn aged_out(&self, now_ms: u64) -> Option<RangeInclusive<EntryId>> {
        let young = EntryId::new(now_ms.checked_sub(self.retention.age_ms?)?, 0);
        let first = EntryId::new(*times_around(now_ms).start(), 0);
        let last = young.min(self.protected_from()).previous()?;
        (first <= last).then_some(first..=last)
    }

    /// The first id that a group with PROTECT has yet to read or to acknowledge.
    pub(crate) fn protected_from(&self) -> EntryId {
        if is_planted(Bug::ProtectIgnored) {
            return EntryId::MAX;
        }
        let needed_from = |group: &Group| {
            let pending = group.pending.first().map_or(EntryId::MAX, |(id, _)| *id);
            pending.min(group.last_id.next().unwrap_or(EntryId::MAX))
        };
        let protects = |group: &&Group| group.policy.as_ref().is_some_and(|it| it.protect);
        self.groups.values().filter(protects).map(needed_from).min().unwrap_or(EntryId::MAX)
    }

    /// Whether the leader has to look after the stream as time passes.
    pub(crate) fn needs_upkeep(&self) -> bool {
        let needs = |group: &Group| group.policy.is_some() || !group.leaving.is_empty();
        self.retention.is_set() || self.groups.values().any(needs)
    }
}
