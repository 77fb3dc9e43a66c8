//! Redrives or deletes all dead letters that match a filter, one bounded step per HTTP request.

use base::EntryId;
use bytes::Bytes;
use maud::html;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::command::{Command, SettlementCommand, StreamCommand};
use streams::limits::REDRIVE_ENTRIES_MAX;
use streams::policy::RedriveOptions;
use streams::{DeadLetterMetadata, Texts};

use super::change::{Change, Next, Preview, backend_for};
use super::outcome::{self, Tally};
use super::question::{Count, LETTERS, Question};
use super::selection::Selection;
use super::steps::Steps;
use super::{entries, form};
use crate::console::scan::{Filter, scan};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, Done, View};
use crate::console::view::{names, units};
use crate::console::visit::Visit;

#[derive(Clone, Copy)]
pub(super) enum Bulk {
    Redrive,
    Discard,
}

/// The parameters of a bulk change, which are the same in all its steps.
#[derive(Clone)]
struct Job<'a> {
    visit: &'a Visit<'a>,
    bulk: Bulk,
    key: Bytes,
    reader: Backend,
    options: RedriveOptions,
}

/// What the steps so far have done.
struct BulkState {
    /// The newest id when the question was asked. The job ends there, so it handles no letter that the user has not
    /// confirmed, and none twice.
    until: EntryId,
    /// The first id that no step has looked at; `None` at the end.
    next: Option<EntryId>,
    tally: Tally,
    seen: u64,
    /// The stream's length at the first step.
    total: u64,
}

pub(super) fn step<'a>(visit: &'a Visit<'a>, bulk: Bulk) -> Result<Change<'a>, CallFailure> {
    let key = visit.name("key")?;
    let reader = visit.client.doing(Operation::Range)?;
    let job = Job { visit, bulk, key, reader, options: form::redrive_options(visit) };
    let writer = backend_for(visit, bulk.operation(), &job.command(Vec::new()))?;
    Ok(Change::new(Preview::asks(&job.list(), job.clone().question()), async move {
        let before = job.progress().await?;
        match job.advance(&before, &writer).await {
            Ok(after) if after.next.is_none() => Ok(Next::GoTo(job.result(&after))),
            Ok(after) => Ok(Next::Show(job.page(&after, None))),
            // The failure alone would hide what the earlier steps have changed.
            Err(failure) if before.seen > 0 => Ok(Next::Show(job.page(&before, Some(&failure)))),
            Err(failure) => Err(failure),
        }
    }))
}

/// Any stream can be opened as one of dead letters. Its ordinary entries must stay.
fn is_selected(filter: &Filter, id: EntryId, fields: &Texts) -> bool {
    DeadLetterMetadata::of(fields).is_some() && filter.matches(id, fields)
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

impl Job<'_> {
    fn command(&self, ids: Vec<EntryId>) -> Command {
        let key = self.key.clone();
        match self.bulk {
            Bulk::Redrive => {
                Command::Settlement(SettlementCommand::Redrive { key, ids, options: self.options })
            }
            Bulk::Discard => {
                Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None })
            }
        }
    }

    async fn question(self) -> Result<Question, CallFailure> {
        let filter = self.visit.filter().for_stream(&self.reader, &self.key).await?;
        let until = self.reader.last_id(&self.key).await?;
        let mut selection = Selection::default();
        let count_and_skip = |id, fields: &Texts| {
            if is_selected(&filter, id, fields) {
                selection.add(fields);
            }
            false
        };
        let scanned = scan(
            &self.reader,
            Cursor::new(self.key.clone(), Some(EntryId::MIN), until),
            1,
            count_and_skip,
        )
        .await?;
        let which =
            if filter.is_empty() { "all dead letters" } else { "all matching dead letters" };
        let (label, notes) = match self.bulk {
            Bulk::Redrive => ("To be redriven", entries::redrive_notes(self.options)),
            Bulk::Discard => ("Removed for good", Vec::new()),
        };
        let ticked = "You have ticked rows, but this concerns all matches. To change only those rows, go back and use the button for the selected ones.";
        let question =
            Question::new(format!("{} {which} of {}?", self.bulk.verb(), names::short(&self.key)))
                .listing("Only those", filter.conditions())
                .counting(
                    label,
                    Count::of(selection.entries_count, scanned.next.is_some()),
                    LETTERS,
                )
                .noting(self.visit.params.has("id").then_some(ticked))
                .noting(notes)
                .pinning("until", until);
        Ok(selection.name_origins(question))
    }

    /// Parses the job's progress from the form fields that [`Job::next_form`] wrote. At the first step, returns
    /// the initial state.
    async fn progress(&self) -> Result<BulkState, CallFailure> {
        let params = &self.visit.params;
        let total = match params.number("total")? {
            Some(total) => total,
            None => self.reader.length(&self.key).await?,
        };
        Ok(BulkState {
            until: params.id("until")?.ok_or_else(|| form::missing("until"))?,
            next: params.id("next")?.or(Some(EntryId::MIN)),
            tally: Tally::of_params(params),
            seen: params.number("seen")?.unwrap_or(0),
            total,
        })
    }

    async fn advance(
        &self,
        before: &BulkState,
        writer: &Backend,
    ) -> Result<BulkState, CallFailure> {
        let filter = self.visit.filter().for_stream(&self.reader, &self.key).await?;
        let cursor = Cursor::new(self.key.clone(), before.next, before.until);
        let scanned = scan(&self.reader, cursor, REDRIVE_ENTRIES_MAX as usize, |id, it| {
            is_selected(&filter, id, it)
        })
        .await?;
        let ids: Vec<EntryId> = scanned.found.iter().map(|(id, _)| *id).collect();
        let mut tally = before.tally;
        if !ids.is_empty() {
            let reply = writer.write(self.command(ids), None).await?;
            tally = tally.plus(Tally::of(&reply));
        }
        let seen = before.seen.saturating_add(scanned.examined.count);
        Ok(BulkState { next: scanned.next, tally, seen, ..*before })
    }

    fn list(&self) -> Link {
        self.visit.filtered(Link::dead_letters(&self.key))
    }

    fn result(&self, progress: &BulkState) -> Link {
        outcome::link(self.list(), self.bulk.done(), progress.tally)
    }

    fn next_form(&self, progress: &BulkState) -> Link {
        let form = self.visit.filtered(Link::change(self.bulk.action(), &self.key));
        let form = form.with("confirmed", 1).with("until", progress.until);
        let form = self.visit.repeating(form, &["add_missing", "afresh"]);
        let form = form.with_some("next", progress.next);
        progress.tally.added_to(form).with("seen", progress.seen).with("total", progress.total)
    }

    fn page(&self, progress: &BulkState, failure: Option<&CallFailure>) -> Page {
        let BulkState { tally, seen, total, .. } = *progress;
        let so_far = html! {
            progress value=(seen) max=(total.max(seen)) aria-label="Progress" {}
            p {
                (units::count(tally.count)) " " (self.bulk.done().word()) ", "
                (units::count(seen)) " of " (units::count(total)) " looked at."
            }
        };
        let steps = Steps {
            verb: self.bulk.verb(),
            view: View::DeadLetters,
            list: self.list(),
            next: self.next_form(progress),
            stop: self.result(progress),
        };
        steps.page(&so_far, failure)
    }
}
