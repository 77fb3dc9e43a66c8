//! Checks the history of a queue: a group with a policy, whose entries are jobs.
//!
//! * Every job is acknowledged, or in the dead-letter stream exactly once.
//! * No job is delivered more often than the policy allows, or before it is due, on any path.
//! * A reply has a job once, and a job's last delivery is alone in its reply. Over gRPC, one that was
//!   only ever given back may share it, and then gets one more.
//! * A job that is given back after its last delivery becomes a dead letter at once.
//! * No token is used twice, and a former owner settles nothing.
//!
//! Deadlines go by the shard's clock, which may jump. The ids of added jobs are readings of it, and
//! bound the time of every other operation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::history::Outcome;

/// The group's policy.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    pub ack_wait_ms: u64,
    /// The shortest step of the backoff.
    pub backoff_ms: u64,
    pub deliveries_max: usize,
}

/// How a worker asked for jobs.
#[derive(Clone, Copy, Debug)]
pub enum Path {
    /// For new jobs and those that are due.
    Due,
    /// For jobs that have been idle for this long: XAUTOCLAIM, CLAIM, or with 0 its own history.
    Claim { idle_ms: u64 },
}

/// An entry of the dead-letter stream.
#[derive(Clone, Copy, Debug)]
pub struct DeadLetter {
    pub job: u64,
    /// The time in its id.
    pub clock_ms: u64,
}

/// One operation on one job.
#[derive(Clone, Debug)]
pub struct Op {
    pub job: u64,
    pub call: Duration,
    pub ret: Duration,
    pub what: OpKind,
}

#[derive(Clone, Debug)]
pub enum OpKind {
    /// The job was certainly added, with an id of this time.
    Added { clock_ms: u64 },
    /// A worker received the job, over gRPC with a token. `reply` has all jobs that came with it.
    Delivered { token: Option<String>, path: Path, reply: Vec<u64> },
    /// The outcome is [`Outcome::Fail`] also if the job wasn't pending or the token wasn't valid.
    Settled { token: Option<String>, action: Action, outcome: Outcome<()> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Ack,
    /// The job is due after this delay or later.
    Retry {
        delay_ms: u64,
    },
    Release,
    Extend,
    DeadLetter,
    Redrive,
}

/// Returns the violations in a history after which nothing is pending or undelivered. `dead_letters`
/// are in the dead-letter stream then.
pub fn check(policy: Policy, ops: &[Op], dead_letters: &[DeadLetter]) -> Vec<String> {
    let mut jobs = BTreeMap::new();
    let mut tokens = BTreeSet::new();
    let mut violations = Vec::new();
    for op in ops {
        jobs.entry(op.job)
            .or_insert_with(|| Job { policy, all: ops, ops: Vec::new() })
            .ops
            .push(op);
        if let OpKind::Delivered { token: Some(token), .. } = &op.what
            && !tokens.insert(token)
        {
            violations.push(format!("the token {token} is used twice"));
        }
    }
    for (number, job) in jobs {
        let dead: Vec<_> = dead_letters.iter().copied().filter(|dead| dead.job == number).collect();
        let broken = job.broken_rules(&dead);
        violations.extend(broken.map(|rule| format!("job {number} {rule}: {:?}", job.ops)));
    }
    violations
}

struct Job<'a> {
    policy: Policy,
    all: &'a [Op],
    ops: Vec<&'a Op>,
}

