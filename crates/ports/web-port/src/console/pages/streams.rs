//! The list of streams.

use base::EntryId;
use futures::StreamExt;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::reply::StreamStatus;

use super::stream::oldest_id;
use crate::console::forms;
use crate::console::reads::in_order;
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{names, parts, sentences, units};
use crate::console::visit::Visit;

const PAGE_STREAMS: u64 = 50;

const COLUMNS: [Column; 8] = [
    Column::text("Stream"),
    Column::number("Length"),
    Column::number("Size"),
    Column::number("Groups").wide(),
    Column::number("Oldest entry").wide(),
    Column::number("Last append").wide(),
    Column::text("Retention").wide(),
    Column::number("Shard").wide(),
];

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let backend = visit.client.doing(Operation::ListStreams)?;
    let prefix = visit.params.get("prefix");
    let prefix_bytes = names::bytes(prefix.unwrap_or_default());
    let from = names::bytes(visit.params.get("from").unwrap_or_default());
    let page = backend.streams(prefix_bytes, from, PAGE_STREAMS).await?;

    let list = if !page.items.is_empty() {
        list(visit, &page.items).await
    } else if prefix.is_some() || visit.params.has("from") {
        parts::empty("No stream was found.", None)
    } else {
        let command = format!("{} XADD orders '*' item 7", visit.redis_cli());
        parts::empty("There is no stream yet. The first entry creates one:", Some(command))
    };
    let search = Input::new("Name begins with", "prefix").value(prefix).example("orders");
    let has_defaults = visit.client.may(Operation::ListDefaults, []);
    let body = html! {
        div.actions #actions {
            (new_stream(visit))
            @if has_defaults { (parts::link_button(&Link::to(View::Defaults), "Defaults")) }
        }
        (form::search(&Link::to(View::Streams), search))
        section.card #list aria-label="Streams" { (list) }
        (pager(visit, page.next.as_deref()))
    };
    Ok(Page::new(View::Streams, "Streams", body).live(true))
}

fn new_stream(visit: &Visit<'_>) -> Markup {
    let may = |operation| visit.client.may(operation, []);
    if !may(Operation::Append) && !may(Operation::CreateGroup) {
        return Markup::default();
    }
    forms::new_stream().folded(&Link::action(Action::CreateStream))
}

async fn list(visit: &Visit<'_>, streams: &[StreamStatus]) -> Markup {
    let reads: Vec<_> = streams.iter().map(|it| oldest_id(visit, it)).collect();
    let oldest_ids: Vec<_> = in_order(reads).collect().await;
    let rows = streams.iter().zip(oldest_ids).map(|(it, oldest)| row(visit, it, oldest));
    table(&COLUMNS, rows)
}

fn row(visit: &Visit<'_>, stream: &StreamStatus, oldest: Option<EntryId>) -> Markup {
    let now_ms = visit.now_ms;
    html! {
        td { (parts::named_link(&Link::stream(&stream.key), &stream.key)) }
        td.number { (units::count(stream.length)) }
        td.number { (units::size(stream.bytes)) }
        td.number.wide { (units::count(stream.groups_count)) }
        td.number.wide {
            @if let Some(id) = oldest { (units::age(id, now_ms)) }
        }
        td.number.wide { (units::age(stream.last_id, now_ms)) }
        td.wide { (sentences::retention(stream.retention)) }
        td.number.wide { (visit.site.shard_of(&stream.key)) }
    }
}

fn pager(visit: &Visit<'_>, next: Option<&[u8]>) -> Markup {
    let first = Link::to(View::Streams).with_some("prefix", visit.params.get("prefix"));
    let next = next.map(|key| first.clone().name("from", key));
    html! {
        div.actions #pages {
            @if visit.params.has("from") { (parts::link_button(&first, "First page")) }
            @if let Some(next) = next { (parts::link_button(&next, "Next page")) }
        }
    }
}
