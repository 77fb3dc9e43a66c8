//! The figures of all nodes, and the backlogs of single groups, over the last minute. They are sampled
//! when a page asks for them, and never otherwise.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use parking_lot::Mutex;

use super::view::chart::WINDOW;
use crate::http::site::Site;
use crate::metrics::LATENCY_BOUNDS;
use crate::metrics::figures::{Figures, ShardFigures};

/// All visitors share a sample for this long.
const FRESH: Duration = Duration::from_millis(800);

/// After a longer pause, a difference of two samples is no rate of the present.
const GAP_MAX: Duration = Duration::from_secs(10);

/// The groups whose trends are kept.
const TRENDS_MAX: usize = 100;

/// Returns this node's figures. It may block.
pub(crate) type OwnFigures = Arc<dyn Fn() -> Option<Figures> + Send + Sync>;

/// The figures of the nodes that have answered.
pub(super) type Nodes = BTreeMap<NodeId, Figures>;

/// Values with their ages, the oldest first.
pub(super) type Aged<T> = Vec<(Duration, T)>;

/// What the whole cluster has done between two samples.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Rates {
    pub(super) appends: f64,
    pub(super) deliveries: f64,
    pub(super) acknowledgements: f64,
    /// The 99th percentile of the appends' latency.
    pub(super) latency_ms: f64,
}

pub(super) struct History {
    own: OwnFigures,
    /// Locked while a sample is taken, so that visitors wait for the same one.
    cluster: tokio::sync::Mutex<Cluster>,
    /// By a digest of the stream and the group, whose names may be long.
    trends: Mutex<BTreeMap<[u8; 20], Timed<u64>>>,
}

#[derive(Default)]
struct Cluster {
    last: Option<(Duration, Arc<Nodes>)>,
    rates: Timed<Rates>,
}

/// The values of the last [`WINDOW`], with their times.
#[derive(Default)]
struct Timed<T>(VecDeque<(Duration, T)>);

impl History {
    pub(super) fn new(own: OwnFigures) -> Self {
        Self { own, cluster: tokio::sync::Mutex::default(), trends: Mutex::default() }
    }

    pub(super) async fn sample(&self, site: &Site) -> (Arc<Nodes>, Aged<Rates>) {
        let mut cluster = self.cluster.lock().await;
        let now = site.clock.monotonic();
        if let Some((at, nodes)) = cluster.last.clone().filter(|(at, _)| now - *at < FRESH) {
            return (nodes, cluster.rates.aged(at));
        }
        let own = self.own.clone();
        let (own, peers) =
            tokio::join!(tokio::task::spawn_blocking(move || own()), site.node.figures_of_peers());
        let peers = peers.into_iter().filter_map(|(node, it)| Some((node, Figures::decode(&it)?)));
        let nodes: Arc<Nodes> =
            Arc::new(peers.chain(own.ok().flatten().map(|it| (site.settings.node, it))).collect());
        match cluster.last.replace((now, nodes.clone())).filter(|(at, _)| now - *at < GAP_MAX) {
            Some((at, before)) => cluster.rates.add(now, Rates::between(&before, &nodes, now - at)),
            None => cluster.rates = Timed::default(),
        }
        (nodes, cluster.rates.aged(now))
    }

    /// Records a group's lag, and returns those of the last minute.
    pub(super) fn trend(&self, key: &[u8], group: &[u8], lag: u64, now: Duration) -> Aged<u64> {
        let digest = |bytes: &[u8]| sha1_smol::Sha1::from(bytes).digest().bytes();
        let name = digest(&[digest(key), digest(group)].concat());
        let mut trends = self.trends.lock();
        trends.retain(|_, it| it.0.back().is_some_and(|(at, _)| now - *at < WINDOW));
        if trends.len() >= TRENDS_MAX && !trends.contains_key(&name) {
            return vec![(Duration::ZERO, lag)];
        }
        let trend = trends.entry(name).or_default();
        if trend.0.back().is_none_or(|(at, _)| now - *at >= FRESH) {
            trend.add(now, lag);
        }
        trend.aged(now)
    }
}

impl<T: Copy> Timed<T> {
    fn add(&mut self, now: Duration, value: T) {
        self.0.retain(|(at, _)| now - *at <= WINDOW);
        self.0.push_back((now, value));
    }

    fn aged(&self, now: Duration) -> Aged<T> {
        self.0.iter().map(|(at, value)| (now - *at, *value)).collect()
    }
}

impl Rates {
    /// Counts only nodes, and leaders of shards, that both samples have: counters are each node's own.
    fn between(before: &Nodes, after: &Nodes, time: Duration) -> Self {
        let pairs = || after.iter().filter_map(|(node, after)| Some((before.get(node)?, after)));
        let per_second = |count: u64| count as f64 / time.as_secs_f64();
        let of_shards = |count: fn(&ShardFigures) -> u64| {
            let of_node = |(before, after): (&Figures, &Figures)| -> u64 {
                let earlier = |shard| before.shards.iter().find(|it| it.shard == shard).map(count);
                after
                    .shards
                    .iter()
                    .filter_map(|it| Some(count(it).saturating_sub(earlier(it.shard)?)))
                    .sum()
            };
            per_second(pairs().map(of_node).sum())
        };
        let mut buckets = [0; LATENCY_BOUNDS.len() + 1];
        for (before, after) in pairs() {
            let added = before.append_latency.iter().zip(&after.append_latency);
            buckets
                .iter_mut()
                .zip(added)
                .for_each(|(sum, (old, new))| *sum += new.saturating_sub(*old));
        }
        Self {
            appends: per_second(
                pairs().map(|(before, after)| after.appends.saturating_sub(before.appends)).sum(),
            ),
            deliveries: of_shards(|it| it.deliveries),
            acknowledgements: of_shards(|it| it.acknowledgements),
            latency_ms: 1000.0 * percentile_99(&buckets),
        }
    }
}

/// In seconds. As in Prometheus, the values of a bucket count as spread evenly over it.
fn percentile_99(buckets: &[u64]) -> f64 {
    let mut rank = 0.99 * buckets.iter().sum::<u64>() as f64;
    let mut lower = 0.0;
    for (count, upper) in buckets.iter().map(|it| *it as f64).zip(LATENCY_BOUNDS) {
        if rank <= count {
            return lower + (upper - lower) * rank / count.max(1.0);
        }
        rank -= count;
        lower = upper;
    }
    lower
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, appends: u64, deliveries: Option<u64>) -> (NodeId, Figures) {
        let shards = Vec::from_iter(
            deliveries.map(|deliveries| ShardFigures { deliveries, ..Default::default() }),
        );
        (
            NodeId(id),
            Figures { appends, append_latency: vec![0, appends], shards, ..Figures::default() },
        )
    }

    #[test]
    fn neither_a_restart_nor_a_new_leader_makes_a_peak() {
        let rates =
            |before: &Nodes, after: &Nodes| Rates::between(before, after, Duration::from_secs(2));
        let first = Nodes::from([node(1, 100, Some(50)), node(2, 1000, None)]);
        let second =
            Nodes::from([node(1, 120, Some(90)), node(2, 1100, None), node(3, 9999, None)]);
        let third = Nodes::from([node(1, 0, None), node(2, 1100, Some(9000))]);
        let steady = rates(&first, &second);
        assert_eq!((steady.appends, steady.deliveries), (60.0, 20.0));
        assert!((0.24..0.25).contains(&steady.latency_ms), "{steady:?}");
        assert_eq!(rates(&second, &third), Rates::default());
    }
}
