//! The replies that only Weir has: policies, what holds a group back, and scheduled entries.

use resp::Writer;
use streams::controls::{Controls, Holds, Pause};
use streams::policy::Policy;
use streams::schedule::ScheduledPage;

use super::{bulk_or_null, each, id, number_or_null, texts};

/// A policy without controls has no fields for them: programs rely on the length of that reply.
pub(crate) fn policy(out: &mut Writer<'_>, policy: &Policy) {
    let Policy { ack_wait_ms, backoff_ms, dead_letter, protect, controls } = policy;
    out.map(if controls.is_set() { 8 } else { 5 });
    number_or_null(out, "ack-wait", *ack_wait_ms);
    out.bulk("backoff");
    each(out, backoff_ms, |out, step_ms| out.unsigned(*step_ms));
    number_or_null(out, "max-deliver", dead_letter.as_ref().map(|dead| dead.deliveries_max));
    out.bulk("dead-letter");
    bulk_or_null(out, dead_letter.as_ref().map(|dead| &dead.key));
    out.bulk("protect");
    out.unsigned(u64::from(*protect));
    if controls.is_set() {
        let Controls { order_by, pending_max, jitter_percent } = controls;
        out.bulk("order-by");
        bulk_or_null(out, order_by.as_ref());
        number_or_null(out, "max-pending", *pending_max);
        out.bulk("jitter");
        out.unsigned(u64::from(*jitter_percent));
    }
}

/// `blocking` lists `[value, pending id, count]`.
pub(crate) fn holds(out: &mut Writer<'_>, holds: &Holds) {
    let resumes_in_ms = match holds.pause {
        Pause::ForMs(ms) => Some(ms),
        Pause::None | Pause::UntilResumed => None,
    };
    out.map(4);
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
}

/// `[cursor or null, [[name, due ms, [name, value, ...]], ...]]`.
pub(super) fn scheduled(out: &mut Writer<'_>, page: &ScheduledPage) {
    out.array(2);
    match page.next {
        Some(position) => id(out, position),
        None => out.null(),
    }
    each(out, &page.entries, |out, entry| {
        out.array(3);
        out.bulk(&entry.name);
        out.unsigned(entry.position.ms);
        texts(out, &entry.fields);
    });
}
