//! Handles the console's forms that change the default limits for streams with a given key prefix.

use port_common::failure::CallFailure;
use port_common::permit::Permit;
use port_common::rights::{Operation, Step};
use shard_api::defaults::DefaultsChange;
use streams::defaults::PrefixDefaults;
use streams::policy::Retention;

use super::change::Next;
use super::outcome::{self, Tally};
use super::question::Question;
use super::{form, stream};
use crate::console::view::link::Link;
use crate::console::view::routes::{Done, View};
use crate::console::view::{names, sentences, units};
use crate::console::visit::Visit;

pub(super) async fn set(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let prefix = form::new_name(visit, "prefix").ok_or_else(|| form::missing("prefix"))?;
    let retention = stream::retention(&visit.params)?;
    let idle_ms = form::span_above_zero(visit, "idle", "above 0, or empty for never")?;
    let defaults = PrefixDefaults { prefix, retention, idle_ms };
    let question = set_question(&defaults);
    make(visit, Operation::SetDefaults, DefaultsChange::Set(defaults), question).await
}

fn set_question(defaults: &PrefixDefaults) -> Question {
    let prefix = names::short(&defaults.prefix);
    let limits = sentences::retention(defaults.retention);
    let mut text = format!("Let all streams that begin with {prefix} keep {limits}?");
    if defaults.retention != Retention::default() {
        text.push_str(" Entries beyond that are removed for good, also in existing streams.");
    }
    // In other words than were typed, for those who meant months by `6m`.
    if let Some(idle) = defaults.idle_ms.map(units::span) {
        text.push_str(&format!(" Each is deleted with its groups after {idle} without an append."));
    }
    Question::new(text)
}

pub(super) async fn delete(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let prefix = visit.name("prefix")?;
    let question = Question::new(format!(
        "Delete the defaults of {}? Its streams then take those of a shorter prefix, if any.",
        names::short(&prefix)
    ));
    make(visit, Operation::DeleteDefaults, DefaultsChange::Delete(prefix), question).await
}

async fn make(
    visit: &Visit<'_>,
    operation: Operation,
    change: DefaultsChange,
    question: Question,
) -> Result<Next, CallFailure> {
    // Nobody confirms what is then denied or invalid.
    Permit::foresee(visit.client.caller.clone(), operation, Step::ChangeDefaults(&change))?;
    change.check().map_err(|slip| CallFailure::invalid("BAD_PARAMETER", slip.to_string()))?;
    let back = Link::to(View::Defaults);
    if let Some(page) = question.page(visit, &back) {
        return Ok(Next::Show(page));
    }
    visit.client.doing(operation)?.change_defaults(change).await?;
    Ok(Next::GoTo(outcome::link(back, Done::Saved, Tally::changed(1))))
}
