//! One stream: its figures, its groups, and its entries in either direction.

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use streams::policy::Retention;

use crate::http::console::scan::{Scanned, scan};
use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::{Action, View};
use crate::http::console::view::{fields, names, parts, sentences, units};
use crate::http::console::visit::{Visit, once, or_reason};
use crate::service::failure::CallFailure;
use crate::service::range::Cursor;
use crate::service::rights::Operation;

const PAGE_ENTRIES: usize = 50;
const PAGE_GROUPS: u64 = 20;

/// A live search looks at this many of the newest entries each second.
const LIVE_ENTRIES_MAX: u64 = 1000;

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let status = match visit.client.may(Operation::ListStreams, []) {
        true => Some(visit.client.doing(Operation::ListStreams)?.stream(&key).await?),
        false => None,
    };
    let (groups, entries) = tokio::join!(groups(visit, &key), entries(visit, &key));
    let inputs = html! {
        (parts::input("Search in fields", "q", visit.params.get("q"), "text, or name=value"))
        (parts::input("From", "from", visit.params.get("from"), "id, UTC time, or 15m ago"))
        label {
            span.label { "Direction" }
            select name="order" {
                option value="" { "Newest first" }
                option value="oldest" selected[visit.params.has("order")] { "Oldest first" }
            }
        }
    };
    let body = html! {
        @if let Some(it) = &status {
            (parts::figures(&[
                ("Length", units::count(it.length)),
                ("Size", units::size(it.bytes)),
                ("Last append", units::age(it.last_id, visit.now_ms)),
                ("Keeps", sentences::retention(it.retention)),
            ]))
        }
        div.actions #actions { (actions(visit, &key, status.map(|it| it.retention))) }
        (parts::card("groups", "Consumer groups", or_reason(groups)?))
        (parts::search(&Link::stream(&key), inputs))
        (parts::card("entries", "Entries", or_reason(entries)?))
    };
    let page = Page::new(View::Streams, names::short(&key), body);
    Ok(page.below(Link::to(View::Streams), b"Streams").live(visit.params.has("live")))
}

fn actions(visit: &Visit<'_>, key: &Bytes, retention: Option<Retention>) -> Markup {
    let may = |operation| visit.client.may_use(operation, key);
    let to = |action| Link::change(action, key);
    html! {
        @if may(Operation::Append) {
            (parts::action("Append", &once(to(Action::Append)), "Append", html! {
                label {
                    span.label { "Fields as JSON" }
                    textarea name="fields" rows="4" spellcheck="false" placeholder=r#"{"item": 7}"# {}
                }
            }))
        }
        @if may(Operation::CreateGroup) {
            (parts::action("New group", &to(Action::CreateGroup), "Create", html! {
                (parts::input("Name", "group", None, "billing"))
                (parts::checkbox("Only entries from now on", "end", false))
            }))
        }
        @if let Some(it) = retention.filter(|_| may(Operation::SetRetention)) {
            (parts::action("Retention", &to(Action::SetRetention), "Set", html! {
                (parts::input("Age", "age", it.age_ms.map(units::exact_span).as_deref(), "no limit, or 7d"))
                (parts::input("Size", "size", it.bytes.map(units::exact_size).as_deref(), "no limit, or 10 GiB"))
                (parts::input("Entries", "length", it.entries.map(|it| it.to_string()).as_deref(), "no limit"))
            }))
        }
        @if may(Operation::Trim) {
            (parts::action("Trim", &to(Action::Trim), "Trim", html! {
                (parts::input("Keep this many newest entries", "length", None, "1000"))
                (parts::input("Or remove those before", "before", None, "id, UTC time, or 7d ago"))
            }))
        }
        @if may(Operation::Range) {
            a.button href=(visit.filtered(Link::export(key))) {
                @if visit.params.has("q") { "Export the matches" } @else { "Export" }
            }
        }
        @if may(Operation::DeleteStream) { (parts::button(&to(Action::DeleteStream), "Delete")) }
    }
}

