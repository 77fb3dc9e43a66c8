//! RENAME, RENAMENX, COPY, FLUSHALL, FLUSHDB. `connection/route.rs` checks that both names of a
//! request are in one shard.

use streams::command::{Command, KeyCommand, ShardCommand};

use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::SyntaxError;

pub(crate) fn rename(args: Args<'_>) -> Result<Command, SyntaxError> {
    parse_rename(args, false)
}

pub(crate) fn rename_nx(args: Args<'_>) -> Result<Command, SyntaxError> {
    parse_rename(args, true)
}

fn parse_rename(args: Args<'_>, only_new: bool) -> Result<Command, SyntaxError> {
    Ok(Command::Key(KeyCommand::Rename { key: args[1].clone(), to: args[2].clone(), only_new }))
}

pub(crate) fn copy(args: Args<'_>) -> Result<Command, SyntaxError> {
    let key = args[1].clone();
    let to = args[2].clone();
    let mut replace = false;
    let mut options = &args[3..];
    loop {
        options = match options {
            [] => break,
            [option, rest @ ..] if is_word(option, "REPLACE") => {
                replace = true;
                rest
            }
            [option, number, rest @ ..] if is_word(option, "DB") => {
                if integer(number)? != 0 {
                    return Err(SyntaxError::DbIndex);
                }
                rest
            }
            _ => return Err(SyntaxError::Syntax),
        };
    }
    if key == to {
        return Err(SyntaxError::SameKey);
    }
    Ok(Command::Key(KeyCommand::Copy { key, to, replace }))
}

pub(crate) fn flush(args: Args<'_>) -> Result<Command, SyntaxError> {
    match &args[1..] {
        [] => Ok(Command::Shard(ShardCommand::Flush)),
        [option] if is_word(option, "ASYNC") || is_word(option, "SYNC") => {
            Ok(Command::Shard(ShardCommand::Flush))
        }
        _ => Err(SyntaxError::Syntax),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn rename_may_require_a_free_name() {
        let key = || "{a}1".into();
        let to = || "{a}2".into();
        let expected = Command::Key(KeyCommand::Rename { key: key(), to: to(), only_new: false });
        assert_eq!(rename(&args("RENAME {a}1 {a}2")), Ok(expected));
        let expected = Command::Key(KeyCommand::Rename { key: key(), to: to(), only_new: true });
        assert_eq!(rename_nx(&args("RENAMENX {a}1 {a}2")), Ok(expected));
    }

    #[test]
    fn copy_accepts_only_database_0() {
        let copied = |replace| {
            Ok(Command::Key(KeyCommand::Copy { key: "{a}1".into(), to: "a".into(), replace }))
        };
        for (line, expected) in [
            ("COPY {a}1 a", copied(false)),
            ("COPY {a}1 a replace DB 0", copied(true)),
            ("COPY {a}1 a DB 1", Err(SyntaxError::DbIndex)),
            ("COPY {a}1 a DB x", Err(SyntaxError::NotInteger)),
            ("COPY {a}1 a DB", Err(SyntaxError::Syntax)),
            ("COPY a a", Err(SyntaxError::SameKey)),
        ] {
            assert_eq!(copy(&args(line)), expected, "{line}");
        }
    }

    #[test]
    fn flush_accepts_async_and_sync() {
        for line in ["FLUSHALL", "FLUSHDB async", "FLUSHALL SYNC"] {
            assert_eq!(flush(&args(line)), Ok(Command::Shard(ShardCommand::Flush)), "{line}");
        }
        assert_eq!(flush(&args("FLUSHALL NOW")), Err(SyntaxError::Syntax));
        assert_eq!(flush(&args("FLUSHALL SYNC ASYNC")), Err(SyntaxError::Syntax));
    }
}
