//! A list of references from ids to entries. It is kept like a list of outcomes, with each reference in the place of a result, so it
//! shares their pages, checkpoints and backups. A reference may be stale: its user checks it, and a *sweep* removes it later.
//!
//! ```text
//! reference    id of the entry | number
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use base::EntryId;

use super::ReferenceList;
use crate::api::error::Fault;
use crate::api::jobs::{End, JobResult};
use crate::api::limits::RECORDED_OUTCOMES_MAX;
use crate::data::blocks::block::Blocks;
use crate::data::stream::Stream;
use crate::data::timetable::Timetable;
use crate::data::timetable::outcome::{ListNumber, LongTexts};
use crate::data::timetable::outcomes::{Ended, FOR_EVER_MS};
use crate::data::timetable::parts::PartRef;
use crate::encoding::primitives::{Decoder, Put};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Reference {
    pub(crate) target: EntryId,
    /// The number of the group whose copy the target is; 0 in an index of letters.
    pub(crate) group: u64,
}

impl Stream {
    pub(super) fn new_reference_list(&mut self) -> ReferenceList {
        // Lists take their numbers from the counter of the groups.
        let number = ListNumber(self.meta.group_next);
        self.meta.change().group_next += 1;
        ReferenceList { number, sweep_from: None }
    }
}

impl ReferenceList {
    pub(crate) fn count(self, stream: &Stream) -> u64 {
        stream.timetable.as_ref().map_or(0, |it| it.outcomes.count_in(self.number))
    }

    /// The first `count_max` references whose keys are in a range.
    pub(crate) fn within(
        self,
        stream: &Stream,
        blocks: &dyn Blocks,
        keys: RangeInclusive<EntryId>,
        count_max: usize,
    ) -> Result<Vec<(EntryId, Reference)>, Fault> {
        let Some(Timetable { outcomes, parts, .. }) = stream.timetable.as_deref() else {
            return Ok(Vec::new());
        };
        let records = outcomes.records_within(parts, blocks, self.number, keys, count_max)?;
        let mut references = Vec::with_capacity(records.len());
        for record in records {
            let mut from = Decoder::new(record.text(parts, blocks)?, "reference");
            references
                .push((record.age.id, Reference { target: from.id()?, group: from.number()? }));
        }
        Ok(references)
    }

    /// The page that would have the reference with this key.
    pub(crate) fn page_of(self, stream: &Stream, key: EntryId) -> Option<PartRef> {
        stream.timetable.as_ref()?.outcomes.page_of(self.number, key)
    }

    /// Adds references, which replace those with the same keys.
    pub(crate) fn add(
        self,
        timetable: &mut Timetable,
        blocks: &dyn Blocks,
        now_ms: u64,
        references: &BTreeMap<EntryId, Reference>,
    ) -> Result<(), Fault> {
        let as_outcome = |(key, reference): (&EntryId, &Reference)| {
            let mut text = Vec::new();
            text.put_id(reference.target);
            text.put_number(reference.group);
            (*key, End::Done(JobResult::Value(text.into())))
        };
        for ends in Vec::from_iter(references.iter().map(as_outcome)).chunks(RECORDED_OUTCOMES_MAX)
        {
            let ended = Ended {
                list: self.number,
                keep_ms: FOR_EVER_MS,
                now_ms,
                long_texts: LongTexts::Stored,
                ends,
                count_max: u64::MAX,
            };
            timetable.outcomes.add(&mut timetable.parts, blocks, &ended)?;
        }
        Ok(())
    }

    pub(crate) fn remove(
        self,
        timetable: &mut Timetable,
        blocks: &dyn Blocks,
        keys: &BTreeSet<EntryId>,
    ) -> Result<(), Fault> {
        timetable.outcomes.remove(&mut timetable.parts, blocks, self.number, keys)
    }
}
