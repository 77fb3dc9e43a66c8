//! Checks the reads of a group with FAIRBY, RATE and MAXBACKLOG. Reads whose replies were lost are missing,
//! which hides no limit that the others exceed.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Id;

/// The group's quotas.
#[derive(Clone, Copy, Debug)]
pub struct Quotas {
    pub per_key: usize,
    pub rate: usize,
    pub window_ms: u64,
    pub backlog_max: u64,
}

/// A read, with the shard's clock and the group right after it.
#[derive(Clone, Debug)]
pub struct Read {
    pub clock_ms: u64,
    pub delivered: Vec<Id>,
    pub pending: Vec<Id>,
    pub backlog: u64,
}

/// The violations, once the group has finished. `keys` has the key of each entry in its stream.
pub fn check(quotas: Quotas, reads: &[Read], keys: &BTreeMap<Id, u64>) -> Vec<String> {
    let mut violations = Vec::new();
    let mut times = Vec::new();
    for read in reads {
        if read.backlog > quotas.backlog_max {
            violations.push(format!("the backlog exceeds its bound: {read:?}"));
        }
        let count_like =
            |id| read.pending.iter().filter(|other| keys.get(other) == keys.get(id)).count();
        if read.pending.iter().any(|id| count_like(id) > quotas.per_key) {
            violations.push(format!("a key exceeds PERKEY: {read:?}"));
        }
        times.extend(read.delivered.iter().map(|_| read.clock_ms));
    }
    times.sort_unstable();
    let too_close =
        times.windows(quotas.rate + 1).filter(|run| run[quotas.rate] - run[0] < quotas.window_ms);
    violations.extend(too_close.map(|run| format!("deliveries exceed the rate: at {run:?}")));
    let delivered = BTreeSet::from_iter(reads.iter().flat_map(|read| &read.delivered));
    let missed = keys.keys().filter(|id| !delivered.contains(id));
    violations.extend(missed.map(|id| format!("no worker got the entry {id:?}")));
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUOTAS: Quotas = Quotas { per_key: 1, rate: 2, window_ms: 100, backlog_max: 3 };

    /// Checks a history that just keeps each quota, after a change. Entries 1 and 3 have the same key.
    fn violations(change: impl FnOnce(&mut Vec<Read>)) -> Vec<String> {
        let ids = |all: &[u64]| Vec::from_iter(all.iter().map(|ms| (*ms, 0)));
        let mut reads = vec![
            Read { clock_ms: 0, delivered: ids(&[1, 2]), pending: ids(&[1, 2]), backlog: 3 },
            Read { clock_ms: 100, delivered: ids(&[3]), pending: ids(&[2, 3]), backlog: 2 },
        ];
        change(&mut reads);
        check(QUOTAS, &reads, &BTreeMap::from([((1, 0), 7), ((2, 0), 8), ((3, 0), 7)]))
    }

    #[test]
    fn each_wrong_history_is_found_and_the_right_one_passes() {
        assert_eq!(violations(|_| {}), [""; 0]);
        for (found, expected) in [
            (violations(|reads| reads[0].backlog = 4), "the backlog exceeds"),
            (violations(|reads| reads[1].pending.push((1, 0))), "a key exceeds PERKEY"),
            (violations(|reads| reads[1].clock_ms = 99), "deliveries exceed the rate"),
            (violations(|reads| reads.truncate(1)), "no worker got"),
        ] {
            assert!(found.len() == 1 && found[0].starts_with(expected), "{expected}: {found:?}");
        }
    }
}
