//! The page between two steps of a long change. It holds the form for the next step, so the node keeps no state, and
//! closing the page stops the work.

use maud::{Markup, html};
use port_common::failure::CallFailure;

use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::parts;
use crate::console::view::routes::{Endpoint, View};
use crate::site::counted_status_of;

pub(super) struct Steps {
    pub(super) verb: &'static str,
    /// The item of the menu to which the page belongs.
    pub(super) view: View,
    /// The list whose items are changed.
    pub(super) list: Link,
    pub(super) next: Link,
    /// The page for a user who stops.
    pub(super) stop: Link,
}

impl Steps {
    /// The console's script submits the form `#step` by itself. After a failure the form lacks that id, so the user decides
    /// whether to continue.
    pub(super) fn page(self, so_far: &Markup, failure: Option<&CallFailure>) -> Page {
        let id = failure.is_none().then_some("step");
        let body = html! {
            @if let Some(failure) = failure { (parts::failure(failure)) }
            form.card.narrow id=[id] method="post" action=(Link::endpoint(Endpoint::Change)) {
                (parts::hidden(&self.next))
                (so_far)
                div.actions {
                    button.primary { "Continue" }
                    a.button href=(self.stop) { "Stop" }
                }
            }
        };
        let title = format!("{} all matches", self.verb);
        let mut page = Page::new(self.view, title, body).standing_for(self.list);
        if let Some(failure) = failure {
            page.status = counted_status_of(failure);
        }
        page
    }
}
