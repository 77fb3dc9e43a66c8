//! Finds a job by any of its ids: in its group, among the dead letters, or in the copy that a redrive has appended. Nothing here
//! changes the state.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;

use super::letter_metadata::DeadLetterMetadata;
use crate::api::delivery::cut_reason;
use crate::api::error::{Fault, Refusal};
use crate::api::jobs::{End, JobState};
use crate::api::letters::LetterPlace;
use crate::api::limits::{LINK_STEP_MAX, SEARCHED_LETTERS_BYTES_MAX, SEARCHED_LETTERS_MAX};
use crate::api::query::Query;
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::links::copies::CHAIN_MAX;
use crate::data::links::index::keys_of;
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::view::View;

/// A job under the id of its newest entry.
#[derive(Clone)]
pub(crate) struct FoundJob {
    pub(crate) id: EntryId,
    pub(crate) state: JobState,
}

pub(crate) struct Letter {
    pub(crate) place: LetterPlace,
    reason: Bytes,
}

/// The letters of the group that have no references yet.
#[derive(Default)]
struct Unindexed {
    /// The oldest first.
    by_job: BTreeMap<EntryId, Vec<LetterPlace>>,
    /// Whether there were more than one search examines.
    has_more: bool,
}

/// The searches of one command or query in one group.
pub(crate) struct JobFinder<'a> {
    view: View<'a>,
    blocks: &'a dyn Blocks,
    pub(crate) stream: &'a Stream,
    pub(crate) name: &'a Bytes,
    pub(crate) group: &'a Group,
    /// The dead-letter streams that have entries.
    pub(crate) letter_streams: Vec<&'a Stream>,
    unindexed: OnceCell<Unindexed>,
    /// Counts the blocks that were read. The caller stops between two jobs once it is spent.
    pub(crate) budget: BlockBudget,
}

impl State {
    /// Loads the dead-letter streams of a group, or of all groups of a stream. Returns their keys.
    pub(crate) fn load_letter_streams(
        &mut self,
        blocks: &dyn Blocks,
        key: &[u8],
        name: Option<&Bytes>,
    ) -> Result<BTreeSet<Bytes>, Fault> {
        let stream = self.loaded(key).filter(|_| self.rules.has(Behaviour::LinkedLetters));
        let keys = stream.map(|it| it.letter_keys(name)).unwrap_or_default();
        keys.iter().try_for_each(|key| self.load_key(blocks, key))?;
        Ok(keys)
    }

    /// Loads the dead-letter streams that a query about jobs needs.
    pub(crate) fn load_for_jobs(
        &mut self,
        blocks: &dyn Blocks,
        query: &Query,
    ) -> Result<(), Fault> {
        let (key, name) = match query {
            Query::Jobs { key, group, .. } | Query::Job { key, group, .. } => (key, Some(group)),
            Query::Whereabouts { key, group, .. } => (key, group.as_ref()),
            _ => return Ok(()),
        };
        self.load_letter_streams(blocks, key, name).map(drop)
    }
}

impl<'a> JobFinder<'a> {
    /// Needs [`State::load_letter_streams`] first.
    pub(crate) fn new(
        view: View<'a>,
        blocks: &'a dyn Blocks,
        key: &Bytes,
        name: &'a Bytes,
    ) -> Result<Self, Refusal> {
        let stream = view.stream(key)?.ok_or_else(|| Refusal::no_group(key, name))?;
        let group = stream.groups.get(name).ok_or_else(|| Refusal::no_group(key, name))?;
        Ok(Self::among(view, blocks, (stream, name, group), |key| view.find_stream(key)))
    }

