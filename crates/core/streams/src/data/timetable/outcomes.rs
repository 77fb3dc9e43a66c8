//! The outcomes of a stream's jobs: a *list* for each group that keeps them. A list has each outcome twice, by job and
//! by age. A list that no group keeps any more is removed in steps, like expired outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use base::EntryId;

use super::map::{Change, PagedMap};
use super::outcome::{Age, ListNumber, LongTexts, Record, job_key};
use super::page::{self, Kind};
use super::parts::{PartRef, Parts, damaged};
use crate::api::error::Fault;
use crate::api::jobs::End;
use crate::data::blocks::block::Blocks;
use crate::data::heap::HeapBytes;

/// For how long expired outcomes are left on disk, so that one command removes many. Nobody sees them meanwhile.
const SLACK_MS: u64 = 1000;

/// The time for which a list of saved values keeps them.
pub(crate) const FOR_EVER_MS: u64 = u64::MAX;

/// The outcomes of one group, its saved values, or the references of a stream.
#[derive(Clone, Debug)]
pub(crate) struct List {
    pub(crate) by_job: PagedMap,
    pub(crate) by_age: PagedMap,
    /// The group's KEEPOUTCOMES; `None` if no group keeps the list. Derived from the groups.
    pub(crate) keep_ms: Option<u64>,
}

impl List {
    pub(crate) fn map_mut(&mut self, kind: Kind) -> &mut PagedMap {
        if kind == Kind::Ages { &mut self.by_age } else { &mut self.by_job }
    }

    fn is_expired(&self, age: Age, now_ms: u64) -> bool {
        is_expired(age, self.keep_ms, now_ms)
    }

    /// When the leader should remove the oldest outcome.
    fn due_ms(&self) -> Option<u64> {
        let oldest = Age::of(&self.by_age.pages_from(&[]).next()?.first)?;
        Some(
            self.keep_ms.map_or(0, |keep_ms| {
                oldest.ended_ms.saturating_add(keep_ms).saturating_add(SLACK_MS)
            }),
        )
    }

    fn pages_count(&self) -> usize {
        self.by_job.summaries.len() + self.by_age.summaries.len()
    }

    fn record(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        id: EntryId,
    ) -> Result<Option<Record>, Fault> {
        let key = job_key(number, id);
        let value = self.by_job.get(parts, blocks, key.as_flattened())?;
        value.map(|value| Record::decode(key.as_flattened(), value)).transpose()
    }

    /// Adds outcomes, which replace earlier ones of the same jobs.
    fn add(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        records: &[Record],
    ) -> Result<(), Fault> {
        let values = Vec::from_iter(records.iter().map(Record::encode));
        let new =
            records.iter().zip(&values).map(|(it, value)| (it.age.job_key(), Some(&value[..])));
        let mut replaced = self.change_jobs(parts, blocks, new)?;
        replaced.sort_unstable();
        let removed = replaced.iter().map(|age| (age.key(), None));
        let ages =
            Vec::from_iter(removed.chain(records.iter().map(|it| (it.age.key(), Some(&[][..])))));
        self.by_age.change_all(parts, blocks, &flattened(&ages)).map(drop)
    }

    /// Removes the outcomes of those jobs that have one.
    fn remove(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        ids: &BTreeSet<EntryId>,
    ) -> Result<(), Fault> {
        let mut ages =
            self.change_jobs(parts, blocks, ids.iter().map(|id| (job_key(number, *id), None)))?;
        ages.sort_unstable();
        let removed = Vec::from_iter(ages.iter().map(|age| (age.key(), None)));
        self.by_age.change_all(parts, blocks, &flattened(&removed)).map(drop)
    }

    /// Removes the oldest outcomes for as long as `takes` accepts them. Returns their ages.
    fn remove_oldest(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        count_max: usize,
        takes: impl Fn(&Self, Age) -> bool,
    ) -> Result<Vec<Age>, Fault> {
        let mut ages = Vec::new();
        'pages: for summary in self.by_age.pages_from(&[]).take_while(|_| count_max > 0) {
            for item in page::items(&parts.get(blocks, summary.part)?) {
                let age = Age::of(item.key).ok_or_else(|| damaged("age of an outcome"))?;
                if ages.len() == count_max || !takes(self, age) {
                    break 'pages;
                }
                ages.push(age);
            }
        }
        self.by_age.remove_first(parts, blocks, ages.len())?;
        ages.sort_unstable_by_key(|age| age.id);
        self.change_jobs(parts, blocks, ages.iter().map(|age| (age.job_key(), None)))
    }

    /// Changes the map by job, in ascending order of ids. Frees the texts of the outcomes that go, and returns their ages.
    fn change_jobs<'a>(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        changes: impl Iterator<Item = ChangeInParts<'a, 3>>,
    ) -> Result<Vec<Age>, Fault> {
        let changes = Vec::from_iter(changes);
        let mut ages = Vec::new();
        for (key, value) in self.by_job.change_all(parts, blocks, &flattened(&changes))? {
            let record = Record::decode(&key, value)?;
            record.part().into_iter().for_each(|part| parts.remove(part));
            ages.push(record.age);
        }
        Ok(ages)
    }
}

