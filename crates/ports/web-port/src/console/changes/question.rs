//! The page that previews a change and asks for its confirmation. It shows what the change selects, how many items that
//! are, and the old and new settings. The confirmation submits the original form again. This file does no I/O.

use axum::http::StatusCode;
use base::EntryId;
use maud::{Markup, html};

use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::Endpoint;
use crate::console::view::table::{Column, table};
use crate::console::view::{parts, units};
use crate::params::Params;

/// A list in a question names so many items, and counts the others.
const LISTED_MAX: usize = 10;

const SETTING_COLUMNS: [Column; 3] =
    [Column::text("Setting"), Column::text("Now"), Column::text("Afterwards")];

/// The singular and the plural of what is counted.
pub(super) type Noun = (&'static str, &'static str);

pub(super) const ENTRIES: Noun = ("entry", "entries");
pub(super) const JOBS: Noun = ("job", "jobs");
pub(super) const LETTERS: Noun = ("dead letter", "dead letters");
pub(super) const OUTCOMES: Noun = ("outcome", "outcomes");
pub(super) const SCHEDULED: Noun = ("scheduled entry", "scheduled entries");
pub(super) const STREAMS: Noun = ("stream", "streams");

#[derive(Clone, Copy)]
pub(super) enum Count {
    Exactly(u64),
    /// Counting has used up its budget.
    AtLeast(u64),
}

pub(super) struct Question {
    text: String,
    /// The label, the old value and the new value of each setting.
    settings: Vec<[String; 3]>,
    /// Something else that must still hold when the user confirms, since no field of the form can fix it.
    premise: Option<String>,
    facts: Vec<(&'static str, Markup)>,
    notes: Vec<String>,
    /// The fields of the form that have fixed values when the user confirms.
    pinned: Vec<(&'static str, String)>,
}

impl Count {
    pub(super) fn of(count: u64, has_more: bool) -> Self {
        if has_more { Self::AtLeast(count) } else { Self::Exactly(count) }
    }
}

impl Question {
    pub(super) fn new(text: String) -> Self {
        Self {
            text,
            settings: Vec::new(),
            premise: None,
            facts: Vec::new(),
            notes: Vec::new(),
            pinned: Vec::new(),
        }
    }

    pub(super) fn setting(mut self, label: &str, old: String, new: String) -> Self {
        self.settings.push([label.to_owned(), old, new]);
        self
    }

    pub(super) fn counting(mut self, label: &'static str, count: Count, (one, many): Noun) -> Self {
        let text = match count {
            Count::Exactly(count) => units::counted(count, one, many),
            Count::AtLeast(count) => format!("at least {}", units::counted(count, one, many)),
        };
        self.facts.push((label, html! { strong { (text) } }));
        self
    }

    /// Adds a list, unless it is empty.
    pub(super) fn listing(
        mut self,
        label: &'static str,
        items: impl IntoIterator<Item = String>,
    ) -> Self {
        let items = Vec::from_iter(items);
        let others_count = items.len().saturating_sub(LISTED_MAX) as u64;
        let list = html! {
            @for item in items.iter().take(LISTED_MAX) { div { bdi { (item) } } }
            @if others_count > 0 { div.muted { "and " (units::count(others_count)) " more" } }
        };
        self.facts.extend((!items.is_empty()).then_some((label, list)));
        self
    }

    pub(super) fn noting(mut self, notes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.notes.extend(notes.into_iter().map(Into::into));
        self
    }

    /// Fixes the value that the confirmed form sends for `param`. A time such as `1h ago`, or the end of a stream, would
    /// otherwise mean more entries by the time the user confirms.
    pub(super) fn pinning(mut self, param: &'static str, value: impl ToString) -> Self {
        self.pinned.push((param, value.to_string()));
        self
    }

    /// Records a fact on which the preview rests, such as a group's position. If that fact has changed when the user
    /// confirms, the console shows the new preview and asks again.
    pub(super) fn assuming(self, premise: impl ToString) -> Self {
        Self { premise: Some(premise.to_string()), ..self }
    }

    /// Whether the form may still need a confirmation. If not, the caller need not build the question.
    pub(super) fn may_be_open(form: &Params) -> bool {
        !form.is_checked("confirmed") || form.has("shown")
    }

    /// Whether the form lacks a valid confirmation. A confirmation is valid for the facts and settings that its preview has
    /// shown. It is also valid if the new settings are in effect already, as after a double click.
    pub(super) fn is_open(&self, form: &Params) -> bool {
        let matters =
            self.premise.is_some() || self.settings.iter().any(|[_, old, new]| old != new);
        !form.is_checked("confirmed") || matters && form.get("shown") != self.digest().as_deref()
    }

    fn digest(&self) -> Option<String> {
        let text = self.settings.concat().join("\n") + self.premise.as_deref().unwrap_or_default();
        (!text.is_empty()).then(|| sha1_smol::Sha1::from(text).digest().to_string())
    }

    pub(super) fn page(&self, form: &Params, back: Link) -> Page {
        let setting = |texts: &[String; 3]| html! { @for text in texts { td { bdi { (text) } } } };
        let body = html! {
            @if form.is_checked("confirmed") {
                p.notice.warn role="alert" { "What you were shown has changed meanwhile, so nothing was done. Look again." }
            }
            form.card.narrow.question method="post" action=(Link::endpoint(Endpoint::Change)) {
                p { (self.text) }
                @if !self.settings.is_empty() { (table(&SETTING_COLUMNS, self.settings.iter().map(setting))) }
                @if !self.facts.is_empty() {
                    dl.facts { @for (label, fact) in &self.facts { dt.muted { (label) } dd { (fact) } } }
                }
                @for note in &self.notes { p { (note) } }
                (parts::hidden(&self.confirmed(form)))
                div.actions {
                    button.danger { "Confirm" }
                    a.button href=(back) { "Go back" }
                }
            }
        };
        let mut page = Page::apart("Are you sure?", body).standing_for(back);
        // A script that posts a form must not take the question for a success.
        page.status = StatusCode::ACCEPTED;
        page
    }

    /// The submitted form with `confirmed` and the pinned values. They come first, because only the first value of a field
    /// counts.
    fn confirmed(&self, form: &Params) -> Link {
        let pinned = self.pinned.iter().map(|(param, value)| (*param, value.as_str()));
        let link =
            Link::endpoint(Endpoint::Change).with("confirmed", 1).with_some("shown", self.digest());
        link.with_all(pinned).with_all(form.iter())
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
