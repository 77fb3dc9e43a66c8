//! Groups, policies and pending entries as rows of a table and as JSON.

use bytes::Bytes;
use serde_json::{Value, json};
use weir_client::{GroupStatus, PendingEntry, Policy};

use super::holds::{pause_left_ms, pause_text, rate_text};
use crate::cli::values::ms;
use crate::commands::listing::{Row, duration, or_dash};
use crate::out::word;
use port_common::entry_json::Text;

/// The delivery count of a rejected entry that no dead-letter stream took.
const REJECTED: u64 = i64::MAX.unsigned_abs();

/// A stream's key and one of its groups.
impl Row for (Bytes, GroupStatus) {
    const HEAD: &[&str] = &[
        "stream",
        "group",
        "consumers",
        "lag",
        "pending",
        "dead letters",
        "ack wait",
        "last delivered",
        "lost",
        "blocked",
        "paused",
    ];
    const EMPTY: &str = "no groups";

    fn cells(&self) -> Vec<String> {
        let (stream, group) = self;
        let policy = group.policy.as_ref();
        let controls = policy.and_then(|policy| policy.controls.as_ref());
        let is_ordered = controls.is_some_and(|controls| controls.order_by.is_some());
        let is_fair =
            policy.and_then(|it| it.quotas.as_ref()).is_some_and(|it| it.fair_by.is_some());
        let has_levels = !group.holds.blocked_by_level.is_empty();
        let pending = match controls.and_then(|controls| controls.pending_max) {
            Some(max) if group.holds.pending_full.unwrap_or(group.pending_count >= max) => {
                format!("{} (full)", group.pending_count)
            }
            Some(_) | None => group.pending_count.to_string(),
        };
        let dead_letters = match policy.and_then(|policy| policy.dead_letter.as_ref()) {
            Some((_, key)) if group.dead_letter_blocked => {
                format!("{} is no stream, or is being restored", word(key))
            }
            None if group.dead_letters_count == 0 => or_dash(None::<u64>),
            _ => match group.own_dead_letters_count {
                Some(count) => count.to_string(),
                None if group.dead_letters_count == 0 => "0".to_owned(),
                None => format!("up to {}", group.dead_letters_count),
            },
        };
        vec![
            word(stream),
            word(&group.name),
            group.consumers_count.to_string(),
            format!("{}{}", group.lag, if group.holds.backlog_full { " (full)" } else { "" }),
            pending,
            dead_letters,
            or_dash(policy.and_then(|policy| policy.ack_wait).map(duration)),
            group.last_delivered_id.to_string(),
            or_dash((policy.is_some() || group.lost_count > 0).then_some(group.lost_count)),
            or_dash((is_ordered || is_fair || has_levels).then_some(group.holds.blocked_count)),
            or_dash(group.holds.pause.map(pause_text)),
        ]
    }

    fn json(&self) -> Value {
        let (stream, group) = self;
        json!({
            "stream": Text(stream),
            "group": Text(&group.name),
            "consumers_count": group.consumers_count,
            "lag": group.lag,
            "pending_count": group.pending_count,
            "dead_letters_count": group.dead_letters_count,
            "own_dead_letters_count": group.own_dead_letters_count,
            "dead_letter_blocked": group.dead_letter_blocked,
            "lost_count": group.lost_count,
            "blocked_count": group.holds.blocked_count,
            "backlog_full": group.holds.backlog_full,
            "paused": group.holds.pause.is_some(),
            "pause_left_ms": pause_left_ms(group.holds.pause),
            "last_delivered_id": group.last_delivered_id.to_string(),
            "policy": group.policy.as_ref().map(Row::json),
        })
    }
}

fn deliveries_max(policy: &Policy) -> Option<u32> {
    policy.dead_letter.as_ref().map(|(count, _)| *count).filter(|count| *count > 0)
}

