//! One consumer group: its lag, its consumers, and why each of its pending entries waits.

use std::cmp::{Ordering, Reverse};
use std::time::Duration;

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::group::workers::has_no_worker;
use port_common::rights::Operation;
use streams::controls::{Holds, Pause};
use streams::limits::DELIVERIES_MAX;
use streams::limits::PAGE_NAMES_BYTES;
use streams::reply::{ConsumerInfo, GroupStatus, PendingStatus};

use super::holds;
use crate::console::forms;
use crate::console::history::Aged;
use crate::console::view::chart::chart;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{form, names, parts, policy_form, sentences, units};
use crate::console::visit::{Visit, or_reason};

const PAGE_ENTRIES: usize = 50;
const CONSUMERS_MAX: usize = 50;
const BLOCKING_KEYS_MAX: u64 = 10;

/// The time that the lag samples must span before the page estimates a trend from them. A shorter trend is
/// mostly noise.
const TREND_MIN: Duration = Duration::from_secs(3);

const CONSUMER_COLUMNS: [Column; 4] = [
    Column::text("Consumer"),
    Column::number("Pending"),
    Column::number("Last seen"),
    Column::action(),
];

const PENDING_COLUMNS: [Column; 4] = [
    Column::text("Entry"),
    Column::text("Owner").wide(),
    Column::number("Deliveries").wide(),
    Column::text("Why it waits, and what comes next"),
];

/// The group that the page is about.
struct Subject<'a> {
    visit: &'a Visit<'a>,
    key: Bytes,
    name: Bytes,
    status: GroupStatus,
    holds: Holds,
    /// `None` while they are being counted.
    dead_letters: Option<u64>,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let name = visit.name("group")?;
    let status = visit.client.doing(Operation::ListGroups)?.group(&key, &name).await?;
    let holds = holds::read(visit, &key, &name, BLOCKING_KEYS_MAX).await?;
    let dead_letters = visit.site.count_dead_letters().of_group(&key, &status).await;
    let group = Subject { visit, key, name, status, holds, dead_letters };
    let (consumers, pending) = tokio::join!(group.consumers(), group.pending());
    let body = html! {
        (group.actions())
        p.muted #policy { "Policy: " (sentences::policy(group.status.policy.as_ref())) }
        (holds::notices(visit, &group.key, &group.status, &group.holds))
        (group.figures())
        div.columns #lists {
            (parts::card("trend", "Trend of the lag", group.trend()))
            (parts::card("consumers", "Consumers", or_reason(consumers)?))
        }
        (holds::levels_card(&group.status, &group.holds))
        (holds::card(visit, &group.key, &group.status, &group.holds))
        (parts::card("pending", "Pending entries", or_reason(pending)?))
    };
    let page = Page::new(View::Streams, names::short(&group.name), body);
    Ok(page.below(Link::stream(&group.key), &group.key).live(true))
}

/// The number of entries that a consumer group has yet to read.
pub(super) fn lag(group: &GroupStatus) -> u64 {
    group.info.lag.or(group.info.unread).unwrap_or(0)
}

/// When the group will have caught up, by its trend.
fn forecast(trend: &Aged<u64>) -> String {
    let (Some(&(elapsed, before)), Some(&(_, lag))) = (trend.first(), trend.last()) else {
        return String::new();
    };
    if lag == 0 {
        return "The group has read every entry.".to_owned();
    }
    if elapsed < TREND_MIN {
        return "Measuring the trend…".to_owned();
    }
    let per_second = lag.abs_diff(before) as f64 / elapsed.as_secs_f64();
    match lag.cmp(&before) {
        Ordering::Less => {
            let left_ms = lag as f64 / per_second * 1000.0;
            format!("At this pace it catches up in {}.", units::span(left_ms as u64))
        }
        Ordering::Equal => "It is not catching up.".to_owned(),
        Ordering::Greater => format!("It is falling behind, by {per_second:.1} entries a second."),
    }
}

