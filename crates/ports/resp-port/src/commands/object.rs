//! OBJECT and MEMORY: internals of keys, as far as Weir has them.

use bytes::Bytes;
use dialect::protocol::arguments::{Args, integer, is_word};
use dialect::protocol::error::SyntaxError;
use streams::query::{KeyAttribute, Query};

use crate::commands::help::write_help;
use crate::session::HandlerContext;

static OBJECT_HELP: &[&str] = &[
    "ENCODING <key>",
    "    Return the encoding of a key.",
    "FREQ <key>",
    "    Returns an error: keys have no access counters.",
    "IDLETIME <key>",
    "    Return 0: keys have no access times.",
    "REFCOUNT <key>",
    "    Return 1.",
];

static MEMORY_HELP: &[&str] = &[
    "DOCTOR",
    "    Describe the use of memory.",
    "USAGE <key> [SAMPLES <count>]",
    "    Estimate the size of a stream in bytes, on disk and in memory.",
];

const DIAGNOSIS: &str = "Caches, buffers and queues share limits.memory; data that doesn't fit is read \
                         from disk. The metrics show how much memory each part uses.";

pub(crate) fn object_help(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    write_help(context, "OBJECT", OBJECT_HELP);
    Ok(())
}

pub(crate) fn memory_help(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    write_help(context, "MEMORY", MEMORY_HELP);
    Ok(())
}

pub(crate) fn doctor(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.verbatim(DIAGNOSIS);
    Ok(())
}

pub(crate) fn encoding(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(&args[2], KeyAttribute::Encoding))
}

pub(crate) fn frequency(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(&args[2], KeyAttribute::Frequency))
}

pub(crate) fn idle_time(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(&args[2], KeyAttribute::IdleTime))
}

pub(crate) fn references(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(&args[2], KeyAttribute::References))
}

pub(crate) fn usage(args: Args<'_>) -> Result<Query, SyntaxError> {
    match &args[3..] {
        [] => {}
        [option, samples] if is_word(option, "SAMPLES") => {
            let samples = integer(samples)?;
            if samples < 0 {
                return Err(SyntaxError::Syntax);
            }
        }
        _ => return Err(SyntaxError::Syntax),
    }
    Ok(query(&args[2], KeyAttribute::Bytes))
}

fn query(key: &Bytes, attribute: KeyAttribute) -> Query {
    Query::Object { key: key.clone(), attribute }
}

#[cfg(test)]
mod tests {
    use dialect::protocol::arguments::args;

    use super::*;

    #[test]
    fn each_subcommand_is_a_query_about_its_key() {
        let expected = |attribute| Ok(query(&Bytes::from_static(b"k"), attribute));
        assert_eq!(encoding(&args("OBJECT ENCODING k")), expected(KeyAttribute::Encoding));
        assert_eq!(frequency(&args("OBJECT FREQ k")), expected(KeyAttribute::Frequency));
        assert_eq!(idle_time(&args("OBJECT IDLETIME k")), expected(KeyAttribute::IdleTime));
        assert_eq!(references(&args("OBJECT REFCOUNT k")), expected(KeyAttribute::References));
        assert_eq!(usage(&args("MEMORY USAGE k")), expected(KeyAttribute::Bytes));
        assert_eq!(usage(&args("MEMORY USAGE k samples 0")), expected(KeyAttribute::Bytes));
        for (line, error) in [
            ("MEMORY USAGE k SAMPLES", SyntaxError::Syntax),
            ("MEMORY USAGE k SAMPLES -1", SyntaxError::Syntax),
            ("MEMORY USAGE k SAMPLES x", SyntaxError::NotInteger),
            ("MEMORY USAGE k FOO 1", SyntaxError::Syntax),
        ] {
            assert_eq!(usage(&args(line)), Err(error), "{line}");
        }
    }
}
