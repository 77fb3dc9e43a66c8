//! The problems that a group has with one of its entries, such as that it holds back others.

use streams::controls::{Obstacle, ObstacleKind};
use streams::limits::{ORDER_BLOCKED_MAX, OUTCOMES_MAX};

use crate::problem::{Cause, Problem, ProblemKind};

/// The most groups that a problem names beside the first. The metrics have more.
const NAMED_GROUPS_MAX: usize = 20;

fn group_of(Obstacle { key, group, .. }: &Obstacle) -> Cause {
    Cause::name_in(key, group) + " of " + Cause::key(key)
}

/// The problem of all obstacles of one kind. Describes the first of them, and names the groups of the others.
pub fn of_obstacles(first: &Obstacle, others: &[Obstacle]) -> Problem {
    let (kind, next_step) = remedy_for(first.kind);
    let named = Cause::joined(others.iter().take(NAMED_GROUPS_MAX).map(group_of), ", ");
    let named = named.map(|it| {
        Cause::from(format!(
            ". {} groups have such an entry; among them are also ",
            others.len() + 1
        )) + it
    });
    kind.at(None, cause_of(first) + named.unwrap_or_default(), next_step)
}

fn cause_of(obstacle: &Obstacle) -> Cause {
    let Obstacle { key, id, kind, tenant, .. } = obstacle;
    let group = Cause::from("the group ") + group_of(obstacle);
    match kind {
        ObstacleKind::Rejected => {
            Cause::from(format!("the rejected entry {id} holds back others in "))
                + group
                + ", which has no dead-letter stream"
        }
        ObstacleKind::HoldsRetention => {
            group
                + format!(
                    " has not finished the entry {id}, and holds back retention: all later entries stay on disk"
                )
        }
        ObstacleKind::CancelledKeepsKey => {
            Cause::from(format!(
                "the cancelled job {id} keeps its key until its worker reports, because "
            )) + group
                + " has no ACKWAIT"
        }
        ObstacleKind::SnoozesFillKey => {
            Cause::from("snoozed jobs take all places of ")
                + tenant.as_ref().map_or("a tenant".into(), |it| {
                    Cause::from("the tenant ") + Cause::name_in(key, it)
                })
                + " in "
                + group
                + format!(", so its other jobs wait, such as {id}")
        }
        ObstacleKind::FillsGroup => {
            group
                + format!(
                    " has reached its limit of {ORDER_BLOCKED_MAX} blocked entries, so newer entries \
                     of other keys wait. The key of the entry {id} has the most"
                )
        }
        ObstacleKind::LacksField => {
            Cause::from("no recent entry has the field of ORDERBY or FAIRBY in ")
                + group
                + format!(", so jobs such as {id} are neither ordered by key nor take turns")
        }
        ObstacleKind::InvalidLevel => {
            Cause::from(format!("the entry {id} has an invalid priority, which counts as 3 in "))
                + group
        }
        ObstacleKind::LookAheadStopped => {
            group
                + format!(
                    " has stopped looking ahead at the entry {id}, because a node is short of memory. It still \
                     delivers, but later jobs wait whatever their keys and priorities"
                )
        }
        ObstacleKind::ValueNotSaved => {
            group
                + format!(
                    " could not save a value for the job {id}, since a node is short of memory or disk space. If the job comes again, it has an older value or none"
                )
        }
        ObstacleKind::OutcomesDropped => {
            group
                + format!(
                    " had no room for the outcome of the job {id}, so it removed an older one early or \
                     dropped a result. It has {OUTCOMES_MAX} outcomes, or a node is short of memory or disk space"
                )
        }
    }
}

/// The kind of an obstacle's problem, and the next step.
fn remedy_for(kind: ObstacleKind) -> (ProblemKind, &'static str) {
    match kind {
        ObstacleKind::Rejected => (
            ProblemKind::RejectedEntry,
            "acknowledge it, retry it with `weir group requeue`, or set a stream with `weir group policy \
             --dead-letter`",
        ),
        ObstacleKind::HoldsRetention => (
            ProblemKind::RetentionHeld,
            "start its workers, or delete an unused group with `weir group rm`. If the job keeps failing, as `weir group \
             pending` shows, set `weir group policy --max-deliver N`. With `--protect false`, retention removes unfinished jobs",
        ),
        ObstacleKind::CancelledKeepsKey => (
            ProblemKind::CancelledKeepsKey,
            "if that worker is gone, free the key with `weir group requeue --all`. With `weir group policy --ack-wait`, such \
             keys are freed by themselves",
        ),
        ObstacleKind::SnoozesFillKey => (
            ProblemKind::TenantSnoozed,
            "if the snoozed jobs wait for those jobs, they wait for ever: raise `weir group policy --per-key`, or give the \
             two kinds of job separate streams",
        ),
        ObstacleKind::FillsGroup => (
            ProblemKind::BlockedLimit,
            "`weir group holds` names the key. Add workers, settle its pending entries, or give that key a \
             stream of its own",
        ),
        ObstacleKind::LacksField => (
            ProblemKind::FieldMissing,
            "compare the field in `weir group policy` with the entries in `weir read`. It must be a field \
             of the entry itself, in the same case, and not a member of a JSON value",
        ),
        ObstacleKind::InvalidLevel => (
            ProblemKind::InvalidPriority,
            "let the producers write a single digit from 1 to 5 into the field of PRIORITYBY; 5 goes first",
        ),
        ObstacleKind::LookAheadStopped => (
            ProblemKind::LookAheadStopped,
            "let its workers drain it, or free memory; the group then goes on by itself",
        ),
        ObstacleKind::ValueNotSaved => (ProblemKind::ValueNotSaved, "free memory or disk space"),
        ObstacleKind::OutcomesDropped => (
            ProblemKind::OutcomesDropped,
            "shorten the time with `weir group policy --keep-outcomes`, or free memory or disk space",
        ),
    }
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
                ObstacleKind::InvalidLevel,
                ObstacleKind::OutcomesDropped,
                ObstacleKind::ValueNotSaved,
                ObstacleKind::CancelledKeepsKey,
                ObstacleKind::LookAheadStopped,
                ObstacleKind::SnoozesFillKey,
            ] {
                let obstacle = Obstacle {
                    key: format!("app:{name}").into(),
                    group: name.to_owned().into(),
                    id: base::EntryId::MIN,
                    tenant: (kind == ObstacleKind::SnoozesFillKey).then(|| name.to_owned().into()),
                    kind,
                };
                let problem = of_obstacles(&obstacle, std::slice::from_ref(&obstacle));
                let cause = Problem::from(problem.for_peer()).cause;
                assert_eq!(cause.to_string(), problem.cause.to_string());
                let hidden = cause.text_for(|key| key.is_some_and(|it| it != obstacle.key));
                assert!(
                    hidden.contains("the group (hidden) of (hidden)") && !hidden.contains("secret"),
                    "{hidden}"
                );
            }
        }
    }
}
