//! The overview: problems, charts of the whole cluster, the busiest streams and the slowest groups.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::join_all;
use maud::{Markup, html};
use port_common::metrics::figures::{GroupFigures, reports_of};
use port_common::rights::Operation;
use shard_api::NodeStatus;
use shard_api::assessment::assess;
use shard_api::problem::ProblemRecord;
use tokio::time::timeout;

use super::causes::{self, Cause};
use super::notable::{Notable, READ_TIMEOUT};
use crate::console::history::{Aged, Nodes, Rates};
use crate::console::view::chart::chart;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::View;
use crate::console::view::table::{Column, table};
use crate::console::view::{parts, units};
use crate::console::visit::Visit;

/// The most rows in the overview's list of streams, and in its list of groups.
const LISTED_MAX: usize = 8;

/// The most groups whose causes the page reads.
const EXAMINED_MAX: usize = 32;

const STREAM_COLUMNS: [Column; 3] =
    [Column::text("Stream"), Column::text("Share"), Column::number("Appends/s")];

const GROUP_COLUMNS: [Column; 5] = [
    Column::text("Group"),
    Column::number("Lag"),
    Column::number("Pending"),
    Column::number("Oldest").wide(),
    Column::number("Dead"),
];

/// A group, and why it lags; `None` if that could not be read.
type Examined<'a> = (&'a GroupFigures, Option<Vec<Cause>>);

pub(crate) async fn show(visit: &Visit<'_>) -> Page {
    let (survey, sample) = tokio::join!(visit.site.survey(), visit.history.sample(visit.site));
    let (status, _) = survey;
    let (nodes, rates) = sample;
    let problems = visit.client.shown(&assess(&reports_of(&status, &nodes)).problems);
    let mut notable = Notable::read(visit, &nodes).await;
    notable.groups.sort_by_key(|it| Reverse(it.unhandled()));
    let examined =
        join_all(notable.groups.iter().take(EXAMINED_MAX).map(|it| examine(visit, &status, it)))
            .await;
    let known_count = examined.iter().filter(|(_, causes)| causes.is_some()).count();
    let are_all_examined = notable.is_whole && known_count == notable.groups.len();
    let body = html! {
        (health(&status, &problems, waiting_work(&examined), failed_jobs(&notable.groups), are_all_examined))
        (losses(&notable.groups))
        (lacking_figures(&status, &nodes))
        @if visit.client.may(Operation::Monitor, []) { (charts(&rates)) }
        div.columns #lists {
            (parts::card("busiest", "Busiest streams", busiest(visit, &status, &nodes, !rates.is_empty())))
            (parts::card("behind", "Groups that lag most", lagging(visit, &status, &notable, &examined)))
        }
    };
    Page::new(View::Overview, "Overview", body).live(true).listing_problems(problems.len())
}

async fn examine<'a>(
    visit: &Visit<'_>,
    status: &NodeStatus,
    group: &'a GroupFigures,
) -> Examined<'a> {
    if status.waits_for().is_some() {
        return (group, None);
    }
    let causes = timeout(READ_TIMEOUT, async {
        let key = Bytes::copy_from_slice(&group.key);
        let backend = visit.client.doing(Operation::ListGroups)?;
        let status = backend.group(&key, &Bytes::copy_from_slice(&group.group)).await?;
        causes::read(visit, &key, &status).await
    });
    (group, causes.await.ok().and_then(Result::ok))
}

