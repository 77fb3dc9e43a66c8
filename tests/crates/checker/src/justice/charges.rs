//! The checks of the rule that a job which has not failed is not charged.

use super::{DeadLetter, Delivery, History, Job, SLACK_MS};

/// A good job becomes a dead letter only if the worker that held it alone died or hung.
pub(super) fn dead_letters(history: &History) -> Vec<String> {
    let unjust =
        history.dead_letters.values().filter_map(|&DeadLetter { job: number, holder, seen_ms }| {
            let job = &history.jobs[number];
            if !job.is_good || has_low_limit(history, job, seen_ms) {
                return None;
            }
            // After a redrive, the same holder may get the job again.
            let is_before_letter = |it: &&Delivery| it.holder == holder && it.at_ms <= seen_ms;
            let why = match history.deliveries_of(job).rfind(is_before_letter) {
                None if history.has_fault_in(&history.holders[holder].open) => return None,
                None => "its last worker never saw it",
                Some(last) if !history.was_silent(last, seen_ms) => "its last worker lived",
                Some(last) if has_neighbour(history, last) => "its last worker held others, too",
                Some(_) => return None,
            };
            Some(format!("the good job {number} is a dead letter, although {why}: holder {holder}"))
        });
    unjust.collect()
}

/// Whether MAXDELIVER was 1, or was lowered, between the append of a job and `until_ms`.
fn has_low_limit(history: &History, job: &Job, until_ms: u64) -> bool {
    let limits =
        history.policies_in(job.sent_ms..until_ms).map(|it| it.deliveries_max.unwrap_or(u64::MAX));
    let limits = Vec::from_iter(limits);
    limits.contains(&1) || !limits.is_sorted()
}

fn has_neighbour(history: &History, delivery: &Delivery) -> bool {
    let open = history.open_time(delivery);
    let mut others = history
        .deliveries
        .iter()
        .filter(|it| it.holder == delivery.holder && it.job != delivery.job);
    others.any(|other| {
        open.contains(&other.at_ms) || history.open_time(other).contains(&delivery.at_ms)
    })
}

/// A job goes to a second worker only if its owner gave it back, or was silent for as long as it was told.
/// A worker that keeps trying is not silent, even while the cluster is down.
pub(super) fn second_workers(history: &History) -> Vec<String> {
    let mut found = Vec::new();
    for (number, job) in history.jobs.iter().enumerate() {
        for (first, second) in history.deliveries_of(job).zip(history.deliveries_of(job).skip(1)) {
            let is_given_back = first.settled.is_some_and(|(ms, back)| back && ms <= second.at_ms);
            // Only the handler of a job that isn't good hangs, or gives it back by its id.
            let may_be_silent = !job.is_good || history.was_silent(first, second.at_ms);
            let is_early = history.open_time(first).contains(&second.at_ms);
            if !is_given_back && (is_early || !may_be_silent) {
                found.push(format!(
                    "job {number} is taken from its owner: {first:?}, then {second:?}"
                ));
            }
        }
    }
    found
}

/// Without an unplanned fault, a worker sees every delivery that counts.
pub(super) fn unseen_deliveries(history: &History) -> Vec<String> {
    let mut found = Vec::new();
    for (number, job) in history.jobs.iter().enumerate() {
        for (delivery, seen) in history.deliveries_of(job).zip(1..) {
            if delivery.count > Some(seen) && !history.has_fault_in(&(job.sent_ms..delivery.at_ms))
            {
                found.push(format!(
                    "job {number} has used up a delivery that nobody saw: {delivery:?}"
                ));
            }
        }
    }
    found
}

/// The call of a frozen worker gets one job at a time, once it has let a delivery time out.
pub(super) fn stalled_calls(history: &History) -> Vec<String> {
    let mut found = Vec::new();
    for (number, holder) in history.holders.iter().enumerate().filter(|(_, it)| it.is_call) {
        for silence in &history.silences[holder.life] {
            let own = history.deliveries.iter().filter(|it| it.holder == number);
            let unread = Vec::from_iter(
                own.filter(|it| it.at_ms > silence.start + SLACK_MS && it.at_ms < silence.end),
            );
            let has_timed_out = |delivery: &Delivery, by_ms: u64| {
                let times = delivery.at_ms..by_ms;
                let wait_ms = history.policies_in(times.clone()).map(|it| it.ack_wait_ms).max();
                !history.has_fault_in(&times)
                    && history.jobs[delivery.job].settled_by_id_ms.is_none()
                    && !history.may_be_trimmed(&history.jobs[delivery.job], by_ms)
                    && wait_ms.is_some_and(|ms| delivery.at_ms + ms + SLACK_MS < by_ms)
            };
            let is_too_many = |pair: &&[&Delivery]| {
                has_timed_out(unread[0], pair[1].at_ms)
                    && history.open_time(pair[0]).contains(&pair[1].at_ms)
                    && unread.iter().all(|it| history.jobs[it.job].settled_by_id_ms.is_none())
            };
            let first = unread.windows(2).find(is_too_many);
            found.extend(
                first.map(|pair| format!("a frozen call gets two jobs at a time: {pair:?}")),
            );
        }
    }
    found
}

/// Every job was handled, became a dead letter, or was trimmed.
pub(super) fn forgotten_jobs(history: &History) -> Vec<String> {
    let is_forgotten = |(number, job): &(usize, &Job)| {
        job.added_ms.is_some()
            && !history.deliveries_of(job).any(|it| it.settled.is_some_and(|(_, back)| !back))
            && !history.dead_letters.values().any(|dead| dead.job == *number)
            && !history.may_be_trimmed(job, u64::MAX)
    };
    let forgotten = history.jobs.iter().enumerate().filter(is_forgotten);
    forgotten.map(|(number, job)| format!("job {number} is forgotten: {job:?}")).collect()
}
