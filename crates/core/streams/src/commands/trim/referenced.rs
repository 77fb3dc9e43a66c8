//! Trims with DELREF or ACKED. Such a trim goes block by block, and continues past blocks in which
//! some entries stay. It reads a block only if the index and the groups don't tell enough about it.

use base::EntryId;

use crate::api::command::{References, Trim};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::limits::{SPARSE_TRIM_APPENDS, SPARSE_TRIM_BLOCKED_MIN};
use crate::api::rules::{Behaviour, Rules};
use crate::commands::context::ApplyContext;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::{Section, Span};
use crate::data::groups::group::Group;
use crate::data::groups::group_index::Criterion;
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;

use super::{Head, Trimming};

impl ApplyContext<'_> {
    /// Refuses an exact trim that would read too much: its reply can't say that it has ended early.
    /// The trim follows the append of `added` entries.
    pub(in crate::commands) fn check_trim(
        &self,
        key: &[u8],
        trim: &Trim,
        added: u64,
    ) -> Result<(), Stop> {
        if !trim.is_checked(self.state.rules) {
            return Ok(());
        }
        let Some(stream) = self.state.stream(key)? else { return Ok(()) };
        let rule = ReferenceRule::new(stream, trim, self.state.rules, stream.meta.length + added);
        let budget = BlockBudget::of_bytes(self.state.budgets.read_bytes);
        if rule.fits(stream, self.blocks, budget)? {
            Ok(())
        } else {
            Err(Refusal::TrimReadsTooMuch.into())
        }
    }
}

impl Trim {
    /// Whether the read limit is checked before the trim begins, so that it never ends the trim early. A trim
    /// with `~` is not checked: it may end early in Redis, too.
    fn is_checked(&self, rules: Rules) -> bool {
        self.references != References::Keep && !self.approximate && rules.has(Behaviour::WholeTrims)
    }
}

/// Decides which blocks a trim with DELREF or ACKED removes.
struct ReferenceRule<'a> {
    trim: &'a Trim,
    /// The entries of the stream when the trim begins.
    length: u64,
    /// The first id that a group may refer to.
    referenced_from: EntryId,
    /// The last id that every group has read.
    read: EntryId,
    rules: Rules,
}

/// What a trim with DELREF or ACKED does with a block.
enum Plan {
    /// The trim ends here.
    Stop,
    /// All entries of the block are pending or blocked, and stay.
    Skip,
    /// Remove the block, and the references to these ids.
    Remove(Vec<EntryId>),
    ByEntry,
}

impl<'a> ReferenceRule<'a> {
    fn new(stream: &Stream, trim: &'a Trim, rules: Rules, length: u64) -> Self {
        let (referenced_from, read) = stream.referenced_from();
        Self { trim, length, referenced_from, read, rules }
    }

    /// The section from `start` on that the trim handles next if `removed` entries were removed.
    fn next_section(
        &self,
        stream: &Stream,
        blocks: &dyn Blocks,
        start: EntryId,
        removed: u64,
    ) -> Result<Option<Section>, Fault> {
        let mut from = Some(start);
        while let Some(start) = from {
            let section = stream.section_reaching(blocks, start)?;
            let Some(section) =
                section.filter(|it| !self.trim.keeps(it.first(), self.length - removed))
            else {
                break;
            };
            if !self.keeps_whole(stream, &section) {
                return Ok(Some(section));
            }
            from = section.last_ever().next();
        }
        Ok(None)
    }

    /// Whether a count shows that ACKED keeps all entries of a section, because one group has
    /// finished none of them. If that holds for a page, it holds for each of its blocks, so it doesn't matter
    /// which pages a replica has folded.
    fn keeps_whole(&self, stream: &Stream, section: &Section) -> bool {
        let ids = section.first()..=section.last();
        let live = section.live();
        let has_all = |group: &Group| {
            group.pending.count_within(&ids) as u64 == live
                || group.order.as_ref().is_some_and(|it| it.keys.count_within(&ids) as u64 == live)
        };
        let all_exist = match section {
            Section::Block(span) => self.pending_entries_exist(stream, span),
            Section::Page(_) => !stream.meta.rewound && *ids.start() > stream.meta.max_deleted_id,
        };
        self.trim.references == References::Acked
            && self.rules.has(Behaviour::TrimSkipsUnfinished)
            && all_exist
            && stream.unfinished_up_to(*ids.start()).any(has_all)
    }

