//! Renders the form inputs for a consumer group's policy, one per option, and parses the submitted
//! values.

use base::Format;
use port_common::failure::CallFailure;
use port_common::group::declare::usual_dead_letter_stream;
use streams::policy::{Policy, PolicyOption, Range, Value};

use super::form::{self, Form, Input, Kind};
use super::{names, units};
use crate::params::{self, Params};

/// The name of an option's input. It has no suffix `_ms`, because times are typed with their units.
fn input_name(option: PolicyOption) -> &'static str {
    option.row().name.trim_end_matches("_ms")
}

/// The label of an option's input, and the example that an empty one shows.
pub(crate) fn wording(option: PolicyOption, key: &[u8]) -> (&'static str, String) {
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
        PolicyOption::StartWithin => {
            ("Cancel jobs that have not begun within (STARTWITHIN)", "none, or 10m")
        }
        PolicyOption::NewestWins => {
            ("Keep only the newest waiting job of each key (NEWESTWINS)", "")
        }
        PolicyOption::KeepOutcomes => {
            ("Keep the outcomes of jobs for (KEEPOUTCOMES)", "none, or 1h")
        }
    };
    (label, example.to_owned())
}

/// The form with the options that the cluster's format allows, for a group of the stream `key`.
pub(crate) fn of(policy: &Policy, key: &[u8], format: Format) -> Form {
    let is_allowed = |option: &PolicyOption| format.has(option.row().feature);
    let mut options = Vec::from_iter(PolicyOption::ALL.iter().copied().filter(is_allowed));
    options.sort_by_key(|option| option.row().range == Range::Flag);
    Form {
        title: "Edit the policy",
        button: "Save",
        inputs: options.into_iter().map(|option| input(option, policy, key)).collect(),
        hint: Some("With all of this empty, the group has no policy.".to_owned()),
    }
}

fn input(option: PolicyOption, policy: &Policy, key: &[u8]) -> Input {
    let (label, example) = wording(option, key);
    let input = Input::new(label, input_name(option));
    match option.row().range {
        Range::Flag => input.of_kind(Kind::Checkbox).editing(policy.get(option).map(|_| 1)),
        _ => input.example(example).editing(text(option, policy)),
    }
}

/// The value of an option as people type it; `None` if it is not set.
pub(crate) fn text(option: PolicyOption, policy: &Policy) -> Option<String> {
    Some(match policy.get(option)? {
        Value::Flag => "set".to_owned(),
        Value::Number(ms) if option.row().range == Range::Millis => units::exact_span(ms),
        Value::Number(number) => number.to_string(),
        Value::Steps(steps) => units::exact_spans(&steps),
        Value::Name(name) => names::text(&name),
    })
}

/// The options that the user has edited, each with its new value if it has one.
pub(crate) fn submitted(
    params: &Params,
) -> Result<Vec<(PolicyOption, Option<Value>)>, CallFailure> {
    let edited = PolicyOption::ALL
        .iter()
        .filter_map(|it| Some((*it, form::edited(params, input_name(*it))?)));
    edited
        .map(|(option, text)| {
            Ok((option, (!text.is_empty()).then(|| typed(option, text)).transpose()?))
        })
        .collect()
}

fn typed(option: PolicyOption, text: &str) -> Result<Value, CallFailure> {
    let name = input_name(option);
    let span = |text| units::parse_ms(name, text);
    Ok(match option.row().range {
        Range::Flag if text == "1" => Value::Flag,
        Range::Flag => return Err(params::invalid(name, text, "1 or empty")),
        Range::Count(_) | Range::Percent => Value::Number(params::number(name, text)?),
        Range::Millis => Value::Number(span(text)?),
        Range::Steps => Value::Steps(text.split(',').map(span).collect::<Result<_, _>>()?),
        Range::Field | Range::Key => Value::Name(names::bytes(text)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_http_forms() {
        let corpus = [b"ack_wait=30s&backoff=1s,10s&fair_by=k&per_key=2".to_vec()];
        let is_accepted = |bytes: &[u8]| {
            submitted(&Params::default().and(bytes)).and_then(port_common::policy::patch).is_ok()
        };
        fuzz::feed_varied("forms", 10_000, &corpus, is_accepted);
    }
}