/// The groups whose work waits for a person. `None` if there are none.
fn waiting_work(examined: &[Examined<'_>]) -> Option<Markup> {
    let mut waiting =
        examined.iter().filter(|(_, causes)| causes.iter().flatten().any(|it| it.needs_person()));
    let first = waiting.next()?;
    let others_count = waiting.count() as u64;
    Some(html! {
        (group_with_causes(first))
        @if others_count > 0 { ", and " (units::counted(others_count, "more group", "more groups")) }
        ". "
    })
}

fn group_with_causes((group, causes): &Examined<'_>) -> Markup {
    html! {
        (parts::group_of_stream(&group.key, &group.group))
        @match causes {
            Some(causes) => { @for cause in causes { (cause) } }
            None => { " " span.tag { "cause unknown" } }
        }
    }
}

/// The dead letters of the groups, and the group with the most. `None` if there are none.
fn failed_jobs(groups: &[GroupFigures]) -> Option<Markup> {
    let mut groups = Vec::from_iter(groups);
    groups.retain(|it| it.dead_letters_at_most() > 0);
    groups.sort_by_key(|it| Reverse(it.dead_letters_at_most()));
    // Groups whose own letters are not counted yet may share a stream.
    let mut by_stream: BTreeMap<&[u8], u64> = BTreeMap::new();
    for group in &groups {
        let count = by_stream.entry(&group.dead_letter_key).or_default();
        *count = group.dead_letters.min(*count + group.dead_letters_at_most());
    }
    let count = by_stream.into_values().reduce(|sum, count| sum + count)?;
    Some(html! {
        (units::counted(count, "dead letter", "dead letters")) ". Most are in "
        (parts::group_of_stream(&groups[0].key, &groups[0].group)) ". "
    })
}

/// All losses of the groups' lives. A problem reports only those that the present leader has seen lately.
fn losses(groups: &[GroupFigures]) -> Markup {
    let count = groups.iter().map(|it| it.lost).sum();
    html! {
        @if let Some(worst) = groups.iter().max_by_key(|it| it.lost).filter(|_| count > 0) {
            p.muted #losses {
                "So far, groups have lost " (units::counted(count, "entry", "entries"))
                " to trims or deletions. Most were in " (parts::group_of_stream(&worst.key, &worst.group)) "."
            }
        }
    }
}

fn health(
    status: &NodeStatus,
    problems: &[ProblemRecord],
    waiting_work: Option<Markup>,
    failed_jobs: Option<Markup>,
    are_all_examined: bool,
) -> Markup {
    let nodes = units::counted(status.peers.len() as u64, "node", "nodes");
    let shards_count = status.map.as_ref().map_or(0, |map| map.len().into());
    let shards = units::counted(shards_count, "shard", "shards");
    html! {
        @if let Some(missing) = status.waits_for() {
            p.notice.bad #majority {
                strong { "No majority. " }
                "This node waits for " (missing) ". Until then it can neither read nor write."
            }
        }
        @if !problems.is_empty() {
            (parts::problems(problems))
        } @else if let Some(waiting_work) = waiting_work {
            p.notice #problems {
                strong { "The cluster is well, but work waits: " } (waiting_work)
                @if let Some(failed_jobs) = failed_jobs { "Jobs have failed: " (failed_jobs) }
                (nodes) ", " (shards) "."
            }
        } @else if let Some(failed_jobs) = failed_jobs {
            p.notice #problems {
                strong { "The cluster is well, but jobs have failed: " }
                (failed_jobs)
                (nodes) ", " (shards) "."
            }
        } @else if are_all_examined {
            p.notice.good #problems { strong { "All is well. " } (nodes) ", " (shards) "." }
        } @else {
            p.notice.good #problems {
                strong { "The cluster is well. " } "Not all groups were examined: see "
                a href=(Link::to(View::Groups)) { "their list" } ". " (nodes) ", " (shards) "."
            }
        }
    }
}

/// A notice if nodes are connected but have sent no figures.
fn lacking_figures(status: &NodeStatus, nodes: &Nodes) -> Markup {
    let connected = status.peers.iter().filter(|it| it.connected);
    let silent_count = connected.filter(|it| !nodes.contains_key(&it.node)).count() as u64;
    html! {
        @if silent_count > 0 {
            p.notice #silent {
                "The figures lack " (units::counted(silent_count, "node", "nodes")) "."
            }
        }
    }
}

