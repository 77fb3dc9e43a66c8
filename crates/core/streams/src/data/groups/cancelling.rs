//! Takes cancelled jobs out of a group.
//!
//! | the job | the group |
//! |---|---|
//! | lies ahead | remembers its id until a read, a seek or a trim passes it |
//! | is blocked or pending | drops it |
//! | runs, and its key allows one job at a time | drops it, but keeps its key until the run is settled or claimed, or times out |

use std::ops::RangeInclusive;

use base::EntryId;
use base::planted::{Bug, is_planted};

use super::cancelled::Exclusion;
use super::group::Group;
use super::pending::{ConsumerNumber, Pending};
use crate::api::error::Refusal;
use crate::api::limits::{CANCELLED_AHEAD_MAX, CANCELLED_RUNNING_MAX};
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::section::Section;
use crate::data::by_key::order::Stage;

/// What a group must remember of a job that it cancels. Of a job that has ended before, that is nothing.
#[derive(Clone, Copy, Default)]
pub(crate) struct Remembered {
    /// The job's delivery, if that keeps its key.
    run: Option<Pending>,
    is_ahead: bool,
}

impl Group {
    /// Checks that the group has room for what it must remember of the jobs that it is about to cancel.
    pub(crate) fn check_cancels(
        &self,
        jobs: impl IntoIterator<Item = Remembered>,
    ) -> Result<(), Refusal> {
        let mut ahead_count = self.cancelled_ahead_count() as usize;
        let mut runs_count = self.cancelled.as_ref().map_or(0, |it| it.runs.len());
        for Remembered { run, is_ahead } in jobs {
            ahead_count += usize::from(is_ahead);
            runs_count += usize::from(run.is_some());
            if is_ahead && ahead_count > CANCELLED_AHEAD_MAX
                || run.is_some() && runs_count > CANCELLED_RUNNING_MAX
            {
                return Err(Refusal::TooManyCancelled);
            }
        }
        Ok(())
    }

    /// What the group must remember to cancel an open job, whether or not it has room for that. `is_ahead` says whether the
    /// stream has the job after the group's position.
    pub(crate) fn to_remember(
        &self,
        rules: Rules,
        now_ms: u64,
        id: EntryId,
        is_ahead: bool,
    ) -> Remembered {
        let keeps_order = self.meta.policy.as_ref().is_some_and(|it| it.keeps_order());
        let run = self.pending.get(&id).copied().filter(|pending| {
            keeps_order
                && self.key_in_order(id).is_some()
                && self.is_running(rules, now_ms, id, pending)
        });
        Remembered { run, is_ahead }
    }

    /// Takes a cancelled job out of the group.
    pub(super) fn take_cancelled(&mut self, id: EntryId, Remembered { run, is_ahead }: Remembered) {
        if let Some(run) = run {
            self.cancelled.get_or_insert_default().runs.insert(id, run);
        }
        if !self.drop_pending(id)
            && let Some(order) = &mut self.order
        {
            order.remove(id, Stage::Blocked);
        }
        if is_ahead {
            self.exclude(id, Exclusion::Cancelled);
        }
    }

    /// Whether the group has room to exclude one more entry.
    pub(crate) fn may_exclude(&self) -> bool {
        (self.cancelled_ahead_count() as usize) < CANCELLED_AHEAD_MAX
    }

    /// Keeps an entry after the group's position from being delivered.
    pub(crate) fn exclude(&mut self, id: EntryId, why: Exclusion) {
        self.cancelled.get_or_insert_default().ahead.insert(id, why);
    }

    /// Why the group will not deliver an entry after its position; `None` if it will.
    pub(crate) fn exclusion(&self, id: EntryId) -> Option<Exclusion> {
        self.cancelled.as_ref()?.ahead.get(&id).copied()
    }

    /// Whether the group has cancelled all entries of a section, and has yet to pass them.
    pub(crate) fn has_cancelled_all(&self, section: &Section) -> bool {
        self.cancelled_ahead_within(&(section.first()..=section.last())) == section.live()
    }

    /// Forgets the cancelled jobs ahead of the group in a range of ids, and returns their ids.
    pub(crate) fn forget_cancelled_within(
        &mut self,
        ids: &RangeInclusive<EntryId>,
    ) -> Vec<EntryId> {
        self.cancelled.as_mut().map_or_else(Vec::new, |it| it.forget_within(ids))
    }

    /// Whether a worker holds a delivery, and its time is not up. A delivery that seems to lie in the future comes
    /// from a clock that was ahead, and would hold its key for as long.
    fn is_running(&self, rules: Rules, now_ms: u64, id: EntryId, pending: &Pending) -> bool {
        pending.delivered_at_ms() <= now_ms
            && self.deadlines(rules).is_some_and(|it| it.is_held(pending.position(id), now_ms))
    }

    /// Whether the group remembers that it has cancelled a job.
    pub(crate) fn is_cancelled(&self, id: EntryId) -> bool {
        self.exclusion(id).is_some() || self.cancelled_run(id).is_some()
    }

    /// The number of cancelled jobs that the group remembers.
    pub(crate) fn cancelled_count(&self) -> usize {
        self.cancelled.as_ref().map_or(0, |it| it.len())
    }

