//! Handles the console's forms that change a consumer group, its consumers and its pending entries.

use base::EntryId;
use bytes::Bytes;
use port_common::checks;
use port_common::failure::{CallFailure, Code};
use port_common::group::GroupCall;
use port_common::limits::ITEMS_MAX;
use port_common::policy::complete;
use port_common::rights::Operation;
use streams::Rules;
use streams::command::{Command, GroupCommand, GroupStart, Nack, NackMode, SettlementCommand};
use streams::controls::Pause;
use streams::jobs::JobState;
use streams::policy::Policy;

use super::change::{Change, Next, backend_for};
use super::form;
use super::outcome::{self, Tally};
use super::question::{self, Question};
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, policy_form, units};
use crate::console::visit::Visit;

pub(super) async fn create(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let key = visit.name("key")?;
    let nameless = || CallFailure::invalid("NO_GROUP", "the group needs a name");
    let group = form::new_name(visit, "group").ok_or_else(nameless)?;
    let start = if visit.params.is_checked("end") {
        GroupStart::Last
    } else {
        GroupStart::After(EntryId::MIN)
    };
    let change = Change {
        operation: Operation::CreateGroup,
        question: None,
        back: Link::stream(&key),
        command: Command::Group(GroupCommand::Create {
            key,
            group,
            start,
            make_stream: false,
            entries_read: None,
        }),
        done: Done::Created,
    };
    // The service's own message speaks of policies, which this form doesn't have.
    change.make(visit).await.map_err(|failure| {
        if failure.code() == Code::AlreadyExists {
            CallFailure::refused(failure.code(), failure.reason(), "the group exists already")
        } else {
            failure
        }
    })
}

pub(super) async fn set_policy(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let patch = policy_form::submitted(&visit.params)?;
    let setting = |new: &Policy| {
        let policy = (*new != Policy::default()).then(|| Box::new(new.clone()));
        Command::Group(GroupCommand::SetPolicy { key: key.clone(), group: group.clone(), policy })
    };
    let backend = backend_for(visit, Operation::SetPolicy, &setting(patch.values()))?;
    let old = backend.policy(&key, &group).await?.unwrap_or_default();
    let new = complete(patch.applied_to(&old))?;
    Ok(Change {
        operation: Operation::SetPolicy,
        command: setting(&new),
        question: policy_question(&group, &old, &new, Rules::of(backend.shards.format())),
        back: Link::group(&key, &group),
        done: Done::Saved,
    })
}

fn policy_question(group: &[u8], old: &Policy, new: &Policy, rules: Rules) -> Option<Question> {
    let name = names::short(group);
    let mut losses = Vec::new();
    if *new == Policy::default() {
        losses.push("Nothing is then delivered again by itself.");
    }
    if Policy::protects(Some(old), rules) && !Policy::protects(Some(new), rules) {
        losses.push("Retention then removes entries that the group has not handled.");
    }
    if old.keeps_order() && (!new.keeps_order() || old.key_field() != new.key_field()) {
        losses.push("Entries then lose the order by their present key.");
    }
    if old.pending_max.is_some() && new.pending_max.is_none() {
        losses.push("Pending entries then have no limit.");
    }
    if old.rate().is_some() && new.rate().is_none() {
        losses.push("Entries are then delivered at any rate.");
    }
    if old.keep_outcomes_ms.is_some() && new.keep_outcomes_ms.is_none() {
        losses.push("The outcomes of its jobs are then removed.");
    }
    let verb = if *new == Policy::default() { "Remove" } else { "Change" };
    let text = format!("{verb} the policy of {name}? {}", losses.join(" "));
    (!losses.is_empty()).then(|| Question::new(text))
}

pub(super) fn pause(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let ms = form::span_above_zero(visit, "for", "above 0, or empty for no end")?;
    set_pause(visit, Operation::Pause, checks::pause(ms.unwrap_or(0))?)
}

