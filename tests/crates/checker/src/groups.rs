//! Checks 9 to 12 on the group of one stream: deliveries, claims and acknowledgements.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::clock_order::before_each;
use crate::history::{Group, Id, Op, OpKind, Outcome, Pending, ReadEntry, Stream};
use crate::removals::Removals;
use crate::violations::Violations;

pub(super) fn check(
    stream: Stream,
    ops: &[&Op],
    last: &[ReadEntry],
    pending: &[Pending],
    removals: &Removals,
    found: &mut Violations,
) {
    let delivered = delivered(ops);
    let ids: Vec<Id> = pending.iter().map(|one| one.id).collect();
    at_least_once(stream, &delivered, last, &ids, found);
    no_double_delivery(stream, ops, found);
    claims_hold(stream, ops, found);
    deliveries_count(stream, ops, pending, found);
    acknowledged_stays(stream, ops, &ids, found);
    acknowledged_once(stream, ops, removals, found);
    pending_stays(stream, ops, delivered, &ids, removals, found);
    never_back(stream, ops, found);
}

/// Every entry that was delivered to a consumer, or claimed by one.
fn delivered(ops: &[&Op]) -> BTreeSet<Id> {
    let mut seen = BTreeSet::new();
    for op in ops {
        match &op.what {
            OpKind::Deliver { entries, .. } => seen.extend(entries.iter().map(|(id, _)| *id)),
            OpKind::Claim { ids, outcome: Outcome::Ok(()), .. } => seen.extend(ids),
            _ => {}
        }
    }
    seen
}

/// 9: at the end every entry was delivered to a consumer, or is pending because the delivery's
/// reply was lost.
fn at_least_once(
    stream: Stream,
    delivered: &BTreeSet<Id>,
    last: &[ReadEntry],
    pending: &[Id],
    found: &mut Violations,
) {
    for (id, value) in last {
        if !delivered.contains(id) && !pending.contains(id) {
            found.add(9, || format!("stream {stream}: {id:?} {value} was never delivered"));
        }
    }
}

/// 10: an entry is delivered as new only once. Entries that a consumer receives from its history
/// were delivered to it before, or claimed by it.
fn no_double_delivery(stream: Stream, ops: &[&Op], found: &mut Violations) {
    let mut first: BTreeMap<Id, usize> = BTreeMap::new();
    // The earliest time at which a consumer may have had an entry, or any entry.
    let mut had: BTreeMap<(Id, usize), Duration> = BTreeMap::new();
    let mut had_any: BTreeMap<usize, Duration> = BTreeMap::new();
    let mut has = |id: Id, consumer: usize, from: Duration| {
        let had = had.entry((id, consumer)).or_insert(from);
        *had = (*had).min(from);
    };
    for op in ops {
        match &op.what {
            OpKind::Deliver { consumer, new: true, entries } => {
                for (id, _) in entries {
                    has(*id, *consumer, op.call);
                    if let Some(first) = first.insert(*id, *consumer) {
                        found.add(10, || {
                            format!(
                                "stream {stream}: {id:?} was delivered as new to {first} and \
                                 to {consumer}"
                            )
                        });
                    }
                }
            }
            OpKind::Claim { consumer, ids, outcome } if outcome.is_possible() => {
                ids.iter().for_each(|id| has(*id, *consumer, op.call));
                if is_of_any(ids, outcome) {
                    let from = had_any.entry(*consumer).or_insert(op.call);
                    *from = (*from).min(op.call);
                }
            }
            _ => {}
        }
    }
    for op in ops {
        let OpKind::Deliver { consumer, new: false, entries } = &op.what else { continue };
        for (id, _) in entries {
            // If the delivery's reply was lost, the first consumer that has the entry was its
            // receiver.
            let owner = first.entry(*id).or_insert(*consumer);
            let since = [had.get(&(*id, *consumer)), had_any.get(consumer)];
            let claimed = since.into_iter().flatten().any(|from| *from <= op.ret);
            if owner != consumer && !claimed {
                found.add(10, || {
                    format!(
                        "stream {stream}: {id:?} is in the history of {consumer}, which \
                         never had it"
                    )
                });
            }
        }
    }
}

/// Whether a consumer may have claimed any entry: the reply to its claim was lost.
fn is_of_any(ids: &[Id], outcome: &Outcome<()>) -> bool {
    ids.is_empty() && *outcome == Outcome::Unknown
}

