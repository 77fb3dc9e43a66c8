//! One stream: its figures, its groups, and its entries in either direction.

use base::{EntryId, Feature};
use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::Texts;
use streams::policy::Retention;
use streams::reply::{GroupStatus, StreamStatus};

use super::group::lag;
use super::scheduled;
use crate::console::scan::{Scanned, scan};
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, names, parts, sentences, units};
use crate::console::visit::{Visit, once, or_reason};

const PAGE_ENTRIES: usize = 50;
const PAGE_GROUPS: u64 = 20;

/// A live search looks at this many of the newest entries each second.
const LIVE_ENTRIES_MAX: u64 = 1000;

const GROUP_COLUMNS: [Column; 5] = [
    Column::text("Group"),
    Column::text("Position").wide(),
    Column::number("Lag"),
    Column::number("Pending"),
    Column::text("Policy").wide(),
];

const ENTRY_COLUMNS: [Column; 3] =
    [Column::text("Id"), Column::text("Time, UTC").wide(), Column::text("Fields")];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    NewestFirst,
    OldestFirst,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let status = if visit.client.may(Operation::ListStreams, []) {
        Some(visit.client.doing(Operation::ListStreams)?.stream(&key).await?)
    } else {
        None
    };
    let (figures, groups, scheduled, entries) = tokio::join!(
        figures(visit, status.as_ref()),
        groups(visit, &key),
        scheduled::card(visit, &key),
        entries(visit, &key),
    );
    let body = html! {
        (actions(visit, &key, status.map(|it| it.retention)))
        (figures)
        (parts::card("groups", "Consumer groups", or_reason(groups)?))
        (scheduled?)
        (search(visit, &key))
        (parts::card("entries", "Entries", or_reason(entries)?))
    };
    let page = Page::new(View::Streams, names::short(&key), body);
    Ok(page.below(Link::to(View::Streams), b"Streams").live(visit.params.has("live")))
}

/// The id of a stream's first entry. `None` also if it can't be read: no page should fail for the
/// lack of an age, as when the stream has just been deleted.
pub(super) async fn oldest_id(visit: &Visit<'_>, stream: &StreamStatus) -> Option<EntryId> {
    if stream.length == 0 || !visit.client.may_use(Operation::Range, &stream.key) {
        return None;
    }
    let backend = visit.client.doing(Operation::Range).ok()?;
    let mut cursor = Cursor::new(stream.key.clone(), Some(EntryId::MIN), EntryId::MAX).at_most(1);
    let entries = cursor.read(&backend).await.ok()?;
    entries.first().map(|it| it.id)
}

async fn figures(visit: &Visit<'_>, stream: Option<&StreamStatus>) -> Markup {
    let Some(stream) = stream else { return Markup::default() };
    let age = |id| units::age(id, visit.now_ms);
    let oldest = oldest_id(visit, stream).await;
    parts::figures(&[
        ("Length", units::count(stream.length)),
        ("Size", units::size(stream.bytes)),
        ("Oldest entry", oldest.map(age).unwrap_or_default()),
        ("Last append", age(stream.last_id)),
        ("Retention", sentences::retention(stream.retention)),
    ])
}

fn actions(visit: &Visit<'_>, key: &Bytes, retention: Option<Retention>) -> Markup {
    let may = |operation| visit.client.may_use(operation, key);
    let retention = retention.filter(|_| may(Operation::SetRetention));
    let export = visit.filtered(Link::export(key));
    let export_text = if visit.params.has("q") { "Export the matches" } else { "Export" };
    let delete = Link::change(Action::DeleteStream, key);
    html! {
        div.actions #actions {
            @if may(Operation::Append) { (append_form(visit, key)) }
            @if may(Operation::CreateGroup) { (group_form(key)) }
            @if let Some(retention) = retention { (retention_form(key, retention)) }
            @if may(Operation::Trim) { (trim_form(key)) }
            @if may(Operation::Range) { (parts::link_button(&export, export_text)) }
            @if may(Operation::DeleteStream) { (form::delete_button(&delete)) }
        }
    }
}

