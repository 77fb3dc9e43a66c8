//! Dead letters: the streams that have some, and those of one stream by reason, each with its story.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use streams::{ReadStory, Texts};

use super::entry::may_redrive;
use crate::http::console::scan::{Scanned, scan};
use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::{Action, View};
use crate::http::console::view::{fields, names, parts, sentences, units};
use crate::http::console::visit::Visit;
use crate::service::backend::Backend;
use crate::service::failure::CallFailure;
use crate::service::range::Cursor;
use crate::service::rights::Operation;

const SECTION: View = View::DeadLetters;
const PAGE_LETTERS: usize = 50;

/// The reasons are those of this many newest dead letters, and the most frequent of them.
const SAMPLED_MAX: u64 = 5000;
const REASONS_MAX: usize = 12;

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    if visit.params.has("key") {
        return of_stream(visit, visit.name("key")?).await;
    }
    let (nodes, _) = visit.history.sample(visit.site).await;
    let mut groups: Vec<_> = nodes.values().flat_map(|it| &it.groups).collect();
    groups.retain(|it| it.dead_letters > 0 && visit.client.may_use(Operation::ListGroups, &it.key));
    groups.sort_by_key(|it| Reverse(it.dead_letters));
    let rows = html! {
        @for it in &groups {
            tr {
                td { a href=(Link::dead_letters(&it.dead_letter_key)) { (names::shown(&it.dead_letter_key)) } }
                td {
                    a href=(Link::group(&it.key, &it.group)) { (names::shown(&it.group)) }
                    span.muted { " of " (names::shown(&it.key)) }
                }
                td.number { (units::count(it.dead_letters)) }
            }
        }
    };
    let command = format!(
        "{} XGROUP SETPOLICY orders billing ACKWAIT 30000 MAXDELIVER 5 DEADLETTER '{{orders}}:dead'",
        visit.redis_cli()
    );
    let body = html! {
        section.card #list aria-label="Dead-letter streams" {
            @if groups.is_empty() {
                (parts::empty("No group has dead letters. A policy lets a group give up entries that keep failing:", Some(command)))
            } @else {
                (parts::table(&["Dead-letter stream", "Filled by", "#Dead letters"], rows))
            }
        }
        (parts::search(&Link::to(SECTION), parts::input("Open another dead-letter stream", "key", None, "{orders}:dead")))
    };
    Ok(Page::new(SECTION, "Dead letters", body).live(true))
}

async fn of_stream(visit: &Visit<'_>, key: Bytes) -> Result<Page, CallFailure> {
    let backend = visit.client.doing(Operation::RangeBack)?;
    let filter = visit.filter();
    let cursor = Cursor::back_from(key.clone(), visit.place("from")?);
    let (scanned, reasons, last) = tokio::try_join!(
        scan(&backend, cursor, PAGE_LETTERS, |it| filter.matches(it)),
        reasons(visit, &backend, &key),
        backend.last_id(&key),
    )?;
    let searched = Link::dead_letters(&key).with_some("reason", visit.params.get("reason"));
    let body = html! {
        (reasons)
        (parts::search(&searched, parts::input("Search in fields", "q", visit.params.get("q"), "text, or name=value")))
        section.card #letters aria-label="Dead letters" { (letters(visit, &key, &scanned, last)) }
    };
    Ok(Page::new(SECTION, names::short(&key), body).below(Link::to(SECTION), b"Dead letters"))
}

async fn reasons(visit: &Visit<'_>, backend: &Backend, key: &Bytes) -> Result<Markup, CallFailure> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    let count = |fields: &Texts| {
        if let Some(story) = ReadStory::of(fields) {
            *counts.entry(names::short(&story.reason)).or_default() += 1;
        }
        false
    };
    let scanned =
        scan(backend, Cursor::back_from(key.clone(), None).at_most(SAMPLED_MAX), 1, count).await?;
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let all = Link::dead_letters(key).with_some("q", visit.params.get("q"));
    let chosen = visit.params.get("reason");
    Ok(html! {
        nav.actions aria-label="Reasons" {
            a.button href=(all) aria-current=[chosen.is_none().then_some("true")] { "All reasons" }
            @for (reason, count) in counts.iter().take(REASONS_MAX) {
                a.button href=(all.clone().with("reason", reason)) aria-current=[(chosen == Some(reason)).then_some("true")] {
                    bdi { (reason) } " " span.tag { (units::count(*count)) }
                }
            }
            @if scanned.count == SAMPLED_MAX || scanned.next.is_some() {
                span.muted { "counted among the newest " (units::count(scanned.count)) }
            }
        }
    })
}

/// `last` is the newest id now. "All matches" leaves later dead letters alone, which nobody has seen.
fn letters(visit: &Visit<'_>, key: &Bytes, scanned: &Scanned, last: EntryId) -> Markup {
    let to = |action| visit.filtered(Link::change(action, key));
    let may_redrive = may_redrive(visit, key) && !scanned.found.is_empty();
    let may_delete =
        visit.client.may_use(Operation::DeleteEntries, key) && !scanned.found.is_empty();
    let rows = html! {
        @for (id, fields) in &scanned.found {
            @let story = ReadStory::of(fields);
            tr {
                td.id {
                    (parts::selector(*id))
                    a href=(Link::entry(key, id)) { (Some(units::age(*id, visit.now_ms)).filter(|it| !it.is_empty()).unwrap_or(id.to_string())) }
                }
                td {
                    (fields::preview(story.as_ref().map_or(fields, |it| &it.fields)))
                    @if let Some(story) = &story {
                        p.muted { span.tag.bad { bdi { (names::short(&story.reason)) } } " " (sentences::story(story)) }
                    }
                }
                td.number { @if may_redrive { button formaction=(to(Action::Redrive).with("only", id)) { "Redrive" } } }
            }
        }
    };
    html! {
        form method="post" action=(to(Action::Redrive)) {
            div.pager {
                span.muted { (units::counted(scanned.found.len() as u64, "match", "matches")) " in " (units::entries(scanned.count)) @if scanned.next.is_some() { " so far" } }
                @if may_redrive {
                    button { "Redrive selected" }
                    button formaction=(to(Action::RedriveAll).with("until", last)) { "Redrive all matches" }
                }
                @if may_delete {
                    button formaction=(to(Action::Discard)) { "Delete selected" }
                    button formaction=(to(Action::DiscardAll).with("until", last)) { "Delete all matches" }
                }
                @if let Some(next) = scanned.next { a.button href=(visit.filtered(Link::dead_letters(key)).with("from", next)) { "Continue" } }
            }
            @if scanned.found.is_empty() {
                (parts::empty("No dead letter here.", None))
            } @else {
                (parts::table(&["Given up", "Entry and story", "#Action"], rows))
            }
            @if may_redrive {
                (parts::checkbox("If its stream no longer has an entry, a redrive appends it anew, for all groups", "add_missing", false))
            }
        }
    }
}
