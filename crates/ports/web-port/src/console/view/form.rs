//! Renders the console's HTML forms and their inputs. All of them work without JavaScript.

use base::EntryId;
use maud::{Markup, Render, html};
use port_common::failure::CallFailure;

use super::link::Link;
use super::parts;
use super::routes::Endpoint;
use crate::params::Params;

/// An input with its label.
pub(crate) struct Input {
    label: &'static str,
    name: &'static str,
    kind: Kind,
    value: Option<String>,
    /// The value with which the input of a setting was first shown. The form sends it too, so that [`edited`] can tell
    /// what the user has changed.
    first_value: Option<String>,
    example: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Optional,
    Required,
    /// The user sees it, but can't change it.
    Fixed,
    /// Several lines, which are required.
    Lines,
    /// Its value is `1` if it is ticked.
    Checkbox,
}

/// A form that changes something.
pub(crate) struct Form {
    pub(crate) title: &'static str,
    pub(crate) button: &'static str,
    pub(crate) inputs: Vec<Input>,
    pub(crate) hint: Option<String>,
}

impl Input {
    pub(crate) fn new(label: &'static str, name: &'static str) -> Self {
        Self { label, name, kind: Kind::Optional, value: None, first_value: None, example: None }
    }

    pub(crate) fn value(self, value: Option<impl ToString>) -> Self {
        Self { value: value.map(|it| it.to_string()), ..self }
    }

    /// Makes it the input of a setting that has this value now.
    pub(crate) fn editing(self, present: Option<impl ToString>) -> Self {
        let value = present.map(|it| it.to_string());
        Self { first_value: Some(value.clone().unwrap_or_default()), value, ..self }
    }

    /// Sets the placeholder: an example that is shown while the input is empty.
    pub(crate) fn example(self, example: impl Into<String>) -> Self {
        Self { example: Some(example.into()), ..self }
    }

    pub(crate) fn of_kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    /// The input as the user has sent it.
    fn refilled(self, params: &Params) -> Self {
        let first_value = params.first(&first_name(self.name)).map(str::to_owned);
        let value = params.first(self.name);
        Self { first_value, ..self }.value(value)
    }
}

impl Render for Input {
    fn render(&self) -> Markup {
        let Self { label, name, kind, value, first_value, example } = self;
        html! {
            label.check[*kind == Kind::Checkbox] {
                @match kind {
                    Kind::Checkbox => {
                        input type="checkbox" name=(name) value="1" checked[value.as_deref() == Some("1")];
                        (label)
                    }
                    Kind::Lines => {
                        span.label { (label) }
                        textarea name=(name) rows="4" required spellcheck="false" placeholder=[example] {
                            (value.as_deref().unwrap_or_default())
                        }
                    }
                    Kind::Optional | Kind::Required | Kind::Fixed => {
                        span.label { (label) }
                        input name=(name) value=[value] placeholder=[example]
                            required[*kind == Kind::Required] readonly[*kind == Kind::Fixed]
                            autocomplete="off" autocapitalize="off" spellcheck="false";
                    }
                }
            }
            @if let Some(value) = first_value { input type="hidden" name=(first_name(name)) value=(value); }
        }
    }
}

fn first_name(name: &str) -> String {
    format!("was_{name}")
}

/// The new text of a setting's input; `None` if the user has left it as it was shown.
pub(crate) fn edited<'a>(params: &'a Params, name: &str) -> Option<&'a str> {
    let first_value = params.first(&first_name(name));
    // A browser doesn't send a checkbox that is not ticked.
    let value = params.first(name).or(first_value.map(|_| ""))?.trim();
    (first_value.map(str::trim) != Some(value)).then_some(value)
}

/// Renders a failure whose message names parameters, with the labels of their inputs instead.
pub(crate) fn mistake(failure: &CallFailure, inputs: &[Input]) -> Markup {
    let relabel = |message: String, input: &Input| {
        let label = format!("“{}”", input.label);
        // The API takes times in milliseconds, and its names say so.
        message
            .replace(&format!("`{}`", input.name), &label)
            .replace(&format!("`{}_ms`", input.name), &label)
    };
    parts::failure_saying(failure, &inputs.iter().fold(failure.message().to_owned(), relabel))
}

