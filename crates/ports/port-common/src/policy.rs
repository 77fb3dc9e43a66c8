//! Policies as gRPC, HTTP and the console state them, and as words for audit lines and errors. All of it
//! follows the table of options. No I/O.

use streams::policy::{OutOfRange, Policy, PolicyOption, PolicyPatch, Value};

use crate::checks::at_most;
use crate::failure::CallFailure;

/// Builds and validates the policy patch that changes the `stated` options. As in protobuf, 0 and empty
/// stand for an option that is cleared.
pub fn patch(
    stated: impl IntoIterator<Item = (PolicyOption, Option<Value>)>,
) -> Result<PolicyPatch, CallFailure> {
    let is_set = |value: &Value| !matches!(value, Value::Name(name) if name.is_empty());
    let changes = stated.into_iter().map(|(option, value)| (option, value.filter(is_set)));
    let patch = PolicyPatch::from_iter(changes);
    patch.values().options().try_for_each(|(option, value)| check_range(option, &value))?;
    // Only the shard knows whether a needed option is among those that are kept.
    match patch.values().incomplete() {
        Some(option) if option.row().needs.iter().all(|needed| patch.names(*needed)) => {
            Err(incomplete(option))
        }
        Some(_) | None => Ok(patch),
    }
}

/// Refuses a policy that sets an option without another one that it needs, such as `per_key` without
/// `fair_by`. The shard's own check would come too late: a command with such a policy can't be encoded.
pub fn complete(policy: Policy) -> Result<Policy, CallFailure> {
    match policy.incomplete() {
        Some(option) => Err(incomplete(option)),
        None => Ok(policy),
    }
}

fn check_range(option: PolicyOption, value: &Value) -> Result<(), CallFailure> {
    let name = option.row().name;
    match option.row().range.check(value) {
        Ok(()) => Ok(()),
        Err(OutOfRange::Number { found, allowed }) => {
            at_most(&format!("`{name}`"), found, *allowed.end())
        }
        Err(OutOfRange::Length { found, allowed }) => {
            at_most(&format!("the length of `{name}`"), found as u64, *allowed.end() as u64)
        }
    }
}

/// The failure for an option that is set without one that it needs.
pub(crate) fn incomplete(option: PolicyOption) -> CallFailure {
    match option {
        PolicyOption::MaxDeliver => CallFailure::invalid(
            "DEAD_LETTER_INCOMPLETE",
            "`deliveries_max` and `dead_letter_stream` belong together",
        ),
        PolicyOption::RateDeliveries | PolicyOption::RateWindow => CallFailure::invalid(
            "RATE_INCOMPLETE",
            "`rate_deliveries` and `rate_window_ms` belong together",
        ),
        _ => {
            let row = option.row();
            let needed = Vec::from_iter(row.needs.iter().map(|it| it.row().name)).join("`, `");
            let is_per_key = option == PolicyOption::PerKey;
            let reason = if is_per_key { "PER_KEY_ALONE" } else { "POLICY_INCOMPLETE" };
            CallFailure::invalid(reason, format!("`{}` needs `{needed}`", row.name))
        }
    }
}

/// The options as words such as `ack_wait_ms=5000`.
pub(crate) fn words(policy: &Policy) -> Vec<String> {
    let word = |(option, value): (PolicyOption, Value)| {
        let name = option.row().name;
        Some(match (option, value) {
            (PolicyOption::RateDeliveries, _) => {
                policy.rate().map(|it| format!("rate={}/{}ms", it.deliveries, it.window_ms))?
            }
            (PolicyOption::RateWindow, _) => return None,
            (_, Value::Flag) => name.to_owned(),
            (_, value) => format!("{name}={}", value_text(&value)),
        })
    };
    policy.options().filter_map(word).collect()
}

pub(crate) fn value_text(value: &Value) -> String {
    match value {
        Value::Flag => "true".to_owned(),
        Value::Number(number) => number.to_string(),
        Value::Steps(steps) => Vec::from_iter(steps.iter().map(u64::to_string)).join(","),
        Value::Name(text) => String::from_utf8_lossy(text).into_owned(),
    }
}

/// Says in what a group's policy differs from a requested one.
pub(crate) fn difference(present: &Policy, requested: &Policy) -> String {
    let only = |owner: &str, policy: &Policy, other: &Policy| {
        let shared = words(other);
        let mut own = words(policy);
        own.retain(|word| !shared.contains(word));
        (!own.is_empty()).then(|| format!("only the {owner} has {}", own.join(" ")))
    };
    let halves = [only("group", present, requested), only("request", requested, present)];
    Vec::from_iter(halves.into_iter().flatten()).join(", and ")
}
