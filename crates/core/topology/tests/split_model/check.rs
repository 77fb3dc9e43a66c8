//! Runs the model checker and prints its results.

#![expect(
    clippy::print_stdout,
    reason = "the numbers of states and the counterexamples are results"
)]

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Checker, HasDiscoveries, Model};

/// Visits every state. Panics if an `always` property fails or a `sometimes` property is never met.
pub(crate) fn assert_correct<M>(name: &str, model: M)
where
    M: Model<State: Clone + Debug + Hash + PartialEq + Send + Sync>,
    M: Model<Action: Clone + Debug + PartialEq + Send + Sync>,
    M: Send + Sync + 'static,
{
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    println!("{name}: {} states", checker.unique_state_count());
    checker.assert_properties();
}

/// Panics unless some state violates the `always` property. Prints the steps to that state.
pub(crate) fn assert_violates<M>(property: &'static str, model: M)
where
    M: Model<State: Clone + Debug + Hash + PartialEq + Send + Sync>,
    M: Model<Action: Clone + Debug + PartialEq + Send + Sync>,
    M: Send + Sync + 'static,
{
    let is_found = HasDiscoveries::AnyOf(BTreeSet::from([property]));
    let checker = model.checker().finish_when(is_found).spawn_bfs().join();
    let path = checker.discovery(property).expect("the defect violates the property");
    println!("violates \"{property}\":");
    // The checker's path may continue past the first violation.
    let model = checker.model();
    let holds = checker.model().property(property).condition;
    let steps = path.into_vec().into_iter().take_while(|(state, _)| holds(model, state));
    steps.filter_map(|(_, action)| action).for_each(|action| println!("    {action:?}"));
}
