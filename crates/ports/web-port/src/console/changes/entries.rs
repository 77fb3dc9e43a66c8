//! Handles the console's forms that change single stream entries and dead letters.

use bytes::Bytes;
use port_common::append::{self, Entries, RequestName};
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code, Outcome};
use port_common::limits::ITEMS_MAX;
use port_common::rights::Operation;
use streams::Texts;
use streams::command::{Command, ScheduleCommand, SettlementCommand, StreamCommand};
use streams::limits::REDRIVE_ENTRIES_MAX;
use streams::schedule::{Naming, Schedule};

use super::change::{Change, Next};
use super::form;
use super::outcome::{self, Tally};
use super::question::Question;
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, units};
use crate::console::visit::{self, Visit};

/// The length of the name that a scheduled entry gets: `console:` and 64 bits of a digest.
const NAME_BYTES: usize = 24;

pub(super) async fn append(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let key = visit.name("key")?;
    let json = visit.params.get("fields").unwrap_or_default();
    if let Some(due) = visit.params.get("due").filter(|due| due.trim() != "now") {
        return schedule(visit, key, json, due)?.make(visit).await;
    }
    let backend = appender(visit, &key)?;
    let entries = Entries::of_json(json.as_bytes(), visit.site.settings.entry_bytes_max)?;
    append_all(&backend, &key, entries.all, producer(visit, json)).await
}

fn schedule(visit: &Visit<'_>, key: Bytes, json: &str, due: &str) -> Result<Change, CallFailure> {
    let when = units::parse_when("due", due, visit.now_ms)?;
    let entries = Entries::of_json(json.as_bytes(), visit.site.settings.entry_bytes_max)?;
    let fields = entries.into_scheduled()?;
    // As a name, the producer lets a double click schedule once.
    let name = producer(visit, &format!("{due}\n{json}"));
    let name = name.map(|it| it.name.slice(..NAME_BYTES));
    let naming = name.map_or(Naming::Made, Naming::Given);
    Ok(Change {
        operation: Operation::Schedule,
        question: None,
        back: Link::scheduled(&key),
        command: Command::Schedule(ScheduleCommand::Add(Schedule {
            key,
            when,
            naming,
            no_overlap: false,
            fields,
        })),
        done: Done::Scheduled,
    })
}

pub(super) fn unschedule(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let name = visit.name("name")?;
    let question =
        format!("Drop the scheduled entry {}? It is never appended.", names::short(&name));
    Ok(Change {
        operation: Operation::Unschedule,
        question: Some(Question::new(question)),
        back: Link::scheduled(&key),
        command: Command::Schedule(ScheduleCommand::Remove { key, name }),
        done: Done::Unscheduled,
    })
}

pub(super) async fn resend(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let key = visit.name("key")?;
    let id = form::selected(visit, 1)?[0];
    let backend = appender(visit, &key)?;
    let Some(fields) = visit.client.doing(Operation::Range)?.entry(&key, id).await? else {
        let message = format!("the stream no longer has entry {id}");
        return Err(CallFailure::refused(Code::NotFound, "ENTRY_NOT_FOUND", message));
    };
    let name = names::short(&key);
    let text = format!("Append a copy of entry {id} to {name}? Every group gets it.");
    let question = Question::new(text).pinning("once", visit::new_form_id());
    if let Some(page) = question.page(visit, &Link::entry(&key, id)) {
        return Ok(Next::Show(page));
    }
    append_all(&backend, &key, vec![fields], producer(visit, &id.to_string())).await
}

fn appender(visit: &Visit<'_>, key: &Bytes) -> Result<Backend, CallFailure> {
    let backend = visit.client.doing(Operation::Append)?;
    backend.permit.check_keys([key].into_iter())?;
    Ok(backend)
}

/// Derives the producer name that deduplicates a form's append from its `once` field and `content`. A double
/// click then appends only once, but a form that the user goes back to and edits appends again.
fn producer(visit: &Visit<'_>, content: &str) -> Option<RequestName> {
    let mut digest = sha1_smol::Sha1::from(visit.params.get("once")?);
    digest.update(content.as_bytes());
    Some(RequestName {
        name: format!("console:{}", digest.digest()).into(),
        former_name: None,
        first_wins: true,
    })
}

async fn append_all(
    backend: &Backend,
    key: &Bytes,
    entries: Vec<Texts>,
    producer: Option<RequestName>,
) -> Result<Next, CallFailure> {
    let answers = append::run(backend, key, entries, producer, None).await;
    let failures: Vec<_> = answers.iter().filter_map(|answer| answer.as_ref().err()).collect();
    let Some(&failure) = failures.first() else {
        let tally = Tally::changed(answers.len() as u64);
        return Ok(Next::GoTo(outcome::link(Link::stream(key), Done::Appended, tally)));
    };
    let refused_count = failures.iter().filter(|it| it.outcome() == Outcome::None).count();
    if refused_count == answers.len() {
        Err(failure.clone())
    } else {
        Err(failure.clone().after_changes())
    }
}

pub(super) fn delete(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let ids = form::selected(visit, ITEMS_MAX.into())?;
    let entries = units::entries(ids.len() as u64);
    let question = format!("Delete {entries} of {} for good?", names::short(&key));
    Ok(Change {
        operation: Operation::DeleteEntries,
        question: Some(Question::new(question)),
        back: Link::stream(&key),
        command: Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None }),
        done: Done::Removed,
    })
}

pub(super) fn discard(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let back = visit.filtered(Link::dead_letters(&visit.name("key")?));
    Ok(Change { back, ..delete(visit)? })
}

pub(super) fn redrive(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let ids = form::selected(visit, REDRIVE_ENTRIES_MAX)?;
    let add_missing = visit.params.is_checked("add_missing");
    Ok(Change {
        operation: Operation::Redrive,
        question: None,
        back: visit.filtered(Link::dead_letters(&key)),
        command: Command::Settlement(SettlementCommand::Redrive { key, ids, add_missing }),
        done: Done::Redriven,
    })
}
