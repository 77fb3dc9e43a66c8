//! Check 7 on one stream, linearizability: one order of all appends, reads and lengths explains
//! every reply and agrees with the clocks. An append without a successful reply counts as in
//! progress until a client saw an entry that is not below it; one that was never seen is ignored.
//! Streams with removals are left to the other checks.
//!
//! Two methods must both succeed. Ids ascend, so each reply tells how many appends preceded the
//! operation, and an operation that finished before another began must not have more (`spans.rs`).
//! A general library, which doesn't use this, also searches for an order. It works on windows
//! between moments without operations in progress.

mod spans;

use std::collections::BTreeMap;
use std::time::Duration;

use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};

use crate::history::{Id, Op, OpKind, Outcome, ReadEntry, Stream};
use crate::violations::Violations;

/// Most operations in a window. Longer windows aren't searched, only counted.
const WINDOW_OPS_MAX: usize = 20_000;

/// A window with at least this many operations ends at the next moment without operations in
/// progress.
const WINDOW_OPS: usize = 2_000;

/// Time limit for searching one window.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(60);

/// How much of a history was searched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Windows {
    /// Operations for which an order was found.
    pub ops_explained: usize,
    /// Operations in windows that were too long or took too long.
    pub ops_left_out: usize,
}

impl Windows {
    pub(crate) fn add(&mut self, other: Self) {
        self.ops_explained += other.ops_explained;
        self.ops_left_out += other.ops_left_out;
    }
}

/// The state of a stream, as far as replies show it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    length: u64,
    last: Id,
    /// Hash of all entries in order.
    chain: u64,
}

impl State {
    fn with(self, (id, value): ReadEntry) -> Self {
        let mut chain = self.chain;
        for number in [id.0, id.1, value] {
            // The constants are arbitrary; odd ones suit a multiplicative hash.
            chain = (chain ^ number).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(23);
        }
        Self { length: self.length + 1, last: id, chain }
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Sets the state at the start of a window.
    Begin(State),
    /// An append, and the number of appends before it, which its id determines.
    Add(ReadEntry, u64),
    Length(u64),
    /// The whole stream.
    Whole(State),
    /// All entries from `start` to the end; `last` is the last one.
    End {
        start: Id,
        last: Option<Id>,
    },
}

#[derive(Clone, Debug)]
struct Log;

impl Model for Log {
    type State = State;
    type Op = Step;
    type Metadata = ();

    fn init() -> State {
        State::default()
    }

