//! The options that SET, MSETEX, GETEX and DELEX share: conditions and expiry times.

use bytes::Bytes;
use streams::command::ExpireTime;
use streams::string::{Condition, Expiry};

use super::expire::from_now;
use crate::protocol::arguments::{Args, integer, is_word};
use crate::protocol::error::SyntaxError;

pub(super) const TIMES: &[&str] = &["EX", "PX", "EXAT", "PXAT"];
pub(super) const COMPARISONS: &[&str] = &["IFEQ", "IFNE", "IFDEQ", "IFDNE"];

const DIGEST_DIGITS: usize = 16;

/// The parsed options of a SET, MSETEX, GETEX or DELEX request.
pub struct Options {
    pub condition: Condition,
    pub expiry: Option<Expiry>,
    /// Whether the option GET was given, which asks for the key's previous value.
    pub(super) returns_previous: bool,
}

/// Parses the options of `command`, accepting only those named in the lists `allowed`. As in Redis, an
/// option may be repeated, and its last value counts.
pub fn parse(
    command: &'static str,
    allowed: &[&[&str]],
    args: Args<'_>,
) -> Result<Options, SyntaxError> {
    let mut condition = None;
    let mut expiry = None;
    let mut get = None;
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let name = allowed.iter().copied().flatten().find(|name| is_word(arg, name));
        let name = *name.ok_or(SyntaxError::Syntax)?;
        let mut value = || args.next().cloned().ok_or(SyntaxError::Syntax);
        let (option, value) = match name {
            "GET" => (&mut get, Bytes::new()),
            "NX" | "XX" => (&mut condition, Bytes::new()),
            "KEEPTTL" | "PERSIST" => (&mut expiry, Bytes::new()),
            _ if TIMES.contains(&name) => (&mut expiry, value()?),
            _ => (&mut condition, value()?),
        };
        if option.replace((name, value)).is_some_and(|(before, _)| before != name) {
            return Err(SyntaxError::Syntax);
        }
    }
    Ok(Options {
        expiry: expiry.map(|(name, value)| expiry_of(command, name, &value)).transpose()?,
        condition: condition
            .map_or(Ok(Condition::Always), |(name, value)| condition_of(name, value))?,
        returns_previous: get.is_some(),
    })
}

/// Converts an expiry option, such as EX or KEEPTTL, and its value. `command` is named in the error.
pub fn expiry_of(command: &'static str, option: &str, value: &[u8]) -> Result<Expiry, SyntaxError> {
    let unit_ms = match option {
        "KEEPTTL" => return Ok(Expiry::Keep),
        "PERSIST" => return Ok(Expiry::Remove),
        "EX" | "EXAT" => 1000,
        _ => 1,
    };
    let ms = integer(value)?.checked_mul(unit_ms).filter(|ms| *ms > 0);
    let time =
        if option.ends_with("AT") { ms.map(ExpireTime::AtMs) } else { ms.and_then(from_now) };
    time.map(Expiry::Set).ok_or(SyntaxError::ExpireTime(command))
}

/// Converts a conditional option, such as NX or IFEQ, and its value into the condition to check.
pub(super) fn condition_of(option: &str, value: Bytes) -> Result<Condition, SyntaxError> {
    Ok(match option {
        "NX" => Condition::Missing,
        "XX" => Condition::Exists,
        "IFEQ" => Condition::Equal(value),
        "IFNE" => Condition::NotEqual(value),
        _ if value.len() != DIGEST_DIGITS => return Err(SyntaxError::DigestLength),
        "IFDEQ" => Condition::DigestEqual(value),
        _ => Condition::DigestNotEqual(value),
    })
}
