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
use super::notable::Notable;
use crate::console::listing::Listing;
use crate::console::scan::{Filter, scan};
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, names, parts, reasons, sentences, units};
use crate::console::visit::Visit;

/// The page offers this many reasons, the most frequent, and on request the greater number.
const REASONS_MAX: usize = 8;
const ALL_REASONS_MAX: usize = 500;

/// The parameters of the filter that the search's input leaves as they are.
const FIXED_PARAMS: [&str; 3] = ["reason", "source", "group"];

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
    let notable = Notable::read(visit, &nodes).await;
    let has_groups = !notable.groups.is_empty();
    let mut groups =
        Vec::from_iter(notable.groups.iter().filter(|it| it.dead_letters_at_most() > 0));
    groups.sort_by_key(|it| Reverse(it.dead_letters_at_most()));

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
        section.card #list aria-label="Dead-letter streams" { (list) (notable.others(usize::MAX)) }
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
        td {
            @let link = Link::dead_letters_of(key, &group.key, &group.group);
            @if key.is_empty() { a href=(link) { "A former one" } } @else { (parts::named_link(&link, key)) }
        }
        td { (parts::group_of_stream(&group.key, &group.group)) }
        td.number { (parts::dead_letters_count(group.own_dead_letters, group.dead_letters)) }
    }
}

impl Subject<'_> {
    /// The target of a button. The filter is among the fields of the form.
    fn to(&self, action: Action) -> Link {
        Link::change(action, &self.key)
    }

    fn link_with(&self, params: &[&'static str]) -> Link {
        self.visit.repeating(Link::dead_letters(&self.key), params)
    }

    async fn page(&self) -> Result<Page, CallFailure> {
        let Self { visit, key } = self;
        let backend = visit.client.doing(Operation::RangeBack)?;
        let cursor = Cursor::back_from(key.clone(), visit.params.id("at")?);
        let (listing, reasons) = tokio::try_join!(
            Listing::read(visit, &backend, key, cursor, |id, letter| self.row(id, letter)),
            self.reasons(&backend),
        )?;
        let body = html! {
            (self.origin())
            (reasons)
            form method="post" action=(self.to(Action::Redrive)) {
                (form::inner_search(&self.link_with(&FIXED_PARAMS), form::search_in_fields(visit.params.get("q"))))
                (parts::card("letters", "Dead letters", self.letters(&listing)))
            }
        };
        let page = Page::new(View::DeadLetters, names::short(key), body);
        Ok(page.below(Link::to(View::DeadLetters), b"Dead letters"))
    }

    fn origin(&self) -> Markup {
        html! {
            @if let (Ok(key), Ok(group)) = (self.visit.name("source"), self.visit.name("group")) {
                p.muted #origin {
                    "Only those that " (parts::group_of_stream(&key, &group)) " has given up. "
                    a href=(self.link_with(&["q", "reason"])) { "Show those of all groups" } ", or "
                    a href=(Link::dead_jobs(&key, &group)) { "its dead jobs in all streams that it has used" } "."
                }
            }
        }
    }

    /// A link for each frequent reason among the dead letters that match the rest of the filter.
    async fn reasons(&self, backend: &Backend) -> Result<Markup, CallFailure> {
        let filter = self.visit.filter().with_any_reason().for_stream(backend, &self.key).await?;
        let mut counts: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
        let count_and_skip = |id, letter: &Texts| {
            if let Some(metadata) =
                DeadLetterMetadata::of(letter).filter(|_| filter.matches(id, letter))
            {
                *counts.entry(reasons::headline(&metadata.reason)).or_default() += 1;
            }
            false
        };
        let scanned =
            scan(backend, Cursor::back_from(self.key.clone(), None), 1, count_and_skip).await?;
        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, count)| Reverse(*count));
        let shows_all = self.visit.params.has("reasons");
        let (shown, others) = counts.split_at(counts.len().min(if shows_all {
            ALL_REASONS_MAX
        } else {
            REASONS_MAX
        }));
        let others_text = format!(
            "and {} with {}",
            units::counted(
                others.iter().map(|(_, count)| count).sum(),
                "dead letter",
                "dead letters"
            ),
            units::counted(others.len() as u64, "other reason", "other reasons"),
        );
        Ok(html! {
            nav.actions aria-label="Reasons" {
                (self.reason_link(None, &html! { "All reasons" }))
                @for (reason, count) in shown {
                    (self.reason_link(Some(reason), &html! { (reasons::short(reason)) " " span.tag { (units::count(*count)) } }))
                }
                @match (others.is_empty(), shows_all) {
                    (true, _) => {}
                    (false, true) => { span.muted { (others_text) } }
                    (false, false) => { a href=(self.link_with(&Filter::PARAMS).with("reasons", "all")) { (others_text) } }
                }
                @if scanned.next.is_some() {
                    span.muted { "counted among the newest " (units::count(scanned.examined.count)) }
                }
            }
        })
    }

    fn reason_link(&self, reason: Option<&[u8]>, text: &Markup) -> Markup {
        let reason = reason.map(names::text);
        let current = (self.visit.params.first("reason") == reason.as_deref()).then_some("true");
        let link = self.link_with(&["q", "source", "group", "reasons"]).with_some("reason", reason);
        html! { a.button href=(link) aria-current=[current] { (text) } }
    }

    fn letters(&self, listing: &Listing) -> Markup {
        let Self { visit, key } = self;
        let has_letters = !listing.rows.is_empty();
        let first = self.link_with(&Filter::PARAMS);
        html! {
            div.tools {
                @if !visit.filter().is_empty() { (listing.summary()) }
                @if has_letters { (self.buttons()) }
                @if visit.params.has("at") { (parts::link_button(&first, "First page")) }
                (listing.continuation(first))
            }
            @if has_letters {
                (table(&LETTER_COLUMNS, listing.cells()))
            } @else if listing.next.is_none() {
                (parts::empty("No dead letter was found.", None))
            }
            @if has_letters && may_redrive(visit, key) {
                (form::redrive_options())
            }
        }
    }

    fn buttons(&self) -> Markup {
        html! {
            @if may_redrive(self.visit, &self.key) {
                button { "Redrive selected" }
                button formaction=(self.to(Action::RedriveAll)) { "Redrive all matches" }
            }
            @if self.visit.client.may_use(Operation::DeleteEntries, &self.key) {
                button.deletes formaction=(self.to(Action::Discard)) { "Delete selected" }
                button.deletes formaction=(self.to(Action::DiscardAll)) { "Delete all matches" }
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
        (fields::saved(metadata.saved.as_ref()))
        p.muted {
            span.tag.bad { (reasons::short(&metadata.reason)) } " "
            (sentences::metadata(&metadata))
        }
    }
}
