//! Handles the form for a stream's own retention.

use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::command::{Command, StreamCommand};
use streams::forecast::Assumption;
use streams::policy::Retention;

use super::change::{Change, Write};
use super::form;
use super::question::{Count, ENTRIES, Question};
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::{names, sentences, units};
use crate::console::visit::Visit;
use crate::params::{self, Params};

pub(super) fn set<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let back = Link::stream(&key);
    let changes = changes(&visit.params)?;
    if !changes.is_set() {
        return Ok(Change::none(back));
    }
    let command = Command::Stream(StreamCommand::Configure {
        key: key.clone(),
        retention: Some(changes),
        duration_ms: None,
        ids_max: None,
    });
    Write { operation: Operation::SetRetention, command, back, done: Done::Saved }
        .asking(visit, |backend| question(backend, key, changes))
}

/// The limits that the user has edited. As in the command, 0 removes one.
pub(super) fn changes(params: &Params) -> Result<Retention, CallFailure> {
    Ok(Retention {
        age_ms: form::edited_limit(params, "age", units::parse_ms)?,
        bytes: form::edited_limit(params, "size", units::parse_bytes)?,
        entries: form::edited_limit(params, "length", params::number)?,
    })
}

/// Repeats an age in other words than were typed, for those who meant months by `6m`.
pub(super) fn age_note(retention: Retention) -> Option<String> {
    retention
        .age_ms
        .map(|ms| format!("From now on, entries go when they are older than {}.", units::span(ms)))
}

async fn question(
    backend: Backend,
    key: Bytes,
    changes: Retention,
) -> Result<Question, CallFailure> {
    let question = Question::new(format!("Change the retention of {}?", names::short(&key)));
    let old = backend.forecast(&key, Assumption::Unchanged).await?;
    let assumption = Assumption::Retention(old.own_retention.changed_by(changes));
    let new = backend.forecast(&key, assumption).await?;
    Ok(question
        .setting(
            "It keeps",
            sentences::retention_with_origin(&old),
            sentences::retention_with_origin(&new),
        )
        .counting(
            "Removed now, for good",
            Count::of(new.entries_count, new.has_more_entries),
            ENTRIES,
        )
        .noting(age_note(new.retention()))
        .noting(
            new.retention()
                .is_set()
                .then_some("A job that a group protects goes only once the group has finished it."),
        ))
}
