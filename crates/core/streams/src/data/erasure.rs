//! Finds what a step of an erasure concerns. It changes nothing, so a dry run and the command count alike.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use super::blocks::block::Blocks;
use super::groups::group::Group;
use super::groups::marks::Value;
use super::stream::Stream;
use super::timetable::record::Record;
use crate::api::erasure::{Erasable, Erased, Erasure, ResultsPosition};
use crate::api::error::Fault;
use crate::api::limits::{ERASED_IDS_MAX, ERASED_JOBS_MAX};

/// What one step does.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) erased: Erased,
    pub(crate) groups: Vec<GroupPlan>,
    pub(crate) scheduled: Vec<Record>,
}

/// What a step does in one group.
pub(crate) struct GroupPlan {
    pub(crate) name: Bytes,
    /// The jobs whose outcomes have a text.
    pub(crate) outcomes: BTreeSet<EntryId>,
    /// The pending jobs that have a reason.
    pub(crate) reasons: Vec<EntryId>,
    /// The jobs that have a saved value, stale or not.
    pub(crate) saved: Vec<EntryId>,
    /// The jobs to cancel, each with whether the group has yet to read its entry.
    pub(crate) open: Vec<(EntryId, bool)>,
}

impl Stream {
    pub(crate) fn plan_erasure(
        &self,
        blocks: &dyn Blocks,
        erasure: &Erasure,
    ) -> Result<Plan, Fault> {
        let mut ids = BTreeSet::from_iter(erasure.ids.iter().take(ERASED_IDS_MAX).copied());
        let mut plan = Plan::default();
        if erasure.of == Erasable::Scheduled {
            for (timetable, position) in
                self.timetable.iter().flat_map(|it| ids.iter().map(move |id| (it, *id)))
            {
                plan.scheduled.extend(timetable.at(blocks, position)?);
            }
            plan.erased.ids = plan.scheduled.iter().map(|record| record.position).collect();
            return Ok(plan);
        }
        let mut present = BTreeSet::new();
        for id in &ids {
            present.extend(self.contains(blocks, *id)?.then_some(*id));
        }
        if erasure.of == Erasable::Results {
            ids = &ids - &std::mem::take(&mut present);
        }
        let mut groups = self.groups.range(erasure.from_group.clone()..);
        for (name, group) in groups.by_ref().take(ERASED_JOBS_MAX / ids.len().max(1)) {
            let outcomes = self.outcomes_with_text(blocks, group, &ids)?;
            let reasons =
                Vec::from_iter(ids.iter().copied().filter(|id| group.reason(*id).is_some()));
            let open = ids.iter().filter(|_| erasure.of == Erasable::Entries).filter_map(|id| {
                let is_ahead = *id > group.meta.last_id && present.contains(id);
                let is_open = !group.is_cancelled(*id) && (is_ahead || group.is_unfinished(*id));
                is_open.then_some((*id, is_ahead))
            });
            let saved = Vec::from_iter(
                ids.iter().copied().filter(|id| group.mark(*id).value != Value::None),
            );
            let saved_count = saved.iter().filter(|id| group.last_save(**id).is_some()).count();
            plan.erased.results_count += (outcomes.len() + reasons.len() + saved_count) as u64;
            plan.groups.push(GroupPlan {
                name: name.clone(),
                outcomes,
                reasons,
                saved,
                open: open.collect(),
            });
        }
        plan.erased.next = groups.next().map(|(name, _)| start_of(name));
        if plan.erased.next.is_none() {
            plan.erased.ids.extend(present);
        }
        Ok(plan)
    }

    /// The next results whose entries the stream no longer has, and their ids. Examines a bounded number of jobs.
    pub(crate) fn orphaned_results(
        &self,
        blocks: &dyn Blocks,
        from: &ResultsPosition,
    ) -> Result<Erased, Fault> {
        let mut found = Erased::default();
        let mut left_count = ERASED_IDS_MAX;
        for (name, group) in self.groups.range(from.group.clone()..) {
            if left_count == 0 {
                found.next = Some(start_of(name));
                break;
            }
            let first = if *name == from.group { from.id } else { EntryId::MIN };
            let mut jobs = self.jobs_with_records(blocks, group, first, left_count + 1)?;
            let next = jobs.get(left_count).map(|(id, _)| *id);
            jobs.retain(|(id, _)| next.is_none_or(|next| *id < next));
            left_count -= jobs.len().max(1);
            for (id, _) in jobs.into_iter().filter(|(_, has_text)| *has_text) {
                found.ids.extend((!self.still_contains(blocks, id)?).then_some(id));
            }
            if let Some(id) = next {
                found.next = Some(ResultsPosition { group: name.clone(), id });
                break;
            }
        }
        found.results_count = found.ids.len() as u64;
        Ok(found)
    }

    fn outcomes_with_text(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        ids: &BTreeSet<EntryId>,
    ) -> Result<BTreeSet<EntryId>, Fault> {
        let mut found = BTreeSet::new();
        let Some((timetable, list)) = self.timetable.as_ref().zip(group.meta.outcomes) else {
            return Ok(found);
        };
        for id in ids {
            let record = timetable.outcomes.record(&timetable.parts, blocks, list, *id)?;
            found.extend(record.filter(|it| it.has_text()).map(|_| *id));
        }
        Ok(found)
    }

    /// The first `count` outcomes, reasons and saved values of a group from an id on: the id of each, and whether it has a text.
    fn jobs_with_records(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        first: EntryId,
        count: usize,
    ) -> Result<Vec<(EntryId, bool)>, Fault> {
        let reasons = group.reasons.iter().flat_map(|reasons| reasons.texts.from(first));
        let mut jobs = Vec::from_iter(reasons.take(count).map(|(id, _)| (*id, true)));
        let marks = group.marks.iter().flat_map(|marks| marks.by_job.from(first));
        jobs.extend(marks.take(count).map(|(id, _)| (*id, group.last_save(*id).is_some())));
        if let Some((timetable, list)) = self.timetable.as_ref().zip(group.meta.outcomes) {
            let records = timetable.outcomes.records_within(
                &timetable.parts,
                blocks,
                list,
                first..=EntryId::MAX,
                count,
            )?;
            jobs.extend(records.iter().map(|it| (it.age.id, it.has_text())));
        }
        // Of two records of one job, one with a text stays.
        jobs.sort_unstable_by_key(|(id, has_text)| (*id, !has_text));
        jobs.dedup_by_key(|(id, _)| *id);
        jobs.truncate(count);
        Ok(jobs)
    }
}

fn start_of(group: &Bytes) -> ResultsPosition {
    ResultsPosition { group: group.clone(), id: EntryId::MIN }
}
