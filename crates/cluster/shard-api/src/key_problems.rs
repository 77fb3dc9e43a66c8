//! The problems that name keys, and what a user without rights to those keys sees of them.

use streams::controls::{Obstacle, ObstacleKind};
use streams::limits::ORDER_BLOCKED_MAX;

use crate::problem::{Problem, ProblemKind};

/// A problem's text shows at most this many bytes of the name of a stream or group.
const NAME_BYTES_SHOWN: usize = 100;

/// The kinds of problems whose `cause` text contains names of keys and groups, each between single quotes.
const NAMING_KEYS: [ProblemKind; 7] = [
    ProblemKind::MemoryFull,
    ProblemKind::MemoryLow,
    ProblemKind::RejectedEntry,
    ProblemKind::RetentionHeld,
    ProblemKind::BlockedLimit,
    ProblemKind::FieldMissing,
    ProblemKind::RequestIdsDropped,
];

/// The name of a stream or group, for the text of a problem.
pub fn name_shown(name: &[u8]) -> String {
    name[..name.len().min(NAME_BYTES_SHOWN)].escape_ascii().to_string()
}

/// The problem of entries of one kind that hold back others. Names the first of them.
pub fn of_obstacles(Obstacle { key, group, id, kind }: &Obstacle, groups_count: usize) -> Problem {
    let group = format!("the group '{}' of '{}'", name_shown(group), name_shown(key));
    let (kind, cause, next_step) = match kind {
        ObstacleKind::Rejected => (
            ProblemKind::RejectedEntry,
            format!(
                "the rejected entry {id} holds back others in {group}, which has no dead-letter stream"
            ),
            "acknowledge it, retry it with `weir group requeue`, or set a stream with `weir group policy \
             --dead-letter`",
        ),
        ObstacleKind::HoldsRetention => (
            ProblemKind::RetentionHeld,
            format!(
                "the entry {id} is still pending in {group}, and has held back retention for longer than \
                 its period: all entries behind it stay on disk"
            ),
            "`weir group pending` shows why. Acknowledge it, or set MAXDELIVER with `weir group policy \
             --max-deliver N --dead-letter KEY`, so that a job which always fails becomes a dead letter",
        ),
        ObstacleKind::FillsGroup => (
            ProblemKind::BlockedLimit,
            format!(
                "{group} has reached its limit of {ORDER_BLOCKED_MAX} blocked entries, so newer entries \
                 of other keys wait. The key of the entry {id} has the most"
            ),
            "`weir group holds` names the key. Add workers, settle its pending entries, or give that key a \
             stream of its own",
        ),
        ObstacleKind::LacksField => (
            ProblemKind::FieldMissing,
            format!(
                "no recent entry has the field of ORDERBY or FAIRBY in {group}, so jobs such as {id} are \
                 neither ordered by key nor take turns"
            ),
            "compare the field in `weir group policy` with the entries in `weir read`. It must be a field \
             of the entry itself, in the same case, and not a member of a JSON value",
        ),
    };
    let others = match groups_count {
        0 | 1 => String::new(),
        count => format!(". {count} groups have such an entry"),
    };
    kind.at(None, cause + &others, next_step)
}

/// The cause of a problem for a user who `sees` only some keys. If it names another key, all names are left
/// out. This goes by the text, because peers of every version send nothing else. If the text may
/// differ from the key, `sees` gets `None`, and must say whether the user sees every key.
pub fn cause_for(kind: &str, cause: &str, sees: impl Fn(Option<&[u8]>) -> bool) -> String {
    if !NAMING_KEYS.iter().any(|it| it.name() == kind) {
        return cause.to_owned();
    }
    let mut without_names = String::new();
    let mut sees_all = true;
    let mut rest = cause;
    while let Some((before, from_name)) = rest.split_once(" '") {
        let (name, after) = split_at_closing_quote(from_name);
        sees_all &= before.ends_with("group") || sees(whole_name(name));
        without_names += before;
        without_names += " (hidden)";
        rest = after;
    }
    if sees_all { cause.to_owned() } else { without_names + rest }
}

/// Recovers the original name from the output of [`name_shown`]. `None` if the name may have been truncated or
/// escaped.
fn whole_name(shown: &str) -> Option<&[u8]> {
    (shown.len() < NAME_BYTES_SHOWN && !shown.contains('\\')).then_some(shown.as_bytes())
}

/// Splits `text` at the first single quote that is not escaped. [`name_shown`] puts a backslash before each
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_a_name_reaches_a_user_who_may_not_see_its_key() {
        for name in [
            "secret",
            "a' secret 'b",
            "secret\\",
            "\\' secret",
            "secret\u{e9}",
            &"secret".repeat(20),
        ] {
            for kind in [
                ObstacleKind::Rejected,
                ObstacleKind::HoldsRetention,
                ObstacleKind::FillsGroup,
                ObstacleKind::LacksField,
            ] {
                let obstacle = Obstacle {
                    key: format!("app:{name}").into(),
                    group: name.to_owned().into(),
                    id: base::EntryId::MIN,
                    kind,
                };
                let Problem { kind, cause, .. } = of_obstacles(&obstacle, 1);
                assert_eq!(cause_for(kind.name(), &cause, |_| true), cause);
                let hidden =
                    cause_for(kind.name(), &cause, |key| key.is_some_and(|it| it != obstacle.key));
                assert!(
                    hidden.contains("the group (hidden) of (hidden)") && !hidden.contains("secret"),
                    "{hidden}"
                );
            }
        }
    }
}
