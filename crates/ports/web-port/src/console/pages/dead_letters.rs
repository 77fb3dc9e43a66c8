//! The console's pages for dead letters: the streams that have some, and one stream's dead letters by
//! reason, each with who gave it up and after how many deliveries.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::metrics::figures::GroupFigures;
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::{DeadLetterMetadata, Texts};

use super::entry::may_redrive;
use super::stream::{continue_button, is_search_unfinished, search_result};
use crate::console::scan::{Scanned, scan};
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, names, parts, reasons, sentences, units};
use crate::console::visit::Visit;

const PAGE_LETTERS: usize = 50;

/// Reasons are counted among this many newest dead letters.
const SAMPLED_MAX: u64 = 5000;

/// The page offers this many reasons, the most frequent.
const REASONS_MAX: usize = 8;

const STREAM_COLUMNS: [Column; 3] = [
    Column::text("Dead-letter stream"),
    Column::text("Comes from"),
    Column::number("Dead letters"),
];

const LETTER_COLUMNS: [Column; 3] =
    [Column::text("Given up"), Column::text("Entry and failure"), Column::action()];

/// The dead-letter stream that the page is about.
struct Subject<'a> {
    visit: &'a Visit<'a>,
    key: Bytes,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    if visit.params.has("key") {
        Subject { visit, key: visit.name("key")? }.page().await
    } else {
        Ok(list_of_streams(visit).await)
    }
}

async fn list_of_streams(visit: &Visit<'_>) -> Page {
    let (nodes, _) = visit.history.sample(visit.site).await;
    let mut groups: Vec<_> = nodes.values().flat_map(|it| &it.groups).collect();
    let has_groups = !groups.is_empty();
    groups.retain(|it| it.dead_letters > 0 && visit.client.may_use(Operation::ListGroups, &it.key));
    groups.sort_by_key(|it| Reverse(it.dead_letters));

    let list = if !groups.is_empty() {
        table(&STREAM_COLUMNS, groups.into_iter().map(stream_row))
    } else if has_groups {
        // A command that is pasted from here must not replace the policy of a group in use.
        let text = "No group has dead letters. To let one give up entries that keep failing, \
                    open it and edit its policy.";
        parts::empty(text, None)
    } else {
        let text = "No group has dead letters. This group gives up entries that keep failing:";
        parts::empty(text, Some(example_commands(&visit.redis_cli())))
    };
    let key = Input::new("Open a dead-letter stream by its name", "key").example("{orders}:dead");
    let body = html! {
        section.card #list aria-label="Dead-letter streams" { (list) }
        (form::search(&Link::to(View::DeadLetters), key))
    };
    Page::new(View::DeadLetters, "Dead letters", body).live(true)
}

fn example_commands(redis_cli: &str) -> String {
    let create = "XGROUP CREATE jobs workers 0 MKSTREAM";
    let policy =
        "XGROUP SETPOLICY jobs workers ACKWAIT 30000 MAXDELIVER 5 DEADLETTER '{jobs}:dead'";
    format!("{redis_cli} {create}\n{redis_cli} {policy}")
}

fn stream_row(group: &GroupFigures) -> Markup {
    let key = &group.dead_letter_key;
    html! {
        td { (parts::named_link(&Link::dead_letters(key), key)) }
        td { (parts::group_of_stream(&group.key, &group.group)) }
        td.number { (units::count(group.dead_letters)) }
    }
}

