//! Redis's optional first line, such as `#!lua flags=no-writes`. It is no part of Lua.

use super::error::{Cause, CompileError, quoted};
use crate::program::Access;

/// Splits off a script's optional `#!lua` line. Returns whether that line allows writes, and the rest of
/// the source. The rest keeps the line end, so that its lines keep their numbers.
pub(super) fn split(source: &[u8]) -> Result<(Access, &[u8]), CompileError> {
    if !source.starts_with(b"#!") {
        return Ok((Access::ReadWrite, source));
    }
    let length = source.iter().take_while(|byte| **byte != b'\n').count();
    let (line, body) = source.split_at(length);
    let refuse = |word: &[u8]| Cause::FirstLine(quoted(word)).at(1);
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let engine = words.next().unwrap_or_default();
    if engine != b"#!lua" {
        return Err(refuse(engine));
    }
    let mut access = Access::ReadWrite;
    for word in words {
        let flags = word.strip_prefix(b"flags=").ok_or_else(|| refuse(word))?;
        for flag in flags.split(|byte| *byte == b',') {
            match flag {
                b"no-writes" => access = Access::ReadOnly,
                // These choose the states of a Redis server in which the script may run.
                b"" | b"allow-oom" | b"allow-stale" | b"no-cluster" | b"allow-cross-slot-keys" => {}
                _ => return Err(refuse(flag)),
            }
        }
    }
    Ok((access, body))
}
