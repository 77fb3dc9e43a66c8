//! `Marks`: what a group knows of single jobs beyond their deliveries. [`super::marking`] keeps them in step with the group.

use std::ops::RangeInclusive;

use base::EntryId;

use crate::data::containers::checksum::{HashSum, Summand, hash_of};
use crate::data::containers::chunks::ChunkMap;
use crate::data::containers::shared_set::SharedSet;
use crate::data::heap::{HeapBytes, free_if_empty};

/// The most items in one chunk. A checkpoint writes each changed chunk as a whole.
const CHUNK_ITEMS: usize = 128;

/// The default is the mark of a job that has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    /// Whether the job has been delivered before, although it is no longer pending. It then neither expires nor is replaced.
    pub(crate) has_begun: bool,
    pub(crate) value: Value,
}

/// Whether the group's list of saved values has one for a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Value {
    #[default]
    None,
    Current(LastSave),
    /// The job has left the group. Nobody sees the value, and the leader's upkeep removes it.
    Stale,
}

/// The save that has stored a job's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastSave {
    /// Counts the job's saves, so that each gives it a new version.
    pub(crate) count: u64,
    /// The token's number and the [`Save::number`](crate::jobs::Save::number) of the last save that had such a number.
    pub(crate) numbered: Option<(u64, u64)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Marks {
    pub(crate) by_job: ChunkMap<EntryId, Mark, CHUNK_ITEMS, HashSum>,
    /// The jobs with stale values. Derived, as `current_count` is.
    stale: SharedSet<EntryId>,
    current_count: u64,
}

impl Marks {
    pub(crate) fn of(&self, id: EntryId) -> Mark {
        self.by_job.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn set(&mut self, id: EntryId, mark: Mark) {
        let before = if mark == Mark::default() {
            self.by_job.remove(&id)
        } else {
            self.by_job.insert(id, mark)
        };
        self.derive(id, before.unwrap_or_default().value, mark.value);
    }

    /// The marked jobs in a range of ids.
    pub(crate) fn within(
        &self,
        ids: &RangeInclusive<EntryId>,
    ) -> impl Iterator<Item = (EntryId, Mark)> {
        self.by_job
            .from(*ids.start())
            .take_while(|(id, _)| *id <= ids.end())
            .map(|(id, mark)| (*id, *mark))
    }

    pub(crate) fn stale(&self) -> impl Iterator<Item = EntryId> {
        self.stale.iter().copied()
    }

    /// The number of jobs that have saved values.
    pub(crate) fn current_count(&self) -> u64 {
        self.current_count
    }

    /// Adds a chunk of a checkpoint. Returns `false` if it is out of order.
    pub(crate) fn load(&mut self, chunk: u64, marks: Vec<(EntryId, Mark)>) -> bool {
        marks.iter().for_each(|(id, mark)| self.derive(*id, Value::None, mark.value));
        self.by_job.load(chunk, marks)
    }

    fn derive(&mut self, id: EntryId, before: Value, after: Value) {
        let is_current = |value| u64::from(matches!(value, Value::Current(_)));
        self.current_count = self.current_count + is_current(after) - is_current(before);
        if after == Value::Stale {
            self.stale.insert(id);
        } else if before == Value::Stale {
            self.stale.remove(&id);
            free_if_empty(&mut self.stale);
        }
    }
}

impl Summand<EntryId> for Mark {
    fn hash_with(&self, id: &EntryId) -> u64 {
        let (form, LastSave { count, numbered }) = match self.value {
            Value::None => (0, LastSave::default()),
            Value::Current(last) => (1, last),
            Value::Stale => (2, LastSave::default()),
        };
        let (token, number) = numbered.unwrap_or_default();
        hash_of([id.ms, id.seq, self.has_begun.into(), form, count, token, number])
    }
}

impl HeapBytes for Marks {
    fn heap_bytes(&self) -> usize {
        self.by_job.heap_bytes() + self.stale.heap_bytes()
    }
}
