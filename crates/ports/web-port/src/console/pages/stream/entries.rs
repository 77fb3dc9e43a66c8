//! The part of a stream's page that lists entries: a range in either direction, a search, or the live tail.
//!
//! `from` and `until` are the range that the user has typed, and `at` is where this page begins in it. A live tail has
//! `since`, the newest id when it began. A paused one is an ordinary page that begins at the newest id it has shown.

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code};
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::Texts;

use crate::console::listing::Listing;
use crate::console::view::form::{self, Input};
use crate::console::view::link::Link;
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, names, parts, units};
use crate::console::visit::Visit;
use crate::params;

/// The parameters that say which entries the user wants.
pub(super) const SELECTING_PARAMS: [&str; 3] = ["q", "from", "until"];

/// A live search looks at this many of the newest entries each second.
const LIVE_ENTRIES_MAX: u64 = 1000;

const COLUMNS: [Column; 3] =
    [Column::text("Id"), Column::text("Time, UTC").wide(), Column::text("Fields")];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    NewestFirst,
    OldestFirst,
}

struct Subject<'a> {
    visit: &'a Visit<'a>,
    key: &'a Bytes,
    backend: Backend,
    order: Order,
    /// The stream's last id before its entries were read.
    last_id: EntryId,
}

fn inputs(visit: &Visit<'_>) -> [Input; 3] {
    [
        form::search_in_fields(visit.params.get("q")),
        Input::new("From", "from")
            .value(visit.params.get("from"))
            .example("id, UTC time, or 15m ago"),
        Input::new("Until", "until").value(visit.params.get("until")).example("now"),
    ]
}

pub(super) fn search_form(visit: &Visit<'_>, key: &[u8]) -> Markup {
    let is_chosen =
        |order: Order| visit.params.get("order") == Some(order.word()) && !visit.params.has("at");
    let inputs = html! {
        @for input in inputs(visit) { (input) }
        label {
            span.label { "Direction" }
            select name="order" {
                option value="" { "Automatic" }
                @for (order, text) in [(Order::NewestFirst, "Newest first"), (Order::OldestFirst, "Oldest first")] {
                    option value=(order.word()) selected[is_chosen(order)] { (text) }
                }
            }
        }
    };
    form::search(&Link::stream(key), inputs)
}

pub(super) async fn list(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let order = Order::of(visit);
    let backend = visit.client.doing(if order == Order::NewestFirst {
        Operation::RangeBack
    } else {
        Operation::Range
    })?;
    let last_id = backend.last_id(key).await?;
    let subject = Subject { visit, key, backend, order, last_id };
    let list = if visit.params.has("live") { subject.tail().await } else { subject.page().await };
    // The page stays, so that the user can correct the search.
    list.or_else(|failure| match failure.code() {
        Code::InvalidArgument => Ok(form::mistake(&failure, &inputs(visit))),
        _ => Err(failure),
    })
}

