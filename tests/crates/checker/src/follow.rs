//! Check 8 on one stream: a reader that blocks for new entries gets each of them once, in order,
//! and all of them in the end.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::{Id, Op, OpKind, Outcome, ReadEntry, Stream};
use crate::removals::Removals;
use crate::streams::known;
use crate::violations::Violations;

pub(crate) fn check(
    stream: Stream,
    ops: &[&Op],
    last: &[ReadEntry],
    removals: &Removals,
    found: &mut Violations,
) {
    let known = known(ops, last);
    let mut readers: BTreeMap<usize, Id> = BTreeMap::new();
    for op in ops {
        let OpKind::Follow { after, entries } = &op.what else { continue };
        let mut place = *after;
        if readers.get(&op.client).is_some_and(|before| before != after) {
            found.add(8, || {
                format!(
                    "stream {stream}: a reader continued after {after:?}, not where it had stopped"
                )
            });
        }
        for (id, value) in entries {
            if *id <= place {
                found.add(8, || {
                    format!("stream {stream}: a reader at {place:?} received {id:?} {value}")
                });
            }
            missed(stream, &known, place, *id, op.ret, removals, found);
            place = place.max(*id);
        }
        readers.insert(op.client, place);
    }
    let acked = ops.iter().filter_map(|op| match op.what {
        OpKind::Add { outcome: Outcome::Ok(id), .. } => Some(id),
        _ => None,
    });
    let highest = acked.filter(|id| !removals.may_be_gone(*id, Duration::MAX)).max();
    for (reader, place) in readers {
        if let Some(highest) = highest.filter(|highest| place < *highest) {
            found.add(8, || {
                format!(
                    "stream {stream}: reader {reader} ended at {place:?}, although \
                     {highest:?} exists"
                )
            });
        }
    }
}

/// Reports entries missing between two that a reader received one after the other.
fn missed(
    stream: Stream,
    known: &BTreeMap<Id, u64>,
    place: Id,
    next: Id,
    by: Duration,
    removals: &Removals,
    found: &mut Violations,
) {
    use std::ops::Bound::Excluded;
    if place >= next {
        return;
    }
    for (id, value) in known.range((Excluded(place), Excluded(next))) {
        if !removals.may_be_gone(*id, by) {
            found.add(8, || format!("stream {stream}: a reader didn't receive {id:?} {value}"));
        }
    }
}
