//! Handles the console's forms that change single stream entries and dead letters.

use base::EntryId;
use bytes::Bytes;
use port_common::append::{self, Entries, RequestName};
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code};
use port_common::limits::ITEMS_MAX;
use port_common::rights::Operation;
use streams::Texts;
use streams::command::{Command, ScheduleCommand, SettlementCommand, StreamCommand};
use streams::limits::REDRIVE_ENTRIES_MAX;
use streams::policy::RedriveOptions;
use streams::schedule::{Naming, Schedule};

use super::change::{Change, Next, Preview, Write, finished};
use super::form;
use super::question::{Count, ENTRIES, LETTERS, Question, SCHEDULED};
use super::selection::{self, Selection};
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, units};
use crate::console::visit::{self, Visit};

/// The length of the name that a scheduled entry gets: `console:` and 64 bits of a digest.
const NAME_BYTES: usize = 24;

pub(super) fn append<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let json = visit.params.get("fields").unwrap_or_default();
    if let Some(due) = visit.params.get("due").filter(|due| due.trim() != "now") {
        return schedule(visit, key, json, due)?.harmless(visit);
    }
    let backend = appender(visit, &key)?;
    let entries = Entries::of_json(json.as_bytes(), visit.site.settings.entry_bytes_max)?;
    Ok(Change::new(Preview::Harmless, append_all(backend, key, entries.all, producer(visit, json))))
}

fn schedule(visit: &Visit<'_>, key: Bytes, json: &str, due: &str) -> Result<Write, CallFailure> {
    let when = units::parse_when("due", due, visit.now_ms)?;
    let entries = Entries::of_json(json.as_bytes(), visit.site.settings.entry_bytes_max)?;
    let fields = entries.into_scheduled()?;
    // As a name, the producer lets a double click schedule once.
    let name = producer(visit, &format!("{due}\n{json}"));
    let name = name.map(|it| it.name.slice(..NAME_BYTES));
    let naming = name.map_or(Naming::Made, Naming::Given);
    Ok(Write {
        operation: Operation::Schedule,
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

pub(super) fn unschedule<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let name = visit.name("name")?;
    let question = Question::new(format!(
        "Cancel the scheduled entry {} of {}?",
        names::short(&name),
        names::short(&key)
    ))
    .counting("Never appended", Count::Exactly(1), SCHEDULED);
    let back = Link::scheduled(&key);
    let command = Command::Schedule(ScheduleCommand::Remove { key, name });
    Write { operation: Operation::Unschedule, command, back, done: Done::Unscheduled }
        .asking(visit, async |_| Ok(question))
}

pub(super) async fn resend<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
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
    let preview = Preview::asks(&Link::entry(&key, id), async { Ok(question) });
    Ok(Change::new(
        preview,
        append_all(backend, key, vec![fields], producer(visit, &id.to_string())),
    ))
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
        scheduled_name: None,
    })
}

async fn append_all(
    backend: Backend,
    key: Bytes,
    entries: Vec<Texts>,
    producer: Option<RequestName>,
) -> Result<Next, CallFailure> {
    let ids = append::run(&backend, &key, entries, producer, None).await?;
    Ok(finished(Link::stream(&key), Done::Appended, ids.len() as u64))
}

pub(super) fn delete<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    remove(visit, Link::stream(&visit.name("key")?))
}

pub(super) fn discard<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    remove(visit, visit.filtered(Link::dead_letters(&visit.name("key")?)))
}

fn remove<'a>(visit: &'a Visit<'a>, back: Link) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let ids = form::selected(visit, ITEMS_MAX.into())?;
    let command = Command::Stream(StreamCommand::DeleteEntries {
        key: key.clone(),
        ids: ids.clone(),
        references: None,
    });
    Write { operation: Operation::DeleteEntries, command, back, done: Done::Removed }.asking(
        visit,
        async move |backend| {
            let selection = Selection::of_ids(&backend, &key, &ids).await?;
            let question =
                Question::new(format!("Delete the selected entries of {}?", names::short(&key)))
                    .counting("Removed for good", Count::Exactly(selection.entries_count), ENTRIES);
            let question = name_selected(visit, &key, &ids, &selection, question);
            selection::name_busy_groups(visit, &key, ids[ids.len() - 1], question).await
        },
    )
}

pub(super) fn redrive<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let ids = form::selected(visit, REDRIVE_ENTRIES_MAX)?;
    let options = form::redrive_options(visit);
    let back = visit.filtered(Link::dead_letters(&key));
    let command = Command::Settlement(SettlementCommand::Redrive {
        key: key.clone(),
        ids: ids.clone(),
        options,
    });
    Write { operation: Operation::Redrive, command, back, done: Done::Redriven }.asking(
        visit,
        async move |backend| {
            let selection = Selection::of_ids(&backend, &key, &ids).await?;
            let question = Question::new(format!(
                "Redrive the selected dead letters of {}?",
                names::short(&key)
            ))
            .counting("To be redriven", Count::Exactly(selection.letters_count()), LETTERS)
            .noting(redrive_notes(options));
            Ok(name_selected(visit, &key, &ids, &selection, question))
        },
    )
}

pub(super) fn redrive_notes(options: RedriveOptions) -> Vec<&'static str> {
    let staying = if options.add_missing {
        "An entry that its stream no longer has is appended anew. A dead letter stays if its group no longer exists."
    } else {
        "A dead letter stays if its entry or its group no longer exists."
    };
    [staying]
        .into_iter()
        .chain(options.afresh.then_some("The jobs lose their saved values."))
        .collect()
}

fn name_selected(
    visit: &Visit<'_>,
    key: &[u8],
    ids: &[EntryId],
    selection: &Selection,
    question: Question,
) -> Question {
    let question = question.listing("Selected", ids.iter().map(EntryId::to_string));
    // The origins are among the fields of the entries.
    if visit.client.may_use(Operation::Range, key) {
        selection.name_origins(question)
    } else {
        question
    }
}
