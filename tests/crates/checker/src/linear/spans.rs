//! Derives from each reply how many appends preceded the operation. This is a range, for most
//! operations of a single number. Two operations contradict each other if the one that finished
//! first has more appends before it than the other. Without such a pair there is a consistent
//! order.

use std::fmt;

use super::{Call, State, Step};
use crate::clock_order::before_each;
use crate::history::Id;

/// Twice the least and the greatest number of appends before an operation. Appends themselves have
/// odd numbers in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    least: u64,
    most: u64,
}

/// Why no order explains the operations.
pub(super) enum Contradiction {
    /// No state of the stream gives this reply.
    Alone(Call),
    /// The first operation finished before the second began.
    Pair(Call, Call),
}

/// The first contradiction, in the order of sending.
pub(super) fn contradiction(calls: &[Call]) -> Option<Contradiction> {
    let appends = Appends::of(calls);
    let mut spans = Vec::new();
    for call in calls {
        let Some(span) = appends.before(call) else { return Some(Contradiction::Alone(*call)) };
        spans.push((*call, span));
    }
    type Placed = (Call, Span);
    let requests = spans.iter().map(|one| (one.0.call, *one)).collect();
    let replies = spans.iter().map(|one| (one.0.ret, *one)).collect();
    let later = |one: Placed, other: Placed| if other.1.least > one.1.least { other } else { one };
    before_each(requests, replies, later).into_iter().find_map(|((call, span), latest)| {
        let (before, _) = latest.filter(|(_, latest)| latest.least > span.most)?;
        Some(Contradiction::Pair(before, call))
    })
}

/// All appends in order, and the state after each.
struct Appends {
    ids: Vec<Id>,
    states: Vec<State>,
}

impl Appends {
    fn of(calls: &[Call]) -> Self {
        let mut added: Vec<_> = calls.iter().filter_map(super::added_by).collect();
        added.sort_unstable();
        let mut states = vec![State::default()];
        states.extend(added.iter().scan(State::default(), |state, seen| {
            *state = state.with(*seen);
            Some(*state)
        }));
        Self { ids: added.into_iter().map(|(id, _)| id).collect(), states }
    }

    /// The span of an operation; `None` if no state explains its reply.
    fn before(&self, call: &Call) -> Option<Span> {
        let below = |id: Id| self.ids.partition_point(|other| *other < id);
        let exactly = |count: usize| {
            let twice = 2 * count as u64;
            Some(Span { least: twice, most: twice })
        };
        match call.step {
            Step::Begin(_) => Some(Span { least: 0, most: u64::MAX }),
            Step::Add(_, place) => Some(Span { least: 2 * place + 1, most: 2 * place + 1 }),
            Step::Length(count) => {
                let count = usize::try_from(count).ok()?;
                (count <= self.ids.len()).then(|| exactly(count))?
            }
            Step::Whole(state) => {
                let count = usize::try_from(state.length).ok()?;
                (self.states.get(count) == Some(&state)).then(|| exactly(count))?
            }
            Step::End { last: Some(last), .. } => {
                let at = below(last);
                (self.ids.get(at) == Some(&last)).then(|| exactly(at + 1))?
            }
            // No entry from `start` on existed.
            Step::End { start, last: None } => {
                Some(Span { least: 0, most: 2 * below(start) as u64 })
            }
        }
    }
}

impl fmt::Display for Contradiction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alone(call) => write!(f, "a reply that was never correct: {call:?}"),
            Self::Pair(before, call) => write!(f, "{call:?}, sent after the reply to {before:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use base::{Entropy, SeededEntropy};
    use porcupine_rs::CheckResult;

    use super::super::{place, search};
    use super::*;

    /// A few random operations, about half of them with correct replies.
    fn some(entropy: &SeededEntropy) -> Vec<Call> {
        let adds = 1 + entropy.below(4);
        let mut calls: Vec<Call> = (0..adds + 1 + entropy.below(4))
            .map(|number| {
                let start = (entropy.below(adds + 2), 0);
                let step = match entropy.below(4) {
                    _ if number < adds => Step::Add(((number + 1, 0), number), 0),
                    0 | 1 => Step::Length(entropy.below(adds + 1)),
                    2 => Step::End { start, last: Some((1 + entropy.below(adds), 0)) },
                    _ => Step::End { start, last: None },
                };
                let call = Duration::from_secs(entropy.below(12));
                Call { call, ret: call + Duration::from_secs(1 + entropy.below(6)), step }
            })
            .collect();
        place(&mut calls);
        calls.sort_by_key(|call| call.call);
        calls
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow")]
    fn spans_and_the_library_agree() {
        let entropy = SeededEntropy::new(7);
        let mut right = 0;
        for _ in 0..4_000 {
            let calls = some(&entropy);
            let found = contradiction(&calls).is_none();
            let searched = search(State::default(), &calls) == CheckResult::Ok;
            assert_eq!(found, searched, "{calls:#?}");
            right += u32::from(found);
        }
        assert!((400..3_600).contains(&right), "{right} of 4000 are correct");
    }
}
