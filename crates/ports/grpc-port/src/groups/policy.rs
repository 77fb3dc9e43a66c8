//! Conversions between the message `Policy` and the options of a policy. `port_common` checks them.

use base::Feature;
use port_common::failure::CallFailure;
use port_common::group::create::ACK_WAIT_MS_DEFAULT;
use streams::limits::RESULT_BYTES_MAX;
use streams::policy::{Policy, PolicyOption, PolicyPatch, Value};
use weir_proto::v1;

use crate::convert;

/// Converts a gRPC `Policy` into a patch. The options of `controls`, `quotas` and `job_options` are included
/// only if the message has that part.
pub(super) fn stated(policy: &v1::Policy) -> Result<PolicyPatch, CallFailure> {
    let is_stated = |option: &PolicyOption| match option.row().feature {
        _ if *option == PolicyOption::StartWithin => policy.start_within_ms.is_some(),
        _ if *option == PolicyOption::NewestWins => policy.newest_wins.is_some(),
        Feature::Controls => policy.controls.is_some(),
        Feature::Quotas => policy.quotas.is_some(),
        Feature::Jobs => policy.job_options.is_some(),
        Feature::NoProtect => policy.no_protect.is_some(),
        _ => true,
    };
    patch_of(policy, PolicyOption::ALL.iter().copied().filter(is_stated))
}

/// Converts a gRPC patch of a group's policy. The result changes only the options that `patch.options`
/// lists.
pub(super) fn listed(patch: v1::PolicyPatch) -> Result<PolicyPatch, CallFailure> {
    let option_of = |name: &String| {
        let found = PolicyOption::ALL.iter().copied().find(|option| option.row().name == name);
        found.ok_or_else(|| {
            let known = Vec::from_iter(PolicyOption::ALL.iter().map(|it| it.row().name)).join(", ");
            CallFailure::invalid("UNKNOWN_OPTION", format!("`options` may name only {known}"))
        })
    };
    let options = patch.options.iter().map(option_of).collect::<Result<Vec<_>, _>>()?;
    patch_of(&patch.policy.unwrap_or_default(), options.into_iter())
}

/// Converts the patch of a declaration. If it lists no option, it sets those that its policy has. Otherwise the second
/// result has a warning for each such option that it doesn't list.
pub(super) fn declared(patch: v1::PolicyPatch) -> Result<(PolicyPatch, Vec<String>), CallFailure> {
    let policy = patch.policy.clone().unwrap_or_default();
    // An `ack_wait_ms` with the default value doesn't count by itself: Weir's libraries always send it.
    let default = v1::Policy::default();
    let is_set = |option: &PolicyOption| value(&policy, *option) != value(&default, *option);
    let mut set = Vec::from_iter(PolicyOption::ALL.iter().copied().filter(is_set));
    if patch.options.is_empty() {
        if !set.is_empty() && policy.ack_wait_ms == Some(ACK_WAIT_MS_DEFAULT) {
            set.push(PolicyOption::AckWait);
        }
        return Ok((patch_of(&policy, set.into_iter())?, Vec::new()));
    }
    let is_listed = |option: PolicyOption| patch.options.iter().any(|it| it == option.row().name);
    // With a limit of deliveries, the library for Node.js also sends the usual dead-letter stream.
    set.retain(|it| *it != PolicyOption::DeadLetter || !is_listed(PolicyOption::MaxDeliver));
    let ignored = set.into_iter().filter(|it| !is_listed(*it));
    let warning = |it: PolicyOption| {
        format!("`{}` is ignored, because `patch.options` does not list it", it.row().name)
    };
    let warnings = ignored.map(warning).collect();
    Ok((listed(patch)?, warnings))
}

fn patch_of(
    policy: &v1::Policy,
    named: impl Iterator<Item = PolicyOption>,
) -> Result<PolicyPatch, CallFailure> {
    let changes = named.map(|option| Ok((option, value(policy, option)?)));
    port_common::policy::patch(changes.collect::<Result<Vec<_>, CallFailure>>()?)
}

