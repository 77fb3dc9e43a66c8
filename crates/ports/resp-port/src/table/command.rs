//! COMMAND and its subcommands: the table of commands as clients read it.

use bytes::Bytes;
use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::SyntaxError;
use dialect::spec::{Doc, DocGroup, Flags, Keys};
use resp::Writer;
use streams::glob::{self, Case};

use super::{Handler, Row, all, by_path, find};
use crate::commands::help::write_help;
use crate::session::HandlerContext;

static HELP: &[&str] = &[
    "(no subcommand)",
    "    Describe all commands.",
    "COUNT",
    "    Return the number of commands.",
    "DOCS [<command-name> ...]",
    "    Return documentation about commands.",
    "GETKEYS <full-command>",
    "    Return the keys of a request.",
    "GETKEYSANDFLAGS <full-command>",
    "    Return the keys of a request, and how the command uses them.",
    "INFO [<command-name> ...]",
    "    Describe commands.",
    "LIST [FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]",
    "    List the names of commands.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "COMMAND", HELP);
    Ok(())
}

pub(crate) fn count(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.unsigned(all().len() as u64);
    Ok(())
}

/// COMMAND INFO, and COMMAND alone.
pub(crate) fn info(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    check_names(args)?;
    let out = &mut context.out;
    match args.get(2..).unwrap_or_default() {
        [] => {
            out.array(all().len());
            all().iter().for_each(|row| describe(out, row));
        }
        names => {
            out.array(names.len());
            for name in names {
                match by_path(name) {
                    Some(row) => describe(out, row),
                    None => out.null_array(),
                }
            }
        }
    }
    Ok(())
}

/// Writes one command's entry of COMMAND INFO: name, arity, flags, first key, last key, key step, categories,
/// tips, key specifications and subcommands.
fn describe(out: &mut Writer<'_>, row: &Row) {
    let spec = &row.spec;
    out.array(10);
    out.bulk(spec.path());
    out.integer(i64::from(spec.arity));
    let flags = flags(row);
    out.set(flags.len());
    flags.iter().for_each(|flag| out.simple(flag));
    let (first, last, step) = match spec.keys {
        Keys::None | Keys::Streams | Keys::Counted { .. } => (0, 0, 0),
        Keys::Pairs => (1, -1, 2),
        Keys::At(at) => (at, at as i64, 1),
        Keys::Both(at) => (at, at as i64 + 1, 1),
        Keys::From(from) => (from, -1, 1),
    };
    out.unsigned(first as u64);
    out.integer(last);
    out.integer(step);
    let categories = categories(row);
    out.set(categories.len());
    categories.iter().for_each(|category| out.simple(category));
    out.array(0);
    key_specifications(out, row);
    out.array(row.subcommands().len());
    row.subcommands().iter().for_each(|sub| describe(out, sub));
}

/// Writes a command's key specifications, which tell clients how to find the keys among a request's arguments.
fn key_specifications(out: &mut Writer<'_>, row: &Row) {
    let keys = row.spec.keys;
    if keys == Keys::None {
        return out.array(0);
    }
    out.array(1);
    out.map(3);
    out.bulk("flags");
    let flags = key_flags(row);
    out.set(flags.len());
    flags.iter().for_each(|flag| out.simple(flag));
    out.bulk("begin_search");
    out.map(2);
    let index = match keys {
        Keys::At(at) | Keys::Both(at) | Keys::From(at) | Keys::Counted { at, .. } => Some(at),
        Keys::Pairs => Some(1),
        Keys::Streams | Keys::None => None,
    };
    match index {
        Some(at) => {
            typed(out, "index", 1);
            out.bulk("index");
            out.unsigned(at as u64);
        }
        None => {
            typed(out, "keyword", 2);
            out.bulk("keyword");
            out.bulk("STREAMS");
            out.bulk("startfrom");
            out.unsigned(1);
        }
    }
    out.bulk("find_keys");
    out.map(2);
    let step = ("keystep", keys.step() as i64);
    let range = |last, limit| ("range", [("lastkey", last), step, ("limit", limit)]);
    // The last key counts from the first; of the arguments behind STREAMS, one half are keys.
    let (kind, details) = match keys {
        Keys::At(_) => range(0, 0),
        Keys::Both(_) => range(1, 0),
        Keys::From(_) | Keys::Pairs | Keys::None => range(-1, 0),
        Keys::Streams => range(-1, 2),
        Keys::Counted { .. } => ("keynum", [("keynumidx", 0), ("firstkey", 1), step]),
    };
    typed(out, kind, details.len());
    for (name, value) in details {
        out.bulk(name);
        out.integer(value);
    }
}

/// The first two entries of a key specification: its type, and the start of a map with
/// `details_count` entries, which the caller writes.
fn typed(out: &mut Writer<'_>, kind: &str, details_count: usize) {
    out.bulk("type");
    out.bulk(kind);
    out.bulk("spec");
    out.map(details_count);
}

/// What a command does with its keys, in Redis's words.
fn key_flags(row: &Row) -> &'static [&'static str] {
    match row.handler {
        Handler::Write(_) if matches!(row.spec.name, "DEL" | "UNLINK") => &["RM", "delete"],
        _ if row.changes_keys() => &["RW", "update"],
        _ => &["RO", "access"],
    }
}

