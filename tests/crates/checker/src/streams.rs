//! Checks 1 to 6 on one stream: appends, reads and removals.

use std::collections::BTreeMap;
use std::time::Duration;

use super::length;
use crate::clock_order::before_each;
use crate::history::{Id, Op, OpKind, Outcome, ReadEntry, RequestId, Stream};
use crate::removals::Removals;
use crate::violations::Violations;

/// An append that happened.
#[derive(Clone, Copy)]
struct Added {
    id: Id,
    value: u64,
    client: usize,
    call: Duration,
    ret: Duration,
}

pub(super) fn check(
    stream: Stream,
    ops: &[&Op],
    last: &[ReadEntry],
    removals: &Removals,
    found: &mut Violations,
) {
    let (added, outcomes) = appends(ops);
    one_value_an_id(stream, ops, last, found);
    order(stream, &added, found);
    let known = known(ops, last);
    no_loss(stream, &added, last, removals, found);
    seen_stays(stream, &known, last, removals, found);
    no_phantom(stream, &outcomes, ops, last, found);
    stays_removed(stream, ops, last, removals, found);
    deleted_once(stream, ops, removals, found);
    no_duplicate(stream, last, found);
    once(stream, ops, last, found);
    length::check(stream, ops, &known, removals, found);
    Reads { stream, known, removals }.check(added, ops, found);
}

/// All successful appends, in the order of the history, and the outcome of each value. A retried
/// append has the position and time of its first request and the time of its first successful
/// reply.
fn appends(ops: &[&Op]) -> (Vec<Added>, BTreeMap<u64, Outcome<Id>>) {
    let mut added: Vec<Added> = Vec::new();
    let mut places: BTreeMap<u64, usize> = BTreeMap::new();
    let mut outcomes: BTreeMap<u64, Outcome<Id>> = BTreeMap::new();
    let mut calls: BTreeMap<u64, Duration> = BTreeMap::new();
    for op in ops {
        let OpKind::Add { value, outcome, .. } = op.what else { continue };
        let call = *calls.entry(value).or_insert(op.call);
        let known = outcomes.entry(value).or_insert(outcome);
        if outcome.is_possible() && !known.is_done() {
            *known = outcome;
        }
        let Outcome::Ok(id) = outcome else { continue };
        match places.get(&value) {
            Some(at) => added[*at].ret = added[*at].ret.min(op.ret),
            None => {
                places.insert(value, added.len());
                added.push(Added { id, value, client: op.client, call, ret: op.ret });
            }
        }
    }
    (added, outcomes)
}

/// Every entry that any client saw.
pub(crate) fn known(ops: &[&Op], last: &[ReadEntry]) -> BTreeMap<Id, u64> {
    let mut known: BTreeMap<Id, u64> = last.iter().copied().collect();
    for op in ops {
        match &op.what {
            OpKind::Add { value, outcome: Outcome::Ok(id), .. } => {
                known.insert(*id, *value);
            }
            OpKind::Range { entries, .. }
            | OpKind::Follow { entries, .. }
            | OpKind::Deliver { entries, .. } => known.extend(entries.iter().copied()),
            _ => {}
        }
    }
    known
}

/// 1: an id has one value, whichever client reads it.
fn one_value_an_id(stream: Stream, ops: &[&Op], last: &[ReadEntry], found: &mut Violations) {
    let mut values: BTreeMap<Id, u64> = BTreeMap::new();
    let mut see = |(id, value): ReadEntry| {
        let first = *values.entry(id).or_insert(value);
        if first != value {
            found.add(1, || format!("stream {stream}: {id:?} is {first} and {value}"));
        }
    };
    for op in ops {
        match &op.what {
            OpKind::Add { value, outcome: Outcome::Ok(id), .. } => see((*id, *value)),
            OpKind::Range { entries, .. }
            | OpKind::Follow { entries, .. }
            | OpKind::Deliver { entries, .. } => {
                entries.iter().copied().for_each(&mut see);
            }
            _ => {}
        }
    }
    last.iter().copied().for_each(see);
}

