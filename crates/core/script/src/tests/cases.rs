//! Scripts with their results, as text. A case is the lines of a script, each after `> `, and then
//! one line with its result. Lines with `#` are comments.

use super::outcome;

/// Cases in which Redis gives the same result, as `reference` checks.
pub(super) const AS_IN_REDIS: &str = include_str!("as_in_redis.txt");
/// Cases in which Weir differs from Redis, or its versions differ from each other.
const OWN: &str = include_str!("own.txt");

pub(super) struct Case {
    pub(super) source: String,
    expected: &'static str,
}

pub(super) fn cases_of(text: &'static str) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut source = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(code) = line.strip_prefix("> ") {
            source.push(code);
        } else {
            cases.push(Case { source: source.join("\n"), expected: line });
            source.clear();
        }
    }
    assert!(source.is_empty() && !cases.is_empty(), "every script has a result");
    cases
}

fn check(text: &'static str) {
    let mut failures = Vec::new();
    for Case { source, expected } in cases_of(text) {
        let found = outcome(&source);
        if found != expected {
            failures.push(format!("{source}\n  expected {expected}\n  found    {found}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_subset_gives_the_results_of_redis() {
    check(AS_IN_REDIS);
}

#[test]
fn the_examples_of_the_manual_compile() {
    let manual = include_str!("../../../../../docs/reference/scripts.md");
    let examples: Vec<&str> = manual.split("```lua").skip(1).collect();
    assert!(!examples.is_empty());
    for example in examples {
        let (source, _) = example.split_once("```").unwrap();
        crate::compile(source.as_bytes()).unwrap();
    }
}

#[test]
fn the_rest_is_refused_or_has_a_fixed_result() {
    check(OWN);
}