    fn decide(&self, section: &Section, removed: u64) -> Head {
        self.trim.decide(section, self.length - removed, removed)
    }

    /// Whether it is known without reading a section that no group refers to its entries.
    fn is_unreferenced(&self, stream: &Stream, section: &Section) -> bool {
        if section.last() < self.referenced_from {
            return true;
        }
        let refers = |group: &Group| group.has_unfinished_between(section.first(), section.last());
        self.rules.has(Behaviour::WholeTrims)
            && section.last() <= self.read
            && !stream.unfinished_up_to(section.last()).any(refers)
    }

    /// Whether the index alone proves that every pending id in this block still has its entry. A trim leaves
    /// gaps in a block, but never at a pending id.
    fn pending_entries_exist(&self, stream: &Stream, span: &Span) -> bool {
        let is_only_trimmed =
            self.rules.has(Behaviour::WholeTrims) && span.first() > stream.meta.max_deleted_id;
        !stream.meta.rewound && (span.deletions.is_none() || is_only_trimmed)
    }

    /// Whether the section is a folded page that the trim removes whole, without having to remove any group's
    /// reference to its entries.
    fn removes_page(&self, stream: &Stream, section: &Section, removed: u64) -> bool {
        // After XSETID the trim may pass over a block, because an earlier one had greater ids.
        if stream.meta.rewound || matches!(section, Section::Block(_)) {
            return false;
        }
        self.decide(section, removed) == Head::Remove
            && if self.trim.references == References::Acked {
                self.is_unreferenced(stream, section)
            } else {
                stream.pending_between(section.first(), section.last()).is_empty()
            }
    }

    /// The plan for a block if `removed` entries were removed.
    fn plan(&self, stream: &Stream, span: &Span, removed: u64) -> Plan {
        if self.keeps_whole(stream, &Section::Block(*span)) {
            return Plan::Skip;
        }
        let whole = match self.decide(&Section::Block(*span), removed) {
            Head::Keep => return Plan::Stop,
            Head::Remove => true,
            Head::RemovePart => false,
        };
        let pending = || stream.pending_between(span.first(), span.last());
        if self.trim.references == References::Acked {
            return if span.first() > self.read {
                Plan::Stop
            } else if whole && self.is_unreferenced(stream, &Section::Block(*span)) {
                Plan::Remove(Vec::new())
            } else if self.rules.has(Behaviour::WholeTrims)
                && self.pending_entries_exist(stream, span)
                && pending().len() == usize::from(span.live)
            {
                Plan::Skip
            } else {
                Plan::ByEntry
            };
        }
        let pending = pending();
        let all_exist = pending.is_empty() || self.pending_entries_exist(stream, span);
        if whole && all_exist { Plan::Remove(pending) } else { Plan::ByEntry }
    }

    /// Whether the blocks that the trim may read fit into a budget. Reads none of them.
    fn fits(
        &self,
        stream: &Stream,
        blocks: &dyn Blocks,
        mut budget: BlockBudget,
    ) -> Result<bool, Fault> {
        let mut removed = 0;
        let mut from = Some(EntryId::MIN);
        while let Some(start) = from {
            let Some(section) = self.next_section(stream, blocks, start, removed)? else { break };
            if self.removes_page(stream, &section, removed) {
                removed += section.live();
                from = section.last_ever().next();
                continue;
            }
            let span = stream.first_span(blocks, &section)?;
            from = span.last_ever.next();
            removed += match self.plan(stream, &span, removed) {
                Plan::Stop => break,
                Plan::Skip => 0,
                Plan::Remove(_) => u64::from(span.live),
                Plan::ByEntry if budget.admit(&span) => self.removable_min(stream, &span),
                Plan::ByEntry => return Ok(false),
            };
        }
        Ok(true)
    }

    /// A lower bound on the number of a block's entries that are not kept for being pending or blocked. Only
    /// ACKED keeps such entries.
    fn removable_min(&self, stream: &Stream, span: &Span) -> u64 {
        if self.trim.references != References::Acked {
            return u64::from(span.live);
        }
        let ids = span.first()..=span.last();
        let blocked =
            stream.unfinished_up_to(span.last()).map(|group| group.blocked_within(&ids).len());
        let kept = stream.pending_between(span.first(), span.last()).len() + blocked.sum::<usize>();
        u64::from(span.live).saturating_sub(kept as u64)
    }
}