/// 10: a consumer doesn't receive from its history an entry that another one has claimed since.
fn claims_hold(stream: Stream, ops: &[&Op], found: &mut Violations) {
    // The latest time at which a consumer may have received an entry, and all claims known to have
    // succeeded.
    let mut had: BTreeMap<(Id, usize), Duration> = BTreeMap::new();
    let mut taken: BTreeMap<Id, Vec<(usize, Duration, Duration)>> = BTreeMap::new();
    // Consumers that may have claimed any entry at any time.
    let mut had_any: BTreeSet<usize> = BTreeSet::new();
    for op in ops {
        let OpKind::Claim { consumer, ids, outcome } = &op.what else { continue };
        if is_of_any(ids, outcome) {
            had_any.insert(*consumer);
        }
        for id in ids.iter().filter(|_| outcome.is_possible()) {
            let until = if outcome.is_done() { op.ret } else { Duration::MAX };
            let had = had.entry((*id, *consumer)).or_default();
            *had = (*had).max(until);
            if outcome.is_done() {
                taken.entry(*id).or_default().push((*consumer, op.call, op.ret));
            }
        }
    }
    for op in ops {
        let OpKind::Deliver { consumer, new: false, entries } = &op.what else { continue };
        // Such a consumer may have claimed the entry again later.
        let is_told = !had_any.contains(consumer);
        for (id, _) in entries.iter().filter(|_| is_told) {
            // The first delivery came before any claim.
            let mine = had.get(&(*id, *consumer)).copied().unwrap_or_default();
            let others = taken.get(id).into_iter().flatten().filter(|(who, ..)| who != consumer);
            let mut since = others.filter(|(_, call, ret)| mine < *call && *ret < op.call);
            if let Some((other, ..)) = since.next() {
                found.add(10, || {
                    format!(
                        "stream {stream}: {id:?} was claimed by {other}, but {consumer} \
                         still has it"
                    )
                });
            }
        }
    }
}

/// 10: the delivery count of a pending entry is at least the number of deliveries that clients saw.
fn deliveries_count(stream: Stream, ops: &[&Op], pending: &[Pending], found: &mut Violations) {
    let mut seen: BTreeMap<Id, u64> = BTreeMap::new();
    for op in ops {
        let mut count = |id: &Id| *seen.entry(*id).or_default() += 1;
        match &op.what {
            OpKind::Deliver { entries, .. } => entries.iter().for_each(|(id, _)| count(id)),
            OpKind::Claim { ids, outcome: Outcome::Ok(()), .. } => ids.iter().for_each(count),
            _ => {}
        }
    }
    for Pending { id, deliveries } in pending {
        let seen = seen.get(id).copied().unwrap_or_default();
        if *deliveries < seen {
            found.add(10, || {
                format!(
                    "stream {stream}: {id:?} was delivered {seen} times, but its count is \
                     {deliveries}"
                )
            });
        }
    }
}

/// 11: an acknowledged entry is not delivered again and not pending at the end.
fn acknowledged_stays(stream: Stream, ops: &[&Op], pending: &[Id], found: &mut Violations) {
    let mut acked: BTreeMap<Id, Duration> = BTreeMap::new();
    for op in ops {
        if let OpKind::Ack { ids, outcome: Outcome::Ok(_), .. } = &op.what {
            for id in ids {
                let first = acked.entry(*id).or_insert(op.ret);
                *first = (*first).min(op.ret);
            }
        }
    }
    let mut see = |id: &Id, at: Duration| {
        if acked.get(id).is_some_and(|ret| *ret < at) {
            found.add(11, || {
                format!("stream {stream}: {id:?} was delivered after its acknowledgement")
            });
        }
    };
    for op in ops {
        match &op.what {
            OpKind::Deliver { entries, .. } => entries.iter().for_each(|(id, _)| see(id, op.call)),
            OpKind::Claim { ids, outcome: Outcome::Ok(()), .. } => {
                ids.iter().for_each(|id| see(id, op.call));
            }
            _ => {}
        }
    }
    for id in pending {
        if acked.contains_key(id) {
            found.add(11, || format!("stream {stream}: {id:?} is acknowledged, but pending"));
        }
    }
}

/// One acknowledgement of an id.
struct Acked {
    /// Index of the operation.
    at: usize,
    call: Duration,
    ret: Duration,
    sure: bool,
}