impl Job<'_> {
    fn broken_rules(&self, dead: &[DeadLetter]) -> impl Iterator<Item = &'static str> + use<> {
        let given_up = dead.len();
        let possible = |action| self.possible_actions().filter(|it| *it == action).count();
        let deliveries_max = (self.policy.deliveries_max + usize::from(self.may_share_last()))
            * (1 + possible(Action::Redrive))
            + possible(Action::Release);
        let acknowledged = self.ops.iter().filter(|op| op.is_done(Action::Ack)).count();
        let rules = [
            (given_up == 0 && possible(Action::Ack) == 0, "is forgotten"),
            (given_up + acknowledged > 1, "is acknowledged or given up more than once"),
            (self.deliveries().count() > deliveries_max, "is delivered too often"),
            (self.comes_early(), "is delivered before it is due"),
            (self.deliveries().any(Op::is_twice_in_reply), "is twice in one reply"),
            (self.shares_last_reply(), "is not alone in the reply with its last delivery"),
            (
                dead.iter().any(|dead| self.is_given_up_late(*dead)),
                "waits for a retry that never comes",
            ),
            (self.ops.iter().any(|op| self.is_by_former_owner(op)), "is settled by a former owner"),
        ];
        rules.into_iter().filter_map(|(is_broken, rule)| is_broken.then_some(rule))
    }

    fn deliveries(&self) -> impl Iterator<Item = &Op> {
        self.ops.iter().copied().filter(|op| matches!(op.what, OpKind::Delivered { .. }))
    }

    /// The settlements that may have happened.
    fn possible_actions(&self) -> impl Iterator<Item = Action> {
        self.ops.iter().filter_map(|op| match op.what {
            OpKind::Settled { action, outcome, .. } if outcome.is_possible() => Some(action),
            _ => None,
        })
    }

    /// Whether a delivery follows another one, or an extension, sooner than any settlement allows.
    fn comes_early(&self) -> bool {
        let delays = self.possible_actions().filter_map(|action| match action {
            Action::Retry { delay_ms } => Some(delay_ms),
            Action::Release | Action::Redrive => Some(0),
            Action::Ack | Action::Extend | Action::DeadLetter => None,
        });
        let delay_ms = delays.min().unwrap_or(u64::MAX);
        let extensions = self.ops.iter().copied().filter(|op| op.is_done(Action::Extend));
        self.deliveries().chain(extensions).any(|first| {
            let first_ms = self.readings(|op| op.ret < first.call).max().unwrap_or(0);
            let mut later = self.deliveries().filter(|later| later.call > first.ret);
            later.any(|later| {
                let due_ms = first_ms + self.wait_ms(later).min(delay_ms);
                self.readings(|op| op.call > later.ret).any(|now_ms| now_ms < due_ms)
            })
        })
    }

    /// The least time between a delivery and the one before, if the job was not given back.
    fn wait_ms(&self, delivery: &Op) -> u64 {
        match delivery.what {
            OpKind::Delivered { path: Path::Claim { idle_ms }, .. } => {
                idle_ms.max(self.policy.backoff_ms)
            }
            _ => self.policy.ack_wait_ms + self.policy.backoff_ms,
        }
    }

    /// Whether workers have seen all the deliveries that the policy allows, and nothing has lowered
    /// their count.
    fn is_exhausted(&self) -> bool {
        let lowers_count = |action| matches!(action, Action::Release | Action::Redrive);
        self.deliveries().count() == self.policy.deliveries_max
            && !self.possible_actions().any(lowers_count)
    }

    /// Whether a delivery with a token may have been the last, after all others were given back.
    fn may_share_last(&self) -> bool {
        let is_retry = |op: &Op| matches!(op.what, OpKind::Settled { action: Action::Retry { .. }, outcome, .. } if outcome.is_possible());
        self.deliveries().any(|last| {
            let retries = self.ops.iter().filter(|op| is_retry(op) && op.call < last.ret);
            matches!(last.what, OpKind::Delivered { token: Some(_), .. })
                && retries.count() + 1 >= self.policy.deliveries_max
        })
    }

    /// Whether every delivery that may be the last one came with other jobs.
    fn shares_last_reply(&self) -> bool {
        let may_be_last = |op: &&Op| self.deliveries().all(|other| other.call <= op.ret);
        let is_shared =
            |op: &Op| matches!(&op.what, OpKind::Delivered { reply, .. } if reply.len() > 1);
        self.is_exhausted()
            && !self.may_share_last()
            && self.deliveries().filter(may_be_last).all(is_shared)
    }

    /// Whether the job was given back after its last delivery, and its dead letter is younger than
    /// a later reading of the clock.
    fn is_given_up_late(&self, dead: DeadLetter) -> bool {
        let is_retry = |op: &Op| {
            matches!(
                op.what,
                OpKind::Settled { action: Action::Retry { .. }, outcome: Outcome::Ok(()), .. }
            )
        };
        let follows_all = |op: &Op| self.deliveries().all(|delivery| delivery.ret < op.call);
        let mut retries = self.ops.iter().filter(|op| is_retry(op) && follows_all(op));
        self.is_exhausted()
            && retries.any(|retry| {
                self.readings(|op| op.call > retry.ret).any(|now_ms| now_ms < dead.clock_ms)
            })
    }

    /// Readings of the shard's clock by the operations that `select` accepts.
    fn readings(&self, select: impl Fn(&Op) -> bool) -> impl Iterator<Item = u64> {
        self.all.iter().filter_map(move |op| match op.what {
            OpKind::Added { clock_ms } if select(op) => Some(clock_ms),
            _ => None,
        })
    }

    /// Whether a token has settled the job although another delivery came after its own.
    fn is_by_former_owner(&self, op: &Op) -> bool {
        let OpKind::Settled { token: used @ Some(_), outcome: Outcome::Ok(()), .. } = &op.what
        else {
            return false;
        };
        let own = self
            .deliveries()
            .find(|it| matches!(&it.what, OpKind::Delivered { token, .. } if token == used));
        own.is_none_or(|own| self.deliveries().any(|it| own.ret < it.call && it.ret < op.call))
    }
}