fn is_expired(age: Age, keep_ms: Option<u64>, now_ms: u64) -> bool {
    keep_ms.is_none_or(|keep_ms| age.ended_ms.saturating_add(keep_ms) <= now_ms)
}

/// A [`Change`] whose key is still in its `N` numbers.
type ChangeInParts<'a, const N: usize> = ([[u8; 8]; N], Option<&'a [u8]>);

fn flattened<'a, const N: usize>(changes: &'a [ChangeInParts<'_, N>]) -> Vec<Change<'a>> {
    changes.iter().map(|(key, value)| (key.as_flattened(), *value)).collect()
}

/// The jobs that one command has ended in one group.
pub(crate) struct Ended<'a> {
    pub(crate) list: ListNumber,
    pub(crate) keep_ms: u64,
    pub(crate) now_ms: u64,
    pub(crate) long_texts: LongTexts,
    /// In the order of their ids.
    pub(crate) ends: &'a [(EntryId, End)],
    /// The most outcomes that the list may have afterwards.
    pub(crate) count_max: u64,
}

/// All lists of a stream. Its totals take constant time, however many there are.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcomes {
    lists: BTreeMap<ListNumber, List>,
    due: BTreeSet<(u64, ListNumber)>,
    count: u64,
    pages_count: usize,
    maps_bytes: usize,
}

impl Outcomes {
    /// The lists that have outcomes.
    pub(crate) fn lists(&self) -> impl Iterator<Item = (ListNumber, &List)> {
        self.lists
            .iter()
            .filter(|(_, list)| list.by_job.len() > 0)
            .map(|(number, list)| (*number, list))
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn count_in(&self, number: ListNumber) -> u64 {
        self.lists.get(&number).map_or(0, |list| list.by_job.len())
    }

    /// How many outcomes of a list are older than `keep_ms`. Reads one page at most.
    pub(crate) fn count_expired(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        keep_ms: Option<u64>,
        now_ms: u64,
    ) -> Result<u64, Fault> {
        let is_old = |key: &[u8]| Age::of(key).is_some_and(|age| is_expired(age, keep_ms, now_ms));
        let pages =
            self.lists.get(&number).into_iter().flat_map(|list| list.by_age.pages_from(&[]));
        let pages = Vec::from_iter(pages.take_while(|it| is_old(&it.first)));
        let Some((last, whole)) = pages.split_last() else { return Ok(0) };
        let in_last =
            page::items(&parts.get(blocks, last.part)?).filter(|it| is_old(it.key)).count();
        Ok((whole.iter().map(|it| it.count).sum::<usize>() + in_last) as u64)
    }

    pub(super) fn pages_count(&self) -> usize {
        self.pages_count
    }

    /// When the leader should next remove outcomes.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.due.first().map(|(due_ms, _)| *due_ms)
    }

    /// The page that would have the outcome of a job.
    pub(crate) fn page_of(&self, number: ListNumber, id: EntryId) -> Option<PartRef> {
        Some(
            self.lists
                .get(&number)?
                .by_job
                .pages_from(job_key(number, id).as_flattened())
                .next()?
                .part,
        )
    }

    /// The part with the long text of a job's outcome. Reads the outcome's page.
    pub(crate) fn text_of(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        id: EntryId,
    ) -> Option<PartRef> {
        self.record(parts, blocks, number, id).ok()??.part()
    }

    /// The outcome of a job, even if it has expired.
    pub(crate) fn record(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        id: EntryId,
    ) -> Result<Option<Record>, Fault> {
        self.lists.get(&number).map_or(Ok(None), |list| list.record(parts, blocks, number, id))
    }

    /// The first `count` outcomes of a list in a range of jobs, expired ones included.
    pub(crate) fn records_within(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        jobs: RangeInclusive<EntryId>,
        count: usize,
    ) -> Result<Vec<Record>, Fault> {
        let bounds = [*jobs.start(), *jobs.end()].map(|id| job_key(number, id));
        let [first, last] = bounds.each_ref().map(|key| key.as_flattened());
        let mut records = Vec::new();
        let pages =
            self.lists.get(&number).into_iter().flat_map(|list| list.by_job.pages_from(first));
        let mut pages = pages.take_while(|page| *page.first <= *last);
        while records.len() < count
            && let Some(summary) = pages.next()
        {
            let page = parts.get(blocks, summary.part)?;
            let items = page::items(&page).skip_while(|item| item.key < first);
            for item in items.take_while(|item| item.key <= last).take(count - records.len()) {
                records.push(Record::decode(item.key, page.slice_ref(item.value))?);
            }
        }
        Ok(records)
    }

