//! XCFGSET with KEEP-MS, KEEP-BYTES or KEEP-LEN, and the trimming that the leader then proposes.

use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;

use crate::api::error::{Fault, Refusal};
use crate::api::policy::Retention;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::{Section, Span};
use crate::data::retention::{StepLimit, times_around};
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::trim::Trimming;

impl ApplyContext<'_> {
    pub(super) fn configure(
        &mut self,
        key: &Bytes,
        changes: Option<Retention>,
        duration_ms: Option<u64>,
        ids_max: Option<u64>,
    ) -> Outcome {
        let Some(changes) = changes else {
            return self.configure_producers(key, duration_ms, ids_max);
        };
        let now_ms = self.now_ms;
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::NoKey)?;
        let times = times_around(now_ms);
        let has_times =
            stream.meta.last_id == EntryId::MIN || times.contains(&stream.meta.last_id.ms);
        if changes.age_ms.is_some_and(|age_ms| age_ms > 0) && !has_times {
            return Err(Refusal::IdsAreNoTimes.into());
        }
        stream.meta.change().retention = stream.meta.retention.changed_by(changes);
        self.state.note_dirty_bytes(dirty::RECORD_BYTES);
        self.state.update_upkeep(key);
        match duration_ms.or(ids_max) {
            Some(_) => self.configure_producers(key, duration_ms, ids_max),
            None => Ok(Reply::Ok),
        }
    }

    /// Removes what the retention allows below `from`, except what a group
    /// protects. Does nothing if the retention in effect has changed since the leader chose `from`.
    pub(super) fn retain(&mut self, key: &Bytes, retention: Retention, from: EntryId) -> Outcome {
        let Self { blocks, now_ms, .. } = *self;
        let rules = self.state.rules;
        let trimming = self.trimming(key);
        let in_effect = self.state.listed(key).map(|it| self.state.at(now_ms).retention(it));
        let Some(stream) = self.state.stream_mut(key)? else { return Ok(Reply::Count(0)) };
        if in_effect != Some(retention) {
            return Ok(Reply::Count(0));
        }
        let before = stream.meta.length;
        if rules.has(Behaviour::AgeOfSingleEntries) {
            // The key may have another stream by now, so the leader's choice is only a bound.
            let cut = stream.retention_cut(blocks, retention, rules, now_ms)?;
            let cut = cut.unwrap_or(EntryId::MIN);
            stream.remove_blocks_below(blocks, from.min(cut), trimming)?;
            if let Some((aged, last)) =
                stream.aged_out(blocks, retention, rules, now_ms)?.zip(from.previous())
            {
                let ids = *aged.start()..=last.min(*aged.end());
                stream.remove_range(blocks, ids, StepLimit::under(rules), trimming)?;
            }
        } else {
            let cut = stream.protected_below(blocks, rules, from)?.unwrap_or(from);
            stream.remove_blocks_below(blocks, cut, trimming)?;
        }
        let removed = before - stream.meta.length;
        if removed > 0 {
            self.state.note_dirty_bytes(dirty::RECORD_BYTES);
            self.note_trimmed(key, removed);
        }
        Ok(Reply::Count(removed))
    }
}

impl Stream {
    fn remove_blocks_below(
        &mut self,
        blocks: &dyn Blocks,
        cut: EntryId,
        trimming: Trimming,
    ) -> Result<(), Fault> {
        while let Some(head) = self.head().filter(|head| head.first() < cut) {
            if head.last_ever() < cut && self.remove_page(&head, trimming) {
                continue;
            }
            let span = self.first_span(blocks, &head)?;
            if span.last_ever >= cut {
                break;
            }
            self.remove_block(blocks, &span, trimming)?;
        }
        Ok(())
    }

    /// Removes the entries in a range of ids, from as many blocks as one step may.
    fn remove_range(
        &mut self,
        blocks: &dyn Blocks,
        ids: RangeInclusive<EntryId>,
        mut step: StepLimit,
        trimming: Trimming,
    ) -> Result<(), Fault> {
        let leaves_gap = self.first_id() < *ids.start();
        let sections = self.walk_from(*ids.start()).skip_while(|it| it.last() < *ids.start());
        let sections = sections.take_while(|it| it.first() <= *ids.end() && step.admit(it));
        for section in sections.collect::<Vec<_>>() {
            let last_removed = self.remove_from_section(blocks, &section, &ids, trimming)?;
            // As after XDEL: the lag of groups can no longer be told from the counters.
            if let Some(last_removed) = last_removed.filter(|_| leaves_gap) {
                self.note_deleted(last_removed);
            }
        }
        Ok(())
    }

    /// Removes the entries in a range of ids from a section. Returns the last one removed.
    fn remove_from_section(
        &mut self,
        blocks: &dyn Blocks,
        section: &Section,
        ids: &RangeInclusive<EntryId>,
        trimming: Trimming,
    ) -> Result<Option<EntryId>, Fault> {
        let is_whole = ids.contains(&section.first()) && ids.contains(&section.last());
        if is_whole && self.remove_page(section, trimming) {
            return Ok(Some(section.last()));
        }
        match section {
            Section::Block(span) if is_whole => {
                self.remove_block(blocks, span, trimming)?;
                Ok(Some(span.last()))
            }
            Section::Block(span) => self.remove_part(blocks, span, ids, trimming),
            Section::Page(folded) => {
                let page = self.page(blocks, folded)?;
                let overlaps = |it: &Section| it.last() >= *ids.start() && it.first() <= *ids.end();
                let mut last_removed = None;
                for block in page.entries().map(Section::from).filter(overlaps) {
                    let removed = self.remove_from_section(blocks, &block, ids, trimming)?;
                    last_removed = last_removed.max(removed);
                }
                Ok(last_removed)
            }
        }
    }

    /// Removes the entries in a range of ids from a block. Returns the last one removed.
    fn remove_part(
        &mut self,
        blocks: &dyn Blocks,
        span: &Span,
        ids: &RangeInclusive<EntryId>,
        trimming: Trimming,
    ) -> Result<Option<EntryId>, Fault> {
        let mut positions = 0u128;
        let mut removed: Option<(EntryId, EntryId)> = None;
        let mut left = None;
        self.visit(blocks, span, false, |entry| {
            let is_removed = ids.contains(&entry.id);
            positions |= u128::from(is_removed) << entry.position;
            let edges = if is_removed { &mut removed } else { &mut left };
            *edges = Some((edges.map_or(entry.id, |(first, _)| first), entry.id));
            true
        })?;
        let Some((first_removed, last_removed)) = removed else { return Ok(None) };
        self.lose_unread(blocks, first_removed..=last_removed, trimming.losses)?;
        self.record_trimmed(last_removed, trimming);
        self.delete_positions(blocks, span, positions, left)?;
        if span.sealed.is_none() {
            // The bytes of removed entries leave the disk with their block, so it gets no newer ones.
            self.seal();
        }
        Ok(Some(last_removed))
    }
}
