//! Checks the history of a group that delivers in the order of a key, and gives no entry up.
//!
//! * An entry is delivered only after all earlier ones of its key were acknowledged. So one entry of a
//!   key is out at a time, in the order of the stream.
//! * Every entry is acknowledged in the end.

use std::time::Duration;

/// One operation on one entry.
#[derive(Clone, Copy, Debug)]
pub enum Op {
    /// A worker had received the entry at this time.
    Delivered { value: u64, ret: Duration },
    /// A worker sent an acknowledgement at this time, which was not certainly refused.
    Acknowledged { value: u64, call: Duration },
}

/// An entry of the stream.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub value: u64,
    /// `None` if it lacks the field.
    pub key: Option<u64>,
}

/// Returns the violations in a history after which nothing is pending or undelivered.
pub fn check(ops: &[Op], stream: &[Entry]) -> Vec<String> {
    let mut violations = Vec::new();
    for (at, entry) in stream.iter().enumerate() {
        if first_acknowledged(ops, entry).is_none() {
            violations.push(format!("{entry:?} is never acknowledged"));
        }
        let has_same_key = |other: &&Entry| entry.key.is_some() && other.key == entry.key;
        let Some(before) = stream[..at].iter().rfind(has_same_key) else { continue };
        let Some(delivered) = first_delivered(ops, entry) else { continue };
        if first_acknowledged(ops, before).is_none_or(|freed| delivered < freed) {
            violations
                .push(format!("{entry:?} is delivered at {delivered:?}, while {before:?} is out"));
        }
    }
    violations
}

fn first_delivered(ops: &[Op], entry: &Entry) -> Option<Duration> {
    let time = |op: &Op| match *op {
        Op::Delivered { value, ret } => (value == entry.value).then_some(ret),
        Op::Acknowledged { .. } => None,
    };
    ops.iter().filter_map(time).min()
}

fn first_acknowledged(ops: &[Op], entry: &Entry) -> Option<Duration> {
    let time = |op: &Op| match *op {
        Op::Acknowledged { value, call } => (value == entry.value).then_some(call),
        Op::Delivered { .. } => None,
    };
    ops.iter().filter_map(time).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The entries 1 and 2 share a key, and 3 has none. `1` delivers an entry, and `-1` acknowledges it.
    fn violations(history: &[i64]) -> Vec<String> {
        let op = |(step, at): (&i64, u64)| {
            let value = step.unsigned_abs();
            let time = Duration::from_secs(at);
            if step.is_positive() {
                Op::Delivered { value, ret: time }
            } else {
                Op::Acknowledged { value, call: time }
            }
        };
        let ops: Vec<Op> = history.iter().zip(0..).map(op).collect();
        let entry = |value, key| Entry { value, key };
        check(&ops, &[entry(1, Some(7)), entry(2, Some(7)), entry(3, None)])
    }

    #[test]
    fn each_rule_finds_its_violation_and_no_other() {
        assert_eq!(violations(&[3, 1, 1, -1, 2, -2, -3]), [""; 0]);
        for (history, rule) in [
            (&[1, 2, -1, -2, 3, -3][..], "is out"),
            (&[2, -2, 1, -1, 3, -3], "is out"),
            (&[1, -1, 3, -3], "never acknowledged"),
        ] {
            let found = violations(history);
            assert!(found.len() == 1 && found[0].contains(rule), "{history:?}: {found:?}");
        }
    }
}
