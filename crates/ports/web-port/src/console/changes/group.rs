//! Handles the console's forms that change a consumer group, its consumers and its pending entries.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::checks;
use port_common::failure::{CallFailure, Code};
use port_common::limits::ITEMS_MAX;
use port_common::rights::Operation;
use streams::command::{Command, GroupCommand, GroupStart, Nack, NackMode, SettlementCommand};
use streams::controls::Pause;
use streams::jobs::{JobName, JobState};

use super::change::{Change, Preview, Write, backend_for, finished};
use super::form;
use super::question::{self, Count, JOBS, Question};
use crate::console::reads::read_all;
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, units};
use crate::console::visit::Visit;

/// The group that a form names.
#[derive(Clone)]
struct Subject {
    key: Bytes,
    group: Bytes,
}

impl Subject {
    fn of(visit: &Visit<'_>) -> Result<Self, CallFailure> {
        Ok(Self { key: visit.name("key")?, group: visit.name("group")? })
    }

    fn name(&self) -> String {
        format!("{} of {}", names::short(&self.group), names::short(&self.key))
    }

    fn write(
        &self,
        operation: Operation,
        done: Done,
        command: impl FnOnce(Bytes, Bytes) -> Command,
    ) -> Write {
        let back = Link::group(&self.key, &self.group);
        Write { operation, command: command(self.key.clone(), self.group.clone()), back, done }
    }
}

pub(super) fn create<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let nameless = || CallFailure::invalid("NO_GROUP", "the group needs a name");
    let group = form::new_name(visit, "group").ok_or_else(nameless)?;
    let start = if visit.params.is_checked("end") {
        GroupStart::Last
    } else {
        GroupStart::After(EntryId::MIN)
    };
    let back = Link::stream(&key);
    let command = Command::Group(GroupCommand::Create {
        key,
        group,
        start,
        make_stream: false,
        entries_read: None,
    });
    let operation = Operation::CreateGroup;
    let backend = backend_for(visit, operation, &command)?;
    let created = Write { operation, command, back, done: Done::Created }.run(backend);
    // The service's own message speaks of policies, which this form doesn't have.
    let reworded = |failure: CallFailure| match failure.code() {
        Code::AlreadyExists => {
            CallFailure::refused(failure.code(), failure.reason(), "the group exists already")
        }
        _ => failure,
    };
    Ok(Change::new(Preview::Harmless, async move { created.await.map_err(reworded) }))
}

pub(super) fn pause<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let ms = form::edited_limit(&visit.params, "for", units::parse_ms)?;
    set_pause(visit, Operation::Pause, checks::pause(ms.unwrap_or(0))?)
}

pub(super) fn resume<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    set_pause(visit, Operation::Resume, Pause::None)
}

fn set_pause<'a>(
    visit: &Visit<'_>,
    operation: Operation,
    pause: Pause,
) -> Result<Change<'a>, CallFailure> {
    let command = |key, group| Command::Group(GroupCommand::Pause { key, group, pause });
    Subject::of(visit)?.write(operation, Done::Saved, command).harmless(visit)
}

pub(super) fn seek<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let subject = Subject::of(visit)?;
    let (start, place) = match visit.params.get("to").unwrap_or_default().trim() {
        "start" => (GroupStart::After(EntryId::MIN), "the first entry".to_owned()),
        "end" => (GroupStart::Last, "the next new entry".to_owned()),
        text => {
            let id = units::parse_place("to", text, visit.now_ms)?;
            (GroupStart::After(id.saturating_previous()), question::place(id, visit.now_ms))
        }
    };
    let command =
        |key, group| Command::Group(GroupCommand::SetId { key, group, start, entries_read: None });
    let question = Question::new(format!("Let {} go on from {place}?", subject.name()));
    subject
        .write(Operation::SeekGroup, Done::Saved, command)
        .asking(visit, |backend| count_sought(backend, subject, start, question, visit.now_ms))
}

