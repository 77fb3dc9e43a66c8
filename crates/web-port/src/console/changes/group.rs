//! The changes of a consumer group, its consumers and its pending entries.

use base::EntryId;
use bytes::Bytes;
use port_common::checks::{self, StatedControls, StatedPolicy, StatedQuotas};
use port_common::failure::{CallFailure, Code};
use port_common::limits::ITEMS_MAX;
use port_common::rights::Operation;
use streams::command::{Command, GroupStart, Nack, NackMode};
use streams::controls::Pause;
use streams::policy::Policy;

use super::change::{Change, Next, backend_for};
use super::form;
use super::question::{self, Question};
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, units};
use crate::console::visit::Visit;

pub(super) async fn create(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let key = visit.name("key")?;
    let nameless = || CallFailure::invalid("NO_GROUP", "the group needs a name");
    let group = form::new_name(visit, "group").ok_or_else(nameless)?;
    let start = if form::is_checked(visit, "end") {
        GroupStart::Last
    } else {
        GroupStart::After(EntryId::MIN)
    };
    let change = Change {
        operation: Operation::CreateGroup,
        question: None,
        back: Link::stream(&key),
        command: Command::GroupCreate { key, group, start, make_stream: false, entries_read: None },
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
    let mut new = stated_policy(visit)?.checked()?;
    let setting = |new: &Policy| {
        let policy = (*new != Policy::default()).then(|| Box::new(new.clone()));
        Command::SetPolicy { key: key.clone(), group: group.clone(), policy }
    };
    let backend = backend_for(visit, Operation::SetPolicy, &setting(&new))?;
    let old = backend.policy(&key, &group).await?.unwrap_or_default();
    // A form from before an upgrade has no inputs for the newer options.
    if visit.params.all("order_by").next().is_none() {
        new.controls = old.controls.clone();
    }
    if visit.params.all("fair_by").next().is_none() {
        new.quotas = old.quotas.clone();
    }
    Ok(Change {
        operation: Operation::SetPolicy,
        command: setting(&new),
        question: policy_question(&group, &old, &new),
        back: Link::group(&key, &group),
        done: Done::Saved,
    })
}

fn stated_policy(visit: &Visit<'_>) -> Result<StatedPolicy, CallFailure> {
    let params = &visit.params;
    let ack_wait_ms = params.get("ack_wait").map(|text| units::parse_ms("ack_wait", text));
    let steps = params.get("backoff").into_iter().flat_map(|text| text.split(','));
    let backoff_ms = steps.map(|text| units::parse_ms("backoff", text));
    let rate_window_ms = params.get("rate_window").map(|text| units::parse_ms("rate_window", text));
    Ok(StatedPolicy {
        ack_wait_ms: ack_wait_ms.transpose()?.unwrap_or(0),
        backoff_ms: backoff_ms.collect::<Result<_, _>>()?,
        deliveries_max: params.number("deliveries_max")?.unwrap_or(0),
        dead_letter_key: params.get("dead_letter_stream").map_or_else(Bytes::new, names::bytes),
        protect: form::is_checked(visit, "protect"),
        controls: StatedControls {
            order_by: form::new_name(visit, "order_by").unwrap_or_default(),
            pending_max: params.number("pending_max")?.unwrap_or(0),
            jitter_percent: params.number("jitter_percent")?.unwrap_or(0),
        },
        quotas: StatedQuotas {
            fair_by: form::new_name(visit, "fair_by").unwrap_or_default(),
            per_key: params.number("per_key")?.unwrap_or(0),
            rate_deliveries: params.number("rate_deliveries")?.unwrap_or(0),
            rate_window_ms: rate_window_ms.transpose()?.unwrap_or(0),
            backlog_max: params.number("backlog_max")?.unwrap_or(0),
        },
    })
}

fn policy_question(group: &[u8], old: &Policy, new: &Policy) -> Option<Question> {
    let name = names::short(group);
    let mut losses = Vec::new();
    if *new == Policy::default() {
        losses.push("Nothing is then delivered again by itself.");
    }
    if old.protect && !new.protect {
        losses.push("Retention then removes entries that the group has not handled.");
    }
    if old.keeps_order() && (!new.keeps_order() || old.key_field() != new.key_field()) {
        losses.push("Entries then lose the order by their present key.");
    }
    if old.controls.pending_max.is_some() && new.controls.pending_max.is_none() {
        losses.push("Pending entries then have no limit.");
    }
    if old.quotas.rate.is_some() && new.quotas.rate.is_none() {
        losses.push("Entries are then delivered at any rate.");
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
        command: Command::Pause { key, group, pause },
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
            (GroupStart::After(id.previous().unwrap_or(id)), question)
        }
    };
    Ok(Change {
        operation: Operation::SeekGroup,
        question: Some(question),
        back: Link::group(&key, &group),
        command: Command::GroupSetId { key, group, start, entries_read: None },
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
        command: Command::ConsumerDelete { key, group, consumer },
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
        reason: Bytes::new(),
    };
    Ok(Change {
        operation: Operation::Requeue,
        command: Command::NackFor { nack, delay_ms: 0 },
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
        command: Command::Ack { key, group, ids },
        done: Done::Acknowledged,
    })
}
