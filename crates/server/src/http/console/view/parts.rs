//! The parts that pages are made of.

use maud::{Markup, html};

use super::link::Link;
use crate::metrics::figures::ProblemFigures;
use crate::service::failure::{CallFailure, Outcome};

/// A titled box. The script replaces those of a live page one by one, by their ids.
pub(crate) fn card(id: &str, title: &str, body: Markup) -> Markup {
    html! { section.card id=(id) { h2 { (title) } (body) } }
}

/// A head that begins with `#` is that of numbers. One that ends with `~` is left out on phones.
pub(crate) fn table(heads: &[&str], rows: Markup) -> Markup {
    html! {
        table {
            thead { tr {
                @for head in heads {
                    th.number[head.starts_with('#')].wide[head.ends_with('~')] scope="col" {
                        (head.trim_matches(['#', '~']))
                    }
                }
            } }
            tbody { (rows) }
        }
    }
}

pub(crate) fn figures(all: &[(&str, String)]) -> Markup {
    html! {
        dl.figures #figures {
            @for (label, value) in all { div { dt.label { (label) } dd { (value) } } }
        }
    }
}

/// Says that there is nothing, and what to type to change that.
pub(crate) fn empty(text: &str, command: Option<String>) -> Markup {
    html! { div.empty { p { (text) } @if let Some(command) = command { pre { (command) } } } }
}

/// A form that is folded away, and changes something.
pub(crate) fn action(title: &str, target: &Link, button: &str, inputs: Markup) -> Markup {
    html! {
        details.action {
            summary { (title) }
            form method="post" action=(target) { (inputs) div { button.primary { (button) } } }
        }
    }
}

/// A form that changes something, and has only its button.
pub(crate) fn button(target: &Link, text: &str) -> Markup {
    html! { form.inline method="post" action=(target) { button { (text) } } }
}

/// A form that leads to `target` with its inputs as further parameters.
pub(crate) fn search(target: &Link, inputs: Markup) -> Markup {
    html! {
        form.search #search role="search" action=(target.page) {
            (hidden(target)) (inputs) button { "Show" }
        }
    }
}

/// The parameters of a link as inputs of a form.
pub(crate) fn hidden(link: &Link) -> Markup {
    html! { @for (name, value) in &link.params { input type="hidden" name=(name) value=(value); } }
}

pub(crate) fn input(label: &str, name: &str, value: Option<&str>, example: &str) -> Markup {
    html! {
        label {
            span.label { (label) }
            input name=(name) value=[value] placeholder=(example) autocomplete="off" autocapitalize="off" spellcheck="false";
        }
    }
}

pub(crate) fn checkbox(label: &str, name: &str, is_checked: bool) -> Markup {
    html! { label.check { input type="checkbox" name=(name) value="1" checked[is_checked]; (label) } }
}

/// The box that selects a row.
pub(crate) fn selector(id: base::EntryId) -> Markup {
    html! { input type="checkbox" name="id" value=(id) aria-label={ "Select " (id) }; }
}

pub(crate) fn failure(failure: &CallFailure) -> Markup {
    html! {
        div.notice.bad role="alert" {
            p.sentence { (failure.message()) "." }
            @if failure.outcome() == Outcome::Unknown {
                p { "The change may have happened all the same. Look before you repeat it." }
            }
        }
    }
}

pub(crate) fn problems(problems: &[ProblemFigures]) -> Markup {
    html! {
        section #problems aria-label="Problems" {
            @for problem in problems {
                div.notice.bad {
                    p {
                        strong { (problem.node.map_or("Cluster".to_owned(), |node| format!("Node {node}"))) ": " }
                        (problem.cause) "."
                    }
                    p { "Next: " (problem.next_step) "." }
                }
            }
        }
    }
}