impl Row for Policy {
    const HEAD: &[&str] = &[
        "ack wait",
        "backoff",
        "max deliver",
        "dead letter",
        "protect",
        "order by",
        "max pending",
        "jitter",
        "fair by",
        "per key",
        "rate",
        "max backlog",
        "priority by",
        "keep outcomes",
        "start within",
        "newest wins",
    ];
    const EMPTY: &str = "no policy";

    fn cells(&self) -> Vec<String> {
        let backoff: Vec<String> = self.backoff.iter().copied().map(duration).collect();
        let controls = self.controls.clone().unwrap_or_default();
        let quotas = self.quotas.clone().unwrap_or_default();
        let job_options = self.job_options.clone().unwrap_or_default();
        let jitter = controls.jitter_percent;
        vec![
            or_dash(self.ack_wait.map(duration)),
            or_dash((!backoff.is_empty()).then(|| backoff.join(","))),
            or_dash(deliveries_max(self)),
            or_dash(self.dead_letter.as_ref().map(|(_, key)| word(key))),
            (self.no_protect != Some(true)).to_string(),
            or_dash(controls.order_by.map(|field| word(&field))),
            or_dash(controls.pending_max),
            or_dash((jitter > 0).then(|| format!("{jitter}%"))),
            or_dash(quotas.fair_by.map(|field| word(&field))),
            or_dash(quotas.per_key),
            or_dash(quotas.rate.map(rate_text)),
            or_dash(quotas.backlog_max),
            or_dash(job_options.priority_by.map(|field| word(&field))),
            or_dash(job_options.keep_outcomes.map(duration)),
            or_dash(self.start_within.map(duration)),
            or_dash(self.newest_wins),
        ]
    }

    fn json(&self) -> Value {
        let controls = self.controls.clone().unwrap_or_default();
        let quotas = self.quotas.clone().unwrap_or_default();
        let job_options = self.job_options.clone().unwrap_or_default();
        json!({
            "ack_wait_ms": self.ack_wait.map(ms),
            "backoff_ms": self.backoff.iter().copied().map(ms).collect::<Vec<_>>(),
            "deliveries_max": deliveries_max(self),
            "dead_letter_stream": self.dead_letter.as_ref().map(|(_, key)| Text(key)),
            "protect": self.protect,
            "no_protect": self.no_protect == Some(true),
            "order_by": controls.order_by.as_ref().map(Text),
            "pending_max": controls.pending_max,
            "jitter_percent": controls.jitter_percent,
            "fair_by": quotas.fair_by.as_ref().map(Text),
            "per_key": quotas.per_key,
            "rate_deliveries": quotas.rate.map(|(count, _)| count),
            "rate_window_ms": quotas.rate.map(|(_, window)| ms(window)),
            "backlog_max": quotas.backlog_max,
            "priority_by": job_options.priority_by.as_ref().map(Text),
            "keep_outcomes_ms": job_options.keep_outcomes.map(ms),
            "start_within_ms": self.start_within.map(ms),
            "newest_wins": self.newest_wins == Some(true),
        })
    }
}

impl Row for PendingEntry {
    const HEAD: &[&str] = &["id", "consumer", "idle", "deliveries", "reason"];
    const EMPTY: &str = "no pending entries";

    fn cells(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            or_dash(self.idle.map(|_| word(&self.consumer))),
            self.idle.map_or_else(|| "given back".to_owned(), duration),
            if self.deliveries == REJECTED {
                "rejected".to_owned()
            } else {
                self.deliveries.to_string()
            },
            or_dash(self.reason.as_ref().map(|reason| word(reason.as_bytes()))),
        ]
    }

    fn json(&self) -> Value {
        json!({
            "id": self.id.to_string(),
            "consumer": self.idle.map(|_| Text(&self.consumer)),
            "idle_ms": self.idle.map(ms),
            "deliveries": self.deliveries,
            "reason": self.reason,
        })
    }
}
