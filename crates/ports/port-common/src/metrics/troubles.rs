//! Turns recent losses and refusals into the problems of `weir status` and the console. No I/O: times are those of the
//! monotonic clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::NodeId;
use shard_api::problem::{Cause, Problem, ProblemKind};

use super::refusals::FULL_GROUPS_MAX;
use super::subjects::Name;

/// For how long a loss is reported. It is as long as its alert fires.
const LOSS_TIME: Duration = Duration::from_mins(10);

/// For how long a refused connection, or an append that a full backlog has refused, is reported.
const REFUSAL_TIME: Duration = Duration::from_mins(1);

/// Other refusals are reported once they have gone on for this long, with no pause as long. Clients retry through a short
/// overload.
const LASTING: Duration = Duration::from_secs(30);

/// The most groups with a loss that a node remembers.
const LOSING_GROUPS_MAX: usize = 100;

/// The most groups that get a problem of one kind each. The last problem counts the others.
const NAMED_GROUPS_MAX: usize = 5;

#[derive(Debug, Default)]
pub(super) struct Troubles {
    /// For each group, the number of lost entries, and the time of the last loss.
    losses: BTreeMap<Name, (u64, Duration)>,
    /// When each group has last refused an append.
    refusing: BTreeMap<Name, Duration>,
    connections: Refusals,
    /// The events that Debezium has dropped.
    events: Refusals,
    by_reason: BTreeMap<String, Refusals>,
}

/// The course of one counter of refusals.
#[derive(Debug, Default)]
struct Refusals {
    total: u64,
    run: Option<Run>,
}

/// Refusals without a long pause between them.
#[derive(Clone, Copy, Debug)]
struct Run {
    count: u64,
    first_at: Duration,
    last_at: Duration,
}

/// What a node has refused.
#[derive(Debug, Default)]
pub(super) struct Refused {
    /// The groups that have refused an append since the last time.
    pub(super) groups: BTreeSet<Name>,
    /// The totals since the node's start.
    pub(super) connections: u64,
    pub(super) events: u64,
    pub(super) by_reason: BTreeMap<String, u64>,
}

impl Refusals {
    fn note(&mut self, total: u64, pause_max: Duration, now: Duration) {
        self.run.take_if(|it| now - it.last_at >= pause_max);
        if total > self.total {
            let run = self.run.get_or_insert(Run { count: 0, first_at: now, last_at: now });
            run.count += total - self.total;
            run.last_at = now;
            self.total = total;
        }
    }
}

impl Troubles {
    pub(super) fn note_loss(&mut self, name: &Name, count: u64, now: Duration) {
        if self.losses.len() < LOSING_GROUPS_MAX || self.losses.contains_key(name) {
            let loss = self.losses.entry(name.clone()).or_default();
            *loss = (loss.0 + count, now);
        }
    }

    pub(super) fn has_lost(&self, name: &Name) -> bool {
        self.losses.contains_key(name)
    }

    /// Also forgets what is over.
    pub(super) fn note_refused(&mut self, refused: Refused, now: Duration) {
        self.losses.retain(|_, (_, at)| now - *at < LOSS_TIME);
        self.refusing.retain(|_, at| now - *at < REFUSAL_TIME);
        for name in refused.groups {
            if self.refusing.len() < FULL_GROUPS_MAX || self.refusing.contains_key(&name) {
                self.refusing.insert(name, now);
            }
        }
        self.connections.note(refused.connections, REFUSAL_TIME, now);
        self.events.note(refused.events, LOSS_TIME, now);
        for (reason, total) in refused.by_reason {
            self.by_reason.entry(reason).or_default().note(total, LASTING, now);
        }
    }

    /// The groups whose full backlog has lately refused an append through this node.
    pub(super) fn refusing(&self) -> impl Iterator<Item = &Name> {
        self.refusing.keys()
    }