async fn groups(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let from = names::bytes(visit.params.get("groups").unwrap_or_default());
    let page = visit.client.doing(Operation::ListGroups)?.groups(key, from, PAGE_GROUPS).await?;
    if page.items.is_empty() {
        return Ok(parts::empty(
            "None. A group shares the entries among workers, and retries those that fail.",
            None,
        ));
    }
    let rows = html! {
        @for group in &page.items {
            @let info = &group.info;
            tr {
                td { a href=(Link::group(key, &info.name)) { (names::shown(&info.name)) } }
                td.wide { a.name href=(Link::stream(key).with("from", info.last_delivered_id)) { (info.last_delivered_id) } }
                td.number { (units::count(info.lag.or(info.unread).unwrap_or(0))) }
                td.number { (units::count(info.pending_count)) }
                td.wide.muted { (sentences::policy(group.policy.as_ref())) }
            }
        }
    };
    Ok(html! {
        (parts::table(&["Group", "Position~", "#Lag", "#Pending", "Policy~"], rows))
        @if let Some(next) = &page.next {
            div.pager { a.button href=(Link::stream(key).name("groups", next)) { "More groups" } }
        }
    })
}

async fn entries(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let is_forward = visit.params.has("order");
    let from = visit.place("from")?;
    let (operation, cursor) = match is_forward {
        true => {
            (Operation::Range, Cursor::new(key.clone(), from.or(Some(EntryId::MIN)), EntryId::MAX))
        }
        false => (Operation::RangeBack, Cursor::back_from(key.clone(), from)),
    };
    let cursor = cursor.at_most(if visit.params.has("live") { LIVE_ENTRIES_MAX } else { u64::MAX });
    let filter = visit.filter();
    let scanned =
        scan(&visit.client.doing(operation)?, cursor, PAGE_ENTRIES, |it| filter.matches(it))
            .await?;
    let rows = html! {
        @for (id, fields) in &scanned.found {
            tr {
                td.id { a.name href=(Link::entry(key, id)) { (id) } }
                td.wide.time.muted { (units::time(id.ms)) }
                td { (fields::preview(fields)) }
            }
        }
    };
    Ok(html! {
        (pager(visit, key, &scanned, from.is_some()))
        @if !scanned.found.is_empty() {
            (parts::table(&["Id", "Time, UTC~", "Fields"], rows))
        } @else if from.is_some() || visit.params.has("q") {
            (parts::empty("None here.", None))
        } @else {
            (parts::empty("The stream is empty. Append above, or with XADD.", None))
        }
    })
}

fn pager(visit: &Visit<'_>, key: &Bytes, scanned: &Scanned, has_start: bool) -> Markup {
    let is_forward = visit.params.has("order");
    let is_search = visit.params.has("q");
    let start = visit.filtered(Link::stream(key));
    let at = |id: EntryId, is_forward: bool| {
        start.clone().with("from", id).with_some("order", is_forward.then_some("oldest"))
    };
    let first = scanned.found.first().map(|(id, _)| *id).filter(|_| has_start);
    let before = first.and_then(if is_forward { EntryId::previous } else { EntryId::next });
    let word = |is_forward| if is_forward { "Newer" } else { "Older" };
    html! {
        div.pager {
            @if is_search {
                span.muted {
                    (units::counted(scanned.found.len() as u64, "match", "matches")) " in " (units::entries(scanned.count))
                    @if scanned.next.is_some() { " so far" }
                }
            }
            @if visit.params.has("live") {
                a.button.primary href=(start) { "Pause" }
            } @else {
                a.button href=(start.clone().with("live", 1)) { "Live tail" }
            }
            @if let Some(id) = before { a.button href=(at(id, !is_forward)) { (word(!is_forward)) } }
            @if let Some(id) = scanned.next {
                a.button href=(at(id, is_forward)) { @if is_search { "Continue" } @else { (word(is_forward)) } }
            }
        }
    }
}
