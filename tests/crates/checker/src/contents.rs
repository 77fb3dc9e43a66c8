//! Checks that replies show a stream as it was when their commands ran, whoever removes entries afterwards.
//!
//! Each entry has a value of its own. Ids may repeat, because the stream may be deleted and created again.

use std::collections::BTreeMap;

use crate::history::{Id, ReadEntry};

/// One request that has got its reply.
#[derive(Clone, Debug)]
pub enum Op {
    Append(ReadEntry),
    /// A transaction or a script has appended an entry, and then read the length and all entries.
    Inspect {
        appended: ReadEntry,
        length: u64,
        entries: Vec<ReadEntry>,
    },
    /// The new entries that a group has delivered, each with its value unless it came without fields.
    Deliver(Vec<(Id, Option<u64>)>),
}

/// Returns the first violation, if there is one. The order of `ops` doesn't matter.
pub fn check(ops: &[Op]) -> Option<String> {
    let mut ids = BTreeMap::new();
    for op in ops {
        let seen = match op {
            Op::Append(entry) => vec![*entry],
            Op::Inspect { appended, length, entries } => {
                if entries.len() as u64 != *length || entries.last() != Some(appended) {
                    return Some(format!("a range differs from what its own command did: {op:?}"));
                }
                entries.clone()
            }
            Op::Deliver(entries) => {
                let whole = entries.iter().map(|(id, value)| Some((*id, (*value)?)));
                let Some(whole) = whole.collect() else {
                    return Some(format!("a new entry is delivered without its fields: {op:?}"));
                };
                whole
            }
        };
        if let Some((id, value)) =
            seen.into_iter().find(|(id, value)| ids.entry(*value).or_insert(*id) != id)
        {
            return Some(format!("the value {value} has the ids {:?} and {id:?}", ids[&value]));
        }
    }
    delivered_twice(ops).map(|value| format!("the value {value} is delivered twice as new"))
}

fn delivered_twice(ops: &[Op]) -> Option<u64> {
    let deliveries = ops.iter().flat_map(|op| match op {
        Op::Deliver(entries) => &entries[..],
        Op::Append(_) | Op::Inspect { .. } => &[],
    });
    let mut values = Vec::from_iter(deliveries.filter_map(|(_, value)| *value));
    values.sort_unstable();
    values.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: ReadEntry = ((1, 0), 10);
    const SECOND: ReadEntry = ((1, 1), 11);

    #[test]
    fn each_kind_of_other_data_is_found() {
        let inspect = |length, entries| Op::Inspect { appended: SECOND, length, entries };
        let sound = [
            Op::Append(FIRST),
            inspect(2, vec![FIRST, SECOND]),
            Op::Deliver(vec![(FIRST.0, Some(FIRST.1))]),
            // The stream was deleted in between.
            Op::Append((FIRST.0, 12)),
        ];
        assert_eq!(check(&sound), None);
        for (wrong, expected) in [
            (inspect(2, vec![SECOND]), "a range differs"),
            (inspect(1, vec![(SECOND.0, 13)]), "a range differs"),
            (Op::Deliver(vec![(SECOND.0, None)]), "without its fields"),
            (Op::Deliver(vec![((1, 5), Some(SECOND.1))]), "has the ids"),
            (Op::Deliver(vec![(FIRST.0, Some(FIRST.1))]), "twice"),
        ] {
            let found = check(&[&sound[..], &[wrong]].concat());
            assert!(
                found.as_ref().is_some_and(|it| it.contains(expected)),
                "{expected}: {found:?}"
            );
        }
    }
}
