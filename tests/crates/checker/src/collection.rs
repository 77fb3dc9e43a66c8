//! Checks the history of a collection to which clients add unique elements, and from which they take
//! any: no element is lost, added twice, taken twice, or made up.

use std::collections::BTreeSet;

use crate::history::Outcome;

/// One operation.
#[derive(Clone, Copy, Debug)]
pub enum Op {
    /// The result is the number of new elements.
    Add { element: u64, outcome: Outcome<u64> },
    /// The result is the one element that was removed, unless there was none.
    Take { outcome: Outcome<Option<u64>> },
}

/// Returns the violations. `left` are the elements at the end.
pub fn check(ops: &[Op], left: &[u64]) -> Vec<String> {
    let mut violations = Vec::new();
    let mut possible = BTreeSet::new();
    let mut certain = BTreeSet::new();
    let mut found = left.to_vec();
    let mut unknown_takes = 0;
    for op in ops {
        match *op {
            Op::Add { element, outcome } => {
                possible.extend(outcome.is_possible().then_some(element));
                certain.extend(outcome.is_done().then_some(element));
                if matches!(outcome, Outcome::Ok(count) if count != 1) {
                    violations.push(format!("{element} was not new when it was added"));
                }
            }
            Op::Take { outcome: Outcome::Ok(taken) } => found.extend(taken),
            Op::Take { outcome: Outcome::Unknown } => unknown_takes += 1,
            Op::Take { outcome: Outcome::Fail } => {}
        }
    }
    for element in found {
        certain.remove(&element);
        if !possible.remove(&element) {
            violations.push(format!("{element} was found more often than it was added"));
        }
    }
    if certain.len() > unknown_takes {
        violations
            .push(format!("{unknown_takes} takes without a reply can't have had {certain:?}"));
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_doubled_and_made_up_elements_are_found() {
        let add = |outcome| Op::Add { element: 7, outcome };
        let added = add(Outcome::Ok(1));
        let taken = Op::Take { outcome: Outcome::Ok(Some(7)) };
        let passes = |ops: &[Op], left: &[u64]| check(ops, left).is_empty();
        assert!(passes(&[added], &[7]) && passes(&[add(Outcome::Unknown), taken], &[]));
        assert!(passes(&[added, Op::Take { outcome: Outcome::Unknown }], &[]));
        assert!(!passes(&[added, Op::Take { outcome: Outcome::Fail }], &[]));
        assert!(!passes(&[added, taken], &[7]));
        assert!(!passes(&[add(Outcome::Ok(0))], &[7]));
        assert!(!passes(&[add(Outcome::Fail)], &[7]));
    }
}
