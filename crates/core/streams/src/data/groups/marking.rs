//! Keeps the [`Marks`](super::marks::Marks) of a group in step with its jobs. Only an open job has a mark, unless its
//! saved value is stale.

use std::ops::RangeInclusive;

use base::EntryId;

use super::group::Group;
use super::marks::{LastSave, Mark, Value};
use crate::api::rules::{Behaviour, Rules};

impl Group {
    pub(crate) fn mark(&self, id: EntryId) -> Mark {
        self.marks.as_ref().map_or_else(Mark::default, |marks| marks.of(id))
    }

    pub(crate) fn marks_count(&self) -> usize {
        self.marks.as_ref().map_or(0, |marks| marks.by_job.len())
    }

    /// The number of jobs that have saved values.
    pub(crate) fn saved_count(&self) -> u64 {
        self.marks.as_ref().map_or(0, |marks| marks.current_count())
    }

    pub(crate) fn last_save(&self, id: EntryId) -> Option<LastSave> {
        match self.mark(id).value {
            Value::Current(last) => Some(last),
            Value::None | Value::Stale => None,
        }
    }

    /// The jobs whose saved values have yet to be removed.
    pub(crate) fn stale_values(&self) -> impl Iterator<Item = EntryId> {
        self.marks.iter().flat_map(|marks| marks.stale())
    }

    pub(crate) fn has_stale_values(&self) -> bool {
        self.stale_values().next().is_some()
    }

    /// Whether a worker has, or has had, a job that is still open.
    pub(crate) fn has_begun(&self, id: EntryId) -> bool {
        self.pending.get(&id).is_some() || self.mark(id).has_begun
    }

    /// Notes that a job has begun before, although it is not pending.
    pub(crate) fn mark_begun(&mut self, rules: Rules, id: EntryId) {
        if rules.has(Behaviour::MarkedJobs) {
            self.set_mark(id, Mark { has_begun: true, ..self.mark(id) });
        }
    }

    /// Takes a job from the pending list because the group will deliver it as a new one. It keeps its saved value.
    pub(crate) fn put_back(&mut self, rules: Rules, id: EntryId) {
        let mark = self.mark(id);
        if self.drop_pending(id) {
            self.set_mark(id, mark);
            self.mark_begun(rules, id);
        }
    }

    /// Notes a save, whose value the caller must then store. `numbered` is as in [`LastSave`]. Returns `false`, and changes
    /// nothing, if the same delivery has already made this save or a later one.
    pub(crate) fn note_save(&mut self, id: EntryId, numbered: Option<(u64, u64)>) -> bool {
        let last = self.last_save(id).unwrap_or_default();
        let is_overtaken = |((token, number), (last_token, last_number))| {
            token == last_token && number <= last_number
        };
        if numbered.zip(last.numbered).is_some_and(is_overtaken) {
            return false;
        }
        let save =
            LastSave { count: last.count.wrapping_add(1), numbered: numbered.or(last.numbered) };
        self.set_mark(id, Mark { value: Value::Current(save), ..self.mark(id) });
        true
    }

    /// Takes the saved value from a job, if it has one.
    pub(crate) fn discard_value(&mut self, id: EntryId) {
        if self.last_save(id).is_some() {
            self.set_mark(id, Mark { value: Value::Stale, ..self.mark(id) });
        }
    }

    /// Notes that the list of saved values no longer has the stale value of a job.
    pub(crate) fn note_value_removed(&mut self, id: EntryId) {
        self.set_mark(id, Mark { value: Value::None, ..self.mark(id) });
    }

    /// Notes that a job has left the group.
    pub(crate) fn unmark(&mut self, id: EntryId) {
        let value = if self.mark(id).value == Value::None { Value::None } else { Value::Stale };
        self.set_mark(id, Mark { has_begun: false, value });
    }

    /// Notes that the jobs in a range of ids have left the group, except for the pending and the blocked ones.
    pub(crate) fn unmark_unread(&mut self, ids: &RangeInclusive<EntryId>) {
        let marked = self.marks.iter().flat_map(|marks| marks.within(ids)).map(|(id, _)| id);
        for id in Vec::from_iter(marked.filter(|id| !self.is_unfinished(*id))) {
            self.unmark(id);
        }
    }

    pub(super) fn has_marks_within(&self, ids: &RangeInclusive<EntryId>) -> bool {
        self.marks.as_ref().is_some_and(|marks| marks.within(ids).next().is_some())
    }

    /// Whether each mark belongs to a job that may be open, and each value to a list.
    pub(super) fn fits_marks(&self) -> bool {
        self.marks.iter().flat_map(|marks| marks.by_job.iter()).all(|(id, mark)| {
            let has_left = *mark == Mark { has_begun: false, value: Value::Stale };
            (has_left || *id > self.meta.last_id || self.is_unfinished(*id))
                && (mark.value == Value::None || self.meta.saved_values.is_some())
        })
    }

    fn set_mark(&mut self, id: EntryId, mark: Mark) {
        if mark != self.mark(id) {
            self.marks.get_or_insert_default().set(id, mark);
        }
    }
}
