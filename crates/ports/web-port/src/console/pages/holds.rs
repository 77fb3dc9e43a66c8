//! Renders why a consumer group withholds deliveries, for the pages of groups and entries: a pause, the
//! MAXPENDING limit, or the ordering of entries by key.

use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::metrics::reached_pending_max;
use port_common::rights::Operation;
use streams::controls::{BlockingKey, Holds, KeyBacklog, Pause};
use streams::limits::ORDER_BLOCKED_MAX;
use streams::priority::Level;
use streams::reply::GroupStatus;

use crate::console::view::link::Link;
use crate::console::view::table::{Column, table};
use crate::console::view::{names, parts, reasons, units};
use crate::console::visit::Visit;

/// A shorter wait for the RATE would be another at each refresh.
const RATE_WAIT_SHOWN_MS: u64 = 2000;

const COLUMNS: [Column; 3] =
    [Column::text("Key"), Column::text("Blocked by entry"), Column::number("Blocked entries")];

const LARGEST_COLUMNS: [Column; 3] =
    [Column::text("Key"), Column::number("Blocked entries"), Column::number("Pending entries")];

const LEVEL_COLUMNS: [Column; 2] = [Column::text("Level"), Column::number("Waiting entries")];

/// Reads what withholds a group's deliveries. The result lists up to `keys_max` ordering keys that block
/// entries, but only if the caller may use XGROUP HOLDS.
pub(super) async fn read(
    visit: &Visit<'_>,
    key: &Bytes,
    group: &Bytes,
    keys_max: u64,
) -> Result<Holds, CallFailure> {
    if visit.client.may_use(Operation::ListHolds, key) {
        visit.client.doing(Operation::ListHolds)?.holds(key, group, keys_max).await
    } else {
        visit.client.doing(Operation::ListGroups)?.holds(key, group, 0).await
    }
}

/// The name of the entry field by which the group orders deliveries (option ORDERBY or FAIRBY), if any.
pub(super) fn order_field(group: &GroupStatus) -> Option<&Bytes> {
    group.policy.as_ref()?.key_field()
}

/// A notice for each reason why the group delivers no new entries, or refuses appends.
pub(super) fn notices(visit: &Visit<'_>, key: &[u8], group: &GroupStatus, holds: &Holds) -> Markup {
    let usage = holds.quotas.unwrap_or_default();
    html! {
        @if let Some(end) = end_of_pause(holds.pause) {
            p.notice.warn #paused { strong { "Paused" } " " (end) ". No entries are delivered." }
        }
        @if let Some(count) = reached_max(group, holds) {
            p.notice.warn #full {
                strong { "Full: MAXPENDING reached." } " With " (units::entries(count))
                " pending, no new one is delivered."
            }
        }
        @if is_at_rate(visit, key, group, holds) {
            p.notice #rate {
                strong { "RATE reached." } " The group delivers as fast as its rate allows."
                @if usage.rate_wait_ms >= RATE_WAIT_SHOWN_MS { " " (until_rate(usage.rate_wait_ms)) }
            }
        }
        @if let Some(count) = usage.backlog.filter(|_| usage.is_full) {
            p.notice.bad #backlog {
                strong { "MAXBACKLOG reached." } " With " (units::entries(count))
                " unread or pending, appends to the stream are refused."
            }
        }
        @if holds.blocked_count >= ORDER_BLOCKED_MAX {
            p.notice.bad #jammed {
                strong { "Too many blocked entries." }
                " The group reads no further until one of the blocking entries below is acknowledged or given up."
            }
        }
    }
}

/// Whether the group's RATE holds it back now, or has done so lately.
pub(super) fn is_at_rate(
    visit: &Visit<'_>,
    key: &[u8],
    group: &GroupStatus,
    holds: &Holds,
) -> bool {
    let is_now = holds.quotas.is_some_and(|it| it.rate_wait_ms > 0);
    group.policy.as_ref().is_some_and(|it| it.rate().is_some())
        && visit.history.is_at_rate(key, &group.info.name, is_now, visit.site.clock.monotonic())
}

