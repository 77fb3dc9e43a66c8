//! `Reopened`: which jobs of a group its seeks have reopened. Their outcomes are void, their earlier dead letters may
//! still exist, and they don't expire. A seek back may reopen a million jobs, and removing
//! their outcomes would take seconds. So the group notes the range of ids, and the void outcomes expire like any other.

use std::ops::RangeInclusive;

use base::EntryId;

/// The most seeks that a group remembers separately.
pub(crate) const SEEKS_MAX: usize = 16;

/// The jobs that one seek has reopened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seek {
    pub(crate) ids: RangeInclusive<EntryId>,
    /// The outcomes from before the seek have lower sequence numbers than this, and no later outcome does.
    pub(crate) sequence: u64,
}

/// The seeks back of a group, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reopened(pub(crate) Vec<Seek>);

impl Reopened {
    /// Beyond [`SEEKS_MAX`], the two oldest seeks become one that covers both. That can only make further old outcomes
    /// void, so a job may become unknown early, but never shows a wrong end.
    pub(crate) fn add(&mut self, seek: Seek) {
        self.0.retain(|it| !(seek.ids.contains(it.ids.start()) && seek.ids.contains(it.ids.end())));
        self.0.push(seek);
        if self.0.len() > SEEKS_MAX {
            let oldest = self.0.remove(0).ids;
            let next = &mut self.0[0].ids;
            *next = *oldest.start().min(next.start())..=*oldest.end().max(next.end());
        }
    }

    pub(crate) fn covers(&self, id: EntryId) -> bool {
        self.0.iter().any(|seek| seek.ids.contains(&id))
    }

    /// The parts of a range of ids that no seek has reopened, in order.
    pub(crate) fn gaps_within(
        mut self,
        ids: RangeInclusive<EntryId>,
    ) -> Vec<RangeInclusive<EntryId>> {
        self.0.sort_unstable_by_key(|seek| *seek.ids.start());
        let (mut first, last) = ids.into_inner();
        let mut gaps = Vec::new();
        for seek in self.0 {
            gaps.push(first..=last.min(seek.ids.start().saturating_previous()));
            first = first.max(seek.ids.end().next().unwrap_or(EntryId::MAX));
        }
        gaps.push(first..=last);
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }

    /// Notes that the outcomes from before these seeks are gone.
    pub(crate) fn forget_outcomes(&mut self) {
        self.0.iter_mut().for_each(|seek| seek.sequence = 0);
    }

    /// Whether the job `id` was reopened after the end that has this sequence number.
    pub(crate) fn voids(&self, id: EntryId, sequence: u64) -> bool {
        self.0.iter().any(|seek| sequence < seek.sequence && seek.ids.contains(&id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_of_seeks_brings_a_void_outcome_back() {
        let id = |ms| EntryId::new(ms, 0);
        let mut reopened = Reopened::default();
        for at in 1..=100 {
            reopened.add(Seek { ids: id(10 * at)..=id(10 * at + 5), sequence: at });
        }
        assert_eq!(reopened.0.len(), SEEKS_MAX);
        assert!((1..=100).all(|at| reopened.voids(id(10 * at + 3), at - 1)));
        assert!(!reopened.voids(id(1003), 100), "the job has ended again since");
        assert!(!reopened.voids(id(997), 0), "no seek has reopened the job");
    }
}