impl Subject<'_> {
    fn may(&self, operation: Operation) -> bool {
        self.visit.client.may_use(operation, &self.key)
    }

    fn to(&self, action: Action) -> Link {
        Link::change(action, &self.key).name("group", &self.name)
    }

    fn figures(&self) -> Markup {
        let mut figures = vec![
            ("Lag", units::count(lag(&self.status))),
            ("Pending", units::count(self.status.info.pending_count)),
        ];
        if holds::order_field(&self.status).is_some() {
            figures.push(("Blocked", units::count(self.holds.blocked_count)));
        }
        if let Some(usage) = self
            .holds
            .quotas
            .filter(|it| it.keys_in_line > 0 && self.holds.blocked_by_level.is_empty())
        {
            figures.push(("Keys waiting for their turn", units::count(usage.keys_in_line)));
        }
        figures.push((
            "Dead letters",
            parts::dead_letters_count(self.dead_letters, self.status.dead_letters_count),
        ));
        figures.push(("Removed before they were handled", units::count(self.status.lost_count)));
        parts::figures(&figures)
    }

    fn trend(&self) -> Markup {
        let now = self.visit.site.clock.monotonic();
        let trend = self.visit.history.trend(&self.key, &self.name, lag(&self.status), now);
        let points: Aged<f64> = trend.iter().map(|(age, lag)| (*age, *lag as f64)).collect();
        html! {
            (chart("Lag", &points, |lag| units::count(lag as u64)))
            p { (forecast(&trend)) }
        }
    }

    fn actions(&self) -> Markup {
        let dead_letter = self.status.policy.as_ref().and_then(|it| it.dead_letter_stream.as_ref());
        let dead_letters = dead_letter.map(|it| Link::dead_letters_of(it, &self.key, &self.name));
        html! {
            div.actions #actions {
                @if self.may(Operation::SetPolicy) { (self.policy_form()) }
                (self.pause_or_resume())
                @if self.may(Operation::SeekGroup) { (forms::seek().folded(&self.to(Action::Seek))) }
                @if self.may(Operation::GetJobs) && self.may(Operation::Range) {
                    (parts::link_button(&Link::jobs(&self.key, &self.name), "Jobs"))
                }
                @if let Some(link) = dead_letters { (parts::link_button(&link, "Dead letters")) }
            }
        }
    }

    fn policy_form(&self) -> Markup {
        let policy = self.status.policy.clone().unwrap_or_default();
        policy_form::of(&policy, &self.key, self.visit.site.format())
            .folded(&self.to(Action::SetPolicy))
    }

    fn pause_or_resume(&self) -> Markup {
        let is_paused = self.holds.pause != Pause::None;
        html! {
            @if is_paused && self.may(Operation::Resume) {
                (form::button(&self.to(Action::Resume), "Resume"))
            }
            @if !is_paused && self.may(Operation::Pause) {
                (forms::pause().folded(&self.to(Action::Pause)))
            }
        }
    }

    async fn consumers(&self) -> Result<Markup, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListConsumers)?;
        let mut all = backend.consumers(&self.key, &self.name).await?;
        if all.is_empty() {
            return Ok(parts::empty("No worker is connected.", self.read_command()));
        }
        all.sort_by_key(|it| Reverse(it.pending_count));
        let rows = all.iter().take(CONSUMERS_MAX).map(|it| self.consumer_row(it));
        let left_out = all.len().saturating_sub(CONSUMERS_MAX);
        Ok(html! {
            @if has_no_worker(&self.status, &self.holds, &all) {
                p.notice.warn #unserved { "No worker is connected." }
            }
            (table(&CONSUMER_COLUMNS, rows))
            @if left_out > 0 {
                p.muted { "And " (left_out) " more. These have the most pending entries." }
            }
        })
    }

    /// A command that reads one entry as a new consumer.
    fn read_command(&self) -> Option<String> {
        let redis_cli = self.visit.redis_cli();
        let key = names::shell_word(&self.key)?;
        let group = names::shell_word(&self.name)?;
        Some(format!("{redis_cli} XREADGROUP GROUP {group} ann COUNT 1 STREAMS {key} '>'"))
    }

    fn consumer_row(&self, consumer: &ConsumerInfo) -> Markup {
        let remove = self.to(Action::DeleteConsumer).name("consumer", &consumer.name);
        html! {
            td { (names::shown(&consumer.name)) }
            td.number { (units::count(consumer.pending_count)) }
            td.number { (units::ago(consumer.idle_ms)) }
            td.number {
                @if self.may(Operation::DeleteConsumer) { (form::button(&remove, "Remove")) }
            }
        }
    }

    async fn pending(&self) -> Result<Markup, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListPending)?;
        let from = self.visit.place("from")?;
        // One more shows whether another page follows.
        let count = PAGE_ENTRIES as u64 + 1;
        let start = from.unwrap_or(EntryId::MIN);
        let all = backend.pending(&self.key, &self.name, start, count).await?;
        let ids = Vec::from_iter(all.iter().map(|it| it.id));
        let reasons = backend.reasons(&self.key, &self.name, &ids).await?;

        let list = match (all.is_empty(), from) {
            (true, None) => parts::empty("Nothing waits for an acknowledgement.", None),
            (true, Some(id)) => parts::empty(&format!("Nothing is pending from {id} on."), None),
            (false, _) => {
                let rows = all
                    .iter()
                    .take(PAGE_ENTRIES)
                    .map(|it| self.pending_row(it, reasons.get(&it.id)));
                table(&PENDING_COLUMNS, rows)
            }
        };
        let first = Link::group(&self.key, &self.name);
        let names_bytes: usize = all.iter().map(|it| it.consumer.len()).sum();
        let cut_at = all.last().filter(|_| names_bytes >= PAGE_NAMES_BYTES);
        let next_id = all.get(PAGE_ENTRIES).map(|it| it.id).or_else(|| cut_at?.id.next());
        let next = next_id.map(|id| first.clone().with("from", id));
        Ok(html! {
            form method="post" action=(self.to(Action::Acknowledge)) {
                div.tools {
                    @if !all.is_empty() { (self.selection_buttons()) }
                    @if from.is_some() { (parts::link_button(&first, "First page")) }
                    @if let Some(next) = next { (parts::link_button(&next, "Next page")) }
                }
                (list)
            }
        })
    }

    fn selection_buttons(&self) -> Markup {
        // Without a policy, nothing would deliver a requeued entry.
        let may_requeue = self.status.policy.is_some() && self.may(Operation::Requeue);
        html! {
            @if may_requeue { button formaction=(self.to(Action::Requeue)) { "Requeue selected" } }
            @if self.may(Operation::Acknowledge) { button { "Acknowledge selected" } }
        }
    }

    fn pending_row(&self, entry: &PendingStatus, reason: Option<&Bytes>) -> Markup {
        let has_owner = entry.idle_ms.is_some();
        let is_rejected = entry.deliveries >= DELIVERIES_MAX;
        html! {
            td.id {
                (form::selector(entry.id))
                a.name href=(Link::entry(&self.key, entry.id)) { (entry.id) }
            }
            td.wide { @if has_owner { (names::shown(&entry.consumer)) } }
            td.number.wide { @if !is_rejected { (entry.deliveries) } }
            td { bdi { (sentences::waiting(entry, &self.status)) } (holds::reason(reason)) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_catch_up_follows_from_the_trend() {
        let of = |seconds, before, now| {
            forecast(&vec![(Duration::from_secs(seconds), before), (Duration::ZERO, now)])
        };
        assert_eq!(of(10, 1100, 1000), "At this pace it catches up in 100 s.");
        assert_eq!(of(10, 1000, 1025), "It is falling behind, by 2.5 entries a second.");
        assert_eq!(of(1, 1100, 1000), "Measuring the trend…");
    }
}