pub(super) fn resume(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    set_pause(visit, Operation::Resume, Pause::None)
}

fn set_pause(visit: &Visit<'_>, operation: Operation, pause: Pause) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    Ok(Change {
        operation,
        question: None,
        back: Link::group(&key, &group),
        command: Command::Group(GroupCommand::Pause { key, group, pause }),
        done: Done::Saved,
    })
}

pub(super) fn seek(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let name = names::short(&group);
    let ask = |place: &str| {
        Question::new(format!(
            "Let {name} go on from {place}? It skips earlier entries, and gets later ones even if \
             it has had them. Earlier entries that are blocked stay, unless a group with FAIRBY moves \
             to the end."
        ))
    };
    let (start, question) = match visit.params.get("to").unwrap_or_default().trim() {
        "start" => (GroupStart::After(EntryId::MIN), ask("the first entry")),
        "end" => (GroupStart::Last, ask("the next new entry")),
        text => {
            let id = units::parse_place("to", text, visit.now_ms)?;
            let question = ask(&question::place(id, visit.now_ms)).pinning("to", id);
            (GroupStart::After(id.saturating_previous()), question)
        }
    };
    Ok(Change {
        operation: Operation::SeekGroup,
        question: Some(question),
        back: Link::group(&key, &group),
        command: Command::Group(GroupCommand::SetId { key, group, start, entries_read: None }),
        done: Done::Saved,
    })
}

pub(super) fn delete_consumer(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let consumer = visit.name("consumer")?;
    let question = format!(
        "Remove the consumer {}? If {} has a policy, its pending entries go to other consumers. \
         If not, they are never delivered again.",
        names::short(&consumer),
        names::short(&group),
    );
    Ok(Change {
        operation: Operation::DeleteConsumer,
        question: Some(Question::new(question)),
        back: Link::group(&key, &group),
        command: Command::Group(GroupCommand::DeleteConsumer { key, group, consumer }),
        done: Done::Dismissed,
    })
}

pub(super) fn requeue(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let ids = form::selected(visit, ITEMS_MAX.into())?;
    let back = Link::group(&key, &group);
    let nack = Nack {
        key,
        group,
        mode: NackMode::Silent,
        ids,
        deliveries: Some(0),
        force: false,
        delay_ms: Some(0),
        reason: Bytes::new(),
    };
    Ok(Change {
        operation: Operation::Requeue,
        command: Command::Settlement(SettlementCommand::Nack(nack)),
        question: None,
        back,
        done: Done::Requeued,
    })
}

pub(super) fn acknowledge(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let ids = form::selected(visit, ITEMS_MAX.into())?;
    let entries = units::entries(ids.len() as u64);
    let name = names::short(&group);
    let question = format!("Acknowledge {entries}? No consumer of {name} gets them again.");
    Ok(Change {
        operation: Operation::Acknowledge,
        question: Some(Question::new(question)),
        back: Link::group(&key, &group),
        command: Command::Settlement(SettlementCommand::Ack { key, group, ids }),
        done: Done::Acknowledged,
    })
}

pub(super) async fn cancel_job(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let key = visit.name("key")?;
    let group = visit.name("group")?;
    let id = visit.selected()?[0];
    let back = Link::entry(&key, id);
    let question =
        format!("Cancel the job {id}? No consumer of {} gets it again.", names::short(&group));
    let backend = visit.client.doing(Operation::CancelJob)?;
    backend.permit.check_keys([&key].into_iter())?;
    if let Some(page) = Question::new(question).page(visit, &back) {
        return Ok(Next::Show(page));
    }
    let found =
        GroupCall { backend, key, group, deadline: None }.cancel(id, b"").await?.states.pop();
    let is_running = matches!(found, Some(JobState::Running { .. }));
    let done = if is_running { Done::CancelledRunning } else { Done::Cancelled };
    let count = found.is_some_and(|it| it.is_open()).into();
    Ok(Next::GoTo(outcome::link(back, done, Tally::changed(count))))
}