impl Stream {
    /// Whether the latest append leaves its trim to a later append. A trim with ACKED searches for finished
    /// entries among all blocked ones, which costs far more than an append. `~` allows the delay.
    pub(in crate::commands) fn postpones(&self, trim: &Trim, rules: Rules) -> bool {
        let has_many_blocked =
            |(_, group): (_, &Group)| group.blocked_count() >= SPARSE_TRIM_BLOCKED_MIN;
        trim.approximate
            && trim.references == References::Acked
            && rules.has(Behaviour::SparseAckedTrims)
            && !self.meta.entries_added.is_multiple_of(SPARSE_TRIM_APPENDS)
            // With a lower LIMIT, the remaining trims would not keep up.
            && trim.limit.is_none_or(|limit| limit == 0 || limit >= 2 * SPARSE_TRIM_APPENDS)
            && self.groups_up_to(Criterion::Blocking, EntryId::MAX).any(has_many_blocked)
    }

    /// Trims the stream with DELREF or ACKED, block by block. Returns the number of entries removed.
    pub(super) fn trim_by_entry(
        &mut self,
        blocks: &dyn Blocks,
        trim: &Trim,
        trimming: Trimming,
    ) -> Result<u64, Fault> {
        let rule = ReferenceRule::new(self, trim, trimming.rules, self.meta.length);
        let mut budget = BlockBudget::default();
        let mut from = Some(EntryId::MIN);
        while let Some(start) = from {
            let removed = rule.length - self.meta.length;
            let Some(section) = rule.next_section(self, blocks, start, removed)? else { break };
            if rule.removes_page(self, &section, removed) && self.remove_page(&section, trimming) {
                from = section.last_ever().next();
                continue;
            }
            let span = self.first_span(blocks, &section)?;
            from = span.last_ever.next();
            match rule.plan(self, &span, removed) {
                Plan::Stop => break,
                Plan::Skip => {}
                Plan::Remove(pending) => {
                    self.remove_block(blocks, &span, trimming)?;
                    self.drop_references(&pending, trimming.losses);
                }
                Plan::ByEntry if trim.is_checked(trimming.rules) || budget.admit(&span) => {
                    self.trim_block(blocks, trim, &span, trimming)?;
                }
                Plan::ByEntry => break,
            }
        }
        Ok(rule.length - self.meta.length)
    }

    /// The first block that ever contained an id at or after `start`, or a folded page that begins with that
    /// block.
    fn section_reaching(
        &self,
        blocks: &dyn Blocks,
        start: EntryId,
    ) -> Result<Option<Section>, Fault> {
        let mut walk = self.walk_from(start);
        loop {
            match walk.find(|section| section.last_ever() >= start) {
                Some(Section::Page(page)) if page.base < start => walk.open(blocks, &page)?,
                found => return Ok(found),
            }
        }
    }

    /// Removes the entries of one block that the trim doesn't keep.
    fn trim_block(
        &mut self,
        blocks: &dyn Blocks,
        trim: &Trim,
        span: &Span,
        trimming: Trimming,
    ) -> Result<(), Fault> {
        let mut length = self.meta.length;
        let mut cut = 0u128;
        let mut removed = Vec::new();
        let mut left = None;
        self.visit(blocks, span, false, |entry| {
            let referenced = trim.references == References::Acked && self.is_referenced(entry.id);
            if referenced || trim.keeps(entry.id, length) {
                let first = left.map_or(entry.id, |(first, _)| first);
                left = Some((first, entry.id));
            } else {
                cut |= 1 << entry.position;
                removed.push(entry.id);
                length -= 1;
            }
            true
        })?;
        if let (Some(first), Some(last)) = (removed.first(), removed.last()) {
            // ACKED keeps the blocked entries between these two, and removes none that is unread.
            if trim.references != References::Acked {
                self.lose_unread(blocks, *first..=*last, trimming.losses)?;
            }
            self.record_trimmed(*last, trimming);
            self.delete_positions(blocks, span, cut, left)?;
        }
        if trim.references == References::Delete {
            self.drop_references(&removed, trimming.losses);
        }
        Ok(())
    }
}