/// 11: acknowledgements count each pending entry once. A claim may have dropped entries that were
/// removed from the stream.
fn acknowledged_once(stream: Stream, ops: &[&Op], removals: &Removals, found: &mut Violations) {
    let mut of_ids: BTreeMap<Id, Vec<Acked>> = BTreeMap::new();
    for (at, op) in ops.iter().enumerate() {
        let OpKind::Ack { ids, outcome, .. } = &op.what else { continue };
        if outcome.is_possible() {
            let acked = || Acked { at, call: op.call, ret: op.ret, sure: outcome.is_done() };
            ids.iter().for_each(|id| of_ids.entry(*id).or_default().push(acked()));
        }
    }
    for (at, op) in ops.iter().enumerate() {
        let OpKind::Ack { ids, outcome: Outcome::Ok(count), .. } = &op.what else { continue };
        let others = |id: &Id| of_ids[id].iter().filter(|other| other.at != at);
        let alone = |id: &&Id| {
            others(id).all(|other| other.call > op.ret) && !removals.may_be_gone(**id, op.ret)
        };
        let open = |id: &&Id| !others(id).any(|other| other.sure && other.ret < op.call);
        let least = ids.iter().filter(alone).count() as u64;
        let most = ids.iter().filter(open).count() as u64;
        if *count < least || *count > most {
            found.add(11, || {
                format!(
                    "stream {stream}: an ack of {} ids, at least {least} and at most {most} of \
                     them pending, counted {count}",
                    ids.len()
                )
            });
        }
    }
}

/// 11: entries that were delivered and not acknowledged are pending at the end.
fn pending_stays(
    stream: Stream,
    ops: &[&Op],
    mut left: BTreeSet<Id>,
    pending: &[Id],
    removals: &Removals,
    found: &mut Violations,
) {
    for op in ops {
        if let OpKind::Ack { ids, outcome, .. } = &op.what
            && outcome.is_possible()
        {
            for id in ids {
                left.remove(id);
            }
        }
    }
    for id in pending {
        left.remove(id);
    }
    // A claim drops entries that were removed from the stream.
    for id in left.into_iter().filter(|id| !removals.may_be_gone(*id, Duration::MAX)) {
        found.add(11, || {
            format!(
                "stream {stream}: {id:?} was delivered, but is neither acknowledged nor pending"
            )
        });
    }
}

/// 12: at the end every node describes the group in the same way, and correctly: the numbers of
/// entries read, not read yet, and pending. After removals the number of entries read can't be
/// checked.
pub(super) fn at_the_end(
    stream: Stream,
    descriptions: &[Option<Group>],
    last: &[ReadEntry],
    pending: &[Pending],
    removals: &Removals,
    found: &mut Violations,
) {
    let first = descriptions.first().copied().flatten();
    let delivered = first.map_or((0, 0), |group| group.last_delivered);
    let read = last.partition_point(|(id, _)| *id <= delivered);
    let expected = Group {
        last_delivered: delivered,
        entries_read: match first {
            Some(group) if !removals.is_empty() => group.entries_read,
            _ => read as u64,
        },
        pending: pending.len() as u64,
        lag: (last.len() - read) as u64,
    };
    for (node, described) in
        descriptions.iter().enumerate().filter(|(_, described)| **described != Some(expected))
    {
        found.add(12, || {
            format!("stream {stream}: node {node} reports {described:?} instead of {expected:?}")
        });
    }
}

/// 12: last-delivered-id and entries-read never decrease and are never behind a delivery that a
/// client saw.
fn never_back(stream: Stream, ops: &[&Op], found: &mut Violations) {
    let described = |op: &&Op| match &op.what {
        OpKind::Group { last_delivered, entries_read } => Some((*last_delivered, *entries_read)),
        _ => None,
    };
    let shown = |op: &&Op| match &op.what {
        OpKind::Deliver { new: true, entries, .. } => Some((entries.last()?.0, 0)),
        _ => described(op),
    };
    let requests = ops.iter().filter_map(|op| Some((op.call, described(op)?))).collect();
    let replies = ops.iter().filter_map(|op| Some((op.ret, shown(op)?))).collect();
    let higher = |one: (Id, u64), other: (Id, u64)| (one.0.max(other.0), one.1.max(other.1));
    for ((last_delivered, entries_read), highest) in before_each(requests, replies, higher) {
        let highest = highest.unwrap_or_default();
        if last_delivered < highest.0 || entries_read < highest.1 {
            found.add(12, || {
                format!(
                    "stream {stream}: the group decreased from {highest:?} to \
                         {last_delivered:?}, {entries_read}"
                )
            });
        }
    }
}
