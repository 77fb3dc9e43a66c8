//! Handles the console's forms that create, trim and delete a stream.

use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code};
use port_common::rights::Operation;
use streams::command::{
    Command, GroupCommand, GroupStart, Keep, KeyCommand, References, Step, StreamCommand,
    Transaction, Trim,
};

use super::change::{Change, Preview, Write, backend_for};
use super::question::{self, Count, ENTRIES, Question, SCHEDULED, STREAMS};
use super::{form, selection};
use crate::console::view::link::Link;
use crate::console::view::routes::{Done, View};
use crate::console::view::{names, units};
use crate::console::visit::{self, Visit};

pub(super) fn create<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let nameless = || CallFailure::invalid("NO_STREAM", "the stream needs a name");
    let key = form::new_name(visit, "key").ok_or_else(nameless)?;
    let (operation, command) = match form::new_name(visit, "group") {
        Some(group) => (Operation::CreateGroup, with_group(key.clone(), group)),
        None => (Operation::Append, without_group(&key)),
    };
    let backend = backend_for(visit, operation, &command)?;
    Ok(Change::new(Preview::Harmless, async move {
        // Either command would also succeed for a stream that exists.
        if backend.exists(&key).await? {
            let message = format!("{} exists already", names::short(&key));
            return Err(CallFailure::refused(Code::AlreadyExists, "STREAM_EXISTS", message));
        }
        Write { operation, command, back: Link::stream(&key), done: Done::Created }
            .run(backend)
            .await
    }))
}

fn with_group(key: Bytes, group: Bytes) -> Command {
    let start = GroupStart::After(EntryId::MIN);
    Command::Group(GroupCommand::Create {
        key,
        group,
        start,
        make_stream: true,
        entries_read: None,
    })
}

/// The command that creates an empty stream without a group. An entry that is trimmed at once would use up an id, so it makes
/// a group and destroys it.
fn without_group(key: &Bytes) -> Command {
    let group = Bytes::from(visit::new_form_id());
    let commands = [
        with_group(key.clone(), group.clone()),
        Command::Group(GroupCommand::Destroy { key: key.clone(), group }),
    ];
    Command::Transaction(Transaction {
        watched: Vec::new(),
        steps: commands.map(Step::Command).into(),
    })
}

pub(super) fn trim<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let keep = match (visit.params.number("length")?, visit.place("before")?) {
        (Some(count), None) => Keep::Newest(count),
        (None, Some(id)) => Keep::From(id),
        (None, None) | (Some(_), Some(_)) => {
            return Err(CallFailure::invalid("NO_KEEP", "fill in one of the two fields"));
        }
    };
    let trim = Trim { keep, approximate: false, limit: None, references: References::Keep };
    let command = Command::Stream(StreamCommand::Trim { key: key.clone(), trim });
    let write = Write {
        operation: Operation::Trim,
        command,
        back: Link::stream(&key),
        done: Done::Removed,
    };
    write.asking(visit, |backend| trim_question(visit, backend, key, keep))
}

/// The confirmed trim ends at a fixed id, so entries that arrive meanwhile change nothing about it.
async fn trim_question(
    visit: &Visit<'_>,
    backend: Backend,
    key: Bytes,
    keep: Keep,
) -> Result<Question, CallFailure> {
    let end = backend.last_id(&key).await?.next().unwrap_or(EntryId::MAX);
    let (which, before) = match keep {
        Keep::Newest(count) => {
            let first_kept = backend.oldest_of_newest(key.clone(), count).await?;
            (format!("but the newest {}", units::count(count)), first_kept.unwrap_or(end))
        }
        Keep::From(id) => (format!("before {}", question::place(id, visit.now_ms)), id.min(end)),
    };
    let last = before.saturating_previous();
    let count = backend.count_entries(key.clone(), EntryId::MIN, last).await?;
    let question = Question::new(format!("Remove all entries of {} {which}?", names::short(&key)))
        .counting("Removed for good", Count::Exactly(count), ENTRIES)
        .pinning("length", "")
        .pinning("before", before);
    selection::name_busy_groups(visit, &key, last, question).await
}

pub(super) fn delete<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let command = Command::Key(KeyCommand::Delete { keys: vec![key.clone()] });
    let write = Write {
        operation: Operation::DeleteStream,
        command,
        back: Link::to(View::Streams),
        done: Done::Deleted,
    };
    write.asking(visit, async move |backend| {
        let stream = backend.stream(&key).await?;
        let groups = units::counted(stream.groups_count, "group", "groups");
        let question = Question::new(format!(
            "Delete {} with its {groups}? Only a backup brings it back.",
            names::short(&key)
        ))
        .counting("Deleted", Count::Exactly(1), STREAMS)
        .counting("Removed for good", Count::Exactly(stream.length), ENTRIES)
        .noting(["Whatever is appended until you confirm goes, too."]);
        let scheduled_count = backend.scheduled(&key, None, 1).await?.total;
        let question =
            question.counting("Never appended", Count::Exactly(scheduled_count), SCHEDULED);
        selection::name_busy_groups(visit, &key, EntryId::MAX, question).await
    })
}
