//! Checks the history of a stream to which entries come only by atomic appends.
//!
//! * The entries of an append are in the stream once, next to each other and in their order, or none is.
//! * They have the ids of the reply, and follow the last id that the append has named.

use crate::history::{Id, Outcome, ReadEntry};

/// One append, with all its retries under one request id.
#[derive(Clone, Debug)]
pub struct Op {
    pub values: Vec<u64>,
    /// IFLAST.
    pub last_id: Option<Id>,
    pub outcome: Outcome<Vec<Id>>,
}

/// Returns the violations.
pub fn check(ops: &[Op], stream: &[ReadEntry]) -> Vec<String> {
    let violation = |op: &Op| Some(format!("an append {}: {op:?}", broken_rule(op, stream)?));
    ops.iter().filter_map(violation).collect()
}

fn broken_rule(op: &Op, stream: &[ReadEntry]) -> Option<&'static str> {
    let is_own = |(_, value): &ReadEntry| op.values.contains(value);
    let Some(first) = stream.iter().position(is_own) else {
        return op.outcome.is_done().then_some("is lost");
    };
    let count = stream.iter().filter(|entry| is_own(entry)).count();
    let (ids, values): (Vec<Id>, Vec<u64>) = stream[first..first + count].iter().copied().unzip();
    let id_before = stream[..first].last().map_or((0, 0), |(id, _)| *id);
    if values != op.values {
        return Some("is torn, doubled or mixed with another");
    }
    if op.last_id.is_some_and(|last_id| last_id != id_before) {
        return Some("does not follow its last id");
    }
    match &op.outcome {
        Outcome::Ok(replied) => (*replied != ids).then_some("has other ids than its reply"),
        Outcome::Fail => Some("is there although it was refused"),
        Outcome::Unknown => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values 1 and 2 are appended behind the id 1-0. The stream has the ids 1-0, 2-0 and so on.
    fn violations(outcome: Outcome<Vec<Id>>, values: &[u64]) -> Vec<String> {
        let stream: Vec<ReadEntry> =
            values.iter().zip(1..).map(|(value, ms)| ((ms, 0), *value)).collect();
        check(&[Op { values: vec![1, 2], last_id: Some((1, 0)), outcome }], &stream)
    }

    #[test]
    fn each_rule_finds_its_violation() {
        let done = || Outcome::Ok(vec![(2, 0), (3, 0)]);
        assert_eq!(violations(done(), &[9, 1, 2, 8]), [""; 0]);
        assert_eq!(violations(Outcome::Unknown, &[9]), [""; 0]);
        for (outcome, values, rule) in [
            (done(), &[9][..], "is lost"),
            (Outcome::Fail, &[9, 2], "torn"),
            (Outcome::Unknown, &[9, 1, 8, 2], "mixed"),
            (done(), &[9, 1, 2, 1, 2], "doubled"),
            (Outcome::Unknown, &[9, 8, 1, 2], "its last id"),
            (Outcome::Ok(vec![(2, 0), (2, 1)]), &[9, 1, 2], "other ids"),
            (Outcome::Fail, &[9, 1, 2], "was refused"),
        ] {
            let found = violations(outcome, values);
            assert!(found.len() == 1 && found[0].contains(rule), "{rule}: {found:?}");
        }
    }
}
