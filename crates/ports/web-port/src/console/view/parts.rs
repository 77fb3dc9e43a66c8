//! Small HTML building blocks that the console's pages share, such as cards and links.

use maud::{Markup, html};
use port_common::failure::{CallFailure, Outcome};
use shard_api::problem::ProblemRecord;

use super::link::Link;
use super::names;

/// Renders a box with a title. On a page that refreshes itself, the console's script replaces each such
/// box by its `id`.
pub(crate) fn card(id: &str, title: &str, body: Markup) -> Markup {
    html! {
        section.card id=(id) {
            h2 { (title) }
            (body)
        }
    }
}

/// A row of labelled values.
pub(crate) fn figures(all: &[(&str, String)]) -> Markup {
    html! {
        dl.figures #figures {
            @for (label, value) in all {
                div {
                    dt.label { (label) }
                    dd { @if value.is_empty() { "–" } @else { (value) } }
                }
            }
        }
    }
}

/// Renders the placeholder for an empty list: `text`, and optionally a command that would fill the list.
pub(crate) fn empty(text: &str, command: Option<String>) -> Markup {
    html! {
        div.empty {
            p { (text) }
            @if let Some(command) = command { pre { (command) } }
        }
    }
}

/// A link that looks like a button.
pub(crate) fn link_button(target: &Link, text: &str) -> Markup {
    html! { a.button href=(target) { (text) } }
}

/// The links to the first and to the next groups of a stream, on the page `first`.
pub(crate) fn groups_pager(first: &Link, has_earlier: bool, next: Option<&[u8]>) -> Markup {
    html! {
        div.tools {
            @if has_earlier { (link_button(first, "First groups")) }
            @if let Some(next) = next { (link_button(&first.clone().name("groups", next), "More groups")) }
        }
    }
}

/// A link whose text is the name of a stream or group.
pub(crate) fn named_link(target: &Link, name: &[u8]) -> Markup {
    html! { a href=(target) { (names::shown(name)) } }
}

/// Renders the names of a group and its stream, such as `billing of orders`, with a link to the group.
pub(crate) fn group_of_stream(key: &[u8], group: &[u8]) -> Markup {
    html! {
        (named_link(&Link::group(key, group), group))
        span.muted { " of " (names::shown(key)) }
    }
}

/// Renders the query parameters of a link as hidden inputs of a form.
pub(crate) fn hidden(link: &Link) -> Markup {
    html! {
        @for (name, value) in &link.params { input type="hidden" name=(name) value=(value); }
    }
}

pub(crate) fn failure(failure: &CallFailure) -> Markup {
    failure_saying(failure, failure.message())
}

pub(crate) fn failure_saying(failure: &CallFailure, message: &str) -> Markup {
    html! {
        div.notice.bad role="alert" {
            p.sentence { (message) "." }
            @if failure.outcome() == Outcome::Unknown {
                p { "The change may have happened all the same. Look before you repeat it." }
            }
        }
    }
}

pub(crate) fn problems(problems: &[ProblemRecord]) -> Markup {
    html! {
        section.problems #problems aria-label="Problems" {
            @for it in problems { (problem(it)) }
        }
    }
}

fn problem(problem: &ProblemRecord) -> Markup {
    let subject = match problem.node {
        Some(node) => format!("Node {node}"),
        None => "Cluster".to_owned(),
    };
    html! {
        div.problem {
            p { strong { (subject) ": " } (with_code(&problem.cause)) "." }
            p.muted { "Next: " (with_code(&problem.next_step)) "." }
        }
    }
}

/// Shows what stands between backticks as code.
fn with_code(text: &str) -> Markup {
    html! {
        @for (at, piece) in text.split('`').enumerate() {
            @if at % 2 == 1 { code { (piece) } } @else { (piece) }
        }
    }
}

/// A group's own dead letters. Until they are counted, the length of its dead-letter stream is their bound.
pub(crate) fn dead_letters_count(own: Option<u64>, of_stream: u64) -> String {
    own.map_or_else(|| format!("up to {}", super::units::count(of_stream)), super::units::count)
}
