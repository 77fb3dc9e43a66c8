//! Keeps the index of a dead-letter stream and the references to copies up to date. A group indexes its own letters as it makes them.
//! The leader's upkeep indexes all others, such as those of earlier releases, and sweeps stale references away.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;

use super::context::{ApplyContext, Outcome};
use super::job_finder::JobFinder;
use crate::api::error::Fault;
use crate::api::limits::{LINK_STEP_MAX, SEARCHED_LETTERS_BYTES_MAX};
use crate::api::reply::Reply;
use crate::data::links::ReferenceList;
use crate::data::links::index::keys_of;
use crate::data::links::list::Reference;
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;
use crate::shard::dirty;

/// A dead letter that needs a reference.
pub(super) struct NewLetter {
    id: EntryId,
    /// The name of its stream, as the letter has it.
    stream: Bytes,
    keys: RangeInclusive<EntryId>,
}

impl NewLetter {
    pub(super) fn new(id: EntryId, stream: &Bytes, group: &[u8], job: EntryId) -> Self {
        Self { id, stream: stream.clone(), keys: keys_of(stream, group, job) }
    }
}

/// One step of a sweep.
struct Swept {
    stale: BTreeSet<EntryId>,
    /// `None` if the sweep has ended.
    next: Option<EntryId>,
}