    pub(crate) fn cancelled_ahead_count(&self) -> u64 {
        self.cancelled.as_ref().map_or(0, |it| it.ahead.len() as u64)
    }

    pub(super) fn cancelled_ahead_within(&self, ids: &RangeInclusive<EntryId>) -> u64 {
        self.cancelled.as_ref().map_or(0, |it| it.ahead.count_within(ids) as u64)
    }

    /// Whether the next entry of a read is cancelled. If so, the group forgets it.
    pub(crate) fn pass_cancelled(&mut self, id: EntryId) -> bool {
        self.cancelled.as_mut().is_some_and(|it| it.ahead.remove(&id).is_some())
            && !is_planted(Bug::CancelledDelivered)
    }

    /// Forgets that a job was cancelled, because it is about to become pending or blocked again.
    pub(crate) fn reopen(&mut self, id: EntryId) {
        if let Some(cancelled) = &mut self.cancelled {
            cancelled.ahead.remove(&id);
            self.end_cancelled_run(id);
        }
    }

    pub(crate) fn cancelled_run(&self, id: EntryId) -> Option<&Pending> {
        self.cancelled.as_ref()?.runs.get(&id)
    }

    pub(crate) fn cancelled_runs(&self) -> impl Iterator<Item = (EntryId, &Pending)> {
        self.cancelled.iter().flat_map(|it| it.runs.iter()).map(|(id, run)| (*id, run))
    }

    pub(crate) fn has_cancelled_runs(&self) -> bool {
        self.cancelled_runs().next().is_some()
    }

    /// Notes that the worker of a cancelled job is still busy with it.
    pub(crate) fn extend_cancelled_run(&mut self, id: EntryId, now_ms: u64) {
        if let Some(cancelled) = &mut self.cancelled {
            cancelled.runs.change(&id, |run| *run = run.extended(now_ms));
        }
    }

    /// Frees the key of a cancelled job whose worker has finished. Returns whether the job had kept its key.
    pub(crate) fn end_cancelled_run(&mut self, id: EntryId) -> bool {
        let has_ended = self.cancelled.as_mut().is_some_and(|it| it.runs.remove(&id).is_some());
        if has_ended {
            self.free_key(id);
        }
        has_ended
    }

    /// Ends the cancelled runs that meet a condition, and returns their number.
    pub(crate) fn end_cancelled_runs(
        &mut self,
        meets: impl Fn(EntryId, &Pending) -> bool,
    ) -> usize {
        let ids = Vec::from_iter(
            self.cancelled_runs().filter(|(id, run)| meets(*id, run)).map(|(id, _)| id),
        );
        ids.into_iter().filter(|id| self.end_cancelled_run(*id)).count()
    }

    /// Ends the cancelled runs whose jobs a claim would have taken from their workers, had they not been cancelled.
    pub(crate) fn claim_cancelled_runs(&mut self, rules: Rules, now_ms: u64, min_idle_ms: u64) {
        if rules.has(Behaviour::CancelledMeansEnded) {
            self.end_cancelled_runs(|_, run| run.is_idle_for(min_idle_ms, now_ms));
        }
    }

    /// The time from which [`Group::claim_cancelled_runs`] ends a run.
    pub(super) fn cancelled_run_claimable_ms(&self, rules: Rules, min_idle_ms: u64) -> Option<u64> {
        let runs = self.cancelled_runs().take_while(|_| rules.has(Behaviour::CancelledMeansEnded));
        runs.map(|(_, run)| run.delivered_at_ms().saturating_add(min_idle_ms)).min()
    }

    /// The cancelled runs whose jobs a consumer would get again by reading its pending entries after an id. It does
    /// that after a restart, so these runs are over.
    pub(crate) fn cancelled_runs_in_history(
        &self,
        rules: Rules,
        consumer: ConsumerNumber,
        after: EntryId,
    ) -> impl Iterator<Item = EntryId> {
        let runs =
            self.cancelled_runs().take_while(move |_| rules.has(Behaviour::CancelledMeansEnded));
        runs.filter(move |(id, run)| *id > after && run.owner() == Some(consumer)).map(|(id, _)| id)
    }

    /// A cancelled job that keeps its key, and whose run never times out.
    pub(crate) fn endless_cancelled_run(&self, rules: Rules) -> Option<EntryId> {
        let mut runs = self.cancelled_runs();
        runs.find(|(id, run)| self.is_running(rules, u64::MAX, *id, run)).map(|(id, _)| id)
    }

    /// The cancelled runs that have timed out.
    pub(crate) fn timed_out_runs(
        &self,
        rules: Rules,
        now_ms: u64,
    ) -> impl Iterator<Item = EntryId> {
        let runs = self.cancelled_runs();
        runs.filter(move |(id, run)| !self.is_running(rules, now_ms, *id, run)).map(|(id, _)| id)
    }

    /// Whether the cancelled jobs of a checkpoint fit the group.
    pub(super) fn fits_cancelled(&self) -> bool {
        let mut ahead = self.cancelled.iter().flat_map(|it| it.ahead.iter());
        ahead.all(|(id, _)| *id > self.meta.last_id && self.pending.get(id).is_none())
            && self.cancelled_runs().all(|(id, run)| {
                id <= self.meta.last_id && run.is_owned() && self.pending.get(&id).is_none()
            })
    }
}
