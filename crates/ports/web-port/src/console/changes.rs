//! Handles the console's forms that change something. A destructive change is made only after the user
//! has confirmed it.

mod bulk;
mod change;
mod defaults;
mod entries;
mod form;
mod group;
mod node;
mod outcome;
mod question;
mod stream;

use port_common::failure::CallFailure;

use super::view::routes::Action;
use super::visit::Visit;
use crate::params;
use bulk::Bulk;
pub(super) use change::Next;

pub(super) async fn make(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let word = visit.params.get("action").unwrap_or_default();
    let unknown = || params::invalid("action", word, "one of the console's");
    let change = match Action::of_word(word).ok_or_else(unknown)? {
        Action::SetRetention => stream::set_retention(visit)?,
        Action::Trim => stream::trim(visit)?,
        Action::DeleteStream => stream::delete(visit)?,
        Action::DeleteEntries => entries::delete(visit)?,
        Action::Unschedule => entries::unschedule(visit)?,
        Action::Discard => entries::discard(visit)?,
        Action::Redrive => entries::redrive(visit)?,
        Action::SetPolicy => group::set_policy(visit).await?,
        Action::Pause => group::pause(visit)?,
        Action::Resume => group::resume(visit)?,
        Action::Seek => group::seek(visit)?,
        Action::DeleteConsumer => group::delete_consumer(visit)?,
        Action::Requeue => group::requeue(visit)?,
        Action::Acknowledge => group::acknowledge(visit)?,
        Action::CancelJob => return group::cancel_job(visit).await,
        Action::CreateStream => return stream::create(visit).await,
        Action::CreateGroup => return group::create(visit).await,
        Action::Append => return entries::append(visit).await,
        Action::Resend => return entries::resend(visit).await,
        Action::RedriveAll => return bulk::step(visit, Bulk::Redrive).await,
        Action::DiscardAll => return bulk::step(visit, Bulk::Discard).await,
        Action::SetDefaults => return defaults::set(visit).await,
        Action::DeleteDefaults => return defaults::delete(visit).await,
        Action::Drain => return node::drain(visit).await,
        Action::Undrain => return node::undrain(visit).await,
    };
    change.make(visit).await
}

/// The message, such as "Saved.", that reports the change after which this page is shown, if any.
pub(super) fn done(visit: &Visit<'_>) -> Option<String> {
    outcome::sentence(&visit.params)
}
