//! The confirmation page for a destructive change. Confirming submits the original form again.

use axum::http::StatusCode;
use base::EntryId;
use maud::html;

use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::Endpoint;
use crate::console::view::{parts, units};
use crate::console::visit::Visit;

pub(super) struct Question {
    text: String,
    /// The name of a form field, and the fixed value that is sent for it when the user confirms.
    pinned: Option<(&'static str, String)>,
}

impl Question {
    pub(super) fn new(text: String) -> Self {
        Self { text, pinned: None }
    }

    /// Fixes the value that the confirmed form sends for `param`. A relative time such as `1h ago` would
    /// otherwise mean a later moment by the time the user confirms.
    pub(super) fn pinning(self, param: &'static str, value: impl ToString) -> Self {
        Self { pinned: Some((param, value.to_string())), ..self }
    }

    /// Renders the confirmation page; `None` if the submitted form is already confirmed.
    pub(super) fn page(&self, visit: &Visit<'_>, back: &Link) -> Option<Page> {
        if visit.params.is_checked("confirmed") {
            return None;
        }
        let body = html! {
            form.card.narrow method="post" action=(Link::endpoint(Endpoint::Change)) {
                p { (self.text) }
                (parts::hidden(&self.repeated_form(visit)))
                div.actions {
                    button.danger { "Confirm" }
                    a.button href=(back) { "Go back" }
                }
            }
        };
        let mut page = Page::apart("Are you sure?", body);
        // A script that posts a form must not take the question for a success.
        page.status = StatusCode::ACCEPTED;
        Some(page)
    }

    /// The submitted form with `confirmed` and the pinned value added. They come first, because only the
    /// first value of a field counts.
    fn repeated_form(&self, visit: &Visit<'_>) -> Link {
        let mut form = Link::endpoint(Endpoint::Change).with("confirmed", 1);
        if let Some((param, value)) = &self.pinned {
            form = form.with(param, value);
        }
        visit.params.iter().fold(form, |form, (param, value)| form.with(param, value))
    }
}

/// Formats an entry id for a confirmation question, with its time in UTC if the id is a timestamp.
pub(super) fn place(id: EntryId, now_ms: u64) -> String {
    let time = units::time(id.ms);
    match (time.is_empty(), id.ms > now_ms) {
        (true, false) => id.to_string(),
        (true, true) => format!("{id} (in the future)"),
        (false, false) => format!("{id} ({time} UTC)"),
        (false, true) => format!("{id} ({time} UTC, in the future)"),
    }
}
