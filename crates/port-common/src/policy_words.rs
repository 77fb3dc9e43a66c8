//! A policy as words such as `ack_wait_ms=5000`, for audit lines and errors. No I/O.

use streams::controls::Controls;
use streams::policy::Policy;
use streams::quotas::Quotas;

pub(crate) fn of(policy: &Policy) -> Vec<String> {
    let mut words = Vec::new();
    if let Some(ms) = policy.ack_wait_ms {
        words.push(format!("ack_wait_ms={ms}"));
    }
    if !policy.backoff_ms.is_empty() {
        let steps: Vec<String> = policy.backoff_ms.iter().map(u64::to_string).collect();
        words.push(format!("backoff_ms={}", steps.join(",")));
    }
    if let Some(dead) = &policy.dead_letter {
        words.push(format!("deliveries_max={}", dead.deliveries_max));
        words.push(format!("dead_letter_stream={}", String::from_utf8_lossy(&dead.key)));
    }
    if policy.protect {
        words.push("protect".to_owned());
    }
    let Controls { order_by, pending_max, jitter_percent } = &policy.controls;
    if let Some(field) = order_by {
        words.push(format!("order_by={}", String::from_utf8_lossy(field)));
    }
    if let Some(count) = pending_max {
        words.push(format!("pending_max={count}"));
    }
    if *jitter_percent > 0 {
        words.push(format!("jitter_percent={jitter_percent}"));
    }
    let Quotas { fair_by, rate, backlog_max } = &policy.quotas;
    if let Some(fair_by) = fair_by {
        words.push(format!("fair_by={}", String::from_utf8_lossy(&fair_by.field)));
        words.extend(fair_by.per_key.map(|count| format!("per_key={count}")));
    }
    words.extend(rate.map(|it| format!("rate={}/{}ms", it.deliveries, it.window_ms)));
    words.extend(backlog_max.map(|count| format!("backlog_max={count}")));
    words
}

/// Says in what a group's policy differs from a requested one.
pub(crate) fn difference(present: &Policy, requested: &Policy) -> String {
    let only = |owner: &str, policy: &Policy, other: &Policy| {
        let shared = of(other);
        let mut words = of(policy);
        words.retain(|word| !shared.contains(word));
        (!words.is_empty()).then(|| format!("only the {owner} has {}", words.join(" ")))
    };
    let halves = [only("group", present, requested), only("request", requested, present)];
    Vec::from_iter(halves.into_iter().flatten()).join(", and ")
}
