//! One metric, and how its values get from their source to `/metrics`. `table` lists all metrics.

use std::sync::atomic::{AtomicU64, Ordering};

use shard_api::{NodeStatus, ShardStatus};
use streams::controls::ObstacleKind;

use super::facts::Facts;
use super::groups::{Backlog, Labelled, group_labels};
use super::observations::{Histogram, LATENCY_BOUNDS, REQUEST_LATENCY};
use super::refusals::errors_of;
use super::series::{self, Series};
use super::subjects::Port;
use super::text::{Page, label};

/// The definition of one Prometheus metric: its name, its help text and the source of its values.
pub(super) struct Metric {
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    pub(super) source: Source,
}

/// Where the values of a metric come from. Decides its type and its labels, too.
pub(super) enum Source {
    Counter(&'static AtomicU64),
    Gauge(&'static AtomicU64),
    /// A histogram of durations in seconds.
    Histogram(&'static Histogram),
    Node(fn(&NodeStatus) -> u64),
    NodeCounter(fn(&NodeStatus) -> u64),
    /// Unlike the other facts of a node, it has a value while the node opens its data.
    Ready,
    Shard(fn(&ShardStatus) -> u64),
    /// The lag of each follower, known to the leader of a shard.
    Followers,
    /// The lag of each standby, known to every node.
    Standbys,
    Group(fn(&Backlog) -> u64),
    GroupIfKnown(fn(&Backlog) -> Option<u64>),
    GroupCounter(fn(&Backlog) -> u64),
    /// A gauge with the value 1 for each group whose full backlog has lately refused an append.
    RefusingGroups,
    /// The count of each port's errors, by reason.
    Errors,
    /// A gauge with the value 1 for each entry that is an obstacle of this kind, labelled with stream, group
    /// and entry.
    Obstacles(ObstacleKind),
    Fact(fn(&Facts) -> u64),
    FactCounter(fn(&Facts) -> u64),
    /// A gauge with one label: the label's name, and a function that returns a value for each label
    /// value.
    Gauges(&'static str, fn(&Facts) -> Series),
    Counters(&'static str, fn(&Facts) -> Series),
    RequestLatency,
}

impl Source {
    /// The metric's type, as Prometheus calls it.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Counter(_)
            | Self::NodeCounter(_)
            | Self::GroupCounter(_)
            | Self::FactCounter(_)
            | Self::Errors
            | Self::Counters(..) => "counter",
            Self::Histogram(_) | Self::RequestLatency => "histogram",
            Self::Gauge(_)
            | Self::Node(_)
            | Self::Ready
            | Self::Shard(_)
            | Self::Followers
            | Self::Standbys
            | Self::Group(_)
            | Self::GroupIfKnown(_)
            | Self::RefusingGroups
            | Self::Obstacles(_)
            | Self::Fact(_)
            | Self::Gauges(..) => "gauge",
        }
    }

    pub(super) fn labels(&self) -> &[&'static str] {
        match self {
            Self::Shard(_) => &["shard"],
            Self::Followers => &["shard", "node"],
            Self::Group(_)
            | Self::GroupIfKnown(_)
            | Self::GroupCounter(_)
            | Self::RefusingGroups => &["stream", "group"],
            Self::Errors => &["port", "reason"],
            Self::Gauges(label, _) | Self::Counters(label, _) => std::slice::from_ref(label),
            Self::Obstacles(_) => &["stream", "group", "entry"],
            Self::Standbys => &["node"],
            Self::RequestLatency => &["port"],
            Self::Counter(_)
            | Self::Gauge(_)
            | Self::Histogram(_)
            | Self::Node(_)
            | Self::Ready
            | Self::NodeCounter(_)
            | Self::Fact(_)
            | Self::FactCounter(_) => &[],
        }
    }
}

impl Metric {
    /// Adds the metric's values to `/metrics`.
    pub(super) fn show(
        &self,
        page: &mut Page,
        facts: Option<&Facts>,
        groups: &Labelled,
        sees: &dyn Fn(&[u8]) -> bool,
    ) {
        let status = facts.map(|facts| &facts.status);
        let shards = status.map_or(&[][..], |status| &status.shards);
        let shard_label = |shard: &ShardStatus| label("shard", &shard.shard.to_string());
        let mut add = |labels: &str, value: u64| page.value(self, labels, value);
        match &self.source {
            Source::Counter(value) | Source::Gauge(value) => {
                add("", value.load(Ordering::Relaxed));
            }
            Source::Histogram(histogram) => {
                let (counts, sum) = histogram.read();
                page.histogram(self, "", &LATENCY_BOUNDS, &counts, sum);
            }
            Source::RequestLatency => {
                for port in Port::ALL {
                    let (counts, sum) = REQUEST_LATENCY[port as usize].read();
                    let port = label("port", port.name());
                    page.histogram(self, &port, &LATENCY_BOUNDS, &counts, sum);
                }
            }
            Source::Fact(value) | Source::FactCounter(value) => {
                facts.into_iter().for_each(|facts| add("", value(facts)));
            }
            Source::Gauges(name, series) | Source::Counters(name, series) => {
                for (text, value) in facts.into_iter().flat_map(series) {
                    page.value(self, &label(name, &text), value);
                }
            }
            Source::Node(value) | Source::NodeCounter(value) => {
                status.into_iter().for_each(|status| add("", value(status)));
            }
            Source::Ready => add("", status.is_some_and(|status| status.ready).into()),
            Source::Shard(value) => {
                shards.iter().for_each(|shard| add(&shard_label(shard), value(shard)));
            }
            Source::Standbys => {
                for (node, lag) in status.into_iter().flat_map(series::standby_lags) {
                    page.value(self, &label("node", &node), lag);
                }
            }
            Source::Followers => {
                for shard in shards {
                    for (node, lag) in &shard.lag {
                        let node = label("node", &node.to_string());
                        add(&format!("{},{node}", shard_label(shard)), *lag);
                    }
                }
            }
            Source::Obstacles(kind) => {
                let all = facts.into_iter().flat_map(|facts| obstacle_labels(facts, *kind, sees));
                all.for_each(|labels| add(&labels, 1));
            }
            Source::Group(value) | Source::GroupCounter(value) => {
                groups.shown.iter().for_each(|(labels, group)| add(labels, value(group)));
            }
            Source::GroupIfKnown(value) => {
                for (labels, group) in &groups.shown {
                    value(group).into_iter().for_each(|value| add(labels, value));
                }
            }
            Source::RefusingGroups => groups.refusing.iter().for_each(|labels| add(labels, 1)),
            Source::Errors => error_counts().for_each(|(labels, count)| add(&labels, count)),
        }
    }
}

fn error_counts() -> impl Iterator<Item = (String, u64)> {
    Port::ALL.into_iter().flat_map(|port| {
        let port_label = label("port", port.name());
        let labelled = move |(reason, count): (String, u64)| {
            (format!("{port_label},{}", label("reason", &reason)), count)
        };
        errors_of(port).into_iter().map(labelled)
    })
}

fn obstacle_labels(
    facts: &Facts,
    kind: ObstacleKind,
    sees: &dyn Fn(&[u8]) -> bool,
) -> impl Iterator<Item = String> {
    /// The most obstacles of one kind in the metrics. The number of label values must be bounded.
    const SHOWN_MAX: usize = 100;
    let shown = facts
        .diagnosis
        .obstacles
        .iter()
        .filter(move |it| it.kind == kind && sees(&it.key))
        .take(SHOWN_MAX);
    shown.map(|it| {
        format!("{},{}", group_labels(&it.key, &it.group), label("entry", &it.id.to_string()))
    })
}
