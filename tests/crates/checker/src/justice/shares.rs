//! The checks of the rule that a failing or waiting job holds up nobody else, and that nothing passes a bound.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Delivery, History, SLACK_MS};

/// How many deliveries one key may get while another key waits for its first. Beside its one turn, these
/// are last deliveries that had their turns earlier, and had to wait for a free worker.
const TURNS_MAX: usize = 12;

/// How often one job may be delivered while a new one waits: for the second time, for the last time, once on
/// a turn that it had yielded before, and as often again after a redrive.
const REPEATS_MAX: usize = 6;

/// Workers hold no more jobs than MAXPENDING allows.
pub(super) fn places(history: &History) -> Vec<String> {
    let mut held: Vec<&Delivery> = Vec::new();
    let mut found = Vec::new();
    for delivery in &history.deliveries {
        let now_ms = delivery.at_ms;
        held.push(delivery);
        held.retain(|it| {
            history.open_time(it).contains(&now_ms)
                && !history.may_be_trimmed(&history.jobs[it.job], now_ms)
        });
        let Some(oldest) = held.first() else { continue };
        let policies = history.policies_in(oldest.at_ms.saturating_sub(SLACK_MS)..now_ms);
        let most = policies.map(|it| it.pending_max.unwrap_or(u64::MAX)).max().unwrap_or(u64::MAX);
        if held.len() as u64 > most {
            found.push(format!(
                "workers hold {} jobs under MAXPENDING {most}: {held:?}",
                held.len()
            ));
        }
    }
    found
}

/// With FAIRBY, no key is served again and again while the first job of another one waits.
pub(super) fn turns(history: &History) -> Vec<String> {
    // For each key, when all its jobs so far were finished.
    let mut free_ms: BTreeMap<u64, u64> = BTreeMap::new();
    let mut found = Vec::new();
    for (number, job) in history.jobs.iter().enumerate() {
        let key_free_ms = free_ms.entry(job.key).or_default();
        let from_ms = job.added_ms.unwrap_or(u64::MAX).max(*key_free_ms);
        if job.added_ms.is_some() || !job.deliveries.is_empty() {
            *key_free_ms = job.finished_ms.unwrap_or(u64::MAX).max(*key_free_ms);
        }
        let Some(first) = history.deliveries_of(job).next() else { continue };
        // A policy that has just got FAIRBY ends the wait that an earlier one began.
        let unfair =
            history.policies.windows(2).filter(|it| !it[0].1.is_fair && it[1].0 < first.at_ms);
        let from_ms = unfair.map(|it| it[1].0).fold(from_ms, u64::max);
        let waits = from_ms.saturating_add(2 * SLACK_MS)..first.at_ms;
        if waits.is_empty()
            || history.has_fault_in(&waits)
            || !history.policies_in(waits.clone()).all(|it| it.is_fair)
        {
            continue;
        }
        let counts = count_by(history, &waits, |it| history.jobs[it.job].key);
        if counts.values().any(|count| *count > TURNS_MAX) {
            found.push(format!("job {number} waits in {waits:?}, while the keys get {counts:?}"));
        }
    }
    found
}

/// New jobs get their share: while one waits that no key and no bound holds back, no job comes again and again
/// without a first delivery in between.
pub(super) fn new_jobs(history: &History) -> Vec<String> {
    let firsts = history.jobs.iter().filter_map(|job| history.deliveries_of(job).next());
    let mut firsts = Vec::from_iter(firsts);
    firsts.sort_by_key(|it| it.at_ms);
    let mut found = Vec::new();
    for (previous, next) in firsts.iter().zip(firsts.iter().skip(1)) {
        let job = &history.jobs[next.job];
        let Some(added_ms) = job.added_ms else { continue };
        let waits = previous.at_ms.max(added_ms + SLACK_MS)..next.at_ms;
        let may_hold_back =
            history.policies_in(waits.clone()).any(|it| it.has_keys || it.pending_max.is_some());
        if may_hold_back || history.has_fault_in(&(job.sent_ms..next.at_ms)) {
            continue;
        }
        let counts = count_by(history, &waits, |it| it.job as u64);
        if counts.values().any(|count| *count > REPEATS_MAX) {
            found.push(format!(
                "no new job is delivered in {waits:?}, while old ones get {counts:?}"
            ));
        }
    }
    found
}

/// The numbers of the deliveries at these times, by some property.
fn count_by(
    history: &History,
    times: &Range<u64>,
    property: impl Fn(&Delivery) -> u64,
) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for delivery in history.deliveries.iter().filter(|it| times.contains(&it.at_ms)) {
        *counts.entry(property(delivery)).or_default() += 1;
    }
    counts
}

/// What has left the stream is no part of the backlog.
pub(super) fn backlogs(history: &History) -> Vec<String> {
    let too_high = history.backlogs.iter().filter(|(backlog, length)| backlog > length);
    too_high
        .map(|(backlog, length)| format!("a stream of {length} jobs has a backlog of {backlog}"))
        .collect()
}
