//! `Change`: a console action that proposes a single command. If it has a confirmation question, it runs
//! only after the user has confirmed.

use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::permit::Permit;
use port_common::rights::{Operation, Step};
use streams::command::Command;

use super::outcome::{self, Tally};
use super::question::Question;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::visit::Visit;

/// The response that the browser gets after it has submitted a form.
pub(crate) enum Next {
    Show(Page),
    GoTo(Link),
}

pub(super) struct Change {
    pub(super) operation: Operation,
    pub(super) command: Command,
    /// The confirmation question, if the change needs one. It says what the change will destroy.
    pub(super) question: Option<Question>,
    /// The page to show afterwards.
    pub(super) back: Link,
    pub(super) done: Done,
}

impl Change {
    pub(super) async fn make(self, visit: &Visit<'_>) -> Result<Next, CallFailure> {
        let Self { operation, command, question, back, done } = self;
        let backend = backend_for(visit, operation, &command)?;
        if let Some(page) = question.and_then(|question| question.page(visit, &back)) {
            return Ok(Next::Show(page));
        }
        let reply = backend.write(command, None).await?;
        Ok(Next::GoTo(outcome::link(back, done, Tally::of(&reply))))
    }
}

/// Returns the backend that will propose `command`. Fails if the caller may not propose it, so that no
/// user is asked to confirm a change that is then denied.
pub(super) fn backend_for(
    visit: &Visit<'_>,
    operation: Operation,
    command: &Command,
) -> Result<Backend, CallFailure> {
    Permit::foresee(visit.client.caller.clone(), operation, Step::Write(command))?;
    visit.client.doing(operation)
}
