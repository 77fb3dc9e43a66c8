//! The console's page for one stream entry: its fields, how it became a dead letter if it is one, and
//! its delivery state in each consumer group.

mod in_groups;

use acl::Object;
use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::rights::{self, Operation};
use streams::{DeadLetterMetadata, Texts};

use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::{fields, form, parts, reasons, sentences, units};
use crate::console::visit::{Visit, or_reason};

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
            let last_id = visit.client.doing(Operation::Range)?.last_id(&subject.key).await?;
            let text = if id > last_id {
                "The stream has never had this entry: all its ids are lower."
            } else {
                "The stream has no such entry. It was trimmed, deleted or redriven, or it never existed."
            };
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
}
