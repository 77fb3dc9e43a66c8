//! Judges a queue by what its handlers really did. Its two rules are that a job which has not failed is
//! not charged, and that a failing or waiting job holds up nobody else.
//!
//! All times are milliseconds on one clock, as the workers saw them. A check counts only what is certain
//! within `SLACK_MS`.

mod charges;
pub mod outcomes;
pub mod saves;
mod shares;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

/// More than a request takes without faults, and than the clocks of two nodes differ.
const SLACK_MS: u64 = 400;

/// Everything that happened to one queue.
#[derive(Debug, Default)]
pub struct History {
    /// By number.
    pub jobs: Vec<Job>,
    /// By number.
    pub holders: Vec<Holder>,
    /// In the order in which they were received.
    pub deliveries: Vec<Delivery>,
    /// For each life of a worker, by number, the times in which it was frozen or dead.
    pub silences: Vec<Vec<Range<u64>>>,
    /// In the order in which they were set, each with the time of its request.
    pub policies: Vec<(u64, Policy)>,
    /// By id.
    pub dead_letters: BTreeMap<String, DeadLetter>,
    /// The times around unplanned faults, in which replies may be late or lost.
    pub faults: Vec<Range<u64>>,
    pub trims_ms: Vec<u64>,
    /// The backlog of the group, and the length of its stream at the same moment.
    pub backlogs: Vec<(u64, u64)>,
    pub saves: saves::Saves,
}

/// The options of a policy that the checks need.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    pub ack_wait_ms: u64,
    pub deliveries_max: Option<u64>,
    pub pending_max: Option<u64>,
    pub is_fair: bool,
    /// Whether it has ORDERBY or FAIRBY.
    pub has_keys: bool,
    pub start_within_ms: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct Job {
    pub key: u64,
    /// Whether its handler never fails, hangs or ends its worker.
    pub is_good: bool,
    pub sent_ms: u64,
    /// When the append was acknowledged.
    pub added_ms: Option<u64>,
    /// When a settlement was first sent that needs no token, so that it may have hit any delivery.
    pub settled_by_id_ms: Option<u64>,
    /// When an acknowledgement was first confirmed.
    pub finished_ms: Option<u64>,
    /// The places of its deliveries in [`History::deliveries`].
    pub deliveries: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
pub struct DeadLetter {
    pub job: usize,
    pub holder: usize,
    pub seen_ms: u64,
}

/// A `Consume` call, or one reply over RESP or `Fetch`.
#[derive(Clone, Debug)]
pub struct Holder {
    /// The life of its worker.
    pub life: usize,
    pub is_call: bool,
    pub open: Range<u64>,
}

#[derive(Clone, Debug)]
pub struct Delivery {
    pub job: usize,
    pub holder: usize,
    pub at_ms: u64,
    /// The delivery count, if the reply had one.
    pub count: Option<u64>,
    /// How long the worker may be silent, by its reply or else by every policy.
    pub told_ms: u64,
    /// When the last timely extension was sent, or else `at_ms`.
    pub extended_ms: u64,
    /// When the worker first sent its settlement, and whether that gives the job back.
    pub settled: Option<(u64, bool)>,
}

impl Delivery {
    /// Notes a confirmed extension, unless the delivery may have timed out before it.
    pub fn extend(&mut self, sent_ms: u64) {
        if sent_ms + SLACK_MS < self.extended_ms + self.told_ms {
            self.extended_ms = sent_ms;
        }
    }
}

/// Returns the violations in a history after which nothing is pending or undelivered.
pub fn check(history: &History) -> Vec<String> {
    let checks = [
        charges::dead_letters,
        charges::second_workers,
        charges::unseen_deliveries,
        charges::stalled_calls,
        charges::forgotten_jobs,
        shares::places,
        shares::turns,
        shares::new_jobs,
        shares::backlogs,
    ];
    checks.into_iter().flat_map(|check| check(history)).collect()
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> bool {
    one.start <= other.end && other.start <= one.end
}

impl History {
    /// The policies that may have been in force at any of these times.
    fn policies_in(&self, times: Range<u64>) -> impl Iterator<Item = Policy> {
        let ends = self.policies.iter().skip(1).map(|(ms, _)| ms + SLACK_MS).chain([u64::MAX]);
        let all = self.policies.iter().zip(ends);
        all.filter(move |((from_ms, _), end_ms)| overlap(&(*from_ms..*end_ms), &times))
            .map(|((_, it), _)| *it)
    }

    fn has_fault_in(&self, times: &Range<u64>) -> bool {
        self.faults.iter().any(|fault| overlap(fault, times))
    }

    fn may_be_trimmed(&self, job: &Job, by_ms: u64) -> bool {
        self.trims_ms.iter().any(|ms| (job.sent_ms.saturating_sub(SLACK_MS)..=by_ms).contains(ms))
    }

    fn deliveries_of<'a>(&'a self, job: &'a Job) -> impl DoubleEndedIterator<Item = &'a Delivery> {
        job.deliveries.iter().map(|place| &self.deliveries[*place])
    }

    /// The time in which a delivery was certainly open. Empty if a fault may have delayed its reply.
    fn open_time(&self, delivery: &Delivery) -> Range<u64> {
        let Delivery { at_ms, extended_ms, told_ms, settled, .. } = *delivery;
        if self.has_fault_in(&(at_ms..at_ms)) {
            return at_ms..at_ms;
        }
        let settled_ms = settled.map(|(ms, _)| ms).into_iter();
        let ends = settled_ms.chain(self.jobs[delivery.job].settled_by_id_ms);
        at_ms..ends.fold(extended_ms + told_ms - SLACK_MS, u64::min)
    }

    /// Whether the worker of a delivery was frozen or dead at any time from then until `until_ms`.
    fn was_silent(&self, delivery: &Delivery, until_ms: u64) -> bool {
        let silences = &self.silences[self.holders[delivery.holder].life];
        silences.iter().any(|silence| overlap(silence, &(delivery.at_ms..until_ms)))
    }
}