    /// How and when a job has last ended, unless that outcome has expired.
    pub(crate) fn get(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        id: EntryId,
        now_ms: u64,
    ) -> Result<Option<(End, Age)>, Fault> {
        let Some(list) = self.lists.get(&number) else { return Ok(None) };
        let Some(record) = list.record(parts, blocks, number, id)? else { return Ok(None) };
        if list.is_expired(record.age, now_ms) {
            return Ok(None);
        }
        Ok(Some((record.end(parts, blocks)?, record.age)))
    }

    /// Adds outcomes. Returns whether that has pushed out one that had not expired.
    pub(crate) fn add(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        ended: &Ended<'_>,
    ) -> Result<bool, Fault> {
        let Ended { list: number, keep_ms, now_ms, long_texts, ends, count_max } = *ended;
        let sequence = parts.number_next;
        let record = |(id, end): &(EntryId, End)| {
            Record::new(
                parts,
                long_texts,
                Age { list: number, sequence, ended_ms: now_ms, id: *id },
                end,
            )
        };
        let records = Vec::from_iter(ends.iter().map(record));
        self.change(number, |list| {
            list.keep_ms = Some(keep_ms);
            list.add(parts, blocks, &records)?;
            let excess = list.by_job.len().saturating_sub(count_max) as usize;
            let removed = list.remove_oldest(parts, blocks, excess, |_, _| true)?;
            Ok(removed.into_iter().any(|age| !list.is_expired(age, now_ms)))
        })
    }

    /// Removes the outcomes of those jobs that have one in a list.
    pub(crate) fn remove(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        number: ListNumber,
        ids: &BTreeSet<EntryId>,
    ) -> Result<(), Fault> {
        self.change(number, |list| list.remove(parts, blocks, number, ids))
    }

    /// Removes up to `count_max` outcomes that have expired or that no group keeps, and returns their number.
    pub(crate) fn expire(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        now_ms: u64,
        count_max: usize,
    ) -> Result<usize, Fault> {
        let due = self.due.iter().take_while(|(due_ms, _)| *due_ms <= now_ms).take(count_max);
        let mut count = 0;
        for number in Vec::from_iter(due.map(|(_, number)| *number)) {
            let is_expired = |list: &List, age| list.is_expired(age, now_ms);
            count += self
                .change(number, |it| {
                    it.remove_oldest(parts, blocks, count_max - count, is_expired)
                })?
                .len();
        }
        Ok(count)
    }

    /// Sets for how long the outcomes of a list are kept, if there is such a list.
    pub(crate) fn keep(&mut self, number: ListNumber, keep_ms: Option<u64>) {
        if self.lists.contains_key(&number) {
            self.change(number, |list| list.keep_ms = keep_ms);
        }
    }

    /// Lets `save` take the changes of each list, and then forgets the empty lists.
    pub(crate) fn checkpoint(&mut self, mut save: impl FnMut(ListNumber, &mut List)) {
        for number in Vec::from_iter(self.lists.keys().copied()) {
            self.change(number, |list| save(number, list));
        }
        for (_, empty) in self.lists.extract_if(.., |_, list| list.pages_count() == 0) {
            self.maps_bytes -= empty.heap_bytes();
        }
    }

    /// Changes a list, which is created if it is missing, and keeps the totals in step.
    pub(crate) fn change<T>(
        &mut self,
        number: ListNumber,
        change: impl FnOnce(&mut List) -> T,
    ) -> T {
        let list = self.lists.entry(number).or_insert_with(|| List {
            by_job: PagedMap::new(Kind::Outcomes),
            by_age: PagedMap::new(Kind::Ages),
            keep_ms: None,
        });
        if let Some(due_ms) = list.due_ms() {
            self.due.remove(&(due_ms, number));
        }
        self.count -= list.by_job.len();
        self.pages_count -= list.pages_count();
        self.maps_bytes -= list.heap_bytes();
        let result = change(list);
        self.due.extend(list.due_ms().map(|due_ms| (due_ms, number)));
        self.count += list.by_job.len();
        self.pages_count += list.pages_count();
        self.maps_bytes += list.heap_bytes();
        result
    }
}

impl HeapBytes for List {
    fn heap_bytes(&self) -> usize {
        self.by_job.heap_bytes() + self.by_age.heap_bytes()
    }
}

impl HeapBytes for Outcomes {
    fn heap_bytes(&self) -> usize {
        self.lists.heap_bytes() + self.due.heap_bytes() + self.maps_bytes
    }
}
