//! Finds the keys in a cause that has arrived as mere text, as it does from peers before format 16.

use super::cause::{Cause, NAME_BYTES_SHOWN};
use super::kind::ProblemKind;

/// The kinds of problems whose `cause` text contains names of keys and groups, each between single quotes.
const NAMING_KEYS: [ProblemKind; 9] = [
    ProblemKind::MemoryFull,
    ProblemKind::MemoryLow,
    ProblemKind::RejectedEntry,
    ProblemKind::RetentionHeld,
    ProblemKind::BlockedLimit,
    ProblemKind::FieldMissing,
    ProblemKind::InvalidPriority,
    ProblemKind::OutcomesDropped,
    ProblemKind::RequestIdsDropped,
];

pub(super) fn cause_of(kind: &ProblemKind, text: &str) -> Cause {
    if *kind == ProblemKind::ArchiveDamage
        && let Some((damage, entries)) = text.split_once(". They have ")
    {
        return Cause::from(damage) + ". They have " + Cause::subject(None, entries.to_owned());
    }
    let mut cause = Cause::default();
    let mut rest = text;
    while NAMING_KEYS.contains(kind)
        && let Some((before, from_name)) = rest.split_once(" '")
    {
        let (name, after) = split_at_closing_quote(from_name);
        // The name of a group is followed by that of its key.
        let key = after.strip_prefix(" of '").map_or(name, |it| split_at_closing_quote(it).0);
        cause = cause + before + " " + Cause::subject(whole_name(key), format!("'{name}'"));
        rest = after;
    }
    cause + rest
}

/// Recovers the original name from the output of `name_shown`. `None` if the name may have been truncated or
/// escaped.
fn whole_name(shown: &str) -> Option<&[u8]> {
    (shown.len() < NAME_BYTES_SHOWN && !shown.contains('\\')).then_some(shown.as_bytes())
}

/// Splits `text` at the first single quote that is not escaped. `name_shown` puts a backslash before each
/// quote and each backslash in a name.
fn split_at_closing_quote(text: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let is_closing = |it: char| {
        let closes = it == '\'' && !is_escaped;
        is_escaped = it == '\\' && !is_escaped;
        closes
    };
    text.split_once(is_closing).unwrap_or((text, ""))
}
