//! The replies that only Weir has: policies, what holds a group back, and scheduled entries.

use base::EntryId;
use bytes::Bytes;
use resp::Writer;
use streams::controls::{Controls, Holds, Pause};
use streams::policy::Policy;
use streams::quotas::Quotas;
use streams::schedule::{Repeat, ScheduledPage};

use super::{bulk_or_null, each, id, number_or_null, texts};

/// A policy has no fields behind its last kind of options: programs rely on the length of the reply.
pub(crate) fn policy(out: &mut Writer<'_>, policy: &Policy) {
    let Policy { ack_wait_ms, backoff_ms, dead_letter, protect, controls, quotas } = policy;
    out.map(if quotas.is_set() {
        13
    } else if controls.is_set() {
        8
    } else {
        5
    });
    number_or_null(out, "ack-wait", *ack_wait_ms);
    out.bulk("backoff");
    each(out, backoff_ms, |out, step_ms| out.unsigned(*step_ms));
    number_or_null(out, "max-deliver", dead_letter.as_ref().map(|dead| dead.deliveries_max));
    out.bulk("dead-letter");
    bulk_or_null(out, dead_letter.as_ref().map(|dead| &dead.key));
    out.bulk("protect");
    out.unsigned(u64::from(*protect));
    if controls.is_set() || quotas.is_set() {
        let Controls { order_by, pending_max, jitter_percent } = controls;
        out.bulk("order-by");
        bulk_or_null(out, order_by.as_ref());
        number_or_null(out, "max-pending", *pending_max);
        out.bulk("jitter");
        out.unsigned(u64::from(*jitter_percent));
    }
    if quotas.is_set() {
        let Quotas { fair_by, rate, backlog_max } = quotas;
        out.bulk("fair-by");
        bulk_or_null(out, fair_by.as_ref().map(|it| &it.field));
        number_or_null(out, "per-key", fair_by.as_ref().and_then(|it| it.per_key));
        number_or_null(out, "rate", rate.map(|it| it.deliveries));
        number_or_null(out, "rate-window", rate.map(|it| it.window_ms));
        number_or_null(out, "max-backlog", *backlog_max);
    }
}

/// `blocking` lists `[value, pending id, count]`.
pub(crate) fn holds(out: &mut Writer<'_>, holds: &Holds) {
    let resumes_in_ms = match holds.pause {
        Pause::ForMs(ms) => Some(ms),
        Pause::None | Pause::UntilResumed => None,
    };
    out.map(if holds.quotas.is_some() { 7 } else { 4 });
    out.bulk("paused");
    out.unsigned(u64::from(holds.pause != Pause::None));
    number_or_null(out, "resumes-in", resumes_in_ms);
    out.bulk("blocked");
    out.unsigned(holds.blocked_count);
    out.bulk("blocking");
    each(out, &holds.blocking, |out, key| {
        out.array(3);
        out.bulk(&key.value);
        id(out, key.pending);
        out.unsigned(key.blocked_count);
    });
    if let Some(usage) = holds.quotas {
        number_or_null(out, "keys-in-line", Some(usage.keys_in_line));
        number_or_null(out, "rate-wait", Some(usage.rate_wait_ms));
        number_or_null(out, "backlog", usage.backlog);
    }
}

/// `[[id, reason], ...]`.
pub(super) fn reasons(out: &mut Writer<'_>, list: &[(EntryId, Bytes)]) {
    each(out, list, |out, (pending, reason)| {
        out.array(2);
        id(out, *pending);
        out.bulk(reason);
    });
}

/// `[cursor or null, [[name, due ms, [name, value, ...]], ...]]`. A repeat also has its rule.
pub(super) fn scheduled(out: &mut Writer<'_>, page: &ScheduledPage) {
    out.array(2);
    match page.next {
        Some(position) => id(out, position),
        None => out.null(),
    }
    each(out, &page.entries, |out, entry| {
        out.array(3 + usize::from(entry.repeat.is_some()));
        out.bulk(&entry.name);
        out.unsigned(entry.position.ms);
        texts(out, &entry.fields);
        match &entry.repeat {
            None => {}
            Some(Repeat::EveryMs(ms)) => {
                out.map(1);
                number_or_null(out, "every", Some(*ms));
            }
            Some(Repeat::Cron(cron)) => {
                out.map(2);
                ["cron", &cron.expression, "tz", &cron.zone]
                    .into_iter()
                    .for_each(|text| out.bulk(text));
            }
        }
    });
}
