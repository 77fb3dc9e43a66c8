//! `Change`: the work that a form requests, and its preview. Work that has a question is done only after the user has
//! confirmed it.

use futures::FutureExt;
use futures::future::BoxFuture;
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

pub(super) struct Change<'a> {
    preview: Preview<'a>,
    work: BoxFuture<'a, Result<Next, CallFailure>>,
}

pub(super) enum Preview<'a> {
    /// The change removes nothing, redrives nothing, and sets no limit.
    Harmless,
    /// `back` is the page for a user who declines.
    Asks { question: BoxFuture<'a, Result<Question, CallFailure>>, back: Link },
}

/// The work of a change that is one command.
pub(super) struct Write {
    pub(super) operation: Operation,
    pub(super) command: Command,
    /// The page to show afterwards.
    pub(super) back: Link,
    pub(super) done: Done,
}

impl<'a> Preview<'a> {
    pub(super) fn asks(
        back: &Link,
        question: impl Future<Output = Result<Question, CallFailure>> + Send + 'a,
    ) -> Self {
        Self::Asks { question: question.boxed(), back: back.clone() }
    }
}

impl<'a> Change<'a> {
    pub(super) fn new(
        preview: Preview<'a>,
        work: impl Future<Output = Result<Next, CallFailure>> + Send + 'a,
    ) -> Self {
        Self { preview, work: work.boxed() }
    }

    /// The change of a form in which no field was edited.
    pub(super) fn none(back: Link) -> Self {
        Self::new(Preview::Harmless, async { Ok(finished(back, Done::Unchanged, 0)) })
    }

    pub(super) async fn make(self, visit: &Visit<'_>) -> Result<Next, CallFailure> {
        if let Preview::Asks { question, back } = self.preview
            && Question::may_be_open(&visit.params)
        {
            let question = question.await?;
            if question.is_open(&visit.params) {
                return Ok(Next::Show(question.page(&visit.params, back)));
            }
        }
        self.work.await
    }
}

impl Write {
    pub(super) fn harmless<'a>(self, visit: &Visit<'_>) -> Result<Change<'a>, CallFailure> {
        let backend = backend_for(visit, self.operation, &self.command)?;
        Ok(Change::new(Preview::Harmless, self.run(backend)))
    }

    /// `question` may read whatever the command may change.
    pub(super) fn asking<'a, F>(
        self,
        visit: &Visit<'_>,
        question: impl FnOnce(Backend) -> F,
    ) -> Result<Change<'a>, CallFailure>
    where
        F: Future<Output = Result<Question, CallFailure>> + Send + 'a,
    {
        let backend = backend_for(visit, self.operation, &self.command)?;
        Ok(Change::new(Preview::asks(&self.back, question(backend.clone())), self.run(backend)))
    }

    pub(super) async fn run(self, backend: Backend) -> Result<Next, CallFailure> {
        let reply = backend.write(self.command, None).await?;
        Ok(Next::GoTo(outcome::link(self.back, self.done, Tally::of(&reply))))
    }
}

/// The response to a change that has affected `count` items.
pub(super) fn finished(back: Link, done: Done, count: u64) -> Next {
    Next::GoTo(outcome::link(back, done, Tally::changed(count)))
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
