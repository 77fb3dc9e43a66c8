//! The list of the consumer groups of all streams, ordered by stream and then by group.

use bytes::Bytes;
use futures::StreamExt;
use maud::{Markup, html};
use port_common::dead_letters::Counting;
use port_common::failure::{CallFailure, if_found};
use port_common::rights::Operation;
use streams::reply::GroupStatus;

use super::causes;
use super::group::lag;
use crate::console::reads::{in_order, read_all};
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::View;
use crate::console::view::table::{Column, table};
use crate::console::view::{names, parts, units};
use crate::console::visit::Visit;

const PAGE_GROUPS: usize = 50;

/// The most streams that one page examines. A stream without groups costs no read of its own.
const STREAMS_MAX: u64 = 500;

const COLUMNS: [Column; 5] = [
    Column::text("Stream"),
    Column::text("Group"),
    Column::number("Lag"),
    Column::number("Pending"),
    Column::number("Dead"),
];

/// The place in the list at which a page begins.
#[derive(Default)]
pub(super) struct Position {
    key: Bytes,
    group: Bytes,
}

/// The groups of one page, each with the key of its stream.
pub(super) struct Listed {
    pub(super) groups: Vec<(Bytes, GroupStatus)>,
    pub(super) next: Option<Position>,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let prefix = visit.params.get("prefix");
    let is_first_page = !visit.params.has("from") && !visit.params.has("group");
    let name = |param| names::bytes(visit.params.get(param).unwrap_or_default());
    let listed =
        read(visit, name("prefix"), Position { key: name("from"), group: name("group") }).await?;
    let list = if !listed.groups.is_empty() {
        let counting = visit.site.count_dead_letters();
        let reads: Vec<_> =
            listed.groups.iter().map(|(key, it)| row(visit, &counting, key, it)).collect();
        let rows = read_all(reads).await?;
        table(&COLUMNS, rows)
    } else if listed.next.is_some() {
        parts::empty("These streams have no group. More streams follow on the next page.", None)
    } else if prefix.is_some() || !is_first_page {
        parts::empty("No group was found.", None)
    } else {
        let command = format!("{} XGROUP CREATE orders billing 0 MKSTREAM", visit.redis_cli());
        parts::empty("No group was found. This command creates one:", Some(command))
    };
    let search = Input::new("Stream begins with", "prefix").value(prefix).example("orders");
    let first = Link::to(View::Groups).with_some("prefix", prefix);
    let next = listed.next.map(|it| first.clone().name("from", &it.key).name("group", &it.group));
    let body = html! {
        (form::search(&Link::to(View::Groups), search))
        section.card #list aria-label="Groups" { (list) }
        div.actions #pages {
            @if !is_first_page { (parts::link_button(&first, "First page")) }
            @if let Some(next) = next { (parts::link_button(&next, "Next page")) }
        }
    };
    Ok(Page::new(View::Groups, "Groups", body).live(true))
}

/// Reads the groups that the caller may see, of the streams that begin with `prefix`.
pub(super) async fn read(
    visit: &Visit<'_>,
    prefix: Bytes,
    start: Position,
) -> Result<Listed, CallFailure> {
    let lister = visit.client.doing(Operation::ListStreams)?;
    let backend = visit.client.doing(Operation::ListGroups)?;
    let mut streams = lister.streams(prefix, start.key.clone(), STREAMS_MAX).await?;
    streams
        .items
        .retain(|it| it.groups_count > 0 && visit.client.may_use(Operation::ListGroups, &it.key));

    let reads = Vec::from_iter(streams.items.iter().map(|it| {
        let from = if it.key == start.key { start.group.clone() } else { Bytes::new() };
        backend.groups(&it.key, from, PAGE_GROUPS as u64)
    }));
    // A read begins only when it is polled, so the streams behind a full page are not read.
    let mut pages = in_order(reads);
    let mut groups = Vec::new();
    for key in streams.items.iter().map(|it| &it.key) {
        let read = pages.next().await.expect("each stream has a read");
        let Some(page) = if_found(read)? else { continue };
        let mut found = page.items.into_iter();
        let room = PAGE_GROUPS - groups.len();
        groups.extend(found.by_ref().take(room).map(|group| (key.clone(), group)));
        if let Some(group) = found.next().map(|it| it.info.name).or(page.next) {
            return Ok(Listed { groups, next: Some(Position { key: key.clone(), group }) });
        }
    }
    let next = streams.next.clone().map(|key| Position { key, group: Bytes::new() });
    Ok(Listed { groups, next })
}

async fn row(
    visit: &Visit<'_>,
    counting: &Counting<'_>,
    key: &Bytes,
    group: &GroupStatus,
) -> Result<Markup, CallFailure> {
    let name = &group.info.name;
    // The group may have been deleted since it was listed.
    let causes = if_found(causes::read(visit, key, group).await)?.unwrap_or_default();
    let dead_letters = counting.of_group(key, group).await;
    let dead_letter_key = group.policy.as_ref().and_then(|it| it.dead_letter_stream.as_ref());
    Ok(html! {
        td { (parts::named_link(&Link::stream(key), key)) }
        td { (parts::named_link(&Link::group(key, name), name)) @for cause in causes { (cause) } }
        td.number { (units::count(lag(group))) }
        td.number { (units::count(group.info.pending_count)) }
        td.number {
            @if let Some(dead) = dead_letter_key.filter(|_| dead_letters != Some(0)) {
                a.tag.bad href=(Link::dead_letters_of(dead, key, name)) { (parts::dead_letters_count(dead_letters, group.dead_letters_count)) }
            }
        }
    })
}
