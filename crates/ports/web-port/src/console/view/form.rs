//! Renders the console's HTML forms and their inputs. All of them work without JavaScript.

use base::EntryId;
use maud::{Markup, Render, html};

use super::link::Link;

/// A single-line text input with its label.
pub(crate) struct Input {
    label: &'static str,
    name: &'static str,
    value: Option<String>,
    example: Option<String>,
    is_required: bool,
}

impl Input {
    pub(crate) fn new(label: &'static str, name: &'static str) -> Self {
        Self { label, name, value: None, example: None, is_required: false }
    }

    pub(crate) fn value(self, value: Option<impl ToString>) -> Self {
        Self { value: value.map(|it| it.to_string()), ..self }
    }

    /// Sets the placeholder: an example that is shown while the input is empty.
    pub(crate) fn example(self, example: impl Into<String>) -> Self {
        Self { example: Some(example.into()), ..self }
    }

    pub(crate) fn required(self) -> Self {
        Self { is_required: true, ..self }
    }
}

impl Render for Input {
    fn render(&self) -> Markup {
        html! {
            label {
                span.label { (self.label) }
                input name=(self.name) value=[&self.value] placeholder=[&self.example]
                    required[self.is_required]
                    autocomplete="off" autocapitalize="off" spellcheck="false";
            }
        }
    }
}

/// A form that is folded away behind `title`. Opening one closes the others.
pub(crate) fn folded(title: &str, target: &Link, button: &str, inputs: impl Render) -> Markup {
    html! {
        details.action name="action" {
            summary { (title) }
            form method="post" action=(target) {
                (inputs)
                div { button.primary { (button) } }
            }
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
            (super::parts::hidden(target))
            (inputs)
            button { "Show" }
        }
    }
}

/// The input of a search form for the text that an entry's fields must contain.
pub(crate) fn search_in_fields(text: Option<&str>) -> Input {
    Input::new("Search in fields", "q").value(text).example("text, or name=value")
}

pub(crate) fn checkbox(label: &str, name: &str, is_checked: bool) -> Markup {
    html! {
        label.check {
            input type="checkbox" name=(name) value="1" checked[is_checked];
            (label)
        }
    }
}

/// Renders the checkbox that selects the table row of the entry `id`.
pub(crate) fn selector(id: EntryId) -> Markup {
    html! { input type="checkbox" name="id" value=(id) aria-label={ "Select " (id) }; }
}
