//! The overview: problems, charts of the whole cluster, the busiest streams and the slowest groups.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use maud::{Markup, html};
use shards::problem::Diagnosis;

use crate::http::console::history::{Aged, Nodes, Rates};
use crate::http::console::view::chart::chart;
use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::View;
use crate::http::console::view::{names, parts, units};
use crate::http::console::visit::Visit;
use crate::metrics::figures::ProblemFigures;
use crate::service::rights::Operation;

const LISTED_MAX: usize = 8;

pub(crate) async fn show(visit: &Visit<'_>) -> Page {
    let ((status, diagnosis), (nodes, rates)) =
        tokio::join!(visit.site.survey(), visit.history.sample(visit.site));
    let problems = problems(&diagnosis, &nodes);
    let silent =
        status.peers.iter().filter(|it| it.connected && !nodes.contains_key(&it.node)).count();
    let body = html! {
        @if let Some(missing) = status.waits_for() {
            p.notice.bad #majority {
                strong { "No majority. " }
                "This node waits for " (missing) ". Until then it can neither read nor write."
            }
        }
        @if !problems.is_empty() {
            (parts::problems(&problems))
        } @else if status.ready {
            p.notice.good #problems {
                strong { "All is well. " }
                (units::counted(status.peers.len() as u64, "node", "nodes")) ", "
                (units::counted(status.map.map_or(0, |map| map.len().into()), "shard", "shards")) "."
            }
        } @else {
            p.notice #problems { "This node is starting, catching up or stopping." }
        }
        @if silent > 0 {
            p.notice #silent {
                "The figures lack " (units::counted(silent as u64, "node", "nodes")) "."
                @if !status.format.has(base::Feature::Console) { " Run `weir upgrade finish` to get those of all." }
            }
        }
        @if visit.client.may(Operation::Monitor, []) { (charts(&rates)) }
        div.columns #lists {
            (parts::card("busiest", "Busiest streams", busiest(visit, &nodes)))
            (parts::card("behind", "Groups that lag most", lagging(visit, &nodes)))
        }
    };
    Page::new(View::Overview, "Overview", body).live(true)
}

/// What this node sees, and what the others say of themselves.
fn problems(diagnosis: &Diagnosis, nodes: &Nodes) -> Vec<ProblemFigures> {
    let others = nodes.iter().filter(|(node, _)| **node != diagnosis.node);
    let told =
        others.flat_map(|(node, it)| it.problems.iter().filter(|it| it.node == Some(node.0)));
    let mut all: Vec<ProblemFigures> = diagnosis.problems.iter().map(ProblemFigures::of).collect();
    let is_new = |told: &&ProblemFigures| {
        !all.iter().any(|it| (&it.kind, it.node) == (&told.kind, told.node))
    };
    let new: Vec<_> = told.filter(is_new).cloned().collect();
    all.extend(new);
    all
}

fn charts(rates: &Aged<Rates>) -> Markup {
    let of = |value: fn(&Rates) -> f64| -> Aged<f64> {
        rates.iter().map(|(age, it)| (*age, value(it))).collect()
    };
    let rate = |value: f64| format!("{}/s", units::count(value.round() as u64));
    html! {
        section.charts #charts aria-label="The whole cluster" {
            (chart("Appends", &of(|it| it.appends), rate))
            (chart("Deliveries", &of(|it| it.deliveries), rate))
            (chart("Acknowledgements", &of(|it| it.acknowledgements), rate))
            (chart("Append latency, p99", &of(|it| it.latency_ms), |ms| format!("{ms:.1} ms")))
        }
    }
}

fn busiest(visit: &Visit<'_>, nodes: &Nodes) -> Markup {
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
    let Some((_, most)) = rates.first() else {
        let command = format!("{} -r 600 -i 0.1 XADD orders '*' item 7", visit.redis_cli());
        return parts::empty("Nothing was appended in the last seconds. Try:", Some(command));
    };
    let rows = html! {
        @for (key, rate) in rates.iter().take(LISTED_MAX) {
            tr {
                td { a href=(Link::stream(key)) { (names::shown(key)) } }
                td { progress value=(rate) max=(most) aria-hidden="true" {} }
                td.number { (units::count(*rate)) }
            }
        }
    };
    parts::table(&["Stream", "Share", "#Appends/s"], rows)
}

fn lagging(visit: &Visit<'_>, nodes: &Nodes) -> Markup {
    let mut groups: Vec<_> = nodes.values().flat_map(|it| &it.groups).collect();
    groups.retain(|it| visit.client.may_use(Operation::ListGroups, &it.key));
    groups.sort_by_key(|it| Reverse(it.unhandled()));
    if groups.is_empty() {
        let command = format!("{} XGROUP CREATE orders billing 0 MKSTREAM", visit.redis_cli());
        return parts::empty(
            "No consumer group was found. A new one shows up within 5 s:",
            Some(command),
        );
    }
    let rows = html! {
        @for it in groups.iter().take(LISTED_MAX) {
            tr {
                td {
                    a href=(Link::group(&it.key, &it.group)) { (names::shown(&it.group)) }
                    span.muted { " of " (names::shown(&it.key)) }
                }
                td.number { (units::count(it.lag)) }
                td.number { (units::count(it.pending)) }
                td.number.wide { @if it.unhandled() > 0 { (units::span(it.oldest_ms)) } }
                td.number {
                    @if it.dead_letters > 0 {
                        a.tag.bad href=(Link::dead_letters(&it.dead_letter_key)) { (units::count(it.dead_letters)) }
                    }
                }
            }
        }
    };
    parts::table(&["Group", "#Lag", "#Pending", "#Oldest~", "#Dead"], rows)
}