async fn count_sought(
    backend: Backend,
    subject: Subject,
    start: GroupStart,
    question: Question,
    now_ms: u64,
) -> Result<Question, CallFailure> {
    let Subject { key, group } = subject;
    let status = backend.group(&key, &group).await?;
    let old = status.info.last_delivered_id;
    let last_id = backend.last_id(&key).await?;
    let new = match start {
        GroupStart::After(id) => id,
        GroupStart::Last => last_id,
    };
    let between = match old.min(new).next() {
        Some(first) => backend.count_entries(key.clone(), first, old.max(new)).await?,
        None => 0,
    };
    // A group that reads on may pass the place, so that a skip would become a replay.
    let question = question.assuming(new < old);
    let pinned = |question: Question| question.pinning("to", new.next().unwrap_or(new));
    if new < old {
        return Ok(pinned(question).counting("Delivered again", Count::Exactly(between), JOBS));
    }
    let keeps_order = status.policy.as_ref().is_some_and(|it| it.key_field().is_some());
    let skips_blocked = keeps_order && (new > old || start == GroupStart::Last);
    let blocked_count =
        if skips_blocked { backend.holds(&key, &group, 0).await?.blocked_count } else { 0 };
    let has_retention = backend.stream(&key).await?.retention.is_set();
    let question =
        question.counting("Skipped", Count::Exactly(between + blocked_count), JOBS).noting(
            has_retention
                .then_some("The stream's retention may then remove the skipped entries for good."),
        );
    Ok(match start {
        // A seek to the id at which the group is would not skip the blocked ones.
        GroupStart::Last if blocked_count > 0 && new == old => {
            question.noting(["Entries that arrive until you confirm are skipped, too."])
        }
        GroupStart::After(id) if id > last_id && !units::is_past(id, now_ms) => pinned(question)
            .noting(["New entries are skipped, too, until their ids reach that place."]),
        GroupStart::Last | GroupStart::After(_) => pinned(question),
    })
}

pub(super) fn delete_consumer<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let subject = Subject::of(visit)?;
    let name = visit.name("consumer")?;
    let command = |key, group| {
        Command::Group(GroupCommand::DeleteConsumer { key, group, consumer: name.clone() })
    };
    subject.write(Operation::DeleteConsumer, Done::Dismissed, command).asking(
        visit,
        async move |backend| {
            let Subject { key, group } = &subject;
            let consumers = backend.consumers(key, group).await?;
            let pending_count =
                consumers.iter().find(|it| it.name == name).map_or(0, |it| it.pending_count);
            let question = Question::new(format!(
                "Remove the consumer {} from {}?",
                names::short(&name),
                subject.name()
            ));
            let count = Count::Exactly(pending_count);
            Ok(match backend.policy(key, group).await? {
                Some(_) => {
                    question.counting("Handed to other consumers", count, JOBS).assuming("a policy")
                }
                None => question
                    .counting("Never delivered again, since the group has no policy", count, JOBS)
                    .assuming(pending_count),
            })
        },
    )
}

pub(super) fn requeue<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let ids = form::selected(visit, ITEMS_MAX.into())?;
    let command = |key, group| {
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
        Command::Settlement(SettlementCommand::Nack(nack))
    };
    Subject::of(visit)?.write(Operation::Requeue, Done::Requeued, command).harmless(visit)
}

pub(super) fn acknowledge<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let subject = Subject::of(visit)?;
    let ids = form::selected(visit, ITEMS_MAX.into())?;
    let command =
        |key, group| Command::Settlement(SettlementCommand::Ack { key, group, ids: ids.clone() });
    subject.write(Operation::Acknowledge, Done::Acknowledged, command).asking(
        visit,
        async move |backend| {
            let found = read_all(
                ids.iter()
                    .map(|id| backend.pending(&subject.key, &subject.group, *id, 1))
                    .collect(),
            )
            .await?;
            let found = found.into_iter().flatten().map(|it| it.id).filter(|id| ids.contains(id));
            let pending = BTreeSet::from_iter(found);
            let question = Question::new(format!(
                "Acknowledge the selected jobs? No consumer of {} gets them again.",
                subject.name()
            ));
            Ok(question
                .counting("Ended", Count::Exactly(pending.len() as u64), JOBS)
                .listing("Their ids", pending.iter().map(EntryId::to_string)))
        },
    )
}

pub(super) fn cancel_job<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let subject = Subject::of(visit)?;
    let id = visit.selected()?[0];
    let back = Link::entry(&subject.key, id);
    let question = Question::new(format!(
        "Cancel the job {id}? No consumer of {} gets it again.",
        subject.name()
    ));
    let call = visit.group_call(Operation::CancelJob)?;
    let reader = call.clone();
    let preview = Preview::asks(&back, async move {
        let is_open = reader.job(JobName::Id(id)).await?.state.is_open();
        Ok(question.counting("Ended", Count::Exactly(is_open.into()), JOBS))
    });
    Ok(Change::new(preview, async move {
        let found = call.cancel(JobName::Id(id), b"").await?.state;
        let is_running = matches!(found, JobState::Running { .. });
        let done = if is_running { Done::CancelledRunning } else { Done::Cancelled };
        Ok(finished(back, done, found.is_open().into()))
    }))
}