impl Form {
    /// The form behind a button with its title. Opening one closes the others.
    pub(crate) fn folded(&self, target: &Link) -> Markup {
        html! {
            details.action name="action" {
                summary { (self.title) }
                form method="post" action=(target) {
                    (self.fields())
                    div { button.primary { (self.button) } }
                }
            }
        }
    }

    /// The form in a card of its own.
    pub(crate) fn unfolded(&self, target: &Link, back: &Link) -> Markup {
        html! {
            form.card.narrow method="post" action=(Link::endpoint(Endpoint::Change)) {
                (parts::hidden(target))
                (self.fields())
                div.actions {
                    button.primary { (self.button) }
                    a.button href=(back) { "Go back" }
                }
            }
        }
    }

    /// The form as the user has sent it, below the reason why it was refused.
    pub(crate) fn refused(self, params: &Params, failure: &CallFailure, back: &Link) -> Markup {
        let form = Self {
            inputs: self.inputs.into_iter().map(|it| it.refilled(params)).collect(),
            ..self
        };
        let target = ["action", "key", "group", "once"]
            .into_iter()
            .filter(|name| form.inputs.iter().all(|it| it.name != *name));
        let target = target.filter_map(|name| Some((name, params.first(name)?)));
        html! {
            (mistake(failure, &form.inputs))
            (form.unfolded(&Link::endpoint(Endpoint::Change).with_all(target), back))
        }
    }

    fn fields(&self) -> Markup {
        html! {
            @for input in &self.inputs { (input) }
            @if let Some(hint) = &self.hint { small.muted { (hint) } }
        }
    }
}

/// A form that has only its button.
pub(crate) fn button(target: &Link, text: &str) -> Markup {
    html! {
        form.inline method="post" action=(target) { button { (text) } }
    }
}

pub(crate) fn delete_button(target: &Link) -> Markup {
    html! {
        form.inline method="post" action=(target) { button.deletes { "Delete" } }
    }
}

/// Renders a search form that loads the page `target`, with the inputs as further query parameters.
pub(crate) fn search(target: &Link, inputs: impl Render) -> Markup {
    html! {
        form.search #search role="search" action=(target.page) {
            (parts::hidden(target))
            (inputs)
            button { "Show" }
        }
    }
}

/// Renders a search inside a form whose other buttons change something. They then act on the text as it is typed.
pub(crate) fn inner_search(target: &Link, inputs: impl Render) -> Markup {
    html! {
        div.search #search role="search" {
            (parts::hidden(target))
            (inputs)
            button formmethod="get" formaction=(target.page) { "Show" }
        }
    }
}

/// The input of a search form for the text that an entry's fields must contain.
pub(crate) fn search_in_fields(text: Option<&str>) -> Input {
    Input::new("Search in fields", "q").value(text).example("text, name=value, or an id")
}

/// The checkboxes of a form that redrives.
pub(crate) fn redrive_options() -> Markup {
    let add_missing =
        "If its stream no longer has an entry, a redrive appends it anew, for its own group";
    html! {
        (Input::new(add_missing, "add_missing").of_kind(Kind::Checkbox))
        (Input::new("Start afresh, without the values that the jobs have saved", "afresh").of_kind(Kind::Checkbox))
    }
}

/// Renders the checkbox that selects the table row of the entry `id`.
pub(crate) fn selector(id: EntryId) -> Markup {
    html! { input type="checkbox" name="id" value=(id) aria-label={ "Select " (id) }; }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_input_that_differs_from_what_was_shown_is_edited() {
        let params = Params::of_query(Some(
            "same=1s+&was_same=1s&new=2s&was_new=1s&emptied=&was_emptied=1s&was_unticked=1&was_blank=",
        ));
        let edits = ["same", "new", "emptied", "unticked", "blank", "unknown"]
            .map(|name| edited(&params, name));
        assert_eq!(edits, [None, Some("2s"), Some(""), Some(""), None, None]);
    }
}
