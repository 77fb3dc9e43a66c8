//! One stream: its figures, its limits, its groups, and its entries.

mod entries;

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::forecast::{Assumption, Forecast};
use streams::reply::{GroupStatus, StreamStatus};

use super::group::lag;
use super::scheduled;
use crate::console::forms;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{form, names, parts, sentences, units};
use crate::console::visit::{Visit, once, or_reason};

const PAGE_GROUPS: u64 = 20;

const GROUP_COLUMNS: [Column; 5] = [
    Column::text("Group"),
    Column::text("Position").wide(),
    Column::number("Lag"),
    Column::number("Pending"),
    Column::text("Policy").wide(),
];

/// What the page shows to a user who may list streams.
struct Described {
    status: StreamStatus,
    limits: Forecast,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let described = if visit.client.may(Operation::ListStreams, []) {
        let backend = visit.client.doing(Operation::ListStreams)?;
        let status = backend.stream(&key).await?;
        Some(Described { status, limits: backend.forecast(&key, Assumption::Unchanged).await? })
    } else {
        None
    };
    let (figures, groups, scheduled, entries) = tokio::join!(
        figures(visit, described.as_ref()),
        groups(visit, &key),
        scheduled::card(visit, &key),
        entries::list(visit, &key),
    );
    let body = html! {
        (actions(visit, &key, described.as_ref()))
        (figures)
        (parts::card("groups", "Consumer groups", or_reason(groups)?))
        (scheduled?)
        (entries::search_form(visit, &key))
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

async fn figures(visit: &Visit<'_>, described: Option<&Described>) -> Markup {
    let Some(Described { status, limits }) = described else { return Markup::default() };
    let age = |id| units::age(id, visit.now_ms);
    let oldest = oldest_id(visit, status).await;
    let retention = sentences::retention_with_origin(limits);
    html! {
        (parts::figures(&[
            ("Length", units::count(status.length)),
            ("Size", units::size(status.bytes)),
            ("Oldest entry", oldest.map(age).unwrap_or_default()),
            ("Last append", age(status.last_id)),
        ]))
        p.muted #limits {
            "It keeps " (retention) ". "
            (sentences::idleness(limits).unwrap_or_default())
        }
    }
}

fn actions(visit: &Visit<'_>, key: &Bytes, described: Option<&Described>) -> Markup {
    let may = |operation| visit.client.may_use(operation, key);
    let to = |action| Link::change(action, key);
    let retention = described
        .filter(|_| may(Operation::SetRetention))
        .map(|it| forms::retention(it.limits.own_retention, it.limits.defaults.as_ref()));
    let export = visit.repeating(Link::export(key), &entries::SELECTING_PARAMS);
    let is_selection = entries::SELECTING_PARAMS.iter().any(|param| visit.params.has(param));
    let export_text = if is_selection { "Export the matches" } else { "Export" };
    html! {
        div.actions #actions {
            @if may(Operation::Append) { (forms::append(visit, key).folded(&once(to(Action::Append)))) }
            @if may(Operation::CreateGroup) { (forms::new_group().folded(&to(Action::CreateGroup))) }
            @if let Some(form) = retention { (form.folded(&to(Action::SetRetention))) }
            @if may(Operation::Trim) { (forms::trim().folded(&to(Action::Trim))) }
            @if may(Operation::Range) { (parts::link_button(&export, export_text)) }
            @if may(Operation::DeleteStream) { (form::delete_button(&to(Action::DeleteStream))) }
        }
    }
}

async fn groups(visit: &Visit<'_>, key: &Bytes) -> Result<Markup, CallFailure> {
    let backend = visit.client.doing(Operation::ListGroups)?;
    let page = backend.groups(key, visit.name("groups").unwrap_or_default(), PAGE_GROUPS).await?;
    if page.items.is_empty() {
        let text = "None. A group shares the entries among workers, and retries those that fail.";
        let create = |key| format!("{} XGROUP CREATE {key} workers 0", visit.redis_cli());
        return Ok(parts::empty(text, names::shell_word(key).map(create)));
    }
    Ok(html! {
        (parts::groups_pager(&Link::stream(key), visit.params.has("groups"), page.next.as_deref()))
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
