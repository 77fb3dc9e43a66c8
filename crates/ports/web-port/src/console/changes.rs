//! Handles the console's forms that change something. Each action is a [`Change`], which has a preview.

mod bulk;
mod change;
mod defaults;
mod entries;
mod form;
mod group;
mod jobs;
mod node;
mod outcome;
mod policy;
mod question;
mod retention;
mod selection;
mod steps;
mod stream;

use port_common::failure::{CallFailure, Code};

use super::forms;
use super::view::routes::Action;
use super::visit::Visit;
use crate::params;
use bulk::Bulk;
use change::Change;
pub(super) use change::Next;

pub(super) async fn make(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let word = visit.params.get("action").unwrap_or_default();
    let action = Action::of_word(word)
        .ok_or_else(|| params::invalid("action", word, "one of the console's"))?;
    let made = async { change(visit, action).await?.make(visit).await };
    made.await.or_else(|failure| {
        // No other input would help with these.
        let is_final = matches!(failure.code(), Code::PermissionDenied | Code::NotFound);
        let page = if is_final { None } else { forms::refused(visit, action, &failure) };
        page.map(Next::Show).ok_or(failure)
    })
}

async fn change<'a>(visit: &'a Visit<'a>, action: Action) -> Result<Change<'a>, CallFailure> {
    match action {
        Action::CreateStream => stream::create(visit),
        Action::Trim => stream::trim(visit),
        Action::DeleteStream => stream::delete(visit),
        Action::SetRetention => retention::set(visit),
        Action::Append => entries::append(visit),
        Action::Resend => entries::resend(visit).await,
        Action::DeleteEntries => entries::delete(visit),
        Action::Unschedule => entries::unschedule(visit),
        Action::Discard => entries::discard(visit),
        Action::Redrive => entries::redrive(visit),
        Action::RedriveAll => bulk::step(visit, Bulk::Redrive),
        Action::DiscardAll => bulk::step(visit, Bulk::Discard),
        Action::SetPolicy => policy::set(visit).await,
        Action::CreateGroup => group::create(visit),
        Action::Pause => group::pause(visit),
        Action::Resume => group::resume(visit),
        Action::Seek => group::seek(visit),
        Action::DeleteConsumer => group::delete_consumer(visit),
        Action::Requeue => group::requeue(visit),
        Action::Acknowledge => group::acknowledge(visit),
        Action::CancelJob => group::cancel_job(visit),
        Action::CancelJobs => jobs::step(visit, jobs::Work::Cancel),
        Action::RedriveJobs => jobs::step(visit, jobs::Work::Redrive),
        Action::SetDefaults => defaults::set(visit).await,
        Action::DeleteDefaults => defaults::delete(visit).await,
        Action::Drain => node::drain(visit),
        Action::Undrain => node::undrain(visit),
    }
}

/// The message, such as "Saved.", that reports the change after which this page is shown, if any.
pub(super) fn done(visit: &Visit<'_>) -> Option<String> {
    outcome::sentence(&visit.params)
}