fn reads(row: &Row) -> bool {
    matches!(row.handler, Handler::Read(_) | Handler::ReadStreams(_) | Handler::ReadSelection(_))
        || row.is_read_only_script()
}

fn flags(row: &Row) -> Vec<&'static str> {
    let Flags { fast, deny_oom, blocking, no_auth, admin, .. } = row.spec.flags;
    let needs_no_shard = matches!(row.handler, Handler::Local(_) | Handler::Configure(_));
    let flags = [
        (reads(row), "readonly"),
        (row.changes_keys(), "write"),
        (deny_oom, "denyoom"),
        (admin, "admin"),
        (blocking, "blocking"),
        (needs_no_shard, "loading"),
        (needs_no_shard, "stale"),
        (row.spec.doc.group == DocGroup::PubSub, "pubsub"),
        (no_auth, "no_auth"),
        (fast, "fast"),
        (matches!(row.spec.keys, Keys::Streams | Keys::Counted { .. }), "movablekeys"),
    ];
    flags.iter().filter(|(holds, _)| *holds).map(|(_, flag)| *flag).collect()
}

fn categories(row: &Row) -> Vec<String> {
    row.spec
        .for_acl()
        .map_or(&["slow"][..], |command| &command.categories)
        .iter()
        .map(|name| format!("@{name}"))
        .collect()
}

/// Names that one request may list: several times as many as Redis has commands. The reply may have
/// some kilobytes for each.
const NAMES_MAX: usize = 2048;

fn check_names(args: Args<'_>) -> Result<(), SyntaxError> {
    // Behind COMMAND and its subcommand.
    if args.len().saturating_sub(2) > NAMES_MAX {
        Err(SyntaxError::TooManyNames(NAMES_MAX))
    } else {
        Ok(())
    }
}

pub(crate) fn docs(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    check_names(args)?;
    let found: Vec<_> = match &args[2..] {
        [] => all().iter().collect(),
        names => names.iter().filter_map(|name| by_path(name)).collect(),
    };
    context.out.map(found.len());
    found.iter().for_each(|row| explain(&mut context.out, row));
    Ok(())
}

fn explain(out: &mut Writer<'_>, row: &Row) {
    out.bulk(row.spec.path());
    let subcommands = row.subcommands();
    out.map(if subcommands.is_empty() { 4 } else { 5 });
    let Doc { summary, group, since, complexity, .. } = row.spec.doc;
    for (name, value) in [
        ("summary", *summary),
        ("since", since),
        ("group", group.name()),
        ("complexity", complexity),
    ] {
        out.bulk(name);
        out.bulk(value);
    }
    if !subcommands.is_empty() {
        out.bulk("subcommands");
        out.map(subcommands.len());
        subcommands.iter().for_each(|sub| explain(out, sub));
    }
}

pub(crate) fn get_keys(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let (_, keys) = keys_of(&args[2..])?;
    context.out.array(keys.len());
    keys.iter().for_each(|key| context.out.bulk(key));
    Ok(())
}

pub(crate) fn get_keys_and_flags(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let (row, keys) = keys_of(&args[2..])?;
    let flags = key_flags(row);
    context.out.array(keys.len());
    for key in keys {
        context.out.array(2);
        context.out.bulk(key);
        context.out.set(flags.len());
        flags.iter().for_each(|flag| context.out.simple(flag));
    }
    Ok(())
}

/// The row of a request and its keys; an error if it has none.
fn keys_of(request: &[Bytes]) -> Result<(&'static Row, Vec<&Bytes>), SyntaxError> {
    let row = find(request).map_err(|error| match error {
        SyntaxError::Arity(_) => SyntaxError::KeysArity,
        _ => SyntaxError::KeysOfUnknown,
    })?;
    if row.spec.keys == Keys::None {
        return Err(SyntaxError::KeysNone);
    }
    let keys: Vec<&Bytes> = row.spec.keys.of(request).collect();
    if keys.is_empty() { Err(SyntaxError::KeysInvalid) } else { Ok((row, keys)) }
}

pub(crate) fn list(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let matches = filter(&args[2..])?;
    let found: Vec<String> =
        all().iter().filter(|row| matches(row)).map(|row| row.spec.path()).collect();
    context.out.array(found.len());
    found.iter().for_each(|name| context.out.bulk(name));
    Ok(())
}

/// Whether COMMAND LIST includes a command.
type Filter<'a> = Box<dyn Fn(&Row) -> bool + 'a>;

/// The options of COMMAND LIST: none, or FILTERBY.
fn filter(options: &[Bytes]) -> Result<Filter<'_>, SyntaxError> {
    match options {
        [] => Ok(Box::new(|_| true)),
        [word, kind, value] if is_word(word, "FILTERBY") => {
            if is_word(kind, "MODULE") {
                Ok(Box::new(|_| false))
            } else if is_word(kind, "ACLCAT") {
                let is_wanted = |category: &str| is_word(value, &category[1..]);
                Ok(Box::new(move |row| categories(row).iter().any(|found| is_wanted(found))))
            } else if is_word(kind, "PATTERN") {
                Ok(Box::new(|row| {
                    glob::matches(value, row.spec.name.as_bytes(), Case::Insensitive)
                }))
            } else {
                Err(SyntaxError::Syntax)
            }
        }
        _ => Err(SyntaxError::Syntax),
    }
}
