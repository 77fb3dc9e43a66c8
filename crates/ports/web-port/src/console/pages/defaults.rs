//! The console's page that lists the default limits for streams, by key prefix.

use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::defaults::PrefixDefaults;
use streams::policy::Retention;

use super::stream::retention_inputs;
use crate::console::view::form::{self, Input};
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{parts, sentences, units};
use crate::console::visit::Visit;

const COLUMNS: [Column; 4] = [
    Column::text("Prefix"),
    Column::text("Retention"),
    Column::text("Deleted when idle for"),
    Column::action(),
];

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let all = visit.client.doing(Operation::ListDefaults)?.list_defaults().await?;
    let body = body(visit, &all);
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
            @if visit.client.may(Operation::SetDefaults, []) { (set_form()) }
        }
        section.card #list aria-label="Defaults" { (list) }
        p.muted { "The longest prefix of a stream counts. Its own retention comes first." }
    }
}

fn set_form() -> Markup {
    let inputs = html! {
        (Input::new("Streams that begin with", "prefix").example("chat:").required())
        (retention_inputs(Retention::default()))
        (Input::new("Delete a stream without an append for", "idle").example("never, or 30d"))
        small.muted { "This replaces all defaults of the prefix." }
    };
    form::folded("Set defaults", &Link::action(Action::SetDefaults), "Set", inputs)
}

fn row(visit: &Visit<'_>, defaults: &PrefixDefaults) -> Markup {
    let prefix = &defaults.prefix;
    let streams = Link::to(View::Streams).name("prefix", prefix);
    let delete = Link::action(Action::DeleteDefaults).name("prefix", prefix);
    html! {
        td { (parts::named_link(&streams, prefix)) }
        td { (sentences::retention(defaults.retention)) }
        td { (defaults.idle_ms.map_or("never".to_owned(), units::exact_span)) }
        td.number {
            @if visit.client.may(Operation::DeleteDefaults, []) { (form::delete_button(&delete)) }
        }
    }
}
