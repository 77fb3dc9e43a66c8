//! Handles the console's forms that change a whole stream.

use base::EntryId;
use bytes::Bytes;
use port_common::failure::{CallFailure, Code};
use port_common::rights::Operation;
use streams::Texts;
use streams::command::{
    Add, Command, GroupCommand, GroupStart, Keep, KeyCommand, References, StreamCommand, Trim,
};
use streams::policy::Retention;

use super::change::{Change, Next, backend_for};
use super::form;
use super::question::{self, Question};
use crate::console::view::link::Link;
use crate::console::view::routes::{Done, View};
use crate::console::view::{names, sentences, units};
use crate::console::visit::Visit;
use crate::params::{self, Params};

pub(super) async fn create(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let nameless = || CallFailure::invalid("NO_STREAM", "the stream needs a name");
    let key = form::new_name(visit, "key").ok_or_else(nameless)?;
    let (operation, command) = match form::new_name(visit, "group") {
        Some(group) => (Operation::CreateGroup, with_group(key.clone(), group)),
        None => (Operation::Append, without_group(key.clone())),
    };
    // Either command would also change a stream that exists.
    if backend_for(visit, operation, &command)?.exists(&key).await? {
        let message = format!("{} exists already", names::short(&key));
        return Err(CallFailure::refused(Code::AlreadyExists, "STREAM_EXISTS", message));
    }
    let back = Link::stream(&key);
    Change { operation, command, question: None, back, done: Done::Created }.make(visit).await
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

/// The command that creates an empty stream without a group. As in Redis, it appends an entry and trims it at
/// once. The condition protects the entries of a stream that another client has just created.
fn without_group(key: Bytes) -> Command {
    let trim = Some(exact(Keep::Newest(0)));
    let last_id = Some(EntryId::MIN);
    Command::Add(Add { key, fields: Texts::of(["", ""]), last_id, trim, ..Add::default() })
}

pub(super) fn set_retention(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let kept = retention(&visit.params)?;
    // For the command, 0 removes a limit.
    let changes = Retention {
        age_ms: kept.age_ms.or(Some(0)),
        bytes: kept.bytes.or(Some(0)),
        entries: kept.entries.or(Some(0)),
    };
    Ok(Change {
        operation: Operation::SetRetention,
        question: (kept != Retention::default()).then(|| retention_question(&key, kept)),
        back: Link::stream(&key),
        command: Command::Stream(StreamCommand::Configure {
            key,
            retention: Some(changes),
            duration_ms: None,
            ids_max: None,
        }),
        done: Done::Saved,
    })
}

pub(super) fn retention(params: &Params) -> Result<Retention, CallFailure> {
    let age_ms = params.get("age").map(|text| units::parse_ms("age", text)).transpose()?;
    let bytes = params.get("size").map(|text| units::parse_bytes("size", text)).transpose()?;
    let entries = params.number("length")?;
    // Some mean "nothing" by 0, and others "no limit".
    for (param, limit) in [("age", age_ms), ("size", bytes), ("length", entries)] {
        if limit == Some(0) {
            let text = params.get(param).unwrap_or_default();
            return Err(params::invalid(param, text, "above 0, or empty for no limit"));
        }
    }
    Ok(Retention { age_ms, bytes, entries })
}

fn retention_question(key: &[u8], kept: Retention) -> Question {
    let name = names::short(key);
    let limits = sentences::retention(kept);
    // In other words than were typed, for those who meant months by `6m`.
    let example = match kept.age_ms {
        Some(ms) => format!(", such as all that are older than {}", units::span(ms)),
        None => String::new(),
    };
    Question::new(format!(
        "Let {name} keep {limits}? Entries beyond that are removed for good{example}."
    ))
}

pub(super) fn trim(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let keep = match (visit.params.number("length")?, visit.place("before")?) {
        (Some(count), None) => Keep::Newest(count),
        (None, Some(id)) => Keep::From(id),
        (None, None) | (Some(_), Some(_)) => {
            return Err(CallFailure::invalid("NO_KEEP", "fill in one of the two fields"));
        }
    };
    Ok(Change {
        operation: Operation::Trim,
        question: Some(trim_question(&key, keep, visit.now_ms)),
        back: Link::stream(&key),
        command: Command::Stream(StreamCommand::Trim { key, trim: exact(keep) }),
        done: Done::Removed,
    })
}

fn trim_question(key: &[u8], keep: Keep, now_ms: u64) -> Question {
    let name = names::short(key);
    let ask = |which: String| {
        Question::new(format!(
            "Remove all entries of {name} {which}, also those that groups have not handled?"
        ))
    };
    match keep {
        Keep::Newest(count) => ask(format!("but the newest {}", units::count(count))),
        Keep::From(id) => {
            ask(format!("before {}", question::place(id, now_ms))).pinning("before", id)
        }
    }
}

fn exact(keep: Keep) -> Trim {
    Trim { keep, approximate: false, limit: None, references: References::Keep }
}

pub(super) fn delete(visit: &Visit<'_>) -> Result<Change, CallFailure> {
    let key = visit.name("key")?;
    let name = names::short(&key);
    let question = format!(
        "Delete {name}, with its groups and all its entries, scheduled ones too? Only a backup \
         brings it back."
    );
    Ok(Change {
        operation: Operation::DeleteStream,
        command: Command::Key(KeyCommand::Delete { keys: vec![key] }),
        question: Some(Question::new(question)),
        back: Link::to(View::Streams),
        done: Done::Deleted,
    })
}
