//! A model of one shard, the meta group, an operator, and the leaders that drive the splits.
//!
//! The model has no network and no current leader. It remembers every state that the shard and the
//! meta group have had. At any time, and any number of times, a log entry may be applied that a
//! driver would propose from any pair of those states. That covers outdated views, deposed leaders,
//! and proposals that are lost, repeated or late.
//!
//! The split with number `n` moves one key, which is also called `n`.

use std::collections::BTreeSet;

use stateright::{Model, Property};

use crate::check::{assert_correct, assert_violates};

const ONE_OWNER: &str = "at most one shard accepts writes to a key";
const KEYS_SURVIVE: &str = "every key is in the old shard, departed, or in its new shard";
const CUT_REMEMBERED: &str = "the meta group never forgets a split that the shard has cut";
const MAP_FOLLOWS: &str = "the map changes only after the shard's cut";
const PROGRESS: &str = "a driver can always continue a split";

/// One rule of the protocol, removed.
#[derive(Clone, Copy, PartialEq)]
enum Defect {
    /// `Begin` acts whenever no split is under way, whatever its number.
    BeginIgnoresNumber,
    /// `Cancel` acts even if the shard has seen a later split.
    CancelIgnoresNumber,
    /// `Cancel` acts on a split that is cut.
    CancelAfterCut,
    /// `Cancel` does nothing if `Begin` has not arrived.
    CancelNeedsBegin,
    /// The meta group refuses `Cut` for a split that the operator has cancelled.
    MetaRefusesCancelledCut,
    /// `Ended` clears the record of any split.
    EndedIgnoresNumber,
    /// The driver proposes `End` before the new shard exists.
    EndBeforeNewShard,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
enum Stage {
    #[default]
    Idle,
    Begun,
    Cut,
}

/// The old shard's latest split.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct LatestSplit {
    number: u8,
    stage: Stage,
}

