//! Cancels or redrives the jobs that a selection matches, one bounded step per HTTP request.

use maud::html;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::selection::{JobSelection, Rest, Step};
use port_common::rights::Operation;

use super::change::{Change, Next, Preview};
use super::outcome::{self, Tally};
use super::question::{Count, JOBS, LETTERS, Question};
use super::steps::Steps;
use super::{entries, form};
use crate::console::job_selection::{self, PARAMS};
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, Done, View};
use crate::console::view::{names, units};
use crate::console::visit::Visit;

/// The most dead jobs that a preview counts.
const COUNTED_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    Cancel,
    Redrive,
}

#[derive(Clone)]
struct Subject<'a> {
    visit: &'a Visit<'a>,
    work: Work,
    call: GroupCall,
    selection: JobSelection,
}

pub(super) fn step<'a>(visit: &'a Visit<'a>, work: Work) -> Result<Change<'a>, CallFailure> {
    let operation = match work {
        Work::Cancel => Operation::CancelJob,
        Work::Redrive => Operation::Redrive,
    };
    let call = visit.group_call(operation)?;
    let subject = Subject { visit, work, call, selection: job_selection::of(visit)? };
    Ok(Change::new(Preview::asks(&subject.list(), subject.clone().question()), subject.advance()))
}

impl Subject<'_> {
    fn wording(&self) -> (&'static str, Action, Done) {
        match self.work {
            Work::Cancel => ("Cancel", Action::CancelJobs, Done::CancelledJobs),
            Work::Redrive => ("Redrive", Action::RedriveJobs, Done::Redriven),
        }
    }

    fn list(&self) -> Link {
        self.visit.repeating(Link::jobs(&self.call.key, &self.call.group), &PARAMS)
    }

    async fn question(self) -> Result<Question, CallFailure> {
        let Self { visit, call, selection, .. } = &self;
        let extent = call.extent(selection).await?;
        let (label, noun, Step { found, rest }, notes) = match self.work {
            Work::Cancel => {
                let note =
                    "The work of a running job may still happen. A dead job loses its dead letter.";
                (
                    "Ended",
                    JOBS,
                    call.cancel_jobs(selection, Some(extent), b"", true).await?,
                    vec![note],
                )
            }
            Work::Redrive => {
                let Step { found, rest } =
                    call.list_jobs(selection, Some(extent), COUNTED_MAX).await?;
                let notes = entries::redrive_notes(form::redrive_options(visit));
                ("To be redriven", LETTERS, Step { found: found.len() as u64, rest }, notes)
            }
        };
        let text = format!(
            "{} all matching jobs of {} of {}?",
            self.wording().0,
            names::short(&call.group),
            names::short(&call.key)
        );
        Ok(Question::new(text)
            .listing("Only those", job_selection::conditions(visit))
            .counting(label, Count::of(found, rest.is_some()), noun)
            .noting(notes)
            .pinning("from", extent.start)
            .pinning("at", job_selection::position(extent)))
    }

    async fn advance(self) -> Result<Next, CallFailure> {
        let Self { visit, call, selection, .. } = &self;
        let rest = job_selection::rest(visit)?.ok_or_else(|| form::missing("at"))?;
        let step = match self.work {
            Work::Cancel => call
                .cancel_jobs(selection, Some(rest), b"", false)
                .await
                .map(|it| (Tally::changed(it.found), it.rest)),
            Work::Redrive => call
                .redrive_jobs(selection, Some(rest), form::redrive_options(visit))
                .await
                .map(|it| (Tally { count: it.found.done, kept: it.found.kept }, it.rest)),
        };
        let before = Tally::of_params(&visit.params);
        match step {
            Ok((tally, None)) => Ok(Next::GoTo(self.result(before.plus(tally)))),
            Ok((tally, Some(rest))) => Ok(self.between_steps(before.plus(tally), rest, None)),
            // The failure alone would hide what the earlier steps have changed.
            Err(failure) if before.count > 0 => {
                Ok(self.between_steps(before, rest, Some(&failure)))
            }
            Err(failure) => Err(failure),
        }
    }

    fn result(&self, tally: Tally) -> Link {
        outcome::link(self.list(), self.wording().2, tally)
    }

    fn between_steps(&self, tally: Tally, rest: Rest, failure: Option<&CallFailure>) -> Next {
        let (verb, action, _) = self.wording();
        let next = Link::change(action, &self.call.key).name("group", &self.call.group);
        let next =
            self.visit.repeating(self.visit.repeating(next, &PARAMS), &["add_missing", "afresh"]);
        let next =
            tally.added_to(next.with("confirmed", 1).with("at", job_selection::position(rest)));
        let steps =
            Steps { verb, view: View::Streams, list: self.list(), next, stop: self.result(tally) };
        Next::Show(steps.page(
            &html! { p { (units::counted(tally.count, "job", "jobs")) " so far." } },
            failure,
        ))
    }
}
