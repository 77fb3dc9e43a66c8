//! One consumer group: its lag, its consumers, and why each of its pending entries waits.

use std::time::Duration;

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use streams::limits::DELIVERIES_MAX;
use streams::reply::GroupStatus;

use crate::http::console::history::Aged;
use crate::http::console::view::chart::chart;
use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::{Action, View};
use crate::http::console::view::{names, parts, sentences, units};
use crate::http::console::visit::{Visit, or_reason};
use crate::service::failure::CallFailure;
use crate::service::rights::Operation;

const PAGE_ENTRIES: usize = 50;
const CONSUMERS_MAX: usize = 50;

/// A shorter trend is mostly noise.
const TREND_MIN: Duration = Duration::from_secs(3);

/// The group that the page is about.
struct Subject<'a> {
    visit: &'a Visit<'a>,
    key: Bytes,
    status: GroupStatus,
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Page, CallFailure> {
    let key = visit.name("key")?;
    let status =
        visit.client.doing(Operation::ListGroups)?.group(&key, &visit.name("group")?).await?;
    let subject = Subject { visit, key, status };
    let (consumers, pending) = tokio::join!(subject.consumers(), subject.pending());
    let Subject { key, status, .. } = &subject;
    let lag = status.info.lag.or(status.info.unread).unwrap_or(0);
    let trend = visit.history.trend(key, &status.info.name, lag, visit.site.clock.monotonic());
    let points: Aged<f64> = trend.iter().map(|(age, lag)| (*age, *lag as f64)).collect();
    let dead_letter = status.policy.as_ref().and_then(|it| it.dead_letter.as_ref());
    let body = html! {
        (parts::figures(&[
            ("Lag", units::count(lag)),
            ("Pending", units::count(status.info.pending_count)),
            ("Dead letters", units::count(status.dead_letters_count)),
            ("Removed before it was handled", units::count(status.lost_count)),
        ]))
        div.actions #actions {
            (subject.actions())
            @if let Some(dead) = dead_letter { a.button href=(Link::dead_letters(&dead.key)) { "Dead letters" } }
            span.muted { (sentences::policy(status.policy.as_ref())) }
        }
        div.columns #lists {
            (parts::card("trend", "Lag", html! {
                (chart("Lag", &points, |lag| units::count(lag as u64)))
                p { (outlook(&trend)) }
            }))
            (parts::card("consumers", "Consumers", or_reason(consumers)?))
        }
        (parts::card("pending", "Pending entries", or_reason(pending)?))
    };
    Ok(Page::new(View::Streams, names::short(&status.info.name), body)
        .below(Link::stream(key), key)
        .live(true))
}

/// When the group will have caught up, by its trend.
fn outlook(trend: &Aged<u64>) -> String {
    let (Some((time, before)), Some((_, lag))) = (trend.first(), trend.last()) else {
        return String::new();
    };
    let per_second = (*lag as f64 - *before as f64) / time.as_secs_f64();
    match *lag {
        0 => "The group has read every entry.".to_owned(),
        _ if *time < TREND_MIN => "Measuring the trend…".to_owned(),
        _ if lag < before => {
            format!(
                "At this pace it catches up in {}.",
                units::span((*lag as f64 / -per_second * 1000.0) as u64)
            )
        }
        _ if lag == before => "It is not catching up.".to_owned(),
        _ => format!("It is falling behind, by {per_second:.1} entries a second."),
    }
}

