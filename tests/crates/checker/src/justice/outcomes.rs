//! Judges how the jobs of a queue with outcomes have ended: each has one outcome, which agrees with what its workers
//! and those who cancelled it were told. No cancelled or late job is delivered, and a job gives way only to a newer one of
//! its key, so the last change of a key always runs.

use std::collections::{BTreeMap, BTreeSet};

use super::{History, SLACK_MS};

/// What is known of the jobs' ends, beside a [`History`]. Jobs are named by their numbers.
#[derive(Debug, Default)]
pub struct Ends {
    pub cancellations: Vec<Cancellation>,
    /// The name of each job's state, once nothing is pending or undelivered.
    pub last_states: BTreeMap<usize, String>,
    /// The jobs that have a dead letter then.
    pub dead: BTreeSet<usize>,
    /// The cancelled jobs whose reasons say that the group has ended them.
    pub own_ends: BTreeMap<usize, OwnEnd>,
}

#[derive(Clone, Copy, Debug)]
pub enum OwnEnd {
    Expired,
    /// The successor is `None` if its append was not acknowledged.
    Replaced {
        by: Option<usize>,
    },
}

#[derive(Debug)]
pub struct Cancellation {
    pub job: usize,
    /// When the reply came, and the state that it named; `None` without a reply.
    pub found: Option<(u64, String)>,
}

impl Cancellation {
    /// When it was confirmed that this cancellation has ended the job, and in which state.
    fn took_effect(&self) -> Option<(u64, &str)> {
        let (at_ms, state) = self.found.as_ref()?;
        matches!(&**state, "waiting" | "running" | "retrying" | "parked").then_some((*at_ms, state))
    }
}

/// Returns the violations.
pub fn check(history: &History, ends: &Ends) -> Vec<String> {
    let outcomes = ends.last_states.iter().filter_map(|(job, state)| {
        let wrong = contradiction(history, ends, *job, state)?;
        Some(format!("one outcome: job {job} is {state} at the end, but {wrong}"))
    });
    let deliveries = ends.cancellations.iter().filter_map(|it| late_delivery(history, it));
    let own_ends = ends.own_ends.iter().filter_map(|(job, end)| wrong_end(history, *job, *end));
    let expired = (0..history.jobs.len()).filter_map(|job| expired_delivery(history, job));
    deliveries
        .chain(outcomes)
        .chain(own_ends)
        .chain(expired)
        .chain(super::saves::check(&history.saves, |replied_ms, seen_ms| {
            replied_ms + SLACK_MS < seen_ms && !history.has_fault_in(&(seen_ms..seen_ms))
        }))
        .collect()
}

fn wrong_end(history: &History, number: usize, end: OwnEnd) -> Option<String> {
    let job = &history.jobs[number];
    let wrong = match end {
        _ if !job.deliveries.is_empty() => "a worker has begun it",
        OwnEnd::Expired
            if history
                .policies_in(job.sent_ms..u64::MAX)
                .all(|it| it.start_within_ms.is_none()) =>
        {
            "it had no deadline"
        }
        OwnEnd::Replaced { by: Some(by) } if by < number || history.jobs[by].key != job.key => {
            "that is no newer job of its key"
        }
        OwnEnd::Expired | OwnEnd::Replaced { .. } => return None,
    };
    Some(format!("own end: job {number} is {end:?}, but {wrong}"))
}

fn expired_delivery(history: &History, number: usize) -> Option<String> {
    let job = &history.jobs[number];
    let at_ms = history.deliveries_of(job).next()?.at_ms;
    let waits = job.sent_ms..at_ms;
    let limits: Option<Vec<u64>> =
        history.policies_in(waits.clone()).map(|it| it.start_within_ms).collect();
    let is_late = at_ms > job.added_ms? + limits?.into_iter().max()? + 2 * SLACK_MS;
    (is_late && !history.has_fault_in(&waits))
        .then(|| format!("late: job {number} is first delivered after {waits:?}"))
}

fn late_delivery(history: &History, cancellation: &Cancellation) -> Option<String> {
    let (cancelled_ms, found) = cancellation.took_effect()?;
    let job = cancellation.job;
    // An earlier delivery may still be on its way, unless the job had none. A redriven job may be waiting again.
    let had_none = found == "waiting" && history.dead_letters.values().all(|it| it.job != job);
    let is_late = |at_ms: &u64| {
        had_none
            || *at_ms > cancelled_ms + SLACK_MS && !history.has_fault_in(&(cancelled_ms..*at_ms))
    };
    let at_ms = history.deliveries_of(&history.jobs[job]).map(|it| it.at_ms).find(is_late)?;
    Some(format!(
        "cancelled stays: job {job} was {found} and cancelled at {cancelled_ms} ms, and is delivered at {at_ms} ms"
    ))
}

/// What speaks against the last state of a job.
fn contradiction(
    history: &History,
    ends: &Ends,
    number: usize,
    state: &str,
) -> Option<&'static str> {
    let job = &history.jobs[number];
    let cancellations = || ends.cancellations.iter().filter(|it| it.job == number);
    let was_found =
        |name| cancellations().any(|it| it.found.as_ref().is_some_and(|it| it.1 == name));
    let effective_count = cancellations().filter_map(Cancellation::took_effect).count();
    let sent_acknowledgement =
        history.deliveries_of(job).any(|it| matches!(it.settled, Some((_, false))));
    // A trim is no end, so the job keeps the outcome that it had before its redrive.
    let may_be_lost_after_redrive = history
        .dead_letters
        .values()
        .any(|it| it.job == number && history.trims_ms.last() >= Some(&it.seen_ms));
    let contradictions = [
        (effective_count > 1, "two cancellations have ended it"),
        (
            (effective_count > 0 || was_found("cancelled")) && state != "cancelled",
            "it was cancelled",
        ),
        (
            (job.finished_ms.is_some() || was_found("done")) && state != "done",
            "it was acknowledged",
        ),
        (ends.dead.contains(&number) && state != "dead", "it has a dead letter"),
        (
            state == "dead" && !ends.dead.contains(&number) && !may_be_lost_after_redrive,
            "it has no dead letter",
        ),
        (state == "done" && !sent_acknowledgement, "nobody has acknowledged it"),
        (
            state == "cancelled"
                && cancellations().next().is_none()
                && !ends.own_ends.contains_key(&number),
            "nobody has cancelled it",
        ),
        (state == "unknown" && !history.may_be_trimmed(job, u64::MAX), "it was not trimmed"),
        (!matches!(state, "done" | "dead" | "cancelled" | "unknown"), "the group has no job left"),
    ];
    contradictions.into_iter().find_map(|(holds, text)| holds.then_some(text))
}
