//! The list of streams.

use maud::{Markup, html};
use streams::reply::StreamStatus;

use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::{Action, View};
use crate::http::console::view::{names, parts, sentences, units};
use crate::http::console::visit::Visit;
use crate::service::failure::CallFailure;
use crate::service::rights::Operation;

const PAGE_STREAMS: u64 = 50;

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let backend = visit.client.doing(Operation::ListStreams)?;
    let prefix = visit.params.get("prefix");
    let [prefix_bytes, from] =
        [prefix, visit.params.get("from")].map(|it| names::bytes(it.unwrap_or_default()));
    let mut page = backend.streams(prefix_bytes, from, PAGE_STREAMS).await?;
    page.items.retain(|it| backend.permit.sees(&it.key));
    let first = Link::to(View::Streams).with_some("prefix", prefix);
    let new = html! {
        (parts::input("Name", "key", None, "orders"))
        (parts::input("Its first consumer group, if any", "group", None, "billing"))
    };
    let body = html! {
        @if visit.client.may(Operation::Append, []) || visit.client.may(Operation::CreateGroup, []) {
            div.actions #actions { (parts::action("New stream", &Link::action(Action::CreateStream), "Create", new)) }
        }
        (parts::search(&Link::to(View::Streams), parts::input("Name begins with", "prefix", prefix, "orders")))
        section.card #list aria-label="Streams" {
            @if !page.items.is_empty() {
                (list(&page.items, visit.now_ms))
            } @else if prefix.is_some() || page.next.is_some() {
                (parts::empty("None here.", None))
            } @else {
                (parts::empty("There is no stream yet. The first entry creates one:", Some(format!("{} XADD orders '*' item 7", visit.redis_cli()))))
            }
            div.pager {
                @if visit.params.has("from") { a.button href=(first) { "First page" } }
                @if let Some(next) = &page.next { a.button href=(first.clone().name("from", next)) { "Next page" } }
            }
        }
    };
    Ok(Page::new(View::Streams, "Streams", body).live(true))
}

fn list(streams: &[StreamStatus], now_ms: u64) -> Markup {
    let rows = html! {
        @for it in streams {
            tr {
                td { a href=(Link::stream(&it.key)) { (names::shown(&it.key)) } }
                td.number { (units::count(it.length)) }
                td.number { (units::size(it.bytes)) }
                td.number.wide { (units::count(it.groups_count)) }
                td.number.wide { (units::age(it.last_id, now_ms)) }
                td.wide { (sentences::retention(it.retention)) }
            }
        }
    };
    parts::table(&["Stream", "#Length", "#Size", "#Groups~", "#Last append~", "Keeps~"], rows)
}
