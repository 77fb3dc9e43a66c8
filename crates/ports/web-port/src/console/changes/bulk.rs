//! Redrives or deletes all dead letters that match a filter, one bounded step per HTTP request. Each
//! step's page holds the form for the next step, so the node keeps no state, and closing the page stops
//! the work.

use base::EntryId;
use bytes::Bytes;
use maud::html;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::command::{Command, SettlementCommand, StreamCommand};
use streams::limits::REDRIVE_ENTRIES_MAX;
use streams::{DeadLetterMetadata, Texts};

use super::change::{Next, backend_for};
use super::form;
use super::outcome::{self, Tally};
use super::question::Question;
use crate::console::scan::scan;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, Done, Endpoint, View};
use crate::console::view::{names, parts, units};
use crate::console::visit::Visit;
use crate::site::counted_status_of;

#[derive(Clone, Copy)]
pub(super) enum Bulk {
    Redrive,
    Discard,
}

/// The parameters of a bulk change, which are the same in all its steps.
struct Job<'a> {
    visit: &'a Visit<'a>,
    bulk: Bulk,
    key: Bytes,
    /// The newest id when the list was shown. The job ends there, so an entry that fails again meanwhile is
    /// not handled twice.
    until: EntryId,
    add_missing: bool,
}

/// What the steps so far have done.
struct BulkState {
    /// The first id that no step has looked at; `None` at the end.
    next: Option<EntryId>,
    tally: Tally,
    seen: u64,
    /// The stream's length at the first step.
    total: u64,
}

pub(super) async fn step(visit: &Visit<'_>, bulk: Bulk) -> Result<Next, CallFailure> {
    let job = Job::of(visit, bulk)?;
    let writer = backend_for(visit, bulk.operation(), &job.command(Vec::new()))?;
    let reader = visit.client.doing(Operation::Range)?;
    if let Some(page) = job.question().page(visit, &job.list()) {
        return Ok(Next::Show(page));
    }
    let before = job.progress(&reader).await?;
    match job.advance(&before, &reader, &writer).await {
        Ok(after) if after.next.is_none() => Ok(Next::GoTo(job.result(&after))),
        Ok(after) => Ok(Next::Show(job.page(&after, None))),
        // The failure alone would hide what the earlier steps have changed.
        Err(failure) if before.seen > 0 => Ok(Next::Show(job.page(&before, Some(&failure)))),
        Err(failure) => Err(failure),
    }
}

impl Bulk {
    fn action(self) -> Action {
        match self {
            Self::Redrive => Action::RedriveAll,
            Self::Discard => Action::DiscardAll,
        }
    }

    fn operation(self) -> Operation {
        match self {
            Self::Redrive => Operation::Redrive,
            Self::Discard => Operation::DeleteEntries,
        }
    }

    fn verb(self) -> &'static str {
        match self {
            Self::Redrive => "Redrive",
            Self::Discard => "Delete",
        }
    }

    fn done(self) -> Done {
        match self {
            Self::Redrive => Done::Redriven,
            Self::Discard => Done::Removed,
        }
    }
}

impl<'a> Job<'a> {
    fn of(visit: &'a Visit<'a>, bulk: Bulk) -> Result<Self, CallFailure> {
        let key = visit.name("key")?;
        let until = visit.params.id("until")?.ok_or_else(|| form::missing("until"))?;
        Ok(Self { visit, bulk, key, until, add_missing: visit.params.is_checked("add_missing") })
    }

    fn command(&self, ids: Vec<EntryId>) -> Command {
        let key = self.key.clone();
        match self.bulk {
            Bulk::Redrive => Command::Settlement(SettlementCommand::Redrive {
                key,
                ids,
                add_missing: self.add_missing,
            }),
            Bulk::Discard => {
                Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None })
            }
        }
    }

    fn question(&self) -> Question {
        let verb = self.bulk.verb();
        let mut text = format!("{verb} all dead letters of {}", names::short(&self.key));
        for (what, param) in [("text", "q"), ("reason", "reason")] {
            if let Some(value) = self.visit.params.get(param) {
                text += &format!(" with the {what} \"{value}\"");
            }
        }
        Question::new(text + "?")
    }

    /// Parses the job's progress from the form fields that [`Job::next_form`] wrote. At the first step, returns
    /// the initial state.
    async fn progress(&self, reader: &Backend) -> Result<BulkState, CallFailure> {
        let params = &self.visit.params;
        let total = match params.number("total")? {
            Some(total) => total,
            None => reader.length(&self.key).await?,
        };
        Ok(BulkState {
            next: params.id("next")?.or(Some(EntryId::MIN)),
            tally: Tally::of_params(params),
            seen: params.number("seen")?.unwrap_or(0),
            total,
        })
    }

    async fn advance(
        &self,
        before: &BulkState,
        reader: &Backend,
        writer: &Backend,
    ) -> Result<BulkState, CallFailure> {
        let filter = self.visit.filter();
        // Any stream can be opened as one of dead letters. Its ordinary entries must stay.
        let matches =
            |fields: &Texts| DeadLetterMetadata::of(fields).is_some() && filter.matches(fields);
        let cursor = Cursor::new(self.key.clone(), before.next, self.until);
        let scanned = scan(reader, cursor, REDRIVE_ENTRIES_MAX as usize, matches).await?;
        let ids: Vec<EntryId> = scanned.found.iter().map(|(id, _)| *id).collect();
        let mut tally = before.tally;
        if !ids.is_empty() {
            let reply = writer.write(self.command(ids), None).await?;
            tally = tally.plus(Tally::of(&reply));
        }
        let seen = before.seen.saturating_add(scanned.examined.count);
        Ok(BulkState { next: scanned.next, tally, seen, total: before.total })
    }

    fn list(&self) -> Link {
        self.visit.filtered(Link::dead_letters(&self.key))
    }

    fn result(&self, progress: &BulkState) -> Link {
        outcome::link(self.list(), self.bulk.done(), progress.tally)
    }

    fn next_form(&self, progress: &BulkState) -> Link {
        let form = self.visit.filtered(Link::change(self.bulk.action(), &self.key));
        let form = form.with("confirmed", 1).with("until", self.until);
        let form = form.with_some("add_missing", self.add_missing.then_some(1));
        let form = form.with_some("next", progress.next);
        progress.tally.added_to(form).with("seen", progress.seen).with("total", progress.total)
    }

    /// Renders the progress page. The console's script submits the form `#step` automatically. After a
    /// failure the form lacks that id, so the user decides whether to continue.
    fn page(&self, progress: &BulkState, failure: Option<&CallFailure>) -> Page {
        let BulkState { tally, seen, total, .. } = *progress;
        let id = failure.is_none().then_some("step");
        let body = html! {
            @if let Some(failure) = failure { (parts::failure(failure)) }
            form.card.narrow id=[id] method="post" action=(Link::endpoint(Endpoint::Change)) {
                (parts::hidden(&self.next_form(progress)))
                progress value=(seen) max=(total.max(seen)) aria-label="Progress" {}
                p {
                    (units::count(tally.count)) " " (self.bulk.done().word()) ", "
                    (units::count(seen)) " of " (units::count(total)) " looked at."
                }
                div.actions {
                    button.primary { "Continue" }
                    a.button href=(self.result(progress)) { "Stop" }
                }
            }
        };
        let title = format!("{} all matches", self.bulk.verb());
        let mut page = Page::new(View::DeadLetters, title, body);
        if let Some(failure) = failure {
            page.status = counted_status_of(failure);
        }
        page
    }
}