fn append_form(visit: &Visit<'_>, key: &[u8]) -> Markup {
    let may_schedule =
        visit.has(Feature::Schedules) && visit.client.may_use(Operation::Schedule, key);
    let example = r#"{"item": 7}"#;
    let inputs = html! {
        label {
            span.label { "Fields as JSON" }
            textarea name="fields" rows="4" required spellcheck="false" placeholder=(example) {}
        }
        @if visit.has(Feature::AtomicAppends) {
            small.muted { "A list of objects is appended atomically: all or none." }
        }
        @if may_schedule { (Input::new("When", "due").example("now, in 15m, or a UTC time")) }
    };
    form::folded("Append", &once(Link::change(Action::Append, key)), "Append", inputs)
}

fn group_form(key: &[u8]) -> Markup {
    let inputs = html! {
        (Input::new("Name", "group").example("billing").required())
        (form::checkbox("Only entries from now on", "end", false))
    };
    form::folded("New group", &Link::change(Action::CreateGroup, key), "Create", inputs)
}

fn retention_form(key: &[u8], retention: Retention) -> Markup {
    let target = Link::change(Action::SetRetention, key);
    form::folded("Retention", &target, "Set", retention_inputs(retention))
}

pub(super) fn retention_inputs(retention: Retention) -> Markup {
    let age = retention.age_ms.map(units::exact_span);
    let size = retention.bytes.map(units::exact_size);
    html! {
        (Input::new("Age", "age").value(age).example("no limit, or 7d"))
        (Input::new("Size", "size").value(size).example("no limit, or 10 GiB"))
        (Input::new("Entries", "length").value(retention.entries).example("no limit"))
    }
}

fn trim_form(key: &[u8]) -> Markup {
    let inputs = html! {
        (Input::new("Keep this many newest entries", "length").example("1000"))
        (Input::new("Or remove those before", "before").example("id, UTC time, or 7d ago"))
    };
    form::folded("Trim", &Link::change(Action::Trim, key), "Trim", inputs)
}

async fn groups(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let backend = visit.client.doing(Operation::ListGroups)?;
    let from = names::bytes(visit.params.get("groups").unwrap_or_default());
    let page = backend.groups(key, from, PAGE_GROUPS).await?;
    if page.items.is_empty() {
        let text = "None. A group shares the entries among workers, and retries those that fail.";
        let create = |key| format!("{} XGROUP CREATE {key} workers 0", visit.redis_cli());
        return Ok(parts::empty(text, names::shell_word(key).map(create)));
    }
    let next = page.next.map(|group| Link::stream(key).name("groups", &group));
    Ok(html! {
        div.tools {
            @if let Some(next) = next { (parts::link_button(&next, "More groups")) }
        }
        (table(&GROUP_COLUMNS, page.items.iter().map(|it| group_row(key, it))))
    })
}

fn group_row(key: &[u8], group: &GroupStatus) -> Markup {
    let info = &group.info;
    let position = info.last_delivered_id;
    html! {
        td { (parts::named_link(&Link::group(key, &info.name), &info.name)) }
        td.wide { a.name href=(Link::stream(key).with("from", position)) { (position) } }
        td.number { (units::count(lag(group))) }
        td.number { (units::count(info.pending_count)) }
        td.wide.muted { (sentences::policy(group.policy.as_ref())) }
    }
}

fn search(visit: &Visit<'_>, key: &[u8]) -> Markup {
    let from = visit.params.get("from");
    let is_oldest_first = Order::of(visit) == Order::OldestFirst;
    let inputs = html! {
        (form::search_in_fields(visit.params.get("q")))
        (Input::new("From", "from").value(from).example("id, UTC time, or 15m ago"))
        label {
            span.label { "Direction" }
            select name="order" {
                option value="" { "Newest first" }
                option value="oldest" selected[is_oldest_first] { "Oldest first" }
            }
        }
    };
    form::search(&Link::stream(key), inputs)
}