fn charts(rates: &Aged<Rates>) -> Markup {
    let points = |value: fn(&Rates) -> f64| -> Aged<f64> {
        rates.iter().map(|(age, it)| (*age, value(it))).collect()
    };
    let per_second = |rate: f64| format!("{}/s", units::count(rate.round() as u64));
    let milliseconds = |ms: f64| format!("{ms:.1} ms");
    html! {
        section.charts #charts aria-label="The whole cluster" {
            (chart("Appends", &points(|it| it.appends), per_second))
            (chart("Deliveries", &points(|it| it.deliveries), per_second))
            (chart("Acknowledgements", &points(|it| it.acknowledgements), per_second))
            (chart("Append latency, p99", &points(|it| it.latency_ms), milliseconds))
        }
    }
}

/// A rate takes two samples, so the first page that is opened has none.
fn busiest(visit: &Visit<'_>, status: &NodeStatus, nodes: &Nodes, has_rates: bool) -> Markup {
    if !visit.client.may(Operation::Monitor, []) {
        return parts::empty("Rates and charts need the permission for INFO.", None);
    }
    let mut rates: BTreeMap<&[u8], u64> = BTreeMap::new();
    for (key, rate) in nodes.values().flat_map(|it| &it.busiest) {
        *rates.entry(key).or_default() += rate;
    }
    let mut rates = Vec::from_iter(rates);
    rates.retain(|(key, _)| visit.client.may_use(Operation::ListStreams, key));
    rates.sort_by_key(|(_, rate)| Reverse(*rate));
    if rates.is_empty() && !has_rates {
        return parts::empty("Measuring…", None);
    }
    let Some(&(_, highest)) = rates.first() else {
        let command = format!("{} -r 600 -i 0.1 XADD orders '*' item 7", visit.redis_cli());
        return empty_list(status, "Nothing was appended in the last seconds. Try:", command);
    };
    let rows = rates.iter().take(LISTED_MAX).map(|(key, rate)| stream_row(key, *rate, highest));
    table(&STREAM_COLUMNS, rows)
}

fn stream_row(key: &[u8], rate: u64, highest: u64) -> Markup {
    html! {
        td { (parts::named_link(&Link::stream(key), key)) }
        td.share { progress value=(rate) max=(highest) aria-hidden="true" {} }
        td.number { (units::count(rate)) }
    }
}

fn lagging(
    visit: &Visit<'_>,
    status: &NodeStatus,
    notable: &Notable,
    examined: &[Examined<'_>],
) -> Markup {
    if examined.is_empty() {
        let command = format!("{} XGROUP CREATE orders billing 0 MKSTREAM", visit.redis_cli());
        let text = "No consumer group was found. A new one shows up within 5 s:";
        return html! { (empty_list(status, text, command)) (notable.others(0)) };
    }
    html! {
        (table(&GROUP_COLUMNS, examined.iter().take(LISTED_MAX).map(group_row)))
        (notable.others(LISTED_MAX))
    }
}

fn group_row(examined: &Examined<'_>) -> Markup {
    let group = examined.0;
    let dead_letters = Link::dead_letters_of(&group.dead_letter_key, &group.key, &group.group);
    html! {
        td { (group_with_causes(examined)) }
        td.number { (units::count(group.lag)) }
        td.number { (units::count(group.pending)) }
        td.number.wide {
            @if group.unhandled() > 0 { (units::span(group.oldest_ms)) }
        }
        td.number {
            @if group.dead_letters_at_most() > 0 {
                a.tag.bad href=(dead_letters) { (parts::dead_letters_count(group.own_dead_letters, group.dead_letters)) }
            }
        }
    }
}

/// Renders the placeholder for an empty list. Without a majority it omits `text` and `command`: the data is
/// then unknown, and no command could fill the list.
fn empty_list(status: &NodeStatus, text: &str, command: String) -> Markup {
    match status.waits_for() {
        Some(_) => parts::empty("Unknown until a majority is back.", None),
        None => parts::empty(text, Some(command)),
    }
}
