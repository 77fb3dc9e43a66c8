//! One entry: its fields, its story if it is a dead letter, and where it stands in each group.

use acl::Object;
use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use streams::reply::GroupStatus;
use streams::{ReadStory, Texts};

use crate::http::console::scan::scan;
use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::{Action, View};
use crate::http::console::view::{fields, names, parts, sentences, units};
use crate::http::console::visit::{Visit, or_reason};
use crate::service::failure::CallFailure;
use crate::service::range::Cursor;
use crate::service::rights::{self, Operation};

/// Each may take a search of its dead letters.
const GROUPS_MAX: u64 = 10;

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let id = visit.selected()?[0];
    let may = |operation| visit.client.may_use(operation, &key);
    let found = async { visit.client.doing(Operation::Range)?.entry(&key, id).await }.await;
    let fields = found.clone().ok().flatten();
    let story = fields.as_ref().and_then(ReadStory::of);
    let shown = found.map(|found| match (&story, found) {
        (Some(story), _) => fields::all(&story.fields),
        (None, Some(fields)) => fields::all(&fields),
        (None, None) => parts::empty(
            "The stream has no such entry. It may have been trimmed, deleted or redriven.",
            None,
        ),
    });
    let to = |action| Link::change(action, &key).with("id", id);
    let body = html! {
        @if let Some(story) = &story {
            (parts::card("story", "Story", html! {
                p { (sentences::story(story)) " That was " (units::age(id, visit.now_ms)) "." }
                p { "Reason: " span.tag.bad { bdi { (names::text(&story.reason[..story.reason.len().min(4096)])) } } }
            }))
        }
        @if fields.is_some() {
            div.actions {
                @if story.is_some() && may_redrive(visit, &key) { (parts::button(&to(Action::Redrive), "Redrive")) }
                @if story.is_none() && may(Operation::Append) { (parts::button(&to(Action::Resend), "Send again")) }
                a.button href=(Link::export(&key).with("from", id).with("until", id)) { "Export" }
                @if may(Operation::DeleteEntries) {
                    (parts::button(&to(if story.is_some() { Action::Discard } else { Action::DeleteEntries }), "Delete"))
                }
                span.muted { (units::time(id.ms)) }
            }
        }
        (parts::card("fields", "Fields", or_reason(shown)?))
        @if story.is_none() {
            (parts::card("groups", "In each group", or_reason(fates(visit, &key, id).await)?))
        }
    };
    Ok(match story {
        Some(_) => {
            Page::new(View::DeadLetters, id.to_string(), body).below(Link::dead_letters(&key), &key)
        }
        None => Page::new(View::Streams, id.to_string(), body).below(Link::stream(&key), &key),
    })
}

pub(crate) fn may_redrive(visit: &Visit<'_>, key: &[u8]) -> bool {
    let objects: [Object<'_>; 2] = [Operation::Redrive.key(key), rights::of_redrive(None)];
    visit.client.may(Operation::Redrive, objects)
}

async fn fates(visit: &Visit<'_>, key: &Bytes, id: EntryId) -> Result<Markup, CallFailure> {
    let page =
        visit.client.doing(Operation::ListGroups)?.groups(key, Bytes::new(), GROUPS_MAX).await?;
    if page.items.is_empty() {
        return Ok(parts::empty("The stream has no consumer group.", None));
    }
    let rows = html! {
        @for group in &page.items {
            tr {
                td { a href=(Link::group(key, &group.info.name).with("from", id)) { (names::shown(&group.info.name)) } }
                td { (fate(visit, key, id, group).await?) }
            }
        }
    };
    Ok(html! {
        (parts::table(&["Group", "The entry"], rows))
        @if page.next.is_some() { p.muted { "The stream has more groups." } }
    })
}

async fn fate(
    visit: &Visit<'_>,
    key: &Bytes,
    id: EntryId,
    group: &GroupStatus,
) -> Result<Markup, CallFailure> {
    let info = &group.info;
    let pending =
        visit.client.doing(Operation::ListPending)?.pending(key, &info.name, id, 1).await?;
    if let Some(entry) = pending.first().filter(|it| it.id == id) {
        return Ok(html! { span.tag.warn { "pending" } " " (sentences::waiting(entry, group)) });
    }
    if id > info.last_delivered_id {
        return Ok(html! {
            span.tag { "not delivered" } " The group is " (units::entries(info.lag.or(info.unread).unwrap_or(0))) " behind"
            @if info.consumers_count == 0 { ", and no consumer has ever read" } "."
        });
    }
    let done =
        html! { span.tag.good { "done" } " It was acknowledged, or the group has passed over it." };
    let dead_letter = group.policy.as_ref().and_then(|it| it.dead_letter.as_ref());
    let Some(dead) = dead_letter.map(|it| &it.key).filter(|_| group.dead_letters_count > 0) else {
        return Ok(done);
    };
    let unknown = html! {
        "It is not pending: acknowledged, or "
        a href=(Link::dead_letters(dead).with("q", format!("weir-id={id}"))) { "a dead letter" } "."
    };
    if !visit.client.may_use(Operation::RangeBack, dead) {
        return Ok(unknown);
    }
    let is_it = |it: &Texts| {
        ReadStory::of(it).is_some_and(|it| (&it.stream, it.id, &it.group) == (key, id, &info.name))
    };
    let scanned = scan(
        &visit.client.doing(Operation::RangeBack)?,
        Cursor::back_from(dead.clone(), None),
        1,
        is_it,
    )
    .await?;
    Ok(match (scanned.found.first(), scanned.next) {
        (Some((letter, _)), _) => html! {
            span.tag.bad { "given up" } " " a href=(Link::entry(dead, letter)) { "Read its story" } "."
        },
        (None, Some(_)) => unknown,
        (None, None) => done,
    })
}