impl Subject<'_> {
    fn to(&self, action: Action) -> Link {
        self.visit.filtered(Link::change(action, &self.key))
    }

    async fn page(&self) -> Result<Page, CallFailure> {
        let Self { visit, key } = self;
        let backend = visit.client.doing(Operation::RangeBack)?;
        let filter = visit.filter();
        let cursor = Cursor::back_from(key.clone(), visit.place("from")?);
        let (scanned, reasons, last_id) = tokio::try_join!(
            scan(&backend, cursor, PAGE_LETTERS, |it| filter.matches(it)),
            self.reasons(&backend),
            backend.last_id(key),
        )?;
        let searched = Link::dead_letters(key).with_some("reason", visit.params.get("reason"));
        let body = html! {
            (reasons)
            (form::search(&searched, form::search_in_fields(visit.params.get("q"))))
            (parts::card("letters", "Dead letters", self.letters(&scanned, last_id)))
        };
        let page = Page::new(View::DeadLetters, names::short(key), body);
        Ok(page.below(Link::to(View::DeadLetters), b"Dead letters"))
    }

    /// A link for each frequent reason, which shows only its dead letters.
    async fn reasons(&self, backend: &Backend) -> Result<Markup, CallFailure> {
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        let count_and_skip = |letter: &Texts| {
            if let Some(metadata) = DeadLetterMetadata::of(letter) {
                *counts.entry(reasons::headline(&metadata.reason)).or_default() += 1;
            }
            false
        };
        let cursor = Cursor::back_from(self.key.clone(), None).at_most(SAMPLED_MAX);
        let scanned = scan(backend, cursor, 1, count_and_skip).await?;
        let is_partial = scanned.examined.count == SAMPLED_MAX || scanned.next.is_some();
        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, count)| Reverse(*count));
        Ok(html! {
            nav.actions aria-label="Reasons" {
                (self.reason_link(None, html! { "All reasons" }))
                @for (reason, count) in counts.iter().take(REASONS_MAX) {
                    @let text = html! { bdi { (reason) } " " span.tag { (units::count(*count)) } };
                    (self.reason_link(Some(reason), text))
                }
                @if is_partial {
                    span.muted { "counted among the newest " (units::count(scanned.examined.count)) }
                }
            }
        })
    }

    fn reason_link(&self, reason: Option<&str>, text: Markup) -> Markup {
        let params = &self.visit.params;
        let searched = Link::dead_letters(&self.key).with_some("q", params.get("q"));
        let current = (params.get("reason") == reason).then_some("true");
        html! {
            a.button href=(searched.with_some("reason", reason)) aria-current=[current] { (text) }
        }
    }

    fn letters(&self, scanned: &Scanned, last_id: EntryId) -> Markup {
        let Self { visit, key } = self;
        let is_search = visit.params.has("q") || visit.params.has("reason");
        let has_letters = !scanned.found.is_empty();
        let first = visit.filtered(Link::dead_letters(key));
        let next = scanned.next.map(|id| first.clone().with("from", id));
        let rows = scanned.found.iter().map(|(id, letter)| self.row(*id, letter));
        let add_missing =
            "If its stream no longer has an entry, a redrive appends it anew, for its own group";
        html! {
            form method="post" action=(self.to(Action::Redrive)) {
                div.tools {
                    @if is_search { (search_result(visit, scanned)) }
                    @if has_letters { (self.buttons(last_id)) }
                    @if visit.params.has("from") { (parts::link_button(&first, "First page")) }
                    @if let Some(next) = next { (continue_button(visit, scanned, next)) }
                }
                @if has_letters {
                    (table(&LETTER_COLUMNS, rows))
                } @else if !is_search_unfinished(visit, scanned) {
                    (parts::empty("No dead letter was found.", None))
                }
                @if has_letters && may_redrive(visit, key) {
                    (form::checkbox(add_missing, "add_missing", false))
                }
            }
        }
    }

    /// Renders the redrive and delete buttons. The "all matches" actions stop at `last_id`, the newest id now,
    /// because the user has not seen later dead letters.
    fn buttons(&self, last_id: EntryId) -> Markup {
        let redrive_all = self.to(Action::RedriveAll).with("until", last_id);
        let discard_all = self.to(Action::DiscardAll).with("until", last_id);
        html! {
            @if may_redrive(self.visit, &self.key) {
                button { "Redrive selected" }
                button formaction=(redrive_all) { "Redrive all matches" }
            }
            @if self.visit.client.may_use(Operation::DeleteEntries, &self.key) {
                button.deletes formaction=(self.to(Action::Discard)) { "Delete selected" }
                button.deletes formaction=(discard_all) { "Delete all matches" }
            }
        }
    }

    fn row(&self, id: EntryId, letter: &Texts) -> Markup {
        let age = units::age(id, self.visit.now_ms);
        let when = if age.is_empty() { id.to_string() } else { age };
        let redrive = self.to(Action::Redrive).with("only", id);
        html! {
            td.id {
                (form::selector(id))
                a href=(Link::entry(&self.key, id)) { (when) }
            }
            td { (entry_and_metadata(letter)) }
            td.number {
                @if may_redrive(self.visit, &self.key) { button formaction=(redrive) { "Redrive" } }
            }
        }
    }
}

/// Renders a dead letter's original fields and its metadata, the record of why it failed. The metadata may be
/// missing, because any entry can be appended to a dead-letter stream.
fn entry_and_metadata(letter: &Texts) -> Markup {
    let Some(metadata) = DeadLetterMetadata::of(letter) else { return fields::preview(letter) };
    html! {
        (fields::preview(&metadata.fields))
        p.muted {
            span.tag.bad { bdi { (reasons::headline(&metadata.reason)) } } " "
            (sentences::metadata(&metadata))
        }
    }
}
