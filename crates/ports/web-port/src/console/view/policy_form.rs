//! Renders the form inputs for a consumer group's policy, one per option, and parses the submitted
//! values.

use base::{Feature, Format};
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::group::declare::usual_dead_letter_stream;
use streams::policy::{Policy, PolicyOption, PolicyPatch, Range, Value};

use super::form::{self, Input};
use super::{names, units};
use crate::params::Params;

/// The name of an option's input. It has no suffix `_ms`, because times are typed with their units.
fn input_name(option: PolicyOption) -> &'static str {
    option.row().name.trim_end_matches("_ms")
}

/// The label of an option's input, and the example that an empty one shows.
fn wording(option: PolicyOption, key: &[u8]) -> (&'static str, String) {
    let (label, example) = match option {
        PolicyOption::AckWait => ("Time to acknowledge (ACKWAIT)", "none, or 30s"),
        PolicyOption::Backoff => ("Retry delays (BACKOFF)", "none, or 1s, 10s, 1m"),
        PolicyOption::MaxDeliver => ("Most deliveries of an entry (MAXDELIVER)", "no limit"),
        PolicyOption::DeadLetter => {
            return ("Dead-letter stream", names::short(&usual_dead_letter_stream(key)));
        }
        PolicyOption::Protect => ("Keep unfinished jobs from retention (PROTECT, the default)", ""),
        PolicyOption::NoProtect => ("Let retention remove unfinished jobs (NOPROTECT)", ""),
        PolicyOption::OrderBy => ("Keep the order by this field (ORDERBY)", "none, or customer"),
        PolicyOption::MaxPending => ("Most pending entries (MAXPENDING)", "no limit"),
        PolicyOption::Jitter => ("Jitter in percent", "none, or 20"),
        PolicyOption::FairBy => ("Share fairly by this field (FAIRBY)", "none, or tenant"),
        PolicyOption::PerKey => ("Most pending entries per key (PERKEY)", "no limit"),
        PolicyOption::RateDeliveries => ("Rate limit: deliveries", "no limit"),
        PolicyOption::RateWindow => ("Rate limit: time window", "none, or 1s"),
        PolicyOption::MaxBacklog => ("Refuse appends at this backlog (MAXBACKLOG)", "no limit"),
        PolicyOption::PriorityBy => {
            ("Deliver by the level in this field (PRIORITYBY)", "none, or priority")
        }
        PolicyOption::KeepOutcomes => {
            ("Keep the outcomes of jobs for (KEEPOUTCOMES)", "none, or 1h")
        }
    };
    (label, example.to_owned())
}

/// The inputs for the options that the cluster's format allows, for a group of the stream `key`.
pub(crate) fn inputs(policy: &Policy, key: &[u8], format: Format) -> Markup {
    let is_allowed = |option: &PolicyOption| format.has(option.row().feature);
    let mut options = Vec::from_iter(PolicyOption::ALL.iter().copied().filter(is_allowed));
    options.sort_by_key(|option| option.row().range == Range::Flag);
    html! {
        @for option in options { (input(option, policy.get(option), key)) }
        small.muted { "With all of this empty, the group has no policy." }
    }
}

fn input(option: PolicyOption, value: Option<Value>, key: &[u8]) -> Markup {
    let (label, example) = wording(option, key);
    let range = option.row().range;
    if range == Range::Flag {
        return form::checkbox(label, input_name(option), value.is_some());
    }
    let text = value.map(|value| match value {
        Value::Flag => String::new(),
        Value::Number(ms) if range == Range::Millis => units::exact_span(ms),
        Value::Number(number) => number.to_string(),
        Value::Steps(steps) => units::exact_spans(&steps),
        Value::Name(name) => names::text(&name).to_string(),
    });
    html! { (Input::new(label, input_name(option)).value(text).example(example)) }
}

/// What a submitted form changes. A form from before an upgrade has no inputs for the options of newer
/// features, so those are kept.
pub(crate) fn submitted(params: &Params) -> Result<PolicyPatch, CallFailure> {
    let has_input = |option: &PolicyOption| params.all(input_name(*option)).next().is_some();
    let is_shown = |feature: Feature| {
        feature == Feature::Policies
            || PolicyOption::ALL.iter().any(|it| it.row().feature == feature && has_input(it))
    };
    let shown = PolicyOption::ALL.iter().copied().filter(|option| is_shown(option.row().feature));
    let changes = shown.map(|option| Ok((option, typed(params, option)?)));
    port_common::policy::patch(changes.collect::<Result<Vec<_>, CallFailure>>()?)
}

fn typed(params: &Params, option: PolicyOption) -> Result<Option<Value>, CallFailure> {
    let name = input_name(option);
    let Some(text) = params.get(name) else { return Ok(None) };
    let span = |text| units::parse_ms(name, text);
    Ok(match option.row().range {
        Range::Flag => params.is_checked(name).then_some(Value::Flag),
        Range::Count(_) | Range::Percent => params.number(name)?.map(Value::Number),
        Range::Millis => Some(Value::Number(span(text)?)),
        Range::Steps => Some(Value::Steps(text.split(',').map(span).collect::<Result<_, _>>()?)),
        // A phone adds a space behind a word.
        Range::Field => Some(Value::Name(names::bytes(text.trim()))),
        Range::Key => Some(Value::Name(names::bytes(text))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_http_forms() {
        let corpus = [b"ack_wait=30s&backoff=1s,10s&fair_by=k&per_key=2".to_vec()];
        let is_accepted = |bytes: &[u8]| submitted(&Params::default().and(bytes)).is_ok();
        fuzz::feed_varied("forms", 10_000, &corpus, is_accepted);
    }
}
