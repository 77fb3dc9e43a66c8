//! The replies that only Weir has: policies, what holds a group back, and scheduled entries.

use base::{EntryId, Feature};
use bytes::Bytes;
use resp::Writer;
use streams::controls::{Holds, Pause};
use streams::policy::{Policy, PolicyOption, Range, Value};
use streams::priority::Level;
use streams::schedule::{Repeat, ScheduledPage};

use super::texts;
use super::values::{each, id, number_or_null};

/// Writes a consumer group's policy as a map. It lists the options of cluster format 7, and newer
/// options only up to the newest format that the policy uses, because client programs rely on the length
/// of the reply.
pub(crate) fn policy(out: &mut Writer<'_>, policy: &Policy) {
    let since = |option: PolicyOption| option.row().feature.since();
    let used = policy.options().map(|(option, _)| since(option));
    let newest = used.max().unwrap_or(Feature::Policies.since());
    let listed = PolicyOption::ALL.iter().copied().filter(|option| since(*option) <= newest);
    out.map(listed.clone().count());
    for option in listed {
        out.bulk(option.row().reply_name);
        match (policy.get(option), option.row().range) {
            (Some(Value::Flag), _) => out.unsigned(1),
            (Some(Value::Number(number)), _) => out.unsigned(number),
            (Some(Value::Steps(steps)), _) => each(out, &steps, |out, ms| out.unsigned(*ms)),
            (Some(Value::Name(name)), _) => out.bulk(&name),
            (None, Range::Flag | Range::Percent) => out.unsigned(0),
            (None, Range::Steps) => out.array(0),
            (None, Range::Count(_) | Range::Millis | Range::Field | Range::Key) => out.null(),
        }
    }
}

/// Writes the reply of XGROUP HOLDS: a map of what holds back a consumer group's deliveries. Its field
/// `blocking` lists `[value, pending id, count]`, and `levels` lists `[level, count]`.
pub(crate) fn holds(out: &mut Writer<'_>, holds: &Holds) {
    let resumes_in_ms = match holds.pause {
        Pause::ForMs(ms) => Some(ms),
        Pause::None | Pause::UntilResumed => None,
    };
    let has_levels = !holds.blocked_by_level.is_empty();
    let optional_count = usize::from(holds.largest.is_some()) + usize::from(has_levels);
    out.map(if holds.quotas.is_some() { 7 } else { 4 } + optional_count);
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
    if let Some(largest) = &holds.largest {
        out.bulk("largest");
        each(out, largest, |out, key| {
            out.array(3);
            out.bulk(&key.value);
            out.unsigned(key.blocked_count);
            out.unsigned(key.pending_count);
        });
    }
    if has_levels {
        out.bulk("levels");
        out.array(Level::ALL.len());
        for (level, count) in Level::ALL.iter().zip(&holds.blocked_by_level) {
            each(out, &[level.number().into(), *count], |out, number| out.unsigned(*number));
        }
    }
}

/// Writes the reply of XGROUP REASONS, why pending entries were released: `[[id, reason], ...]`.
pub(super) fn reasons(out: &mut Writer<'_>, list: &[(EntryId, Bytes)]) {
    each(out, list, |out, (pending, reason)| {
        out.array(2);
        id(out, *pending);
        out.bulk(reason);
    });
}

/// Writes a page of scheduled entries: `[cursor or null, [[name, due ms, [name, value, ...]], ...]]`. A
/// repeating entry also has its rule of repetition.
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
        let skips_count = usize::from(entry.skipped_count.is_some());
        match &entry.repeat {
            None => {}
            Some(Repeat::EveryMs(ms)) => {
                out.map(1 + skips_count);
                number_or_null(out, "every", Some(*ms));
            }
            Some(Repeat::Cron(cron)) => {
                out.map(2 + skips_count);
                ["cron", &cron.expression, "tz", &cron.zone]
                    .into_iter()
                    .for_each(|text| out.bulk(text));
            }
        }
        if entry.repeat.is_some() && entry.skipped_count.is_some() {
            number_or_null(out, "skipped", entry.skipped_count);
        }
    });
}
