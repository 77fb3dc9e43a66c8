//! Checks the history of a stream to which entries come only by a schedule.
//!
//! * An entry is appended exactly once, unless it was cancelled or is not due yet.
//! * No entry is appended before it is due, and none is left that is due.
//! * Entries are appended in the order of their due times.
//!
//! All times but those of calls are the shard's, whose clock may jump. The id of an appended entry is
//! a reading of that clock.

use std::time::Duration;

use crate::history::{Outcome, ReadEntry};

/// One entry that a client has tried to schedule.
#[derive(Clone, Copy, Debug)]
pub struct Op {
    pub value: u64,
    pub due_ms: u64,
    pub call: Duration,
    pub ret: Duration,
    pub scheduled: Outcome<()>,
    /// [`Outcome::Fail`] also if nobody has tried, or if the entry was no longer scheduled.
    pub cancelled: Outcome<()>,
}

/// The stream once all faults have ended.
#[derive(Clone, Debug, Default)]
pub struct End {
    pub appended: Vec<ReadEntry>,
    /// The values of the entries that are still scheduled.
    pub waiting: Vec<u64>,
    /// A reading of the clock, so long before the lists that all that was due then must be appended.
    pub clock_ms: u64,
}

/// Returns the violations.
pub fn check(ops: &[Op], end: &End) -> Vec<String> {
    let values = end.appended.iter().map(|(_, value)| value).chain(&end.waiting);
    let phantoms = values.filter(|value| ops.iter().all(|op| op.value != **value));
    let mut violations: Vec<_> =
        phantoms.map(|value| format!("entry {value} was never scheduled")).collect();
    for op in ops {
        let broken = broken_rules(op, ops, end);
        violations.extend(broken.map(|rule| format!("entry {} {rule}: {op:?}", op.value)));
    }
    violations
}

fn broken_rules(op: &Op, all: &[Op], end: &End) -> impl Iterator<Item = &'static str> + use<> {
    let appended: Vec<_> = end.appended.iter().filter(|(_, value)| *value == op.value).collect();
    let waiting_count = end.waiting.iter().filter(|value| **value == op.value).count();
    let copies = appended.len() + waiting_count;
    let must_exist = op.scheduled.is_done() && !op.cancelled.is_possible();
    let may_exist = op.scheduled.is_possible() && !op.cancelled.is_done();
    let rules = [
        (must_exist && copies == 0, "is lost"),
        (!may_exist && copies > 0, "exists although it was refused or cancelled"),
        (copies > 1, "is there more than once"),
        (appended.iter().any(|((ms, _), _)| *ms < op.due_ms), "is appended before it is due"),
        (waiting_count > 0 && op.due_ms <= end.clock_ms, "is due and not appended"),
        (
            all.iter().any(|other| overtakes(op, other, end)),
            "overtakes an entry that is due earlier",
        ),
    ];
    rules.into_iter().filter_map(|(is_broken, rule)| is_broken.then_some(rule))
}

/// Whether `op` is appended before `other`, which was scheduled before it and is due earlier.
fn overtakes(op: &Op, other: &Op, end: &End) -> bool {
    let goes_first = other.scheduled.is_done() && other.ret < op.call && other.due_ms < op.due_ms;
    let place = |op: &Op| end.appended.iter().position(|(_, value)| *value == op.value);
    goes_first && place(op).zip(place(other)).is_some_and(|(own, others)| own < others)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entry 1 is due at 10 and entry 2 at 20. Entry 3 is cancelled, and the clock reads 15.
    fn violations(appended: &[(u64, u64)], waiting: &[u64]) -> Vec<String> {
        let op = |value, cancelled| {
            let call = Duration::from_secs(value);
            Op { value, due_ms: 10 * value, call, ret: call, scheduled: Outcome::Ok(()), cancelled }
        };
        let ops = [op(1, Outcome::Fail), op(2, Outcome::Fail), op(3, Outcome::Ok(()))];
        let appended = appended.iter().map(|(ms, value)| ((*ms, 0), *value)).collect();
        check(&ops, &End { appended, waiting: waiting.to_vec(), clock_ms: 15 })
    }

    #[test]
    fn each_rule_finds_its_violation_and_no_other() {
        assert_eq!(violations(&[(10, 1)], &[2]), [""; 0]);
        for (appended, waiting, rule) in [
            (&[(10, 1)][..], &[][..], "is lost"),
            (&[(10, 1)], &[2, 3], "refused or cancelled"),
            (&[(10, 1), (11, 1)], &[2], "more than once"),
            (&[(10, 1), (20, 2)], &[2], "more than once"),
            (&[(9, 1)], &[2], "before it is due"),
            (&[], &[1, 2], "due and not appended"),
            (&[(20, 2), (21, 1)], &[], "overtakes"),
            (&[(10, 1)], &[2, 4], "never scheduled"),
        ] {
            let found = violations(appended, waiting);
            assert!(found.len() == 1 && found[0].contains(rule), "{rule}: {found:?}");
        }
    }
}
