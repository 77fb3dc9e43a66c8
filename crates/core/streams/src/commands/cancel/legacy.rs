//! Cancelling under the rules before V19, which search a bounded part of one dead-letter stream for a job's letters.

use base::EntryId;
use bytes::Bytes;

use crate::api::delivery::cut_reason;
use crate::api::error::{Refusal, Stop};
use crate::api::jobs::{End, JobState};
use crate::api::limits::{SEARCHED_LETTERS_BYTES_MAX, SEARCHED_LETTERS_MAX};
use crate::api::rules::Behaviour;
use crate::commands::context::ApplyContext;
use crate::commands::letter_metadata::DeadLetterMetadata;
use crate::data::groups::cancelling::Remembered;
use crate::data::groups::ending::{Effects, Ending};
use crate::data::groups::group::Group;
use crate::data::reading::budget::BlockBudget;
use crate::data::reading::range::RangeRead;
use crate::shard::dirty;

impl ApplyContext<'_> {
    /// Returns the state in which the job was.
    pub(super) fn cancel_by_search(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        id: EntryId,
        reason: &Bytes,
    ) -> Result<JobState, Stop> {
        let Self { blocks, now_ms, .. } = *self;
        let rules = self.state.rules;
        let no_group = || Refusal::no_group(key, name);
        let stream = self.state.stream(key)?.ok_or_else(no_group)?;
        let group = stream.groups.get(name).ok_or_else(no_group)?;
        let mut found = stream.job_state(blocks, group, rules, now_ms, id)?;
        let ends_dead_jobs = rules.has(Behaviour::CancelledMeansEnded);
        let search = LetterSearch::of(group, id, &found, now_ms).filter(|_| ends_dead_jobs);
        let mut remembered = None;
        if found.is_open() {
            let is_ahead = id > group.meta.last_id && stream.contains(blocks, id)?;
            let group = self.group_of_key(key, name)?;
            remembered = Some(group.to_remember(rules, now_ms, id, is_ahead));
            group.check_cancels(remembered)?;
        }
        if let Some(search) = search
            && let Some(reason) = self.delete_dead_letters(&search, key, name, id)?
            && found == JobState::Unknown
        {
            found = JobState::Ended { end: End::Dead { reason }, ended_ms: None };
        }
        if ends_dead_jobs && matches!(found, JobState::Ended { end: End::Dead { .. }, .. }) {
            remembered = Some(Remembered::default());
        }
        if let Some(remembered) = remembered {
            let mut effects = Effects::default();
            let ending = Ending::Cancelled { reason: cut_reason(reason), remembered };
            self.group_of_key(key, name)?.end_job(rules, now_ms, id, ending, &mut effects);
            self.carry_out(key, name, effects)?;
            self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES);
            self.state.update_upkeep(key);
        }
        Ok(found)
    }

    /// Deletes the dead letters that the group `name` of `key` has made of the job `id`. Returns the last one's reason, or
    /// `None` if the search finds none.
    fn delete_dead_letters(
        &mut self,
        search: &LetterSearch,
        key: &Bytes,
        name: &Bytes,
        id: EntryId,
    ) -> Result<Option<Bytes>, Stop> {
        self.expire_key(&search.key);
        self.state.load_key(self.blocks, &search.key)?;
        let Some(dead) = self.state.find_stream(&search.key) else { return Ok(None) };
        let is_of_job =
            |it: &DeadLetterMetadata| it.id == id && it.group == name && it.stream == key;
        let mut budget = BlockBudget::of_bytes(SEARCHED_LETTERS_BYTES_MAX);
        let mut walk = dead.walk_from(search.start);
        let mut examined_count = 0;
        let mut letters = Vec::new();
        let mut reason = None;
        while letters.len() < search.letters_max
            && examined_count < SEARCHED_LETTERS_MAX
            && let Some(span) = walk.next_span_within(self.blocks, search.start, search.end)?
            && budget.admit(&span)
        {
            dead.visit(self.blocks, &span, false, |entry| {
                examined_count += 1;
                if let Some(letter) = DeadLetterMetadata::of(&entry.texts()).filter(is_of_job) {
                    letters.push(entry.id);
                    reason = Some(cut_reason(&letter.reason));
                }
                letters.len() < search.letters_max
            })?;
        }
        drop(walk);
        self.state.running.handled_items += examined_count;
        if !letters.is_empty() {
            self.delete_entries(&search.key, &letters)?;
        }
        Ok(reason)
    }
}

/// The part of a dead-letter stream in which the dead letters of a job would be.
pub(crate) struct LetterSearch {
    pub(crate) key: Bytes,
    start: EntryId,
    end: EntryId,
    /// Only a job that a seek has reopened can have several.
    letters_max: usize,
}

impl LetterSearch {
    /// `None` if a job in this state has no dead letter.
    pub(crate) fn of(group: &Group, id: EntryId, state: &JobState, now_ms: u64) -> Option<Self> {
        let (key, end) = group.meta.last_dead_letter.as_deref()?;
        let was_reopened = group.meta.reopened.as_ref().is_some_and(|it| it.covers(id));
        // Without an outcome, all that is known is that a letter is younger than its job.
        let appended_ms = if id.ms <= now_ms { id.ms } else { 0 };
        let start_ms = match state {
            JobState::Ended { end: End::Done(_) | End::Cancelled { .. }, .. } => return None,
            _ if was_reopened => appended_ms,
            JobState::Ended { end: End::Dead { .. }, ended_ms } => ended_ms.unwrap_or(0),
            JobState::Unknown if id <= group.meta.last_id => appended_ms,
            _ => return None,
        };
        (start_ms <= end.ms).then(|| Self {
            key: key.clone(),
            start: EntryId::new(start_ms, 0),
            end: *end,
            letters_max: if was_reopened { usize::MAX } else { 1 },
        })
    }

    pub(crate) fn range(&self) -> RangeRead {
        RangeRead::range(self.start, self.end, false, SEARCHED_LETTERS_MAX)
    }
}