/// The meta group's record of the split that is under way.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct Record {
    number: u8,
    is_cancelled: bool,
    is_cut: bool,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct State {
    progress: LatestSplit,
    /// The keys for which the old shard no longer accepts writes.
    cut: BTreeSet<u8>,
    /// The key that the old shard keeps frozen for the new shard.
    departed: Option<u8>,
    /// The keys whose new shard exists and accepts writes.
    created: BTreeSet<u8>,
    record: Option<Record>,
    last_number: u8,
    /// The keys that the meta group's map assigns to new shards.
    mapped: BTreeSet<u8>,
    /// Every state of the shard that a driver may act on.
    past_progress: BTreeSet<LatestSplit>,
    /// Every record of the meta group that a driver may act on.
    past_records: BTreeSet<Record>,
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Action {
    OperatorSplits,
    OperatorCancels,
    CreateShard(u8),
    Begin(u8),
    Cut(u8),
    Cancel(u8),
    End(u8),
    MetaCut(u8),
    MetaEnded(u8),
}

struct Splits {
    splits_max: u8,
    defect: Option<Defect>,
}

impl Splits {
    fn has(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    /// The proposal of a driver that sees this state of the shard and this record.
    fn proposal(&self, state: &State, progress: LatestSplit, record: Record) -> Option<Action> {
        let number = record.number;
        let unless_cancelled =
            |step| if record.is_cancelled { Action::Cancel(number) } else { step };
        if progress.number < number {
            return Some(unless_cancelled(Action::Begin(number)));
        }
        if progress.number > number {
            return Some(Action::MetaEnded(number));
        }
        let may_end = state.created.contains(&number) || self.has(Defect::EndBeforeNewShard);
        match progress.stage {
            Stage::Begun => Some(unless_cancelled(Action::Cut(number))),
            Stage::Cut if !record.is_cut => Some(Action::MetaCut(number)),
            Stage::Cut => may_end.then_some(Action::End(number)),
            Stage::Idle => Some(Action::MetaEnded(number)),
        }
    }

    fn may_begin(&self, progress: LatestSplit, number: u8) -> bool {
        number > progress.number
            || (self.has(Defect::BeginIgnoresNumber) && progress.stage == Stage::Idle)
    }

    fn may_cancel(&self, progress: LatestSplit, number: u8) -> bool {
        if number < progress.number {
            self.has(Defect::CancelIgnoresNumber)
        } else if number > progress.number {
            !self.has(Defect::CancelNeedsBegin)
        } else {
            progress.stage != Stage::Cut || self.has(Defect::CancelAfterCut)
        }
    }

    /// Applies an action. Returns `None` if the shard or the meta group ignores it.
    fn apply(&self, state: &mut State, action: Action) -> Option<()> {
        let progress = state.progress;
        let at = |number, stage| LatestSplit { number, stage };
        match action {
            Action::OperatorSplits if state.record.is_none() => {
                state.last_number += 1;
                let number = state.last_number;
                state.record = Some(Record { number, is_cancelled: false, is_cut: false });
            }
            Action::OperatorCancels => {
                state.record.as_mut().filter(|record| !record.is_cut)?.is_cancelled = true;
            }
            Action::CreateShard(number) if state.departed == Some(number) => {
                state.created.insert(number);
            }
            Action::Begin(number) if self.may_begin(progress, number) => {
                state.progress = at(number, Stage::Begun);
            }
            Action::Cut(number) if progress == at(number, Stage::Begun) => {
                state.progress.stage = Stage::Cut;
                state.cut.insert(number);
                state.departed = Some(number);
            }
            Action::Cancel(number) if self.may_cancel(progress, number) => {
                state.progress = at(number.max(progress.number), Stage::Idle);
            }
            Action::End(number) if progress == at(number, Stage::Cut) => {
                state.progress.stage = Stage::Idle;
                state.departed = None;
            }
            Action::MetaCut(number) => {
                let record = state.record.as_mut().filter(|record| record.number == number)?;
                if record.is_cancelled && self.has(Defect::MetaRefusesCancelledCut) {
                    return None;
                }
                record.is_cut = true;
                state.mapped.insert(number);
            }
            Action::MetaEnded(number) => {
                let is_any = self.has(Defect::EndedIgnoresNumber);
                state.record.take_if(|record| record.number == number || is_any)?;
            }
            _ => return None,
        }
        Some(())
    }

    /// Whether a driver with current views can take a step, without help from the operator.
    fn can_continue(&self, state: &State, record: Record) -> bool {
        let create = record.is_cut.then_some(Action::CreateShard(record.number));
        let mut steps = self.proposal(state, state.progress, record).into_iter().chain(create);
        steps.any(|step| self.next_state(state, step).is_some())
    }
}

impl Model for Splits {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { past_progress: BTreeSet::from([LatestSplit::default()]), ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let mut possible = BTreeSet::from([Action::OperatorCancels]);
        if state.last_number < self.splits_max {
            possible.insert(Action::OperatorSplits);
        }
        possible.extend(state.mapped.iter().copied().map(Action::CreateShard));
        for &progress in &state.past_progress {
            let records = state.past_records.iter();
            possible.extend(records.filter_map(|&record| self.proposal(state, progress, record)));
        }
        actions.extend(possible);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        self.apply(&mut next, action)?;
        next.past_progress.insert(next.progress);
        next.past_records.extend(next.record);
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(ONE_OWNER, |_, state| state.created.is_subset(&state.cut)),
            Property::<Self>::always(MAP_FOLLOWS, |_, state| state.mapped.is_subset(&state.cut)),
            Property::<Self>::always(KEYS_SURVIVE, |_, state| {
                state.cut.difference(&state.created).all(|&key| state.departed == Some(key))
            }),
            Property::<Self>::always(CUT_REMEMBERED, |_, state| {
                let recorded = state.record.map(|record| record.number);
                state.cut.difference(&state.mapped).all(|&key| recorded == Some(key))
            }),
            Property::<Self>::always(PROGRESS, |model, state| match state.record {
                Some(record) => model.can_continue(state, record),
                None => state.progress.stage == Stage::Idle && state.cut == state.created,
            }),
            Property::<Self>::sometimes("every split finishes", |model, state| {
                state.record.is_none() && state.created.len() == usize::from(model.splits_max)
            }),
            Property::<Self>::sometimes("a split finishes after a cancelled one", |_, state| {
                state.record.is_none() && state.created.contains(&2) && !state.cut.contains(&1)
            }),
            Property::<Self>::sometimes("a split is cancelled before it begins", |_, state| {
                let begun = LatestSplit { number: 1, stage: Stage::Begun };
                state.progress.number == 1 && !state.past_progress.contains(&begun)
            }),
            Property::<Self>::sometimes("the cut overtakes a cancellation", |_, state| {
                state.record.is_some_and(|record| record.is_cancelled && record.is_cut)
            }),
        ]
    }
}

fn with(defect: Defect) -> Splits {
    Splits { splits_max: 2, defect: Some(defect) }
}

#[test]
fn the_shard_and_the_meta_group_agree_on_every_split() {
    let splits_max = test_size::of(4, 6);
    assert_correct("driver", Splits { splits_max, defect: None });
}

#[test]
fn a_late_begin_must_not_revive_a_cancelled_split() {
    assert_violates(CUT_REMEMBERED, with(Defect::BeginIgnoresNumber));
}

#[test]
fn a_late_cancel_must_not_act_on_a_later_split() {
    assert_violates(CUT_REMEMBERED, with(Defect::CancelIgnoresNumber));
}

#[test]
fn a_cancel_must_not_act_after_the_cut() {
    assert_violates(CUT_REMEMBERED, with(Defect::CancelAfterCut));
}

#[test]
fn a_cancel_must_act_without_a_begin() {
    assert_violates(PROGRESS, with(Defect::CancelNeedsBegin));
}

#[test]
fn the_meta_group_must_accept_the_cut_of_a_cancelled_split() {
    assert_violates(PROGRESS, with(Defect::MetaRefusesCancelledCut));
}

#[test]
fn a_late_ended_must_not_clear_a_later_split() {
    assert_violates(CUT_REMEMBERED, with(Defect::EndedIgnoresNumber));
}

#[test]
fn the_departed_keys_must_stay_until_the_new_shard_exists() {
    assert_violates(KEYS_SURVIVE, with(Defect::EndBeforeNewShard));
}
