//! The console's page that lists the default limits for streams, by key prefix.

use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::defaults::PrefixDefaults;

use crate::console::forms;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{form, parts, sentences, units};
use crate::console::visit::Visit;

const COLUMNS: [Column; 4] = [
    Column::text("Prefix"),
    Column::text("Retention"),
    Column::text("Deleted when idle for"),
    Column::action(),
];

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let all = visit.client.doing(Operation::ListDefaults)?.list_defaults().await?;
    let edited =
        visit.name("prefix").ok().and_then(|prefix| all.iter().find(|it| it.prefix == prefix));
    let body = match edited {
        Some(_) => forms::defaults(edited)
            .unfolded(&Link::action(Action::SetDefaults), &Link::to(View::Defaults)),
        None => body(visit, &all),
    };
    Ok(Page::new(View::Streams, "Defaults", body).below(Link::to(View::Streams), b"Streams"))
}

fn body(visit: &Visit<'_>, all: &[PrefixDefaults]) -> Markup {
    let list = if all.is_empty() {
        let text = "None. Defaults give all streams of a prefix a retention, and delete idle ones.";
        let command = format!("{} XDEFAULTS SET chat: KEEP-LEN 1000", visit.redis_cli());
        parts::empty(text, Some(command))
    } else {
        table(&COLUMNS, all.iter().map(|it| row(visit, it)))
    };
    html! {
        div.actions #actions {
            @if visit.client.may(Operation::SetDefaults, []) { (forms::defaults(None).folded(&Link::action(Action::SetDefaults))) }
        }
        section.card #list aria-label="Defaults" { (list) }
        p.muted { "The longest prefix of a stream counts. Its own retention comes first." }
    }
}

fn row(visit: &Visit<'_>, defaults: &PrefixDefaults) -> Markup {
    let prefix = &defaults.prefix;
    let streams = Link::to(View::Streams).name("prefix", prefix);
    let edit = Link::to(View::Defaults).name("prefix", prefix);
    let delete = Link::action(Action::DeleteDefaults).name("prefix", prefix);
    html! {
            td { (parts::named_link(&streams, prefix)) }
            td { (sentences::retention(defaults.retention)) }
            td { (defaults.idle_ms.map_or("never".to_owned(), units::exact_span)) }
            td.number {
                @if visit.client.may(Operation::SetDefaults, []) { a href=(edit) { "Edit" } " " }
    @if visit.client.may(Operation::DeleteDefaults, []) { (form::delete_button(&delete)) }
            }
        }
}