/// 2: an append that finished before another began has the lower id, and so has the earlier one of
/// a client.
fn order(stream: Stream, added: &[Added], found: &mut Violations) {
    let requests = added.iter().map(|add| (add.call, *add)).collect();
    let replies = added.iter().map(|add| (add.ret, *add)).collect();
    let higher = |one: Added, other: Added| if other.id > one.id { other } else { one };
    for (add, highest) in before_each(requests, replies, higher) {
        if let Some(before) = highest.filter(|before| before.id >= add.id) {
            let one = before.value;
            let two = add.value;
            found.add(2, || {
                format!(
                    "stream {stream}: {one} was acknowledged before {two} was \
                 sent, but has a higher id"
                )
            });
        }
    }
    // `added` is in the order of the history, which includes each client's own order.
    let mut last_of: BTreeMap<usize, Added> = BTreeMap::new();
    for add in added {
        if let Some(before) = last_of.insert(add.client, *add).filter(|before| before.id >= add.id)
        {
            let one = before.value;
            let two = add.value;
            found.add(2, || {
                format!("stream {stream}: a client sent {one} before {two}, but it has a higher id")
            });
        }
    }
}

/// 3: acknowledged entries exist at the end, unless they were removed.
fn no_loss(
    stream: Stream,
    added: &[Added],
    last: &[ReadEntry],
    removals: &Removals,
    found: &mut Violations,
) {
    let there: BTreeMap<u64, Id> = last.iter().map(|(id, value)| (*value, *id)).collect();
    for add in added {
        match there.get(&add.value) {
            None if removals.may_be_gone(add.id, Duration::MAX) => {}
            None => {
                let value = add.value;
                let id = add.id;
                found.add(3, || {
                    format!("stream {stream}: {value} was acknowledged as {id:?} and is lost")
                });
            }
            Some(id) if *id != add.id => {
                let value = add.value;
                let id = *id;
                let acknowledged = add.id;
                found.add(1, || {
                    format!(
                        "stream {stream}: {value} is {id:?}, but was \
                     acknowledged as {acknowledged:?}"
                    )
                });
            }
            Some(_) => {}
        }
    }
}

/// 3: entries that any client saw exist at the end, unless they were removed, even if their append
/// wasn't acknowledged.
fn seen_stays(
    stream: Stream,
    known: &BTreeMap<Id, u64>,
    last: &[ReadEntry],
    removals: &Removals,
    found: &mut Violations,
) {
    let there: BTreeMap<Id, u64> = last.iter().copied().collect();
    let is_lost = |id: &Id| !there.contains_key(id) && !removals.may_be_gone(*id, Duration::MAX);
    for (id, value) in known.iter().filter(|(id, _)| is_lost(id)) {
        found.add(3, || format!("stream {stream}: {id:?} {value} was read and is lost"));
    }
}

/// 4: every entry read was appended, and its append didn't fail.
fn no_phantom(
    stream: Stream,
    outcomes: &BTreeMap<u64, Outcome<Id>>,
    ops: &[&Op],
    last: &[ReadEntry],
    found: &mut Violations,
) {
    let mut see = |(id, value): &ReadEntry| match outcomes.get(value) {
        None => found.add(4, || format!("stream {stream}: {id:?} {value} was never appended")),
        Some(Outcome::Fail) => {
            found.add(4, || format!("stream {stream}: {id:?} {value} was refused, but exists"));
        }
        Some(Outcome::Ok(_) | Outcome::Unknown) => {}
    };
    for op in ops {
        if let OpKind::Range { entries, .. }
        | OpKind::Follow { entries, .. }
        | OpKind::Deliver { entries, .. } = &op.what
        {
            entries.iter().for_each(&mut see);
        }
    }
    last.iter().for_each(see);
}

/// 4: removed entries are not read again and don't exist at the end.
fn stays_removed(
    stream: Stream,
    ops: &[&Op],
    last: &[ReadEntry],
    removals: &Removals,
    found: &mut Violations,
) {
    if removals.is_empty() {
        return;
    }
    let mut see = |(id, value): &ReadEntry, at: Duration| {
        if removals.is_gone(*id, at) {
            found.add(4, || {
                format!("stream {stream}: {id:?} {value} was removed, but exists again")
            });
        }
    };
    for op in ops {
        if let OpKind::Range { entries, .. } | OpKind::Follow { entries, .. } = &op.what {
            entries.iter().for_each(|seen| see(seen, op.call));
        }
    }
    last.iter().for_each(|seen| see(seen, Duration::MAX));
}

/// 4: a deletion's count includes exactly the entries that it removed itself.
fn deleted_once(stream: Stream, ops: &[&Op], removals: &Removals, found: &mut Violations) {
    for op in ops {
        let OpKind::Delete { ids, outcome: Outcome::Ok(count) } = &op.what else { continue };
        let least = ids.iter().filter(|id| removals.is_alone(**id, op)).count() as u64;
        let most = ids.iter().filter(|id| !removals.is_gone(**id, op.call)).count() as u64;
        if *count < least || *count > most {
            found.add(4, || {
                format!(
                    "stream {stream}: of {ids:?} there were {least} to {most}, but XDEL \
                     returned {count}"
                )
            });
        }
    }
}

