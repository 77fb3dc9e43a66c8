//! Check 6 for the length of a stream with removals: it must lie between the entries that certainly
//! exist and those that may exist. Without removals check 7 verifies the exact number.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::{Id, Op, OpKind, Outcome, Stream};
use crate::removals::Removals;
use crate::violations::Violations;

/// An append that may have happened.
#[derive(Clone, Copy, Debug)]
struct PossibleAppend {
    call: Duration,
    /// Time of the first successful reply, if any.
    done: Option<Duration>,
    /// The entry's id, if any client saw it.
    id: Option<Id>,
}

pub(super) fn check(
    stream: Stream,
    ops: &[&Op],
    known: &BTreeMap<Id, u64>,
    removals: &Removals,
    found: &mut Violations,
) {
    if removals.is_empty() {
        return;
    }
    let possible = possible(ops, known);
    for op in ops {
        let OpKind::Length { count } = op.what else { continue };
        let stays = |one: &&PossibleAppend| {
            let is_there = one.done.is_some_and(|done| done < op.call);
            is_there && one.id.is_some_and(|id| !removals.may_be_gone(id, op.ret))
        };
        let may_be = |one: &&PossibleAppend| {
            one.call < op.ret && one.id.is_none_or(|id| !removals.is_gone(id, op.call))
        };
        let least = possible.iter().filter(stays).count() as u64;
        let most = possible.iter().filter(may_be).count() as u64;
        if !(least..=most).contains(&count) {
            found.add(6, || {
                format!(
                    "stream {stream}: there were {least} to {most} entries, but XLEN \
                     returned {count}"
                )
            });
        }
    }
}

fn possible(ops: &[&Op], known: &BTreeMap<Id, u64>) -> Vec<PossibleAppend> {
    let mut of_values: BTreeMap<u64, PossibleAppend> = BTreeMap::new();
    for op in ops {
        let OpKind::Add { value, outcome, .. } = op.what else { continue };
        if !outcome.is_possible() {
            continue;
        }
        let first = PossibleAppend { call: op.call, done: None, id: None };
        let one = of_values.entry(value).or_insert(first);
        one.call = one.call.min(op.call);
        if let Outcome::Ok(id) = outcome {
            one.id = Some(id);
            one.done = Some(one.done.map_or(op.ret, |done| done.min(op.ret)));
        }
    }
    for (id, value) in known {
        of_values.entry(*value).and_modify(|one| one.id = Some(*id));
    }
    of_values.into_values().collect()
}