    fn step(state: &State, op: &Step) -> (bool, State) {
        match *op {
            Step::Begin(state) => (true, state),
            Step::Add(seen, place) => {
                (place == state.length && seen.0 > state.last, state.with(seen))
            }
            Step::Length(count) => (count == state.length, *state),
            Step::Whole(whole) => (whole == *state, *state),
            Step::End { last: Some(last), .. } => (last == state.last, *state),
            Step::End { start, last: None } => (state.last < start || state.length == 0, *state),
        }
    }
}

/// An operation with its times.
#[derive(Clone, Copy, Debug)]
struct Call {
    call: Duration,
    ret: Duration,
    step: Step,
}

pub(crate) fn check(
    stream: Stream,
    ops: &[&Op],
    last: &[ReadEntry],
    found: &mut Violations,
) -> Windows {
    let removes = |op: &&Op| matches!(op.what, OpKind::Trim { .. } | OpKind::Delete { .. });
    let mut windows = Windows::default();
    if ops.iter().any(removes) {
        return windows;
    }
    let calls = calls(ops, last);
    if let Some(why) = spans::contradiction(&calls) {
        found.add(7, || format!("stream {stream}: no order explains {why}"));
        return windows;
    }
    let mut state = State::default();
    for window in split(calls) {
        let count = window.len();
        if count > WINDOW_OPS_MAX {
            windows.ops_left_out += count;
        } else {
            match search(state, &window) {
                CheckResult::Ok => windows.ops_explained += count,
                CheckResult::Unknown => windows.ops_left_out += count,
                CheckResult::Illegal => {
                    let from = window[0].call;
                    let to = window.iter().map(|one| one.ret).max();
                    found.add(7, || {
                        format!(
                            "stream {stream}: no order explains the {count} calls from {from:?} to \
                             {to:?}"
                        )
                    });
                }
            }
        }
        let mut added: Vec<ReadEntry> = window.iter().filter_map(added_by).collect();
        added.sort_unstable();
        state = added.into_iter().fold(state, State::with);
    }
    windows
}

fn added_by(call: &Call) -> Option<ReadEntry> {
    match call.step {
        Step::Add(seen, _) => Some(seen),
        _ => None,
    }
}

impl Call {
    /// The greatest id in the reply.
    fn newest(&self) -> Option<Id> {
        match self.step {
            Step::Add((id, _), _) => Some(id),
            Step::Whole(State { last, .. }) => Some(last),
            Step::End { last, .. } => last,
            Step::Begin(_) | Step::Length(_) => None,
        }
    }
}

/// All operations, in the order of sending. A retried append counts from its first request to its
/// first successful reply.
fn calls(ops: &[&Op], last: &[ReadEntry]) -> Vec<Call> {
    let mut adds: BTreeMap<u64, (Duration, Option<(Duration, Id)>)> = BTreeMap::new();
    let mut calls = Vec::new();
    for op in ops {
        let step = match &op.what {
            OpKind::Add { value, outcome, .. } => {
                let known = adds.entry(*value).or_insert((op.call, None));
                known.0 = known.0.min(op.call);
                if let Outcome::Ok(id) = outcome {
                    let first = known.1.map_or(op.ret, |(ret, _)| ret.min(op.ret));
                    known.1 = Some((first, *id));
                }
                continue;
            }
            OpKind::Length { count } => Step::Length(*count),
            OpKind::Range { start: (0, 0), entries, whole: true } => {
                Step::Whole(entries.iter().copied().fold(State::default(), State::with))
            }
            OpKind::Range { start, entries, whole: true } => {
                Step::End { start: *start, last: entries.last().map(|(id, _)| *id) }
            }
            _ => continue,
        };
        calls.push(Call { call: op.call, ret: op.ret, step });
    }
    let there: BTreeMap<u64, Id> = last.iter().map(|(id, value)| (*value, *id)).collect();
    let mut untold = Vec::new();
    for (value, (call, answer)) in adds {
        match (answer, there.get(&value)) {
            (Some((ret, id)), _) => calls.push(Call { call, ret, step: Step::Add((id, value), 0) }),
            (None, Some(id)) => untold.push((call, *id, value)),
            (None, None) => {}
        }
    }
    let proofs = Proofs::of(&calls);
    calls.extend(untold.into_iter().map(|(call, id, value)| Call {
        call,
        ret: proofs.of_having(id).max(call),
        step: Step::Add((id, value), 0),
    }));
    place(&mut calls);
    calls.sort_by_key(|one| one.call);
    calls
}

/// Sets the position of each append. Without it the search would try appends in every order until a
/// later reply excludes it, which takes forever with hundreds of appends in progress.
fn place(calls: &mut [Call]) {
    let mut adds: Vec<(&mut ReadEntry, &mut u64)> = Vec::new();
    for call in calls {
        if let Step::Add(seen, place) = &mut call.step {
            adds.push((seen, place));
        }
    }
    adds.sort_unstable();
    for (at, (_, place)) in adds.into_iter().enumerate() {
        *place = at as u64;
    }
}

/// The latest time by which each id must have existed: ids ascend, so a reply with the same or a
/// higher id proves it.
struct Proofs(Vec<(Id, Duration)>);

impl Proofs {
    fn of(calls: &[Call]) -> Self {
        let mut proofs: Vec<(Id, Duration)> =
            calls.iter().filter_map(|call| Some((call.newest()?, call.ret))).collect();
        proofs.sort_unstable();
        let mut earliest = Duration::MAX;
        for (_, ret) in proofs.iter_mut().rev() {
            earliest = earliest.min(*ret);
            *ret = earliest;
        }
        Self(proofs)
    }

    fn of_having(&self, id: Id) -> Duration {
        let at = self.0.partition_point(|(other, _)| *other < id);
        self.0.get(at).map_or(Duration::MAX, |(_, ret)| *ret)
    }
}

/// Splits operations into windows at moments without operations in progress.
fn split(calls: Vec<Call>) -> Vec<Vec<Call>> {
    let mut windows: Vec<Vec<Call>> = Vec::new();
    let mut end = Duration::ZERO;
    for call in calls {
        match windows.last_mut() {
            Some(window) if call.call <= end || window.len() < WINDOW_OPS => window.push(call),
            _ => windows.push(vec![call]),
        }
        end = end.max(call.ret);
    }
    windows
}

fn search(state: State, window: &[Call]) -> CheckResult {
    let nanos = |at: Duration| i64::try_from(at.as_nanos()).unwrap_or(i64::MAX);
    let operation = |client: usize, call: i64, ret: i64, op: Step| Operation::<Log> {
        client_id: u32::try_from(client).ok(),
        call_time: call,
        return_time: ret,
        op,
        metadata: None,
    };
    let mut history = vec![operation(0, -2, -1, Step::Begin(state))];
    let calls = window.iter().enumerate();
    history.extend(
        calls.map(|(at, one)| operation(at + 1, nanos(one.call), nanos(one.ret), one.step)),
    );
    check_operations_timeout(&history, SEARCH_TIMEOUT)
}
