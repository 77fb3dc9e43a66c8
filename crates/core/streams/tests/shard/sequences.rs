//! Random sequences of commands and queries on five replicas of a state, whose hashes must be
//! equal, and whose replies must be those of the model.
//!
//! `WEIR_TEST_LONG=1` runs 100,000 sequences (in release); `WEIR_TEST_SEED=n` runs sequence n
//! alone.

use super::random::Script;
use super::replicas::Replicas;
use streams::Rules;
use streams::command::{Command, Stamp};
use streams::query::Query;

const SEQUENCES_SHORT: u64 = 200;
const SEQUENCES_LONG: u64 = 100_000;

/// A command or query, with the time at which it runs.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Command(u64, Command),
    Query(u64, Query),
}

/// Runs the steps. They begin under the rules `first`, and pass through all later ones.
fn run(first: Rules, steps: &[Step]) -> Result<(), String> {
    let mut replicas = Replicas::with_model(first);
    for (at, step) in steps.iter().enumerate() {
        // The model has no policies, and groups without one are the same under all rules.
        replicas.adopt_rules(Rules::ALL[at * Rules::ALL.len() / steps.len()]);
        let done = match step {
            Step::Command(now_ms, command) => replicas.apply(Stamp { now_ms: *now_ms }, command),
            Step::Query(now_ms, query) => replicas.answer(Stamp { now_ms: *now_ms }, query),
        };
        done.map_err(|difference| format!("step {at}, {step:?}:\n{difference}"))?;
    }
    Ok(())
}

/// The fewest steps that still fail.
fn shrink(first: Rules, mut steps: Vec<Step>) -> Vec<Step> {
    let fails = |steps: &[Step]| {
        std::panic::catch_unwind(|| run(first, steps)).map_or(true, |done| done.is_err())
    };
    let mut size = steps.len() / 2;
    while size > 0 {
        let mut at = 0;
        while at < steps.len() {
            let mut fewer = steps.clone();
            fewer.drain(at..(at + size).min(steps.len()));
            if fails(&fewer) {
                steps = fewer;
            } else {
                at += size;
            }
        }
        size /= 2;
    }
    steps
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_sequences_agree_with_the_model() {
    let given = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let count = test_size::of(SEQUENCES_SHORT, SEQUENCES_LONG);
    let seeds = given("WEIR_TEST_SEED").map_or(0..count, |seed| seed..seed + 1);
    let mut done = 0;
    for seed in seeds {
        let steps = Script::new(seed).steps();
        let first = if seed.is_multiple_of(2) { Rules::NEWEST } else { Rules::V1 };
        done += steps.len();
        let outcome = std::panic::catch_unwind(|| run(first, &steps));
        if !matches!(outcome, Ok(Ok(()))) {
            let fewest = shrink(first, steps);
            let why = std::panic::catch_unwind(|| run(first, &fewest));
            let fewest: Vec<String> = fewest.iter().map(|step| format!("{step:?}")).collect();
            panic!("WEIR_TEST_SEED={seed}\n{}\n{why:?}", fewest.join("\n"));
        }
    }
    println!("{done} steps agreed");
}