impl Subject<'_> {
    fn may(&self, operation: Operation) -> bool {
        self.visit.client.may_use(operation, &self.key)
    }

    fn to(&self, action: Action) -> Link {
        Link::change(action, &self.key).name("group", &self.status.info.name)
    }

    fn actions(&self) -> Markup {
        let policy = self.status.policy.clone().unwrap_or_default();
        let backoff: Vec<String> =
            policy.backoff_ms.iter().map(|ms| units::exact_span(*ms)).collect();
        let dead = policy.dead_letter.as_ref();
        let example = format!("{{{}}}:dead", names::short(&self.key));
        html! {
            @if self.may(Operation::SetPolicy) {
                (parts::action("Edit the policy", &self.to(Action::SetPolicy), "Save", html! {
                    (parts::input("Ack wait", "ack_wait", policy.ack_wait_ms.map(units::exact_span).as_deref(), "none, or 30s"))
                    (parts::input("Back-off", "backoff", Some(&backoff.join(", ")), "none, or 1s, 10s, 1m"))
                    (parts::input("Deliveries at most", "deliveries_max", dead.map(|it| it.deliveries_max.to_string()).as_deref(), "no limit"))
                    (parts::input("Dead-letter stream", "dead_letter_stream", dead.map(|it| names::text(&it.key)).as_deref(), &example))
                    (parts::checkbox("Retention keeps what the group has not handled", "protect", policy.protect))
                    p.muted { "With all of this empty, the group has no policy." }
                }))
            }
            @if self.may(Operation::SeekGroup) {
                (parts::action("Seek", &self.to(Action::Seek), "Seek", parts::input("Go on from", "to", None, "start, end, id, UTC time, or 1h ago")))
            }
        }
    }

    async fn consumers(&self) -> Result<Markup, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListConsumers)?;
        let mut all = backend.consumers(&self.key, &self.status.info.name).await?;
        if all.is_empty() {
            let command = format!(
                "{} XREADGROUP GROUP GROUP_NAME ann COUNT 1 STREAMS STREAM_NAME '>'",
                self.visit.redis_cli()
            );
            return Ok(parts::empty("No worker has read yet. Try:", Some(command)));
        }
        all.sort_by_key(|it| std::cmp::Reverse(it.pending_count));
        let rows = html! {
            @for it in all.iter().take(CONSUMERS_MAX) {
                tr {
                    td { (names::shown(&it.name)) }
                    td.number { (units::count(it.pending_count)) }
                    td.number { (units::span(it.idle_ms)) " ago" }
                    td.number {
                        @if self.may(Operation::DeleteConsumer) { (parts::button(&self.to(Action::DeleteConsumer).name("consumer", &it.name), "Remove")) }
                    }
                }
            }
        };
        Ok(html! {
            (parts::table(&["Consumer", "#Pending", "#Last seen", "#Action"], rows))
            @if all.len() > CONSUMERS_MAX { p.muted { (all.len() - CONSUMERS_MAX) " more have no more pending entries than these." } }
        })
    }

    async fn pending(&self) -> Result<Markup, CallFailure> {
        let Self { visit, key, status } = self;
        let from = visit.place("from")?;
        let backend = visit.client.doing(Operation::ListPending)?;
        // One more shows whether another page follows.
        let all = backend
            .pending(key, &status.info.name, from.unwrap_or(EntryId::MIN), PAGE_ENTRIES as u64 + 1)
            .await?;
        let first = Link::group(key, &status.info.name);
        let rows = html! {
            @for it in all.iter().take(PAGE_ENTRIES) {
                tr {
                    td.id { (parts::selector(it.id)) a.name href=(Link::entry(key, it.id)) { (it.id) } }
                    td.wide { @if it.idle_ms.is_some() { (names::shown(&it.consumer)) } }
                    td.number.wide { @if it.deliveries < DELIVERIES_MAX { (it.deliveries) } }
                    td { (sentences::waiting(it, status)) }
                }
            }
        };
        Ok(html! {
            form method="post" action=(self.to(Action::Acknowledge)) {
                div.pager {
                    @if !all.is_empty() && status.policy.is_some() && self.may(Operation::Requeue) {
                        button formaction=(self.to(Action::Requeue)) { "Requeue selected" }
                    }
                    @if !all.is_empty() && self.may(Operation::Acknowledge) { button { "Acknowledge selected" } }
                    @if from.is_some() { a.button href=(first) { "First page" } }
                    @if let Some(next) = all.get(PAGE_ENTRIES) { a.button href=(first.clone().with("from", next.id)) { "Next page" } }
                }
                @if all.is_empty() {
                    (parts::empty("Nothing waits for an acknowledgement.", None))
                } @else {
                    (parts::table(&["Entry", "Owner~", "#Deliveries~", "Why it waits, and what comes next"], rows))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_catch_up_follows_from_the_trend() {
        let of = |seconds, before, now| {
            outlook(&vec![(Duration::from_secs(seconds), before), (Duration::ZERO, now)])
        };
        assert_eq!(of(10, 1100, 1000), "At this pace it catches up in 100 s.");
        assert_eq!(of(10, 1000, 1025), "It is falling behind, by 2.5 entries a second.");
        assert_eq!(of(1, 1100, 1000), "Measuring the trend…");
    }
}