impl Op {
    fn is_twice_in_reply(&self) -> bool {
        let OpKind::Delivered { reply, .. } = &self.what else { return false };
        reply.iter().filter(|job| **job == self.job).count() > 1
    }

    fn is_done(&self, wanted: Action) -> bool {
        matches!(self.what, OpKind::Settled { action, outcome: Outcome::Ok(()), .. } if action == wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The violations of one job's operations. A number reads the clock, a letter delivers the job with
    /// this token, and `ack:a` settles it. `claim:a`, `shared:a` and `twice:a` are deliveries, too.
    /// `dead_ms` are the times of its dead letters.
    fn violations(history: &str, dead_ms: &[u64]) -> Vec<String> {
        let op = |(word, at): (&str, u64)| {
            let settled = |action, token: &str| OpKind::Settled {
                token: Some(token.to_owned()),
                action,
                outcome: Outcome::Ok(()),
            };
            let delivered = |token: &str, path, reply: &[u64]| OpKind::Delivered {
                token: Some(token.to_owned()),
                path,
                reply: reply.to_vec(),
            };
            let what = match (word.parse(), word.split_once(':')) {
                (Ok(clock_ms), _) => OpKind::Added { clock_ms },
                (_, None) => delivered(word, Path::Due, &[1]),
                (_, Some(("claim", token))) => delivered(token, Path::Claim { idle_ms: 5 }, &[1]),
                (_, Some(("shared", token))) => delivered(token, Path::Due, &[1, 2]),
                (_, Some(("twice", token))) => delivered(token, Path::Due, &[1, 1]),
                (_, Some(("retry", token))) => settled(Action::Retry { delay_ms: 10 }, token),
                (_, Some(("ack", token))) => settled(Action::Ack, token),
                (_, Some(("extend", token))) => settled(Action::Extend, token),
                (_, Some((_, token))) => settled(Action::Release, token),
            };
            Op { job: 1, call: Duration::from_secs(at), ret: Duration::from_secs(at), what }
        };
        let ops: Vec<Op> = history.split(' ').zip(0..).map(op).collect();
        let dead: Vec<_> = dead_ms.iter().map(|ms| DeadLetter { job: 1, clock_ms: *ms }).collect();
        check(Policy { ack_wait_ms: 90, backoff_ms: 10, deliveries_max: 2 }, &ops, &dead)
    }

    #[test]
    fn each_rule_finds_its_violation_and_no_other() {
        assert_eq!(violations("0 a release:a b 1 c 100 ack:c", &[]), [""; 0]);
        assert_eq!(violations("0 shared:a claim:b retry:b 10", &[10]), [""; 0]);
        assert_eq!(violations("0 a retry:a shared:b c", &[1]), [""; 0]);
        for (history, dead_letters, rule) in [
            ("0 a", &[][..], "forgotten"),
            ("0 a", &[1, 1], "more than once"),
            ("0 a ack:a", &[1], "more than once"),
            ("0 a b c", &[1], "too often"),
            ("0 a b 99", &[1], "before it is due"),
            ("0 a 50 extend:a b 149", &[1], "before it is due"),
            ("0 a claim:b 9", &[1], "before it is due"),
            ("0 a claim:b claim:c", &[1], "too often"),
            ("0 twice:a", &[1], "twice in one reply"),
            ("0 a shared:b", &[1], "not alone"),
            ("0 a b retry:b 200", &[201], "retry that never comes"),
            ("0 a b ack:a", &[], "former owner"),
            ("0 a a", &[1], "used twice"),
        ] {
            let found = violations(history, dead_letters);
            assert!(found.len() == 1 && found[0].contains(rule), "{history}: {found:?}");
        }
    }
}