async fn entries(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let from = visit.place("resume")?.or(visit.place("from")?);
    let (operation, mut cursor) = match Order::of(visit) {
        Order::NewestFirst => (Operation::RangeBack, Cursor::back_from(key.clone(), from)),
        Order::OldestFirst => {
            let start = from.unwrap_or(EntryId::MIN);
            (Operation::Range, Cursor::new(key.clone(), Some(start), EntryId::MAX))
        }
    };
    if visit.params.has("live") {
        cursor = cursor.at_most(LIVE_ENTRIES_MAX);
    }
    let backend = visit.client.doing(operation)?;
    let filter = visit.filter();
    let scanned = scan(&backend, cursor, PAGE_ENTRIES, |it| filter.matches(it)).await?;

    let list = if !scanned.found.is_empty() {
        table(&ENTRY_COLUMNS, scanned.found.iter().map(|(id, it)| entry_row(key, *id, it)))
    } else if is_search_unfinished(visit, &scanned) {
        Markup::default()
    } else if from.is_some() || visit.params.has("q") {
        parts::empty("No entry was found.", None)
    } else {
        let append = |key| format!("{} XADD {key} '*' item 7", visit.redis_cli());
        parts::empty("The stream is empty.", names::shell_word(key).map(append))
    };
    Ok(html! {
        (entry_tools(visit, key, &scanned))
        (list)
    })
}

fn entry_row(key: &[u8], id: EntryId, entry: &Texts) -> Markup {
    html! {
        td.id { a.name href=(Link::entry(key, id)) { (id) } }
        td.wide.time.muted { (units::time(id.ms)) }
        td { (fields::preview(entry)) }
    }
}

/// The result of a search, the live tail, and the links to the pages before and after.
fn entry_tools(visit: &Visit<'_>, key: &[u8], scanned: &Scanned) -> Markup {
    let order = Order::of(visit);
    let is_search = visit.params.has("q");
    let newest = visit.filtered(Link::stream(key));
    let page_at = |id, order: Order| order.added_to(newest.clone().with("from", id));

    let first =
        scanned.found.first().filter(|_| visit.params.has("from") || visit.params.has("resume"));
    let back = order.reversed();
    let previous = first.and_then(|(id, _)| back.after(*id)).map(|id| page_at(id, back));
    // A search leaves the form's `from` as it was typed, so that the next search covers the same entries.
    let search = order.added_to(newest.clone().with_some("from", visit.params.get("from")));
    let next = scanned
        .next
        .map(|id| if is_search { search.with("resume", id) } else { page_at(id, order) });
    html! {
        div.tools {
            @if is_search { (search_result(visit, scanned)) }
            @if visit.params.has("live") {
                a.button.primary href=(newest) { "Pause" }
            } @else {
                (parts::link_button(&newest.clone().with("live", 1), "Live tail"))
            }
            @if let Some(previous) = previous { (parts::link_button(&previous, back.onward())) }
            @if let Some(next) = next {
                @if is_search {
                    (continue_button(visit, scanned, next))
                } @else {
                    (parts::link_button(&next, order.onward()))
                }
            }
        }
    }
}

/// Renders the summary of a search, such as `2 matches in 20,000 entries so far`.
pub(super) fn search_result(visit: &Visit<'_>, scanned: &Scanned) -> Markup {
    let matches = units::counted(scanned.found.len() as u64, "match", "matches");
    html! {
        span.muted {
            (matches) " in " (units::entries(examined_count(visit, scanned)))
            @if scanned.next.is_some() { " so far" }
        }
    }
}

/// Whether a search has found nothing yet, so that the page's script asks for its next step.
pub(super) fn is_search_unfinished(visit: &Visit<'_>, scanned: &Scanned) -> bool {
    scanned.found.is_empty() && scanned.next.is_some() && !visit.params.has("live")
}

/// How many entries the search has examined, including those of its earlier requests that found no match.
fn examined_count(visit: &Visit<'_>, scanned: &Scanned) -> u64 {
    let earlier = visit.params.number("examined").ok().flatten().unwrap_or(0);
    earlier.saturating_add(scanned.examined.count)
}

pub(super) fn continue_button(visit: &Visit<'_>, scanned: &Scanned, next: Link) -> Markup {
    if !is_search_unfinished(visit, scanned) {
        return parts::link_button(&next, "Continue");
    }
    let next = next.with("examined", examined_count(visit, scanned));
    html! {
        span.muted { "The search goes on. Click anywhere to stop it." }
        a.button #search-step href=(next) { "Continue" }
    }
}

impl Order {
    fn of(visit: &Visit<'_>) -> Self {
        if visit.params.has("order") { Self::OldestFirst } else { Self::NewestFirst }
    }

    fn added_to(self, link: Link) -> Link {
        match self {
            Self::NewestFirst => link,
            Self::OldestFirst => link.with("order", "oldest"),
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