    /// `full` are the groups whose backlog is full at the moment.
    pub(super) fn problems<'a>(
        &'a self,
        node: NodeId,
        full: impl Iterator<Item = &'a Name>,
    ) -> Vec<Problem> {
        let lost = |(name, (count, _)): (&Name, &(u64, Duration))| {
            group(name)
                + format!(
                    " has lost entries: a trim or a deletion has removed {count} that it had not handled"
                )
        };
        let next_step = "trim with ACKED, or use a retention instead, and keep the group protected. Only a backup has those entries";
        let mut all = of_groups(ProblemKind::EntriesLost, self.losses.iter().map(lost), next_step);

        let full = BTreeSet::from_iter(full.chain(self.refusing())).into_iter();
        let refuses = |name| group(name) + " has reached its MAXBACKLOG, so appends are refused";
        let next_step = "add workers, or raise the limit with `weir group policy --max-backlog`";
        all.extend(of_groups(ProblemKind::BacklogFull, full.map(refuses), next_step));

        all.extend(self.connections.run.map(|Run { count, .. }| {
            let cause = format!("it has too many connections, and has lately refused {count} more");
            let next_step = "raise limits.connections_max and the limit of open files, or look for a \
                             client that leaks connections";
            ProblemKind::ConnectionsRefused.at(node, cause, next_step)
        }));
        all.extend(self.events.run.map(|Run { count, .. }| {
            let cause = format!("Debezium has lately dropped {count} events, which this node had refused");
            let next_step = "remove the cause, which the node's log names, and have Debezium take a new snapshot";
            ProblemKind::EventsDropped.at(node, cause, next_step)
        }));
        for (reason, refusals) in &self.by_reason {
            let Some(Run { count, first_at, last_at }) = refusals.run else { continue };
            if last_at - first_at >= LASTING {
                let seconds = (last_at - first_at).as_secs();
                let cause = format!("it has refused {count} requests with {reason} in {seconds} s");
                let next_step = "see \"Writes are slow or refused\" in docs/operations/recovery.md";
                all.push(ProblemKind::RequestsRefused.at(node, cause, next_step));
            }
        }
        all
    }
}

fn group((key, group): &Name) -> Cause {
    Cause::from("the group ") + Cause::name_in(key, group) + " of " + Cause::key(key)
}

fn of_groups(
    kind: ProblemKind,
    causes: impl ExactSizeIterator<Item = Cause>,
    next_step: &str,
) -> Vec<Problem> {
    let others_count = causes.len().saturating_sub(NAMED_GROUPS_MAX);
    let mut causes = Vec::from_iter(causes.take(NAMED_GROUPS_MAX));
    if let Some(last) = causes.pop_if(|_| others_count > 0) {
        causes.push(last + format!(". The same holds for at least {others_count} more groups"));
    }
    causes.into_iter().map(|cause| kind.clone().at(None, cause, next_step)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(number: usize) -> Name {
        (format!("s{number:04}").into(), "g".into())
    }

    fn causes(troubles: &Troubles) -> Vec<String> {
        troubles.problems(NodeId(1), [].iter()).iter().map(|it| it.cause.to_string()).collect()
    }

    #[test]
    fn losses_and_full_backlogs_name_their_groups_and_are_bounded_in_number_and_time() {
        let mut troubles = Troubles::default();
        (0..1000).for_each(|number| troubles.note_loss(&name(number), 3, Duration::ZERO));
        let groups = BTreeSet::from([name(7)]);
        troubles.note_refused(Refused { groups, ..Refused::default() }, Duration::ZERO);
        let causes_now = causes(&troubles);
        assert_eq!(
            causes_now[NAMED_GROUPS_MAX - 1..],
            [
                "the group 'g' of 's0004' has lost entries: a trim or a deletion has removed 3 that it had not handled. \
                 The same holds for at least 95 more groups",
                "the group 'g' of 's0007' has reached its MAXBACKLOG, so appends are refused",
            ]
        );
        troubles.note_refused(Refused::default(), LOSS_TIME);
        assert_eq!(causes(&troubles), [""; 0]);
    }

    #[test]
    fn an_overload_is_a_problem_only_while_it_lasts_and_a_refused_connection_at_once() {
        let mut troubles = Troubles::default();
        let mut at = |seconds, connections, overloaded| {
            let by_reason = BTreeMap::from([("OVERLOADED".to_owned(), overloaded)]);
            let refused = Refused { connections, by_reason, ..Refused::default() };
            troubles.note_refused(refused, Duration::from_secs(seconds));
            causes(&troubles)
        };
        assert_eq!(at(0, 341, 9), ["it has too many connections, and has lately refused 341 more"]);
        assert_eq!([at(60, 341, 10), at(80, 341, 11)].concat(), [""; 0]);
        assert_eq!(at(100, 341, 12), ["it has refused 3 requests with OVERLOADED in 40 s"]);
        assert_eq!(at(130, 341, 12), [""; 0]);
    }
}
