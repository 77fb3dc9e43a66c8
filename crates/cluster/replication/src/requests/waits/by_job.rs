//! `ByJob`: finds the waits for jobs that an event concerns. It does no I/O.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;
use streams::event::{Event, NamedJobs};

/// The stream, the id and the group of a job, and the id of a wait for it. The job's id comes before its group, since a trim
/// or a deletion names no group.
#[derive(Default)]
pub(super) struct ByJob(BTreeSet<(Bytes, EntryId, Bytes, u64)>);

impl ByJob {
    pub(super) fn insert(&mut self, key: &Bytes, group: &Bytes, job: EntryId, wait: u64) {
        self.0.insert((key.clone(), job, group.clone(), wait));
    }

    pub(super) fn remove(&mut self, key: &Bytes, group: &Bytes, job: EntryId, wait: u64) {
        self.0.remove(&(key.clone(), job, group.clone(), wait));
    }

    /// The stream of each wait, in order.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.0.iter().map(|(key, ..)| key)
    }

    /// The waits for these jobs.
    pub(super) fn of_named<'a>(&'a self, jobs: &'a NamedJobs) -> impl Iterator<Item = u64> + 'a {
        let all = jobs.ids.iter().flat_map(|id| self.within(&jobs.key, *id..=*id));
        all.filter(|(group, _)| jobs.group.as_ref().is_none_or(|it| it == *group))
            .map(|(_, wait)| wait)
    }

    /// The waits whose jobs these events may have taken from their groups without naming them. `trimmed_up_to` gives the
    /// greatest id up to which a stream has no entry.
    pub(super) fn to_check(
        &self,
        events: &[Event],
        trimmed_up_to: impl Fn(&Bytes) -> Option<EntryId>,
    ) -> BTreeSet<u64> {
        let last_ids = events.iter().filter_map(|event| {
            let last = match event {
                Event::Trimmed { key } => trimmed_up_to(key)?,
                // These end no job, or come with the ids of those that they end.
                Event::Added { .. }
                | Event::Deleted { .. }
                | Event::JobsEnded(_)
                | Event::JobsChanged(_)
                | Event::Released { .. }
                | Event::ConsumerCreated { .. }
                | Event::ConsumerDeleted { .. }
                | Event::ExpirySet { .. } => return None,
                _ => EntryId::MAX,
            };
            Some((event.key(), last))
        });
        let waits = BTreeSet::from_iter(last_ids)
            .into_iter()
            .flat_map(|(key, last)| self.within(key, EntryId::MIN..=last));
        waits.map(|(_, wait)| wait).collect()
    }

    /// The group and the id of each wait for a job in this range.
    fn within<'a>(
        &'a self,
        key: &'a Bytes,
        jobs: RangeInclusive<EntryId>,
    ) -> impl Iterator<Item = (&'a Bytes, u64)> {
        let from = self.0.range((key.clone(), *jobs.start(), Bytes::new(), 0)..);
        let inside = from.take_while(move |(other, job, ..)| other == key && jobs.contains(job));
        inside.map(|(.., group, wait)| (group, *wait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn among_ten_thousand_waits_an_event_finds_only_those_of_its_jobs() {
        let [key, group, other] = ["jobs", "g", "other"].map(Bytes::from);
        let job = |ms| EntryId::new(ms, 0);
        let mut waits = ByJob::default();
        (1..=10_000).for_each(|ms| waits.insert(&key, &group, job(ms), ms));
        waits.insert(&key, &other, job(7), 20_007);
        waits.insert(&other, &group, job(7), 30_007);

        let ended = |group| NamedJobs { key: key.clone(), group, ids: vec![job(7), job(9)] };
        assert_eq!(Vec::from_iter(waits.of_named(&ended(Some(group.clone())))), [7, 9]);
        assert_eq!(Vec::from_iter(waits.of_named(&ended(None))), [7, 20_007, 9]);

        let to_check = |events: &[Event]| waits.to_check(events, |_| Some(job(2)));
        let busy = [
            Event::Added { key: key.clone(), id: job(10_001) },
            Event::JobsEnded(ended(None)),
            Event::Deleted { key: key.clone() },
            Event::Released { key: key.clone(), group: group.clone() },
            Event::Trimmed { key: key.clone() },
        ];
        assert_eq!(to_check(&busy), [1, 2].into());
        assert_eq!(to_check(&[Event::GroupMoved { key: key.clone(), group }]).len(), 10_001);
    }
}