/// 5 (and 2): each value exists once, and ids increase.
fn no_duplicate(stream: Stream, last: &[ReadEntry], found: &mut Violations) {
    let mut ids: BTreeMap<u64, Id> = BTreeMap::new();
    for (id, value) in last {
        if let Some(first) = ids.insert(*value, *id) {
            found.add(5, || format!("stream {stream}: {value} exists as {first:?} and {id:?}"));
        }
    }
    increasing(stream, last, found);
}

/// 5: all retries of an idempotent append create one entry.
fn once(stream: Stream, ops: &[&Op], last: &[ReadEntry], found: &mut Violations) {
    let mut acknowledged: BTreeMap<RequestId, Id> = BTreeMap::new();
    let mut of_values: BTreeMap<u64, RequestId> = BTreeMap::new();
    for op in ops {
        let OpKind::Add { value, once: Some(once), outcome } = op.what else { continue };
        of_values.insert(value, once);
        let Outcome::Ok(id) = outcome else { continue };
        let first = *acknowledged.entry(once).or_insert(id);
        if first != id {
            found.add(5, || format!("stream {stream}: {once:?} is {first:?} and {id:?}"));
        }
    }
    let mut there: BTreeMap<RequestId, Id> = BTreeMap::new();
    for (id, value) in last {
        let Some(once) = of_values.get(value) else { continue };
        if let Some(first) = there.insert(*once, *id) {
            found.add(5, || format!("stream {stream}: {once:?} exists as {first:?} and {id:?}"));
        }
    }
}

fn increasing(stream: Stream, entries: &[ReadEntry], found: &mut Violations) {
    for pair in entries.windows(2) {
        if pair[0].0 >= pair[1].0 {
            let one = pair[0].0;
            let two = pair[1].0;
            found.add(2, || format!("stream {stream}: a read returned {one:?} before {two:?}"));
        }
    }
}

/// 6: a read has no gaps, includes everything acknowledged before it began, and everything that the
/// same client saw before. Removed entries are excepted.
struct Reads<'a> {
    stream: Stream,
    known: BTreeMap<Id, u64>,
    removals: &'a Removals,
}

impl Reads<'_> {
    fn check(&self, mut added: Vec<Added>, ops: &[&Op], found: &mut Violations) {
        added.sort_by_key(|add| add.ret);
        // The highest id acknowledged up to the time of each reply.
        let mut highest = (0, 0);
        let marks: Vec<(Duration, Id)> = added
            .iter()
            .map(|add| {
                highest = highest.max(add.id);
                (add.ret, highest)
            })
            .collect();
        let mut seen_by: BTreeMap<usize, Id> = BTreeMap::new();
        for op in ops {
            let OpKind::Range { start, entries, whole } = &op.what else { continue };
            increasing(self.stream, entries, found);
            self.holes(*start, entries, op.ret, found);
            if !*whole {
                continue;
            }
            let end = entries.last().map_or((0, 0), |(id, _)| *id);
            let acked = marks.partition_point(|(ret, _)| *ret < op.call);
            let must = acked.checked_sub(1).map_or((0, 0), |at| marks[at].1);
            if must >= *start && end < must && !self.removals.may_be_gone(must, op.ret) {
                let stream = self.stream;
                found.add(6, || {
                    format!(
                        "stream {stream}: a read ended at {end:?}, although {must:?} was \
                         acknowledged before"
                    )
                });
            }
            let before = seen_by.entry(op.client).or_default();
            if *before >= *start && end < *before && !self.removals.may_be_gone(*before, op.ret) {
                let stream = self.stream;
                let before = *before;
                found.add(6, || {
                    format!("stream {stream}: a client saw {before:?}, then only {end:?}")
                });
            }
            *before = (*before).max(end);
        }
    }

    /// Reports gaps. Ids ascend, so entries below the last one read existed before the read.
    fn holes(&self, start: Id, entries: &[ReadEntry], by: Duration, found: &mut Violations) {
        let Some((end, _)) = entries.last().filter(|(end, _)| start <= *end) else { return };
        let mut read = entries.iter().map(|(id, _)| *id).peekable();
        for (id, value) in self.known.range(start..=*end) {
            while read.next_if(|other| other < id).is_some() {}
            if read.peek() != Some(id) && !self.removals.may_be_gone(*id, by) {
                let stream = self.stream;
                found.add(6, || {
                    format!("stream {stream}: a read from {start:?} lacks {id:?} {value}")
                });
            }
        }
    }
}
