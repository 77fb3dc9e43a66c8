//! Redrives or deletes all dead letters that match, one bounded step for each request. The page of a
//! step has the form for the next, so the node keeps nothing, and closing the page stops the work.

use base::EntryId;
use maud::html;
use streams::command::Command;
use streams::limits::REDRIVE_ENTRIES_MAX;

use super::changes::{Next, confirmation, counts};
use super::scan::scan;
use super::view::layout::Page;
use super::view::link::Link;
use super::view::routes::{Action, Done, View};
use super::view::{names, parts, units};
use super::visit::Visit;
use crate::service::failure::CallFailure;
use crate::service::range::Cursor;
use crate::service::rights::Operation;

pub(super) async fn step(visit: &Visit<'_>, action: Action) -> Result<Next, CallFailure> {
    let (operation, verb, done) = match action {
        Action::RedriveAll => (Operation::Redrive, "Redrive", Done::Redriven),
        _ => (Operation::DeleteEntries, "Delete", Done::Removed),
    };
    let params = &visit.params;
    let key = visit.name("key")?;
    let back = visit.filtered(Link::dead_letters(&key));
    let backend = visit.client.doing(operation)?;
    let with = |what, param| {
        params.get(param).map(|it| format!(" with {what} \"{it}\"")).unwrap_or_default()
    };
    let question = format!(
        "{verb} all dead letters of {}{}{}?",
        names::short(&key),
        with("the text", "q"),
        with("the reason", "reason")
    );
    if let Some(page) = confirmation(visit, &question, &back) {
        return Ok(Next::Show(page));
    }

    // `until` keeps what fails again meanwhile from being met again.
    let until = params.id("until")?.unwrap_or(EntryId::MIN);
    let reader = visit.client.doing(Operation::Range)?;
    let total = match params.number("total")? {
        Some(total) => total,
        None => reader.length(&key).await?,
    };
    let filter = visit.filter();
    let cursor = Cursor::new(key.clone(), params.id("next")?.or(Some(EntryId::MIN)), until);
    let scanned =
        scan(&reader, cursor, REDRIVE_ENTRIES_MAX as usize, |it| filter.matches(it)).await?;
    let ids: Vec<EntryId> = scanned.found.iter().map(|(id, _)| *id).collect();
    let (count, kept) = match (ids.is_empty(), operation) {
        (true, _) => (0, 0),
        (false, Operation::Redrive) => {
            let command =
                Command::Redrive { key: key.clone(), ids, add_missing: params.has("add_missing") };
            counts(&backend.write(command, None).await?)
        }
        (false, _) => {
            counts(&backend.write(Command::Delete { key: key.clone(), ids }, None).await?)
        }
    };

    let sum =
        |param, more: u64| params.number(param).ok().flatten().unwrap_or(0).saturating_add(more);
    let [count, kept, seen] = [sum("count", count), sum("kept", kept), sum("seen", scanned.count)];
    let result = back.with("done", done.word()).with("count", count).with("kept", kept);
    let Some(next) = scanned.next else { return Ok(Next::GoTo(result)) };
    let state = visit
        .filtered(Link::change(action, &key))
        .with_some("add_missing", params.get("add_missing"));
    let state =
        state.with("confirmed", 1).with("until", until).with("next", next).with("total", total);
    let body = html! {
        form.card.narrow #step method="post" action="./change" {
            (parts::hidden(&state.with("count", count).with("kept", kept).with("seen", seen)))
            progress value=(seen) max=(total.max(seen)) aria-label="Progress" {}
            p { (units::count(count)) " " (done.word()) ", " (units::count(seen)) " of " (units::count(total)) " looked at." }
            div.actions { button.primary { "Continue" } a.button href=(result) { "Stop" } }
        }
    };
    Ok(Next::Show(Page::new(View::DeadLetters, format!("{verb} all matches"), body)))
}
