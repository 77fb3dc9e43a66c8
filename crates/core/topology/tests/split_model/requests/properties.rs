//! The guarantees that hold in every state, and the situations that each check must reach.

use stateright::{Model, Property};

use super::gateway::{NumberState, Outcome};
use super::setup::{Defect, KEYS, Setup, each};
use super::shard::Reply;
use super::{Action, Command, State};

pub(super) const AT_MOST_ONCE: &str = "no command is applied twice";
pub(super) const ACKNOWLEDGED: &str = "an acknowledged command is applied in its key's shard";
pub(super) const NOT_EXECUTED: &str = "a command answered 'not executed' is never applied";
pub(super) const IN_ORDER: &str = "the commands on a key are applied in the client's order";
pub(super) const ONE_OWNER: &str = "exactly one shard accepts writes to a key";
pub(super) const ROUTED: &str = "no command fails because of its route";
pub(super) const PROGRESS: &str = "a waiting command does not depend on its deadline";

/// The commands applied to a key, according to the shard that owns it in the newest map.
fn writes<'a>(setup: &Setup, state: &'a State, key: usize) -> &'a [usize] {
    state.shards[setup.map(state.cuts)[key]].writes[key].as_deref().unwrap_or_default()
}

/// The client's answer, merged from the outcomes of all parts; `None` while a part is pending.
fn answer(setup: &Setup, command: &Command) -> Option<Outcome> {
    let mut outcomes = each(command.keys).map(|key| command.outcomes[key]);
    let first = outcomes.next()??;
    outcomes.try_fold(first, |merged, outcome| {
        let is_same = outcome? == merged;
        Some(if is_same || setup.has(Defect::AnswerFromOnePart) {
            merged
        } else {
            Outcome::Unknown
        })
    })
}

/// For each key of each command with this answer, whether the command was applied to the key.
fn applied(setup: &Setup, state: &State, outcome: Outcome) -> impl Iterator<Item = bool> {
    let commands = state.commands.iter().enumerate();
    commands.filter(move |(_, command)| answer(setup, command) == Some(outcome)).flat_map(
        move |(at, command)| {
            each(command.keys).map(move |key| writes(setup, state, key).contains(&at))
        },
    )
}

/// Whether any step other than an expiry changes the state.
fn can_continue(setup: &Setup, state: &State) -> bool {
    let mut actions = Vec::new();
    setup.actions(state, &mut actions);
    actions.retain(|action| !matches!(action, Action::Expire { .. }));
    actions.into_iter().any(|action| setup.next_state(state, action).is_some())
}

pub(super) fn safety() -> Vec<Property<Setup>> {
    vec![
        Property::always(AT_MOST_ONCE, |setup, state| {
            let mut keys = (0..KEYS).map(|key| writes(setup, state, key));
            keys.all(|writes| (0..writes.len()).all(|at| !writes[..at].contains(&writes[at])))
        }),
        Property::always(ACKNOWLEDGED, |setup, state| {
            applied(setup, state, Outcome::Acknowledged).all(|is_applied| is_applied)
        }),
        Property::always(NOT_EXECUTED, |setup, state| {
            applied(setup, state, Outcome::NotExecuted).all(|is_applied| !is_applied)
        }),
        Property::always(IN_ORDER, |setup, state| {
            (0..KEYS).all(|key| writes(setup, state, key).is_sorted())
        }),
        Property::always(ONE_OWNER, |_, state: &State| {
            let owners =
                |key: usize| state.shards.iter().filter(move |it| it.writes[key].is_some());
            (0..KEYS).all(|key| owners(key).count() == 1)
        }),
        Property::always(ROUTED, |_, state: &State| {
            state.commands.iter().all(|it| !it.outcomes.contains(&Some(Outcome::Misrouted)))
        }),
        Property::always(PROGRESS, |setup, state: &State| {
            state.commands.iter().all(|command| answer(setup, command).is_some())
                || can_continue(setup, state)
        }),
    ]
}

pub(super) fn coverage() -> Vec<Property<Setup>> {
    vec![
        Property::sometimes("a refused command waits to be rerouted", |_, state: &State| {
            let mut numbers = state.gateways.iter().flat_map(|gateway| &gateway.numbers);
            numbers.any(|number| matches!(number, NumberState::Refused(_)))
        }),
        Property::sometimes("a draining gateway needs a kept reply", |_, state: &State| {
            state.gateways.iter().zip(&state.shards).any(|(gateway, shard)| {
                let is_lost = |(number, kept): (&NumberState, &Option<Reply>)| {
                    matches!((number, kept), (NumberState::Sent { .. }, Some(Reply::Done)))
                };
                gateway.new_map.is_some() && gateway.numbers.iter().zip(&shard.kept).any(is_lost)
            })
        }),
        Property::sometimes("a run arrives after its gateway has drained", |_, state: &State| {
            state
                .network
                .iter()
                .any(|request| request.splits < state.gateways[request.shard].splits)
        }),
        Property::sometimes("a command answered 'unknown' is applied", |setup, state| {
            applied(setup, state, Outcome::Unknown).any(|is_applied| is_applied)
        }),
        Property::sometimes(
            "the last new shard acknowledges a command",
            |setup: &Setup, state: &State| {
                let is_acknowledged = |it| answer(setup, it) == Some(Outcome::Acknowledged);
                state.commands.len() == setup.commands.len()
                    && state.commands.iter().all(is_acknowledged)
                    && state.shards.last().is_some_and(|shard| !shard.kept.is_empty())
            },
        ),
    ]
}
