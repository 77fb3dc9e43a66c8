//! The console's page for one stream entry: its fields, how it became a dead letter if it is one, and
//! its delivery state in each consumer group.

use acl::Object;
use base::{EntryId, Feature};
use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::{self, Operation};
use streams::controls::Holds;
use streams::query::Query;
use streams::reply::{GroupStatus, Reply};
use streams::{DeadLetterMetadata, Texts};

use super::group::lag;
use super::holds::{self, Blocked};
use crate::console::scan::scan;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, form, parts, reasons, sentences, units};
use crate::console::visit::{Visit, or_reason};

/// The most groups for which the page shows the entry's state. Each may take a search of its dead letters.
const GROUPS_MAX: u64 = 10;

/// The most blocking keys that the page requests from a group, to look for the entry's ordering key among them.
const BLOCKING_KEYS_MAX: u64 = 100;

const GROUP_COLUMNS: [Column; 2] = [Column::text("Group"), Column::text("The entry")];

/// The entry that the page is about. It need not exist.
struct Subject<'a> {
    visit: &'a Visit<'a>,
    key: Bytes,
    id: EntryId,
    /// `None` if it doesn't exist, or the visitor may not read it.
    entry: Option<Texts>,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let id = visit.selected()?[0];
    let found = read(visit, &key, id).await;
    let entry = found.clone().ok().flatten();
    let subject = Subject { visit, key, id, entry };
    match found {
        Ok(Some(entry)) => match DeadLetterMetadata::of(&entry) {
            Some(metadata) => Ok(subject.dead_letter_page(&metadata)),
            None => subject.page(subject.actions(), fields::all(&entry)).await,
        },
        Ok(None) => {
            let text =
                "The stream has no such entry. It may have been trimmed, deleted or redriven.";
            subject.page(Markup::default(), parts::empty(text, None)).await
        }
        Err(failure) => subject.page(Markup::default(), or_reason(Err(failure))?).await,
    }
}

