//! What the retention of a stream removes: whole blocks from its head for its length and its size,
//! and single entries for their age.

use std::ops::RangeInclusive;

use base::EntryId;

use crate::api::error::Fault;
use crate::api::id::PageNumber;
use crate::api::policy::Retention;
use crate::api::rules::{Behaviour, Rules};

use super::blocks::block::Blocks;
use super::blocks::section::Section;
use super::groups::group_index::Criterion;
use super::stream::Stream;

/// The most blocks that one step removes: less than a millisecond of work.
pub(crate) const BLOCKS_MAX: usize = 1000;

/// The most index pages whose blocks one step removes under rules V11. Counting pages makes a step end at a
/// page boundary, so it need not fetch the page.
const PAGES_MAX: usize = 4;

/// The most index pages that a forecast looks at. They have some tens of millions of entries.
const FORECAST_PAGES_MAX: usize = 1000;

/// Limits how much one step of retention removes. The result doesn't depend on which index pages are
/// folded, which differs between replicas.
pub(crate) struct StepLimit {
    counts_pages: bool,
    /// How many more blocks, or with `counts_pages` pages, the step may remove.
    left: usize,
    /// The page that was counted last.
    page: Option<PageNumber>,
}

impl StepLimit {
    pub(crate) fn under(rules: Rules) -> Self {
        let counts_pages = rules.has(Behaviour::PagedIndex);
        Self { counts_pages, left: if counts_pages { PAGES_MAX } else { BLOCKS_MAX }, page: None }
    }

    pub(crate) fn of_forecast() -> Self {
        Self { counts_pages: true, left: FORECAST_PAGES_MAX, page: None }
    }

    pub(crate) fn is_reached(&self) -> bool {
        self.left == 0
    }

    /// Whether this step may still remove the next section; if so, counts the section against the limit.
    pub(crate) fn admit(&mut self, section: &Section) -> bool {
        let page = section.page_number().filter(|_| self.counts_pages);
        if page.is_some() && page == self.page {
            return true;
        }
        let Some(left) = self.left.checked_sub(1) else { return false };
        self.left = left;
        self.page = page;
        true
    }
}

/// How far an id may lie behind the clock, or (`AHEAD_MS_MAX`) ahead of it, to count as a time in milliseconds.
/// Counters and times in seconds fall below this range, and times in microseconds above it.
const AGE_MS_MAX: u64 = 20 * 365 * 86_400_000;
const AHEAD_MS_MAX: u64 = 86_400_000;

/// The range in which the `ms` part of an id counts as a time in milliseconds: from 20 years before
/// `now_ms` to one day after it.
pub(crate) fn times_around(now_ms: u64) -> RangeInclusive<u64> {
    now_ms.saturating_sub(AGE_MS_MAX)..=now_ms.saturating_add(AHEAD_MS_MAX)
}

/// How long the oldest entry stays beyond KEEP-MS before it is removed, together with all other entries
/// that are too old. Without this delay, a busy stream would cost a log entry for each of its entries.
pub(crate) const AGE_SLACK_MS: u64 = 500;

/// The shard clock from which the leader removes an entry whose id has the time `id_ms`.
pub(crate) fn overdue_ms(id_ms: u64, age_ms: u64) -> u64 {
    id_ms.saturating_add(age_ms).saturating_add(AGE_SLACK_MS + 1)
}

impl Retention {
    /// This retention without its age limit, KEEP-MS.
    pub(crate) fn ageless(self) -> Self {
        Self { age_ms: None, ..self }
    }

    /// The ids below `protected` that are plausible times, and older than KEEP-MS at `now_ms`.
    pub(crate) fn aged_ids(
        self,
        now_ms: u64,
        protected: EntryId,
    ) -> Option<RangeInclusive<EntryId>> {
        let young = EntryId::new(now_ms.checked_sub(self.age_ms?)?, 0);
        let first = EntryId::new(*times_around(now_ms).start(), 0);
        Some(first..=young.min(protected).previous()?).filter(|ids| !ids.is_empty())
    }