impl Subject<'_> {
    async fn read(&self, cursor: Cursor) -> Result<Listing, CallFailure> {
        Listing::read(self.visit, &self.backend, self.key, cursor, |id, entry| self.row(id, entry))
            .await
    }

    fn row(&self, id: EntryId, entry: &Texts) -> Markup {
        html! {
            td.id { a.name href=(Link::entry(self.key, id)) { (id) } }
            td.wide.time.muted { (units::time(id.ms)) }
            td { (fields::preview(entry)) }
        }
    }

    /// The link to the stream with the same text to search for.
    fn searched(&self) -> Link {
        Link::stream(self.key).with_some("q", self.visit.params.get("q"))
    }

    async fn tail(&self) -> Result<Markup, CallFailure> {
        let listing = self
            .read(Cursor::back_from(self.key.clone(), Some(self.last_id)).at_most(LIVE_ENTRIES_MAX))
            .await?;
        let paused = self.searched().with("at", self.last_id).with("paused", 1);
        Ok(html! {
            div.tools {
                @if self.visit.params.has("q") { (listing.summary()) }
                a.button.primary href=(paused) { "Pause" }
            }
            (self.rows(&listing))
            (self.gap(&listing).await?)
        })
    }

    /// Says how many entries have arrived since the tail began, and are too old to be listed.
    async fn gap(&self, listing: &Listing) -> Result<Markup, CallFailure> {
        let first = self.visit.params.id("since")?.and_then(EntryId::next);
        let last = listing.last_examined.and_then(EntryId::previous);
        let Some((first, last)) = first.zip(last).filter(|(first, last)| first <= last) else {
            return Ok(Markup::default());
        };
        let count = self.backend.count_entries(self.key.clone(), first, last).await?;
        let link = self.searched().with("from", first).with("until", last);
        Ok(html! {
            @if count > 0 {
                p.notice #gap {
                    "Since you began or resumed, " strong { (units::entries(count)) } " more arrived before these. "
                    a href=(link) { "Show them" } "."
                }
            }
        })
    }

    async fn page(&self) -> Result<Markup, CallFailure> {
        let Self { visit, key, order, .. } = *self;
        let (from, until) = visit.range()?.into_inner();
        let at = visit.params.id("at")?;
        let cursor = match order {
            Order::NewestFirst => {
                Cursor::new(key.clone(), Some(from), at.unwrap_or(until).min(until)).reversed(true)
            }
            Order::OldestFirst => {
                Cursor::new(key.clone(), Some(at.unwrap_or(from).max(from)), until)
            }
        };
        let listing = self.read(cursor).await?;
        let selected = |order: Order| {
            visit.repeating(Link::stream(key), &SELECTING_PARAMS).with("order", order.word())
        };
        let back = order.reversed();
        let previous =
            listing.rows.first().filter(|_| at.is_some()).and_then(|(id, _)| back.after(*id));
        Ok(html! {
            div.tools {
                @if visit.params.has("q") { (listing.summary()) }
                (self.tail_button(at.filter(|_| visit.params.has("paused"))).await?)
                @if let Some(id) = previous { (parts::link_button(&selected(back).with("at", id), back.onward())) }
                @if visit.params.has("q") && !visit.params.has("paused") {
                    (listing.continuation(selected(order)))
                } @else if let Some(id) = listing.next {
                    (parts::link_button(&selected(order).with("at", id), order.onward()))
                }
            }
            (self.named_job())
            (self.rows(&listing))
        })
    }

    async fn tail_button(&self, paused_at: Option<EntryId>) -> Result<Markup, CallFailure> {
        let tail = |since| self.searched().with("live", 1).with("since", since);
        let Some(at) = paused_at else {
            return Ok(parts::link_button(&tail(self.last_id), "Live tail"));
        };
        let newer_count = match at.next() {
            Some(first) => {
                self.backend.count_entries(self.key.clone(), first, EntryId::MAX).await?
            }
            None => 0,
        };
        Ok(html! {
            span.muted { "Paused, " (units::entries(newer_count)) " behind" }
            a.button.primary href=(tail(at)) { "Resume" }
        })
    }

    /// The id that the user searches for, if the text is one.
    fn searched_id(&self) -> Option<EntryId> {
        let text = self.visit.params.get("q").filter(|it| it.contains('-'))?;
        params::id("q", text).ok()
    }

    /// The link to the job whose id the user searches for. Its groups may know it even if its entry is gone.
    fn named_job(&self) -> Markup {
        html! {
            @if let Some(id) = self.searched_id() {
                p.notice #job { a href=(Link::entry(self.key, id)) { "Open the job " (id) } ", with its state or outcome in each group." }
            }
        }
    }

    fn rows(&self, listing: &Listing) -> Markup {
        let Self { visit, key, .. } = *self;
        let is_selection =
            SELECTING_PARAMS.iter().chain(&["at"]).any(|param| visit.params.has(param));
        let append = |key| format!("{} XADD {key} '*' item 7", visit.redis_cli());
        html! {
            @if !listing.rows.is_empty() {
                (table(&COLUMNS, listing.cells()))
            } @else if !is_selection {
                (parts::empty("The stream is empty.", names::shell_word(key).map(append)))
            } @else if listing.next.is_none() && self.searched_id().is_none() {
                (parts::empty("No entry was found.", None))
            }
        }
    }
}

impl Order {
    /// A user who names a beginning wants to see what came then.
    fn of(visit: &Visit<'_>) -> Self {
        match visit.params.get("order") {
            _ if visit.params.has("live") => Self::NewestFirst,
            Some("oldest") => Self::OldestFirst,
            None if visit.params.has("from") => Self::OldestFirst,
            Some(_) | None => Self::NewestFirst,
        }
    }

    fn word(self) -> &'static str {
        match self {
            Self::NewestFirst => "newest",
            Self::OldestFirst => "oldest",
        }
    }

    fn reversed(self) -> Self {
        match self {
            Self::NewestFirst => Self::OldestFirst,
            Self::OldestFirst => Self::NewestFirst,
        }
    }

    /// The id that follows `id` in this order.
    fn after(self, id: EntryId) -> Option<EntryId> {
        match self {
            Self::NewestFirst => id.previous(),
            Self::OldestFirst => id.next(),
        }
    }

    /// The text of the link to the next page in this order.
    fn onward(self) -> &'static str {
        match self {
            Self::NewestFirst => "Older",
            Self::OldestFirst => "Newer",
        }
    }
}
