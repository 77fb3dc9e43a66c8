//! Handles the form for a group's policy. Its command names only the options that the user has edited.

use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::group::declare::usual_dead_letter_stream;
use port_common::policy;
use port_common::rights::Operation;
use streams::command::{Command, GroupCommand};
use streams::forecast::Assumption;
use streams::policy::{Policy, PolicyOption, PolicyPatch, Value};

use super::change::{Change, Write, backend_for};
use super::question::{Count, ENTRIES, JOBS, OUTCOMES, Question};
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, policy_form};
use crate::console::visit::Visit;

/// A change of a group's policy.
struct Edit {
    key: Bytes,
    group: Bytes,
    old: Policy,
    new: Policy,
}

pub(super) async fn set<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let back = Link::group(&key, &group);
    let mut edits = policy_form::submitted(&visit.params)?;
    if edits.is_empty() {
        return Ok(Change::none(back));
    }
    let update = |patch: PolicyPatch| {
        Command::Group(GroupCommand::UpdatePolicy {
            key: key.clone(),
            group: group.clone(),
            patch: patch.into(),
        })
    };
    let typed = PolicyPatch::from_iter(edits.clone());
    let backend = backend_for(visit, Operation::SetPolicy, &update(typed.clone()))?;
    let old = *backend.policy(&key, &group).await?.unwrap_or_default();
    if let Policy { deliveries_max: Some(_), dead_letter_stream: None, .. } = typed.applied_to(&old)
    {
        edits.push((PolicyOption::DeadLetter, Some(Value::Name(usual_dead_letter_stream(&key)))));
    }
    let patch = policy::patch(edits)?;
    let new = policy::complete(patch.applied_to(&old))?;
    let command = if new == Policy::default() {
        Command::Group(GroupCommand::SetPolicy {
            key: key.clone(),
            group: group.clone(),
            policy: None,
        })
    } else {
        update(patch)
    };
    let edit = Edit { key, group, old, new };
    Write { operation: Operation::SetPolicy, command, back, done: Done::Saved }
        .asking(visit, |backend| edit.question(backend))
}

impl Edit {
    async fn question(self, backend: Backend) -> Result<Question, CallFailure> {
        let Self { key, group, old, new } = &self;
        let verb = if *new == Policy::default() { "Remove" } else { "Change" };
        let mut question = Question::new(format!(
            "{verb} the policy of {} of {}?",
            names::short(group),
            names::short(key)
        ));
        for option in PolicyOption::ALL.iter().copied().filter(|it| old.get(*it) != new.get(*it)) {
            let text =
                |policy| policy_form::text(option, policy).unwrap_or_else(|| "not set".to_owned());
            question = question.setting(policy_form::wording(option, key).0, text(old), text(new));
        }
        let assumption = Assumption::Policy {
            group: group.clone(),
            keep_outcomes_ms: new.keep_outcomes_ms,
            start_within_ms: new.start_within_ms,
            protects: !new.no_protect,
        };
        let question = question.noting(self.consequences());
        let forecast = backend.forecast(key, assumption).await?;
        let question = match new.start_within_ms {
            Some(_) => question.counting(
                "Cancelled now as late",
                Count::Exactly(forecast.late_count),
                JOBS,
            ),
            None => question,
        };
        Ok(question
            .counting(
                "Removed now from the stream",
                Count::of(forecast.entries_count, forecast.has_more_entries),
                ENTRIES,
            )
            .counting(
                "Removed now with their results",
                Count::Exactly(forecast.outcomes_count),
                OUTCOMES,
            ))
    }

    /// The guarantees that the group loses.
    fn consequences(&self) -> impl Iterator<Item = &'static str> {
        let Self { old, new, .. } = self;
        let loses = |has: &dyn Fn(&Policy) -> bool| has(old) && !has(new);
        let all = [
            (*new == Policy::default(), "Nothing is then delivered again by itself."),
            (
                loses(&|it| !it.no_protect),
                "Retention then removes entries that the group has not handled.",
            ),
            (
                loses(&|it| it.keeps_order() && it.key_field() == old.key_field()),
                "Entries then lose the order by their present key.",
            ),
            (
                new.newest_wins && !old.newest_wins,
                "Waiting jobs are then cancelled if their key has a newer one.",
            ),
            (loses(&|it| it.pending_max.is_some()), "Pending entries then have no limit."),
            (loses(&|it| it.rate().is_some()), "Entries are then delivered at any rate."),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text))
    }
}
