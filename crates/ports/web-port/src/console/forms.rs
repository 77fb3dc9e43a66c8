//! The forms that have inputs. A page shows them with the present settings, and a refused change shows its form again.

use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::defaults::PrefixDefaults;
use streams::policy::{Policy, Retention};

use super::view::form::{Form, Input, Kind};
use super::view::layout::Page;
use super::view::link::Link;
use super::view::routes::{Action, View};
use super::view::{names, policy_form, sentences, units};
use super::visit::Visit;
use crate::site::counted_status_of;

/// The page that has the user's input again, and says why it was refused; `None` if the action has no inputs.
pub(super) fn refused(visit: &Visit<'_>, action: Action, failure: &CallFailure) -> Option<Page> {
    let name = |param| visit.name(param).unwrap_or_default();
    let key = name("key");
    let of_stream = Link::stream(&key);
    let of_group = Link::group(&key, &name("group"));
    let (form, back) = match action {
        Action::CreateStream => (new_stream(), Link::to(View::Streams)),
        Action::Append => (append(visit, &key), of_stream),
        Action::CreateGroup => (new_group(), of_stream),
        Action::SetRetention => (retention(Retention::default(), None), of_stream),
        Action::Trim => (trim(), of_stream),
        Action::SetPolicy => {
            (policy_form::of(&Policy::default(), &key, visit.site.format()), of_group)
        }
        Action::Pause => (pause(), of_group),
        Action::Seek => (seek(), of_group),
        Action::SetDefaults => (defaults(None), Link::to(View::Defaults)),
        _ => return None,
    };
    let mut page = Page::apart(form.title, form.refused(&visit.params, failure, &back));
    page.status = counted_status_of(failure);
    Some(page.standing_for(back))
}

pub(super) fn new_stream() -> Form {
    let inputs = vec![
        Input::new("Name", "key").example("orders").of_kind(Kind::Required),
        Input::new("Its first consumer group, if any", "group").example("billing"),
    ];
    Form { title: "New stream", button: "Create", inputs, hint: None }
}

pub(super) fn append(visit: &Visit<'_>, key: &[u8]) -> Form {
    let mut inputs =
        vec![Input::new("Fields as JSON", "fields").example(r#"{"item": 7}"#).of_kind(Kind::Lines)];
    if visit.client.may_use(Operation::Schedule, key) {
        inputs.push(Input::new("When", "due").example("now, in 15m, or a UTC time"));
    }
    let hint = "A list of objects is appended atomically: all or none.";
    Form { title: "Append", button: "Append", inputs, hint: Some(hint.to_owned()) }
}

pub(super) fn new_group() -> Form {
    let inputs = vec![
        Input::new("Name", "group").example("billing").of_kind(Kind::Required),
        Input::new("Only entries from now on", "end").of_kind(Kind::Checkbox),
    ];
    Form { title: "New group", button: "Create", inputs, hint: None }
}

/// The form for a stream's own retention, which replaces that of the `defaults`.
pub(super) fn retention(own: Retention, defaults: Option<&PrefixDefaults>) -> Form {
    let hint = defaults.filter(|it| it.retention.is_set()).map(|it| {
        let limits = sentences::retention(it.retention);
        format!(
            "With all of this empty, the stream keeps {limits}, by the defaults of {}.",
            names::short(&it.prefix)
        )
    });
    Form { title: "Retention", button: "Set", inputs: limits(own).into(), hint }
}

fn limits(retention: Retention) -> [Input; 3] {
    [
        Input::new("Age", "age")
            .editing(retention.age_ms.map(units::exact_span))
            .example("such as 7d"),
        Input::new("Size", "size")
            .editing(retention.bytes.map(units::exact_size))
            .example("such as 10 GiB"),
        Input::new("Entries", "length").editing(retention.entries).example("such as 1000"),
    ]
}

pub(super) fn trim() -> Form {
    let inputs = vec![
        Input::new("Keep this many newest entries", "length").example("1000"),
        Input::new("Or remove those before", "before").example("id, UTC time, or 7d ago"),
    ];
    Form { title: "Trim", button: "Trim", inputs, hint: None }
}

pub(super) fn pause() -> Form {
    let inputs = vec![Input::new("For", "for").example("until resumed, or 15m")];
    Form { title: "Pause", button: "Pause", inputs, hint: None }
}

pub(super) fn seek() -> Form {
    let input =
        Input::new("Continue reading from", "to").example("start, end, id, UTC time, or 1h ago");
    Form { title: "Seek", button: "Seek", inputs: vec![input.of_kind(Kind::Required)], hint: None }
}

/// The form for the `present` defaults of a prefix, or for a prefix that the user names.
pub(super) fn defaults(present: Option<&PrefixDefaults>) -> Form {
    let prefix = Input::new("Streams that begin with", "prefix").example("chat:");
    let prefix = match present {
        Some(it) => prefix.value(Some(names::text(&it.prefix))).of_kind(Kind::Fixed),
        None => prefix.of_kind(Kind::Required),
    };
    let PrefixDefaults { retention, idle_ms, .. } = present.cloned().unwrap_or_default();
    let idle = Input::new("Delete a stream without an append for", "idle")
        .editing(idle_ms.map(units::exact_span))
        .example("such as 30d");
    let inputs = [prefix].into_iter().chain(limits(retention)).chain([idle]).collect();
    Form { title: "Set defaults", button: "Set", inputs, hint: None }
}