    /// Whether KEEP-LEN or KEEP-BYTES allows removing a block if `length` entries and `bytes` bytes then
    /// remain in the stream.
    pub(crate) fn allows_leaving(self, length: u64, bytes: u64) -> bool {
        self.entries.is_some_and(|entries| length >= entries)
            || self.bytes.is_some_and(|limit| bytes >= limit)
    }
}

impl Stream {
    /// The id below which retention removes whole blocks at `now_ms`; `None` if it removes none. A
    /// block goes once any limit allows it, but never the part that a group protects. Under
    /// rules V10, [`Stream::aged_out`] takes the place of the age here.
    pub(crate) fn retention_cut(
        &self,
        blocks: &dyn Blocks,
        limits: Retention,
        rules: Rules,
        now_ms: u64,
    ) -> Result<Option<EntryId>, Fault> {
        let limits =
            if rules.has(Behaviour::AgeOfSingleEntries) { limits.ageless() } else { limits };
        let cut_below =
            |end| self.cut_below(blocks, limits, now_ms, end, &mut StepLimit::under(rules));
        let Some(cut) = cut_below(EntryId::MAX)? else { return Ok(None) };
        self.protected_below(blocks, rules, cut)?.map_or(Ok(Some(cut)), cut_below)
    }

    /// The id below which one step of retention would remove whole blocks, if groups protected the entries from
    /// `protected` on.
    pub(crate) fn cut_below(
        &self,
        blocks: &dyn Blocks,
        limits: Retention,
        now_ms: u64,
        protected: EntryId,
        step: &mut StepLimit,
    ) -> Result<Option<EntryId>, Fault> {
        let allows = |length, bytes| limits.allows_leaving(length, bytes);
        let mut length = self.meta.length;
        let mut bytes = self.blocks_bytes();
        let mut cut = None;
        let mut walk = self.walk_from(EntryId::MIN);
        while let Some(section) = walk.next().filter(|section| step.admit(section)) {
            let length_behind = length - section.live();
            let bytes_behind = bytes.saturating_sub(section.bytes());
            let last_ever = section.last_ever();
            let is_old =
                limits.age_ms.is_some_and(|age_ms| last_ever.ms.saturating_add(age_ms) < now_ms);
            let may_go = (is_old || allows(length_behind, bytes_behind)) && last_ever < protected;
            // After XSETID, the greatest id of a page need not be that of its last block.
            if let Section::Page(page) = section
                && (!may_go || self.meta.rewound)
            {
                if section.first() >= protected || !allows(length - 1, bytes.saturating_sub(1)) {
                    break;
                }
                walk.open(blocks, &page)?;
                continue;
            }
            if !may_go {
                break;
            }
            length = length_behind;
            bytes = bytes_behind;
            cut = last_ever.next();
        }
        Ok(cut)
    }

    /// The range of ids that KEEP-MS removes at `now_ms`: those that are plausible times, are older than
    /// KEEP-MS, and that no group protects.
    pub(crate) fn aged_out(
        &self,
        blocks: &dyn Blocks,
        limits: Retention,
        rules: Rules,
        now_ms: u64,
    ) -> Result<Option<RangeInclusive<EntryId>>, Fault> {
        let Some(young_ms) = limits.age_ms.and_then(|age_ms| now_ms.checked_sub(age_ms)) else {
            return Ok(None);
        };
        let young = EntryId::new(young_ms, 0);
        Ok(limits.aged_ids(now_ms, self.protected_below(blocks, rules, young)?.unwrap_or(young)))
    }

    /// Whether a group protects the entry `id` or an earlier one.
    pub(crate) fn is_protected_up_to(
        &self,
        blocks: &dyn Blocks,
        rules: Rules,
        id: EntryId,
    ) -> Result<bool, Fault> {
        Ok(self.protected_below(blocks, rules, id.next().unwrap_or(EntryId::MAX))?.is_some())
    }

    /// Whether the leader has to look after the stream as time passes.
    pub(crate) fn needs_upkeep(&self) -> bool {
        self.meta.retention.is_set()
            || self.least(Criterion::Upkeep).is_some()
            || self.outcomes_due_ms().is_some()
            || self.links_need_upkeep()
    }
}