    /// A finder that sees only the dead-letter streams which `find` returns.
    pub(crate) fn among(
        view: View<'a>,
        blocks: &'a dyn Blocks,
        (stream, name, group): (&'a Stream, &'a Bytes, &'a Group),
        find: impl Fn(&Bytes) -> Option<&'a Stream>,
    ) -> Self {
        let keys =
            view.rules().has(Behaviour::LinkedLetters).then(|| stream.letter_keys(Some(name)));
        let letter_streams =
            keys.iter().flatten().filter_map(find).filter(|it| it.meta.length > 0).collect();
        Self {
            view,
            blocks,
            stream,
            name,
            group,
            letter_streams,
            unindexed: OnceCell::new(),
            budget: BlockBudget::default(),
        }
    }

    /// The job that an id names. An unknown job keeps that id.
    pub(crate) fn find(&mut self, named: EntryId) -> Result<FoundJob, Fault> {
        let Self { view, blocks, stream, group, .. } = *self;
        let mut chain = Vec::new();
        let mut next = Some(named);
        while let Some(id) = next.filter(|_| chain.len() <= CHAIN_MAX) {
            let state = stream.job_state(blocks, group, view.rules(), view.now_ms(), id)?;
            if state != JobState::Unknown {
                return Ok(FoundJob { id, state });
            }
            chain.push(id);
            next = stream.next_id_of(blocks, group, id)?;
        }
        // The letters come last, since an old one must not hide a copy that is open.
        for id in chain.into_iter().rev() {
            if let Some(Letter { place, reason }) = self.letters(id, 1)?.pop() {
                let state =
                    JobState::Ended { end: End::Dead { reason }, ended_ms: Some(place.id.ms) };
                return Ok(FoundJob { id, state });
            }
        }
        Ok(FoundJob { id: named, state: JobState::Unknown })
    }

    /// Up to `count_max` dead letters of the job whose newest entry has this id. In each stream, the newest comes first.
    pub(crate) fn letters(&mut self, id: EntryId, count_max: usize) -> Result<Vec<Letter>, Fault> {
        let mut letters = Vec::new();
        for (dead, letter_id) in self.candidates(id)? {
            if letters.len() == count_max {
                break;
            }
            dead.admits_entry(self.blocks, letter_id, &mut self.budget)?;
            let metadata =
                dead.fields(self.blocks, letter_id)?.and_then(|it| DeadLetterMetadata::of(&it));
            if let Some(metadata) =
                metadata.filter(|it| it.id == id && self.is_own(dead, letter_id, it))
            {
                let place = LetterPlace { key: dead.key.clone(), id: letter_id };
                letters.push(Letter { place, reason: cut_reason(&metadata.reason) });
            }
        }
        Ok(letters)
    }

    /// The entries that may be dead letters of a job.
    pub(crate) fn candidates(&self, id: EntryId) -> Result<Vec<(&'a Stream, EntryId)>, Fault> {
        let mut candidates = Vec::new();
        for &dead in &self.letter_streams {
            let unindexed = self.unindexed()?.by_job.get(&id).into_iter().flatten();
            candidates
                .extend(unindexed.rev().filter(|it| it.key == dead.key).map(|it| (dead, it.id)));
            candidates.extend(self.referenced(dead, id)?.into_iter().map(|it| (dead, it)));
        }
        Ok(candidates)
    }

    /// The ids to which the index of a dead-letter stream refers for a job, the newest first. Reads no block.
    pub(crate) fn referenced(&self, dead: &Stream, id: EntryId) -> Result<Vec<EntryId>, Fault> {
        let Some(index) = dead.letter_index() else { return Ok(Vec::new()) };
        let mut ids = Vec::new();
        for stream in dead.renamings().names_of(&self.stream.key) {
            let references = index.list.within(
                dead,
                self.blocks,
                keys_of(stream, self.name, id),
                LINK_STEP_MAX,
            )?;
            ids.extend(references.into_iter().map(|(_, it)| it.target));
        }
        ids.sort_unstable_by(|one, other| other.cmp(one));
        ids.dedup();
        Ok(ids)
    }

    /// Whether a job for which no letter is found certainly has none.
    pub(crate) fn sees_all_letters(&self) -> Result<bool, Fault> {
        Ok(!self.unindexed()?.has_more)
    }

    fn is_own(&self, dead: &Stream, letter_id: EntryId, metadata: &DeadLetterMetadata) -> bool {
        metadata.group == self.name
            && dead.renamings().present_name(letter_id, metadata.stream.clone()) == self.stream.key
    }

    fn unindexed(&self) -> Result<&Unindexed, Fault> {
        if let Some(known) = self.unindexed.get() {
            return Ok(known);
        }
        let mut found = Unindexed::default();
        let mut budget = BlockBudget::of_bytes(SEARCHED_LETTERS_BYTES_MAX);
        for dead in &self.letter_streams {
            let rest = dead.visit_unindexed(
                self.blocks,
                &mut budget,
                SEARCHED_LETTERS_MAX,
                |id, letter| {
                    if self.is_own(dead, id, &letter) {
                        found
                            .by_job
                            .entry(letter.id)
                            .or_default()
                            .push(LetterPlace { key: dead.key.clone(), id });
                    }
                },
            )?;
            found.has_more |= rest.is_some();
        }
        Ok(self.unindexed.get_or_init(|| found))
    }
}

impl Stream {
    /// Whether the stream has an index, or ends with a dead letter, as one does that earlier rules have filled.
    pub(crate) fn is_dead_letter_stream(&self, blocks: &dyn Blocks) -> Result<bool, Fault> {
        Ok(self.letter_index().is_some() || self.newest_dead_letter(blocks)?.is_some())
    }

    /// Passes the first dead letters without references to `each`, in whole blocks. Returns the id of the first entry that it
    /// has not examined, if there is one.
    pub(super) fn visit_unindexed(
        &self,
        blocks: &dyn Blocks,
        budget: &mut BlockBudget,
        entries_max: u64,
        mut each: impl FnMut(EntryId, DeadLetterMetadata),
    ) -> Result<Option<EntryId>, Fault> {
        let Some(start) = self.first_unindexed() else { return Ok(None) };
        let mut walk = self.walk_from(start);
        let mut examined_count = 0;
        while let Some(span) = walk.next_span_within(blocks, start, EntryId::MAX)? {
            if examined_count >= entries_max || !budget.admit(&span) {
                return Ok(Some(span.first().max(start)));
            }
            self.visit(blocks, &span, false, |entry| {
                examined_count += 1;
                let letter =
                    (entry.id >= start).then(|| DeadLetterMetadata::of(&entry.texts())).flatten();
                letter.into_iter().for_each(|letter| each(entry.id, letter));
                true
            })?;
        }
        Ok(None)
    }
}
