//! The jobs of one group that a selection matches, with their states and saved values.

use maud::{Markup, html};
use port_common::failure::{CallFailure, Code};
use port_common::group::GroupCall;
use port_common::group::selection::{SelectedJob, Step};
use port_common::rights::Operation;
use streams::jobs::{End, JobState, StateKind};

use super::holds;
use crate::console::job_selection::{self, PARAMS};
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, names, parts};
use crate::console::visit::Visit;

const PAGE_JOBS: usize = 50;

const COLUMNS: [Column; 3] = [Column::text("Job"), Column::text("State"), Column::text("Fields")];

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let call = visit.group_call(Operation::GetJobs)?;
    let inputs = [
        Input::new("With the field", "having")
            .value(visit.params.get("having"))
            .example("name=value"),
        Input::new("Containing", "q").value(visit.params.get("q")).example("text"),
        Input::new("From", "from")
            .value(visit.params.get("from"))
            .example("id, UTC time, or 15m ago"),
        Input::new("Until", "until").value(visit.params.get("until")).example("now"),
    ];
    // The page stays, so that the user can correct the selection.
    let list = list(visit, &call).await.or_else(|failure| match failure.code() {
        Code::InvalidArgument => Ok(form::mistake(&failure, &inputs)),
        _ => Err(failure),
    })?;
    let search = html! {
        label {
            span.label { "State" }
            select name="state" {
                option value="" { "Any" }
                @for name in StateKind::ALL.map(StateKind::name) {
                    option selected[visit.params.get("state") == Some(name)] { (name) }
                }
            }
        }
        @for input in &inputs { (input) }
    };
    let body = html! {
        form method="post" action=(to(&call, Action::CancelJobs)) {
            (form::inner_search(&Link::jobs(&call.key, &call.group), search))
            (parts::card("jobs", "Jobs", list))
        }
    };
    Ok(Page::new(View::Streams, "Jobs", body)
        .below(Link::group(&call.key, &call.group), &call.group))
}

/// The link has no selection: the form sends that as it is typed, whether or not the list shows it yet.
fn to(call: &GroupCall, action: Action) -> Link {
    Link::change(action, &call.key).name("group", &call.group)
}

async fn list(visit: &Visit<'_>, call: &GroupCall) -> Result<Markup, CallFailure> {
    let selection = job_selection::of(visit)?;
    let Step { found, rest } =
        call.list_jobs(&selection, job_selection::rest(visit)?, PAGE_JOBS).await?;
    let first = visit.repeating(Link::jobs(&call.key, &call.group), &PARAMS);
    let may = |operation| visit.client.may_use(operation, &call.key);
    let is_dead = selection.state == Some(StateKind::Dead);
    let can_cancel = found.iter().any(|it| it.job.state.is_open()) || is_dead;
    Ok(html! {
        div.tools {
            @if can_cancel && !job_selection::conditions(visit).is_empty() && may(Operation::CancelJob) {
                button { "Cancel all matches" }
            }
            @if visit.params.has("at") { (parts::link_button(&first, "First page")) }
            @if let Some(rest) = rest { (parts::link_button(&first.with("at", job_selection::position(rest)), "Next page")) }
        }
        @if !found.is_empty() {
            (table(&COLUMNS, found.iter().map(|it| row(call, it))))
        } @else if rest.is_some() {
            (parts::empty("No job was found so far. The next page searches on.", None))
        } @else {
            (parts::empty("No job was found.", None))
        }
        @if is_dead && may(Operation::Redrive) {
            (form::redrive_options())
            div { button formaction=(to(call, Action::RedriveJobs)) { "Redrive all matches" } }
        }
    })
}

fn row(call: &GroupCall, SelectedJob { job, fields, .. }: &SelectedJob) -> Markup {
    let reason = match &job.state {
        JobState::Retrying { reason, .. }
        | JobState::Parked { reason }
        | JobState::Ended { end: End::Dead { reason } | End::Cancelled { reason }, .. } => {
            Some(reason)
        }
        _ => None,
    };
    html! {
        td.id {
            @if let Some(id) = job.id { a.name href=(Link::entry(&call.key, id)) { (id) } }
            @if let JobState::Scheduled { name, .. } = &job.state { (names::short(name)) }
        }
        td { span.tag { (job.state.name()) } (holds::reason(reason.filter(|it| !it.is_empty()))) }
        td { (fields::preview(fields)) (fields::saved(job.progress.saved.as_ref())) }
    }
}
