//! XTRIM, and the trimming of XADD. Removing a whole block or a whole folded page doesn't read it.

mod referenced;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{Keep, References, Trim};
use crate::api::error::Fault;
use crate::api::limits::TRIM_BLOCKS_MAX_DEFAULT;
use crate::api::reply::Reply;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::{Section, Span};
use crate::data::groups::group_index::Criterion;
use crate::data::groups::losses::Losses;
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

/// What a trim or retention must record about the entries that it removes.
#[derive(Clone, Copy)]
pub(super) struct Trimming {
    pub(super) losses: Losses,
    rules: Rules,
}

impl ApplyContext<'_> {
    pub(super) fn trimming(&self, key: &[u8]) -> Trimming {
        Trimming { losses: self.losses(key), rules: self.state.rules }
    }

    pub(super) fn trim(&mut self, key: &Bytes, trim: &Trim) -> Outcome {
        let trim = self.in_effect(key, trim);
        self.check_trim(key, &trim, 0)?;
        let trimming = self.trimming(key);
        let Some(stream) = self.state.stream_mut(key)? else { return Ok(Reply::Count(0)) };
        let trimmed = stream.trim(self.blocks, &trim, trimming)?;
        if trimmed > 0 {
            self.note_trimmed(key, trimmed);
            self.state.note_dirty_bytes(dirty::RECORD_BYTES);
        }
        Ok(Reply::Count(trimmed))
    }

    /// The effective trim for the stream `key`: its LIMIT is explicit, and its MINID is lowered where blocked
    /// entries must be kept.
    pub(super) fn in_effect(&self, key: &[u8], trim: &Trim) -> Trim {
        let mut trim = trim.with_limit(&self.state.settings);
        if let Some(stream) =
            self.state.loaded(key).filter(|_| self.state.rules.has(Behaviour::TrimKeepsBlocked))
        {
            trim.keep = stream.keeping_blocked(trim.keep);
        }
        trim
    }
}

/// What a trim does with the first section.
#[derive(PartialEq, Eq)]
enum Head {
    Keep,
    Remove,
    RemovePart,
}

impl Trim {
    /// The trim with an explicit LIMIT: by default 100 blocks' worth of entries.
    pub(crate) fn with_limit(&self, settings: &ShardSettings) -> Self {
        let default = TRIM_BLOCKS_MAX_DEFAULT * settings.block_entries() as u64;
        Self { limit: self.limit.or(Some(default)), ..*self }
    }

    pub(crate) fn limit(&self) -> u64 {
        match self.limit {
            Some(limit) if self.approximate && limit > 0 => limit,
            _ => u64::MAX,
        }
    }

    /// Whether an entry stays if it is the first of the remaining `length` entries.
    pub(crate) fn keeps(&self, id: EntryId, length: u64) -> bool {
        match self.keep {
            Keep::Newest(newest) => length <= newest,
            Keep::From(from) => id >= from,
        }
    }

    /// Decides how to trim the first section, if `length` entries remain and `removed` were removed. Removes a
    /// whole page only if deciding block by block would remove all its blocks.
    fn decide(&self, head: &Section, length: u64, removed: u64) -> Head {
        let live = head.live();
        let (done, whole) = match self.keep {
            Keep::Newest(newest) => (length <= newest, length - live >= newest),
            Keep::From(id) => (head.first() >= id, head.last_ever() < id),
        };
        if done || removed + live > self.limit() {
            return Head::Keep;
        }
        match (whole, self.approximate) {
            (true, _) => Head::Remove,
            (false, true) => Head::Keep,
            (false, false) => Head::RemovePart,
        }
    }
}

impl Stream {
    /// Lowers MINID to the first blocked entry of each group that has read all entries below it. In
    /// Redis such a trim removes only delivered entries, and programs rely on that.
    pub(crate) fn keeping_blocked(&self, keep: Keep) -> Keep {
        let Keep::From(from) = keep else { return keep };
        let Some(last_removed) = from.previous() else { return keep };
        let blocking = self.groups_up_to(Criterion::Blocking, last_removed).map(|(_, group)| group);
        let has_passed = blocking.filter(|group| group.meta.last_id >= last_removed);
        let blocked = has_passed.filter_map(|group| group.first_blocked_below(from));
        Keep::From(blocked.min().unwrap_or(from))
    }

