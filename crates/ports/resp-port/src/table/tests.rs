//! Rules for every row of the table.

mod calls;

use std::collections::BTreeSet;

use dialect::protocol::arguments::args;

use super::Handler::{Read, Script, Transaction, Write};
use super::*;
use dialect::spec::Keys::{self, At, From};

#[test]
fn names_are_sorted_unique_and_upper_case() {
    let check = |rows: &[Row]| {
        assert!(rows.windows(2).all(|pair| pair[0].spec.name < pair[1].spec.name));
        assert!(rows.iter().all(|row| row.spec.name == row.spec.name.to_ascii_uppercase()));
    };
    check(all());
    all().iter().for_each(|row| check(row.subcommands()));
}

#[test]
fn every_subcommand_names_its_container() {
    for row in all() {
        assert_eq!(row.spec.container, None, "{}", row.spec.name);
        let containers = row.subcommands().iter().map(|sub| sub.spec.container);
        assert!(containers.eq(row.subcommands().iter().map(|_| Some(row.spec.name))));
    }
}

#[test]
fn commands_for_shards_have_keys() {
    for row in rows() {
        let name = row.spec.path();
        let is_for_shards = matches!(
            row.handler,
            Read(_)
                | Handler::ReadStreams(_)
                | Write(_)
                | Script(_)
                | Handler::ReadGroup(_)
                | Handler::ReadSelection(_)
                | Handler::WriteSelection(_)
                | Transaction(Control::Watch)
        );
        let concerns_all_keys =
            ["dbsize", "flushall", "flushdb", "keys", "randomkey", "scan"].contains(&name.as_str());
        assert_eq!(is_for_shards && !concerns_all_keys, row.spec.keys != Keys::None, "{name}");
    }
}

#[test]
fn the_smallest_request_includes_the_keys() {
    for Row { spec, .. } in rows() {
        let name = spec.path();
        let args_min = spec.arity.unsigned_abs() as usize;
        assert!(args_min > usize::from(spec.container.is_some()), "{name}");
        let last = match spec.keys {
            At(at) | From(at) | Keys::Counted { at, .. } => at,
            Keys::Pairs => 1,
            Keys::Both(at) => at + 1,
            Keys::None | Keys::Streams => 0,
        };
        assert!(last < args_min, "{name}");
    }
}

#[test]
fn every_summary_is_a_sentence() {
    for Row { spec, .. } in rows() {
        let name = spec.path();
        let doc = spec.doc;
        assert!(doc.summary.ends_with('.') && !doc.summary.contains("  "), "{name}");
        assert!(doc.summary.starts_with(|first: char| first.is_ascii_uppercase()), "{name}");
        assert_eq!(doc.since.split('.').filter(|n| n.parse::<u8>().is_ok()).count(), 3, "{name}");
        assert!(!doc.complexity.is_empty(), "{name}");
    }
}

#[test]
fn every_container_has_help() {
    for row in all().iter().filter(|row| !row.subcommands().is_empty()) {
        assert!(lookup(row.subcommands(), b"help").is_some(), "{}", row.spec.name);
    }
}

#[test]
fn only_four_commands_need_no_authentication() {
    let open: BTreeSet<_> =
        rows().filter(|row| row.spec.flags.no_auth).map(|row| row.spec.name).collect();
    assert_eq!(open, BTreeSet::from(["AUTH", "HELLO", "QUIT", "RESET"]));
}

#[test]
fn names_are_found_in_any_case() {
    let found = |line: &str| find(&args(line)).map(|row| row.spec.name);
    assert_eq!(found("xAdd s * a 1"), Ok("XADD"));
    assert_eq!(found("xgroup create s g $"), Ok("CREATE"));
    assert_eq!(found("COMMAND"), Ok("INFO"));
}

#[test]
fn unknown_commands_get_redis_errors() {
    let error = |line: &str| match find(&args(line)) {
        Ok(row) => row.spec.name.to_owned(),
        Err(error) => error.to_string(),
    };
    assert_eq!(error("FOO bar"), "ERR unknown command 'FOO', with args beginning with: 'bar' ");
    assert_eq!(error("XGROUP FOO s g"), "ERR unknown subcommand 'FOO'. Try XGROUP HELP.");
    for (line, name) in [
        ("XADD s", "xadd"),
        ("XGROUP", "xgroup"),
        ("XGROUP HELP x", "xgroup|help"),
        ("xinfo help x", "xinfo|help"),
        ("XLEN", "xlen"),
        ("XLEN a b", "xlen"),
        ("CONFIG GET", "config|get"),
    ] {
        assert_eq!(error(line), format!("ERR wrong number of arguments for '{name}' command"));
    }
}
