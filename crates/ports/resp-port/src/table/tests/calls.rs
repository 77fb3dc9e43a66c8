//! Pins what the calls of scripts mean. For each edition, a file in `tests/golden` has the syntax of
//! the commands that it adds, and requests with their values. Behind each value is a hash over the
//! request's step, and over the steps and values of its variants: each word left out, or replaced by a
//! wrong one.

use std::fmt::Write;
use std::path::Path;

use bytes::Bytes;
use dialect::RedisDialect;
use dialect::protocol::arguments::args;
use dialect::protocol::callable::{self, CALLABLE, Callable, Commands};
use dialect::protocol::lock_script::hash;
use script::Value;
use streams::command::{Stamp, Step};
use streams::scripting::{Edition, Effect, KeyScope, Script};
use streams::{Call, Dialect, NoBlocks, Role, Rules, State};

use crate::manual;
use crate::table::{by_path, find};

const NOW: Stamp = Stamp { now_ms: 1_700_000_000_123 };
const ENTRY_BYTES_MAX: u64 = 40;
const WRONG_WORDS: [&str; 5] = ["x", "", "-1", "0", "99999999999999999999"];
const HASH_DIGITS: usize = 12;

/// Applies a call. Returns its step, if it has one, and its value.
fn call(edition: Edition, state: &mut State, words: &[Bytes]) -> (Option<Step>, Value) {
    let script = Script {
        program: Bytes::new(),
        keys: Vec::new(),
        args: Vec::new(),
        effect: Effect::Grows,
        entry_bytes_max: ENTRY_BYTES_MAX,
        edition,
        scope: KeyScope::Declared,
        grants: None,
        channels: None,
    };
    let step = match RedisDialect.parse(words, &script, NOW) {
        Call::Answered(value) => return (None, value),
        Call::OverLimit(error) => return (None, Value::Error(error)),
        Call::Publish(message) => return (None, Value::Status(format!("{message:?}").into())),
        Call::Step(step) => *step,
    };
    if let Step::Command(command) = &step {
        let name = String::from_utf8_lossy(&words[0]).to_lowercase();
        let appends = matches!(command.role(), Role::Append | Role::MayAppend);
        assert!(!appends || callable::may_append(&name), "`callable::may_append` lacks {name}");
    }
    let reply = match &step {
        Step::Command(command) => state.apply(&NoBlocks, NOW, command).unwrap().reply,
        Step::Query(query) => state.answer(&NoBlocks, NOW, query).unwrap(),
    };
    let value = RedisDialect.value_of(&state.resolve(&NoBlocks, reply).unwrap());
    (Some(step), value)
}

/// The request itself, then its variants.
fn variants(words: &[Bytes]) -> Vec<Vec<Bytes>> {
    let mut all = vec![words.to_vec()];
    for at in 1..words.len() {
        all.push([&words[..at], &words[at + 1..]].concat());
        all.extend(WRONG_WORDS.map(|it| [&words[..at], &[it.into()], &words[at + 1..]].concat()));
    }
    all.extend(WRONG_WORDS.map(|wrong| [words, &[wrong.into()]].concat()));
    all
}

fn shown(value: &Value) -> String {
    match value {
        Value::Nil => "nil".to_owned(),
        Value::Integer(number) => number.to_string(),
        Value::Bulk(text) => format!("'{}'", text.escape_ascii()),
        Value::Status(text) => format!("+{}", String::from_utf8_lossy(text)),
        Value::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(shown)).join(" ")),
    }
}

/// Hashes what the variants of a request do, and checks that none does more than it may.
fn hash_of_variants(edition: Edition, state: &State, words: &[Bytes]) -> String {
    let mut results = Vec::new();
    for variant in variants(words) {
        let (step, value) = call(edition, &mut state.clone(), &variant);
        results.extend(shown(&value).bytes());
        let Some(step) = step else { continue };
        let path = find(&variant).unwrap().spec.path();
        assert!(
            step.effect() <= CALLABLE[path.as_str()].effect,
            "{path} is listed with too little"
        );
        assert!(!step.concerns_all_keys(), "{path}");
        results.extend(match &step {
            Step::Command(command) => command.encode(),
            Step::Query(query) => query.encode(),
        });
    }
    hash(&results)[..HASH_DIGITS].to_owned()
}

/// A line for each callable command, with its syntax in the manual: a new option changes it.
fn syntax_lines(commands: &Commands) -> String {
    let page = manual();
    let mut lines = String::new();
    for (path, Callable { effect, .. }) in commands {
        assert!(by_path(path.as_bytes()).is_some(), "{path} is no command");
        let heading = format!("# {}\n", path.to_uppercase().replace('|', " "));
        let (_, entry) = page.split_once(&heading).unwrap();
        let syntax = entry.lines().find_map(|line| line.strip_prefix("    ")).unwrap();
        writeln!(lines, "{effect:?}: {syntax}").unwrap();
    }
    lines
}

#[test]
fn the_calls_of_scripts_mean_what_they_did_in_released_formats() {
    check(Edition::First, "calls.txt");
}

#[test]
fn the_calls_that_the_second_edition_adds_keep_their_meaning() {
    check(Edition::Second, "calls_second.txt");
}

#[test]
fn the_calls_that_the_third_edition_adds_keep_their_meaning() {
    check(Edition::Third, "calls_third.txt");
}

#[test]
fn the_calls_that_the_fourth_edition_adds_keep_their_meaning() {
    check(Edition::Fourth, "calls_fourth.txt");
}

#[test]
fn the_calls_that_the_fifth_edition_adds_keep_their_meaning() {
    check(Edition::Fifth, "calls_fifth.txt");
}

fn check(edition: Edition, name: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    let golden = std::fs::read_to_string(&file).unwrap();
    let mut state = State::new();
    state.adopt_rules(Rules::V11);
    let mut unsampled = CALLABLE.clone();
    unsampled.retain(|_, callable| callable.since == edition);
    let mut now = syntax_lines(&unsampled);
    for request in golden.lines().filter_map(|line| line.strip_prefix("> ")) {
        let words = args(request);
        if let Ok(row) = find(&words) {
            unsampled.remove(row.spec.path().as_str());
        }
        let hash = hash_of_variants(edition, &state, &words);
        let (_, value) = call(edition, &mut state, &words);
        writeln!(now, "> {request}\n{} #{hash}", shown(&value)).unwrap();
    }
    assert!(unsampled.is_empty(), "add requests to {}: {unsampled:?}", file.display());
    if test_size::updates_files() {
        return std::fs::write(&file, now).unwrap();
    }
    let advice =
        "replicas would differ: see \"Change a command that scripts call\" in CONTRIBUTING.md";
    for (now, golden) in now.lines().zip(golden.lines()) {
        assert_eq!(now, golden, "{advice}");
    }
    assert_eq!(now.lines().count(), golden.lines().count(), "{advice}");
}
