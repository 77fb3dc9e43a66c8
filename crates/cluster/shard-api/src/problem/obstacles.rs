//! The problems that a group has with one of its entries, such as that it holds back others.

use streams::controls::{Obstacle, ObstacleKind};
use streams::limits::{ORDER_BLOCKED_MAX, OUTCOMES_MAX};

use crate::problem::{Cause, Problem, ProblemKind};

/// The problem of all obstacles of one kind. Names the first of them.
pub fn of_obstacles(Obstacle { key, group, id, kind }: &Obstacle, groups_count: usize) -> Problem {
    let group = Cause::from("the group ") + Cause::name_in(key, group) + " of " + Cause::key(key);
    let (kind, cause, next_step) = match kind {
        ObstacleKind::Rejected => (
            ProblemKind::RejectedEntry,
            Cause::from(format!("the rejected entry {id} holds back others in "))
                + group
                + ", which has no dead-letter stream",
            "acknowledge it, retry it with `weir group requeue`, or set a stream with `weir group policy \
             --dead-letter`",
        ),
        ObstacleKind::HoldsRetention => (
            ProblemKind::RetentionHeld,
            Cause::from(format!("the entry {id} is still pending in "))
                + group
                + ", and has held back retention for longer than \
                 its period: all entries behind it stay on disk",
            "`weir group pending` shows why. Acknowledge it, or set MAXDELIVER with `weir group policy \
             --max-deliver N --dead-letter KEY`, so that a job which always fails becomes a dead letter",
        ),
        ObstacleKind::FillsGroup => (
            ProblemKind::BlockedLimit,
            group
                + format!(
                    " has reached its limit of {ORDER_BLOCKED_MAX} blocked entries, so newer entries \
                 of other keys wait. The key of the entry {id} has the most"
                ),
            "`weir group holds` names the key. Add workers, settle its pending entries, or give that key a \
             stream of its own",
        ),
        ObstacleKind::LacksField => (
            ProblemKind::FieldMissing,
            Cause::from("no recent entry has the field of ORDERBY or FAIRBY in ")
                + group
                + format!(
                    ", so jobs such as {id} are \
                 neither ordered by key nor take turns"
                ),
            "compare the field in `weir group policy` with the entries in `weir read`. It must be a field \
             of the entry itself, in the same case, and not a member of a JSON value",
        ),
        ObstacleKind::InvalidLevel => (
            ProblemKind::InvalidPriority,
            Cause::from(format!("the entry {id} has an invalid priority, which counts as 3 in "))
                + group,
            "let the producers write a single digit from 1 to 5 into the field of PRIORITYBY; 5 goes first",
        ),
        ObstacleKind::OutcomesDropped => (
            ProblemKind::OutcomesDropped,
            group
                + format!(
                    " had no room for the outcome of the job {id}, so it removed an older one early or \
                 dropped a result. It has {OUTCOMES_MAX} outcomes, or a node is short of memory or disk space"
                ),
            "shorten the time with `weir group policy --keep-outcomes`, or free memory or disk space",
        ),
    };
    let others = match groups_count {
        0 | 1 => String::new(),
        count => format!(". {count} groups have such an entry"),
    };
    kind.at(None, cause + others, next_step)
}

#[cfg(test)]
mod tests {
    use base::Format;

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
                ObstacleKind::InvalidLevel,
                ObstacleKind::OutcomesDropped,
            ] {
                let obstacle = Obstacle {
                    key: format!("app:{name}").into(),
                    group: name.to_owned().into(),
                    id: base::EntryId::MIN,
                    kind,
                };
                let problem = of_obstacles(&obstacle, 1);
                for format in [Format::FIRST, Format::NEWEST] {
                    let cause = Problem::from(problem.for_peer(format)).cause;
                    assert_eq!(cause.to_string(), problem.cause.to_string());
                    let hidden = cause.text_for(|key| key.is_some_and(|it| it != obstacle.key));
                    assert!(
                        hidden.contains("the group (hidden) of (hidden)")
                            && !hidden.contains("secret"),
                        "{hidden}"
                    );
                }
            }
        }
    }
}