    /// Whether the trim of an append will certainly remove nothing. With `~` that holds for most appends,
    /// because only whole blocks are removed.
    pub(crate) fn is_untouched_after_append(&self, trim: &Trim) -> bool {
        let Some(head @ Section::Block(_)) = self.head() else { return false };
        trim.references == References::Keep
            && trim.decide(&head, self.meta.length + 1, 0) == Head::Keep
    }

    /// Trims the stream. Returns the number of entries removed.
    pub(super) fn trim(
        &mut self,
        blocks: &dyn Blocks,
        trim: &Trim,
        trimming: Trimming,
    ) -> Result<u64, Fault> {
        if trim.references != References::Keep {
            return self.trim_by_entry(blocks, trim, trimming);
        }
        let before = self.meta.length;
        while let Some(head) =
            self.head().filter(|head| !trim.keeps(head.first(), self.meta.length))
        {
            let removed = before - self.meta.length;
            let is_whole = trim.decide(&head, self.meta.length, removed) == Head::Remove;
            if is_whole && self.remove_page(&head, trimming) {
                continue;
            }
            let span = self.first_span(blocks, &head)?;
            match trim.decide(&Section::Block(span), self.meta.length, removed) {
                Head::Keep => break,
                Head::Remove => self.remove_block(blocks, &span, trimming)?,
                Head::RemovePart => {
                    self.trim_first_block(blocks, trim, &span, trimming)?;
                    break;
                }
            }
        }
        Ok(before - self.meta.length)
    }

    /// Removes a section without reading it, if it is a folded index page whose summary suffices to
    /// count the entries that each group loses. Returns whether the section was removed.
    pub(super) fn remove_page(&mut self, section: &Section, trimming: Trimming) -> bool {
        let Section::Page(page) = section else { return false };
        let is_counted = self.lose_page(page, trimming.losses);
        if is_counted {
            self.record_trimmed(section.last(), trimming);
            self.drop_page(page);
        }
        is_counted
    }

    pub(super) fn remove_block(
        &mut self,
        blocks: &dyn Blocks,
        span: &Span,
        trimming: Trimming,
    ) -> Result<(), Fault> {
        self.lose_unread(blocks, span.first()..=span.last(), trimming.losses)?;
        self.record_trimmed(span.last(), trimming);
        self.drop_span(blocks, span)
    }

    pub(super) fn record_trimmed(&mut self, id: EntryId, trimming: Trimming) {
        if trimming.rules.has(Behaviour::RecordedTrims) {
            self.meta.change().max_trimmed_id = self.meta.max_trimmed_id.max(Some(id));
        }
    }

    fn trim_first_block(
        &mut self,
        blocks: &dyn Blocks,
        trim: &Trim,
        head: &Span,
        trimming: Trimming,
    ) -> Result<(), Fault> {
        let first = head.first();
        let last = head.last();
        let mut length = self.meta.length;
        let mut cut = 0u128;
        let mut first_left = None;
        let mut last_removed = None;
        self.visit(blocks, head, false, |entry| {
            if trim.keeps(entry.id, length) {
                first_left = Some(entry.id);
                return false;
            }
            cut |= 1 << entry.position;
            last_removed = Some(entry.id);
            length -= 1;
            true
        })?;
        if let Some(last_removed) = last_removed {
            self.record_trimmed(last_removed, trimming);
            let last_cut = first_left.and_then(EntryId::previous).unwrap_or(last);
            self.lose_unread(blocks, first..=last_cut, trimming.losses)?;
            self.delete_positions(blocks, head, cut, first_left.map(|first| (first, last)))?;
        }
        Ok(())
    }
}
