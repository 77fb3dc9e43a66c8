//! The scheduled entries of one stream, in the order in which they are due.

use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::schedule::{Repeat, Scheduled, ScheduledPage};

use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, form, names, parts, units};
use crate::console::visit::{Visit, or_reason};

const PAGE_ENTRIES: u64 = 50;

/// The most scheduled entries that a stream's page shows.
const CARD_ENTRIES: u64 = 3;

/// A scheduled entry that is late by less than this is shown as due "now", because a short delay is normal.
const OVERDUE_MS: u64 = 2000;

const COLUMNS: [Column; 5] = [
    Column::text("Due"),
    Column::text("Time, UTC").wide(),
    Column::text("Name").wide(),
    Column::text("Fields"),
    Column::action(),
];

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let card = parts::card("scheduled", "Next to be appended", or_reason(part(visit, &key).await)?);
    let page = Page::new(View::Streams, "Scheduled entries", card);
    Ok(page.below(Link::stream(&key), &key).live(true))
}

/// Renders one page of a stream's scheduled entries. The URL parameter `after` says where the page starts.
async fn part(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let after = visit.params.id("after")?;
    let backend = visit.client.doing(Operation::ListScheduled)?;
    let page = backend.scheduled(key, after, PAGE_ENTRIES).await?;

    let first = Link::scheduled(key);
    let next = page.next.map(|position| first.clone().with("after", position));
    let list =
        if page.entries.is_empty() { nothing(visit, key, &page) } else { list(visit, key, &page) };
    Ok(html! {
        div.tools {
            span.muted { (units::entries(page.total)) }
            @if after.is_some() { (parts::link_button(&first, "First page")) }
            @if let Some(next) = next { (parts::link_button(&next, "Next page")) }
        }
        (list)
    })
}

/// The first scheduled entries, for the page of their stream. Empty if there are none to show.
pub(super) async fn card(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    if !visit.client.may_use(Operation::ListScheduled, key) {
        return Ok(Markup::default());
    }
    let backend = visit.client.doing(Operation::ListScheduled)?;
    let page = backend.scheduled(key, None, CARD_ENTRIES).await?;
    if page.entries.is_empty() {
        return Ok(Markup::default());
    }
    let body = html! {
        div.tools {
            span.muted { (units::entries(page.total)) }
            (parts::link_button(&Link::scheduled(key), "Show all"))
        }
        (list(visit, key, &page))
    };
    Ok(parts::card("scheduled", "Scheduled", body))
}

fn nothing(visit: &Visit<'_>, key: &[u8], page: &ScheduledPage) -> Markup {
    if page.total > 0 {
        return parts::empty("No later entry is scheduled.", None);
    }
    let schedule = |key| format!("{} XSCHEDULE {key} IN 60000 item 7", visit.redis_cli());
    parts::empty("No entry is scheduled.", names::shell_word(key).map(schedule))
}

fn list(visit: &Visit<'_>, key: &[u8], page: &ScheduledPage) -> Markup {
    table(&COLUMNS, page.entries.iter().map(|entry| row(visit, key, entry)))
}

fn row(visit: &Visit<'_>, key: &[u8], entry: &Scheduled) -> Markup {
    let cancel = Link::change(Action::Unschedule, key).name("name", &entry.name);
    let may_cancel = visit.client.may_use(Operation::Unschedule, key);
    html! {
        td.time {
            (due(entry.position.ms, visit.now_ms))
            @match &entry.repeat {
                Some(Repeat::EveryMs(ms)) => div.muted { "every " (units::exact_span(*ms)) },
                Some(Repeat::Cron(cron)) => div.muted { code { (cron.expression) } " " (cron.zone) },
                None => {},
            }
            @if let Some(count) = entry.skipped_count {
                div.muted { "skipped to avoid an overlap: " (units::count(count)) }
            }
        }
        td.wide.time.muted { (units::time(entry.position.ms)) }
        td.wide.name { (names::shown(&entry.name)) }
        td { (fields::preview(&entry.fields)) }
        td.number {
            @if may_cancel { (form::button(&cancel, "Cancel")) }
        }
    }
}

fn due(due_ms: u64, now_ms: u64) -> Markup {
    html! {
        @if due_ms > now_ms {
            "in " (units::span(due_ms - now_ms))
        } @else if now_ms - due_ms < OVERDUE_MS {
            "now"
        } @else {
            span.tag.warn { (units::span(now_ms - due_ms)) " overdue" }
        }
    }
}