pub(super) fn may_redrive(visit: &Visit<'_>, key: &[u8]) -> bool {
    let objects: [Object<'_>; 2] = [Operation::Redrive.key(key), rights::of_redrive(None)];
    visit.client.may(Operation::Redrive, objects)
}

/// The fields of an entry, if it exists.
async fn read(visit: &Visit<'_>, key: &Bytes, id: EntryId) -> Result<Option<Texts>, CallFailure> {
    visit.client.doing(Operation::Range)?.entry(key, id).await
}

impl Subject<'_> {
    fn may(&self, operation: Operation) -> bool {
        self.visit.client.may_use(operation, &self.key)
    }

    fn to(&self, action: Action) -> Link {
        Link::change(action, &self.key).with("id", self.id)
    }

    async fn page(&self, actions: Markup, fields: Markup) -> Result<Page, CallFailure> {
        let groups = or_reason(self.groups().await)?;
        let body = html! {
            div.actions #actions { (actions) }
            (parts::card("groups", "In each group", groups))
            (self.fields_card(fields))
        };
        let page = Page::new(View::Streams, self.id.to_string(), body);
        Ok(page.below(Link::stream(&self.key), &self.key))
    }

    fn dead_letter_page(&self, metadata: &DeadLetterMetadata) -> Page {
        let body = html! {
            div.actions #actions { (self.dead_letter_actions()) }
            (parts::card("story", "Why it was given up", self.metadata(metadata)))
            (self.fields_card(fields::all(&metadata.fields)))
        };
        let page = Page::new(View::DeadLetters, self.id.to_string(), body);
        page.below(Link::dead_letters(&self.key), &self.key)
    }

    fn actions(&self) -> Markup {
        let resend = self.to(Action::Resend);
        html! {
            @if self.may(Operation::Append) { (form::button(&resend, "Send again")) }
            (self.export_and_delete(Action::DeleteEntries))
        }
    }

    fn dead_letter_actions(&self) -> Markup {
        let redrive = self.to(Action::Redrive);
        html! {
            @if may_redrive(self.visit, &self.key) { (form::button(&redrive, "Redrive")) }
            (self.export_and_delete(Action::Discard))
        }
    }

    fn export_and_delete(&self, deletion: Action) -> Markup {
        let export = Link::export(&self.key).with("from", self.id).with("until", self.id);
        html! {
            (parts::link_button(&export, "Export"))
            @if self.may(Operation::DeleteEntries) { (form::delete_button(&self.to(deletion))) }
        }
    }

    fn metadata(&self, metadata: &DeadLetterMetadata) -> Markup {
        let age = units::age(self.id, self.visit.now_ms);
        html! {
            p {
                (sentences::metadata(metadata))
                @if !age.is_empty() { " That was " (age) "." }
            }
            p { "Reason: " (reasons::with_lines(&metadata.reason)) }
            p.muted { "A redrive hands the entry to that group again, and deletes this letter." }
        }
    }

    fn fields_card(&self, fields: Markup) -> Markup {
        let time = units::time(self.id.ms);
        let body = html! {
            @if !time.is_empty() { div.tools { span.muted { (time) " UTC" } } }
            (fields)
        };
        parts::card("fields", "Fields", body)
    }

    async fn groups(&self) -> Result<Markup, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListGroups)?;
        let page = backend.groups(&self.key, Bytes::new(), GROUPS_MAX).await?;
        if page.items.is_empty() {
            return Ok(parts::empty("The stream has no consumer group.", None));
        }
        let mut rows = Vec::new();
        for group in &page.items {
            let name = &group.info.name;
            let link = Link::group(&self.key, name).with("from", self.id);
            let fate = self.fate_in(group).await?;
            rows.push(html! {
                td { (parts::named_link(&link, name)) }
                td { (fate) }
            });
        }
        Ok(html! {
            (table(&GROUP_COLUMNS, rows))
            @if page.next.is_some() { p.muted { "The stream has more groups." } }
        })
    }

    /// Says whether the entry is pending in a group, not delivered yet, blocked, given up or done.
    async fn fate_in(&self, group: &GroupStatus) -> Result<Markup, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListPending)?;
        let pending = backend.pending(&self.key, &group.info.name, self.id, 1).await?;
        if let Some(entry) = pending.first().filter(|it| it.id == self.id) {
            let reasons = backend.reasons(&self.key, &group.info.name, &[self.id]).await?;
            return Ok(html! {
                span.tag.warn { "pending" } " " (sentences::waiting(entry, group))
                (holds::reason(reasons.get(&self.id)))
            });
        }
        let name = &group.info.name;
        let holds = holds::read(self.visit, &self.key, name, 0).await?;
        if self.id > group.info.last_delivered_id {
            return Ok(html! { (not_delivered(group)) (holds::delay(&holds)) });
        }
        let may_be_blocked = match self.blocked_in(group).await? {
            Blocked::InLine => return Ok(in_line(&holds)),
            Blocked::Behind(pending) => return Ok(blocked(&self.key, pending)),
            Blocked::Perhaps => true,
            Blocked::No => false,
        };
        let dead_letter = group.policy.as_ref().and_then(|it| it.dead_letter_stream.as_ref());
        match dead_letter.filter(|_| group.dead_letters_count > 0) {
            Some(dead) => self.given_up_or_done(name, dead, may_be_blocked).await,
            None => Ok(done(may_be_blocked)),
        }
    }

    async fn blocked_in(&self, group: &GroupStatus) -> Result<Blocked, CallFailure> {
        if self.visit.has(Feature::Quotas) {
            let query = Query::Blocker {
                key: self.key.clone(),
                group: group.info.name.clone(),
                id: self.id,
            };
            return Ok(
                match self.visit.client.doing(Operation::ListPending)?.read(query).await? {
                    Reply::Ids(pending) => {
                        pending.first().map_or(Blocked::InLine, |id| Blocked::Behind(*id))
                    }
                    _ => Blocked::No,
                },
            );
        }
        // Older programs list only the keys that block most.
        let holds = holds::read(self.visit, &self.key, &group.info.name, BLOCKING_KEYS_MAX).await?;
        Ok(match holds::order_field(group).zip(self.entry.as_ref()) {
            Some((field, entry)) => holds::blocked(&holds, field, self.id, entry),
            None if holds.blocked_count == 0 => Blocked::No,
            None => Blocked::Perhaps,
        })
    }

    /// Searches a group's dead letters for the entry.
    async fn given_up_or_done(
        &self,
        group: &Bytes,
        dead_letter_key: &Bytes,
        may_be_blocked: bool,
    ) -> Result<Markup, CallFailure> {
        let search = Link::dead_letters(dead_letter_key).with("q", format!("weir-id={}", self.id));
        let unknown = html! {
            "It is not pending: acknowledged, "
            @if may_be_blocked { "blocked, " }
            "or " a href=(search) { "a dead letter" } "."
        };
        if !self.visit.client.may_use(Operation::RangeBack, dead_letter_key) {
            return Ok(unknown);
        }
        let is_its_metadata =
            |it: DeadLetterMetadata| it.stream == self.key && it.id == self.id && it.group == group;
        let backend = self.visit.client.doing(Operation::RangeBack)?;
        let cursor = Cursor::back_from(dead_letter_key.clone(), None);
        let is_its_letter =
            |letter: &Texts| DeadLetterMetadata::of(letter).is_some_and(is_its_metadata);
        let scanned = scan(&backend, cursor, 1, is_its_letter).await?;
        Ok(match (scanned.found.first(), scanned.next) {
            (Some((letter, _)), _) => given_up(&Link::entry(dead_letter_key, letter)),
            (None, Some(_)) => unknown,
            (None, None) => done(may_be_blocked),
        })
    }
}

fn not_delivered(group: &GroupStatus) -> Markup {
    html! {
        span.tag { "not delivered" } " The group is " (units::entries(lag(group))) " behind"
        @if group.info.consumers_count == 0 { ", and has no consumer" }
        "."
    }
}

fn blocked(key: &[u8], pending: EntryId) -> Markup {
    html! {
        span.tag.warn { "blocked" } " It waits behind entry "
        a.name href=(Link::entry(key, pending)) { (pending) }
        ", which has the same key and is pending."
    }
}

fn in_line(holds: &Holds) -> Markup {
    html! {
        span.tag { "not delivered" } " It waits for a worker, behind any earlier entries of its key."
        @if let Some(usage) = holds.quotas.filter(|it| it.keys_in_line > 1) {
            " " (units::count(usage.keys_in_line)) " keys take turns."
        }
        (holds::delay(holds))
    }
}

fn given_up(letter: &Link) -> Markup {
    html! { span.tag.bad { "given up" } " " a href=(letter) { "Open the dead letter" } "." }
}

/// Renders the state of an entry that the group has read past, and that is neither pending nor a dead letter.
fn done(may_be_blocked: bool) -> Markup {
    if may_be_blocked {
        return html! { "It is not pending: acknowledged, or blocked behind an entry of its key." };
    }
    html! { span.tag.good { "done" } " It was acknowledged, or the group has skipped it." }
}