fn value(policy: &v1::Policy, option: PolicyOption) -> Result<Option<Value>, CallFailure> {
    let no_controls = Default::default();
    let no_quotas = Default::default();
    let no_job_options = Default::default();
    let controls = policy.controls.as_ref().unwrap_or(&no_controls);
    let quotas = policy.quotas.as_ref().unwrap_or(&no_quotas);
    let job_options = policy.job_options.as_ref().unwrap_or(&no_job_options);
    let name = |reason, text, bytes| {
        convert::name_with_bytes_twin(option.row().name, reason, text, bytes).map(Value::Name)
    };
    Ok(Some(match option {
        PolicyOption::AckWait => Value::Number(policy.ack_wait_ms.unwrap_or(ACK_WAIT_MS_DEFAULT)),
        PolicyOption::Backoff => Value::Steps(policy.backoff_ms.clone()),
        PolicyOption::MaxDeliver => Value::Number(policy.deliveries_max.into()),
        PolicyOption::DeadLetter => {
            let text = policy.dead_letter_stream.clone();
            name("TWO_STREAMS", text, policy.dead_letter_stream_bytes.clone())?
        }
        PolicyOption::Protect => return Ok(policy.protect.then_some(Value::Flag)),
        PolicyOption::NoProtect => return Ok(policy.no_protect().then_some(Value::Flag)),
        PolicyOption::StartWithin => Value::Number(policy.start_within_ms()),
        PolicyOption::NewestWins => return Ok(policy.newest_wins().then_some(Value::Flag)),
        PolicyOption::OrderBy => {
            name("TWO_NAMES", controls.order_by.clone(), controls.order_by_bytes.clone())?
        }
        PolicyOption::MaxPending => Value::Number(controls.pending_max),
        PolicyOption::Jitter => Value::Number(controls.jitter_percent.into()),
        PolicyOption::FairBy => {
            name("TWO_NAMES", quotas.fair_by.clone(), quotas.fair_by_bytes.clone())?
        }
        PolicyOption::PerKey => Value::Number(quotas.per_key),
        PolicyOption::RateDeliveries => Value::Number(quotas.rate_deliveries),
        PolicyOption::RateWindow => Value::Number(quotas.rate_window_ms),
        PolicyOption::MaxBacklog => Value::Number(quotas.backlog_max),
        PolicyOption::PriorityBy => name(
            "TWO_NAMES",
            job_options.priority_by.clone(),
            job_options.priority_by_bytes.clone(),
        )?,
        PolicyOption::KeepOutcomes => Value::Number(job_options.keep_outcomes_ms),
    }))
}

pub(super) fn retry_rules(policy: &Policy) -> v1::RetryRules {
    v1::RetryRules {
        has_backoff: true,
        deliveries_max: small(policy.deliveries_max),
        jitter_percent: small(policy.jitter_percent),
        is_ordered: policy.keeps_order(),
        result_bytes_max: small(policy.keep_outcomes_ms.and(Some(RESULT_BYTES_MAX as u64))),
    }
}

fn small(number: Option<u64>) -> u32 {
    u32::try_from(number.unwrap_or(0)).unwrap_or(u32::MAX)
}

pub(super) fn message(policy: Policy) -> v1::Policy {
    let (dead_letter_stream, dead_letter_stream_bytes) =
        convert::text_or_bytes(policy.dead_letter_stream.clone().unwrap_or_default());
    let (order_by, order_by_bytes) =
        convert::text_or_bytes(policy.order_by.clone().unwrap_or_default());
    let (fair_by, fair_by_bytes) =
        convert::text_or_bytes(policy.fair_by.clone().unwrap_or_default());
    let controls = v1::Controls {
        order_by,
        order_by_bytes,
        pending_max: policy.pending_max.unwrap_or(0),
        jitter_percent: small(policy.jitter_percent),
    };
    let quotas = v1::Quotas {
        fair_by,
        fair_by_bytes,
        per_key: policy.per_key.unwrap_or(0),
        rate_deliveries: policy.rate_deliveries.unwrap_or(0),
        rate_window_ms: policy.rate_window_ms.unwrap_or(0),
        backlog_max: policy.backlog_max.unwrap_or(0),
    };
    let (priority_by, priority_by_bytes) =
        convert::text_or_bytes(policy.priority_by.clone().unwrap_or_default());
    let keep_outcomes_ms = policy.keep_outcomes_ms.unwrap_or(0);
    let job_options = v1::JobOptions { priority_by, priority_by_bytes, keep_outcomes_ms };
    v1::Policy {
        ack_wait_ms: Some(policy.ack_wait_ms.unwrap_or(0)),
        deliveries_max: small(policy.deliveries_max),
        dead_letter_stream,
        dead_letter_stream_bytes,
        protect: policy.protect,
        no_protect: policy.no_protect.then_some(true),
        start_within_ms: policy.start_within_ms,
        newest_wins: policy.newest_wins.then_some(true),
        // Older programs may keep an empty message as an unknown field, and write it back later.
        controls: policy.uses(Feature::Controls).then_some(controls),
        quotas: policy.uses(Feature::Quotas).then_some(quotas),
        job_options: policy.uses(Feature::Jobs).then_some(job_options),
        backoff_ms: policy.backoff_ms,
    }
}