impl ApplyContext<'_> {
    /// Takes one step of whatever is due. Replies with the number of references that it has added or removed.
    pub(super) fn tidy_links(&mut self, key: &Bytes) -> Outcome {
        let Some(stream) = self.state.stream(key)? else { return Ok(Reply::Count(0)) };
        let count = if stream.copies().is_some_and(|it| it.sweep_due_ms() <= self.now_ms) {
            self.sweep_copies(key)?
        } else if stream.letter_index().is_some_and(|it| it.needs_sweep(stream)) {
            self.sweep_index(key)?
        } else {
            self.index_next(key)?
        };
        // No client can see the change, so it must not abort a transaction.
        self.state.keep_watched();
        Ok(Reply::Count(count as u64))
    }

    /// Indexes the first entries of a dead-letter stream that lack references. Returns how many were letters.
    pub(super) fn index_next(&mut self, key: &Bytes) -> Result<usize, Fault> {
        let dead = self.state.find_stream(key).filter(|it| it.first_unindexed().is_some());
        let Some(dead) = dead else { return Ok(0) };
        let mut letters = Vec::new();
        let mut budget = BlockBudget::of_bytes(SEARCHED_LETTERS_BYTES_MAX);
        let rest =
            dead.visit_unindexed(self.blocks, &mut budget, LINK_STEP_MAX as u64, |id, it| {
                letters.push(NewLetter::new(id, &it.stream, &it.group, it.id));
            })?;
        let last_id = rest.and_then(EntryId::previous).unwrap_or(dead.meta.last_id);
        self.add_to_index(key, &letters, Some(last_id))?;
        Ok(letters.len())
    }

    /// Indexes the letters that a command has just appended to a stream. If that `was_indexed` only in part, upkeep indexes
    /// them in their turn.
    pub(super) fn index_own_letters(
        &mut self,
        key: &Bytes,
        letters: &[NewLetter],
        was_indexed: bool,
    ) -> Result<(), Fault> {
        match letters.last() {
            Some(last) if was_indexed => self.add_to_index(key, letters, Some(last.id)),
            Some(_) => self.add_to_index(key, &[], None),
            None => Ok(()),
        }
    }

    /// Gives a stream an index unless it has one. With `letters`, all its letters up to `indexed_up_to` have references.
    pub(super) fn add_to_index(
        &mut self,
        key: &Bytes,
        letters: &[NewLetter],
        indexed_up_to: Option<EntryId>,
    ) -> Result<(), Fault> {
        let Some(dead) = self.state.find_stream_mut(key) else { return Ok(()) };
        let origins = BTreeSet::from_iter(
            letters.iter().map(|it| dead.renamings().present_name(it.id, it.stream.clone())),
        );
        let index = dead.letter_index_mut();
        origins.iter().for_each(|name| index.add_origin(name));
        index.indexed_up_to = indexed_up_to.unwrap_or(index.indexed_up_to);
        let reference =
            |it: &NewLetter| (index.take_key(&it.keys), Reference { target: it.id, group: 0 });
        let references = BTreeMap::from_iter(letters.iter().map(reference));
        let list = index.list;
        self.add_references(key, list, &references)
    }

    pub(super) fn add_references(
        &mut self,
        key: &Bytes,
        list: ReferenceList,
        references: &BTreeMap<EntryId, Reference>,
    ) -> Result<(), Fault> {
        let now_ms = self.now_ms;
        self.state.running.handled_items += references.len() as u64;
        self.change_timetable(key, |timetable, blocks| {
            list.add(timetable, blocks, now_ms, references)
        })?;
        self.state.update_upkeep(key);
        Ok(())
    }

    /// Examines the next references of a list.
    fn sweep(
        &self,
        stream: &Stream,
        list: ReferenceList,
        mut is_stale: impl FnMut(Reference) -> Result<bool, Fault>,
    ) -> Result<Swept, Fault> {
        let from = list.sweep_from.unwrap_or(EntryId::MIN);
        let references = list.within(stream, self.blocks, from..=EntryId::MAX, LINK_STEP_MAX)?;
        let next = references.get(LINK_STEP_MAX - 1).and_then(|(key, _)| key.next());
        let mut stale = BTreeSet::new();
        for (key, reference) in references {
            stale.extend(is_stale(reference)?.then_some(key));
        }
        Ok(Swept { stale, next })
    }

    fn remove_references(
        &mut self,
        key: &Bytes,
        list: ReferenceList,
        swept: &Swept,
    ) -> Result<usize, Fault> {
        self.state.running.handled_items += LINK_STEP_MAX as u64;
        self.state.note_dirty_bytes(dirty::KEY_BYTES);
        self.change_timetable(key, |timetable, blocks| {
            list.remove(timetable, blocks, &swept.stale)
        })?;
        Ok(swept.stale.len())
    }

    /// A reference stays while the block of its letter exists, so that a sweep reads no block.
    fn sweep_index(&mut self, key: &Bytes) -> Result<usize, Fault> {
        let Some(dead) = self.state.find_stream(key) else { return Ok(0) };
        let Some(list) = dead.letter_index().map(|it| it.list) else { return Ok(0) };
        let swept =
            self.sweep(dead, list, |it| Ok(dead.locate(self.blocks, it.target)?.is_none()))?;
        if let Some(dead) = self.state.find_stream_mut(key) {
            let is_empty = dead.meta.length == 0;
            let removals = dead.removals_count();
            dead.links_mut().renamings.0 = dead.live_renamings().cloned().collect();
            let index = dead.letter_index_mut();
            if std::mem::replace(&mut index.list.sweep_from, swept.next).is_none() {
                index.swept_removals = removals;
            }
            if is_empty {
                index.origins.clear();
                index.has_more_origins = false;
            }
        }
        self.remove_references(key, list, &swept)
    }

    /// A reference stays while anything is left of its job. The list goes with its last reference.
    fn sweep_copies(&mut self, key: &Bytes) -> Result<usize, Fault> {
        let Self { blocks, now_ms, .. } = *self;
        self.state.load_letter_streams(blocks, key, None)?;
        let Some(stream) = self.state.find_stream(key) else { return Ok(0) };
        let Some(list) = stream.copies().map(|it| it.list) else { return Ok(0) };
        let groups = BTreeMap::from_iter(
            stream.groups.iter().map(|(name, it)| (it.number.0, (stream, name, it))),
        );
        let view = self.state.at(now_ms);
        let swept = self.sweep(stream, list, |reference| {
            let Some(&group) = groups.get(&reference.group) else {
                // An erasure looks for copies only in a stream that has references.
                return Ok(stream.locate(blocks, reference.target)?.is_none());
            };
            let finder = JobFinder::among(view, blocks, group, |key| view.find_stream(key));
            let newest = stream
                .next_id_of(blocks, finder.group, reference.target)?
                .unwrap_or(reference.target);
            Ok(!self.may_know(&finder, newest)?)
        })?;
        let is_last = list.count(stream) == swept.stale.len() as u64;
        if let Some(links) = self.state.find_stream_mut(key).map(Stream::links_mut) {
            links.copies = links.copies.take().filter(|_| !is_last).map(|mut copies| {
                copies.list.sweep_from = swept.next;
                copies.swept_ms = if swept.next.is_none() { now_ms } else { copies.swept_ms };
                copies
            });
        }
        let count = self.remove_references(key, list, &swept)?;
        self.state.update_upkeep(key);
        Ok(count)
    }

    /// Whether a group may know the job with this newest id. Reads no block.
    fn may_know(&self, finder: &JobFinder<'_>, id: EntryId) -> Result<bool, Fault> {
        let JobFinder { stream, group, .. } = *finder;
        for dead in &finder.letter_streams {
            if dead.first_unindexed().is_some() || !finder.referenced(dead, id)?.is_empty() {
                return Ok(true);
            }
        }
        Ok(group.pending.get(&id).is_some()
            || stream.locate(self.blocks, id)?.is_some()
            || stream.outcome(self.blocks, group, self.now_ms, id)?.is_some())
    }
}