/// The group's MAXPENDING, if that limit withholds new entries now.
pub(super) fn reached_max(group: &GroupStatus, holds: &Holds) -> Option<u64> {
    reached_pending_max(group).filter(|_| holds.is_pending_full != Some(false))
}

/// The sentence to add for an entry that the pause or the rate of its group holds back.
pub(super) fn delay(holds: &Holds) -> Markup {
    html! {
        @if let Some(end) = end_of_pause(holds.pause) {
            " The group is paused " (end) "."
        } @else if let Some(usage) = holds.quotas.filter(|it| it.rate_wait_ms > 0) {
            " " (until_rate(usage.rate_wait_ms))
        }
    }
}

fn until_rate(wait_ms: u64) -> String {
    format!("The group's rate allows the next delivery in {}.", units::span(wait_ms))
}

/// The line to add for a pending entry that was given back with a reason.
pub(super) fn reason(reason: Option<&Bytes>) -> Markup {
    html! {
        @if let Some(reason) = reason {
            div { span.muted { "Last reason: " } (reasons::short(reason)) }
        }
    }
}

fn end_of_pause(pause: Pause) -> Option<String> {
    match pause {
        Pause::None => None,
        Pause::ForMs(ms) => Some(format!("for another {}", units::span(ms))),
        Pause::UntilResumed => Some("until somebody resumes it".to_owned()),
    }
}

/// Renders the tables of the ordering keys with the largest backlog and with the most blocked entries.
/// Empty for a group without ORDERBY or FAIRBY.
pub(super) fn card(visit: &Visit<'_>, key: &[u8], group: &GroupStatus, holds: &Holds) -> Markup {
    let Some(field) = order_field(group) else { return Markup::default() };
    let largest = holds.largest.as_deref().unwrap_or_default();
    let body = if !visit.client.may_use(Operation::ListHolds, key) {
        parts::empty("To see these keys, you need the permission for XGROUP HOLDS.", None)
    } else if holds.blocking.is_empty() && holds.blocked_count > 0 {
        parts::empty(
            "No key is held back by its pending entries. The blocked entries wait for their turn.",
            None,
        )
    } else if holds.blocking.is_empty() {
        parts::empty("No entry waits behind a pending one of its key.", None)
    } else {
        table(&COLUMNS, holds.blocking.iter().map(|it| row(key, field, it)))
    };
    html! {
        @if !largest.is_empty() {
            @let rows = largest.iter().map(|it| largest_row(field, it));
            (parts::card("largest", "Keys with the largest backlog", table(&LARGEST_COLUMNS, rows)))
        }
        (parts::card("blocking", "Keys with the most blocked entries", body))
    }
}

/// Renders how many entries wait at each level. Empty for a group without PRIORITYBY.
pub(super) fn levels_card(group: &GroupStatus, holds: &Holds) -> Markup {
    let row = |(level, count): (&Level, &u64)| {
        html! { td { (level.number()) } td.number { (units::count(*count)) } }
    };
    let unseen = super::group::lag(group).saturating_sub(holds.blocked_count);
    let body = html! {
        (table(&LEVEL_COLUMNS, Level::ALL.iter().zip(&holds.blocked_by_level).map(row)))
        @if unseen > 0 { p.muted { "The group has yet to look at " (units::entries(unseen)) "." } }
    };
    html! { @if !holds.blocked_by_level.is_empty() { (parts::card("levels", "Priorities", body)) } }
}

fn largest_row(field: &[u8], backlog: &KeyBacklog) -> Markup {
    html! {
        td { span.muted { (names::shown(field)) " " } (names::shown(&backlog.value)) }
        td.number { (units::count(backlog.blocked_count)) }
        td.number { (units::count(backlog.pending_count)) }
    }
}

fn row(key: &[u8], field: &[u8], blocking: &BlockingKey) -> Markup {
    html! {
        td { span.muted { (names::shown(field)) " " } (names::shown(&blocking.value)) }
        td.id { a.name href=(Link::entry(key, blocking.pending)) { (blocking.pending) } }
        td.number { (units::count(blocking.blocked_count)) }
    }
}
