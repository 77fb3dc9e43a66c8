//! The last minute of every node's metrics and of single groups' backlogs, for the console's charts.
//! Samples are taken only when a page asks for them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use parking_lot::Mutex;
use port_common::metrics::LATENCY_BOUNDS;
use port_common::metrics::figures::{Figures, ShardFigures};

use super::view::chart::WINDOW;
use crate::site::Site;

/// All visitors share a sample for this long.
const FRESH: Duration = Duration::from_millis(800);

/// Two samples give a rate only if they are closer than this. Otherwise the rate would not be current.
const GAP_MAX: Duration = Duration::from_secs(10);

/// The most groups for which lag samples are kept.
const TRENDS_MAX: usize = 100;

/// A group that delivers as fast as its RATE allows is at that limit only most of the time. Once it is seen there, it counts
/// as being there for this long.
const AT_RATE_FOR: Duration = Duration::from_secs(15);

/// The most groups of which that is remembered.
const AT_RATE_MAX: usize = 1000;

/// A callback that returns this node's own metrics. It may block.
pub(crate) type OwnFigures = Arc<dyn Fn() -> Option<Figures> + Send + Sync>;

/// The metrics of each node that has answered, by node id.
pub(super) type Nodes = BTreeMap<NodeId, Figures>;

/// A time series: each value with the time since it was sampled, oldest first.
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
    /// The lag samples of each group.
    trends: Mutex<BTreeMap<GroupDigest, Timed<u64>>>,
    /// When each group was last seen at its RATE.
    at_rate: Mutex<BTreeMap<GroupDigest, Duration>>,
}

/// Stands for the names of a stream and its group, which may be long.
type GroupDigest = [u8; 20];

fn digest_of(key: &[u8], group: &[u8]) -> GroupDigest {
    let digest = |bytes: &[u8]| sha1_smol::Sha1::from(bytes).digest().bytes();
    digest(&[digest(key), digest(group)].concat())
}

#[derive(Default)]
struct Cluster {
    last: Option<Sample>,
    rates: Timed<Rates>,
}

struct Sample {
    nodes: Arc<Nodes>,
    began: Duration,
    /// When the sample was complete, by the monotonic clock. This is much later than `began` if a node hangs.
    ended: Duration,
}

/// The values of the last [`WINDOW`], with their times.
#[derive(Default)]
struct Timed<T>(VecDeque<(Duration, T)>);

impl History {
    pub(super) fn new(own: OwnFigures) -> Self {
        Self {
            own,
            cluster: tokio::sync::Mutex::default(),
            trends: Mutex::default(),
            at_rate: Mutex::default(),
        }
    }

    pub(super) async fn sample(&self, site: &Site) -> (Arc<Nodes>, Aged<Rates>) {
        let mut cluster = self.cluster.lock().await;
        let began = site.clock.monotonic();
        if let Some(nodes) = cluster.fresh(began) {
            return (nodes, cluster.aged_rates());
        }
        let nodes = Arc::new(self.ask_nodes(site).await);
        cluster.add(Sample { nodes: nodes.clone(), began, ended: site.clock.monotonic() });
        (nodes, cluster.aged_rates())
    }

    async fn ask_nodes(&self, site: &Site) -> Nodes {
        let own = self.own.clone();
        let own = tokio::task::spawn_blocking(move || own());
        let mut nodes = Nodes::new();
        for (node, encoded) in site.node.figures_of_peers().await {
            nodes.extend(Figures::decode(&encoded).map(|figures| (node, figures)));
        }
        if let Ok(Some(figures)) = own.await {
            nodes.insert(site.settings.node, figures);
        }
        nodes
    }

    /// Records whether a group is at its RATE now, and returns whether it was lately.
    pub(super) fn is_at_rate(&self, key: &[u8], group: &[u8], is_now: bool, now: Duration) -> bool {
        let name = digest_of(key, group);
        let mut seen = self.at_rate.lock();
        seen.retain(|_, at| now.saturating_sub(*at) < AT_RATE_FOR);
        if is_now && (seen.len() < AT_RATE_MAX || seen.contains_key(&name)) {
            seen.insert(name, now);
        }
        is_now || seen.contains_key(&name)
    }

    /// Records a sample of a consumer group's lag, and returns the group's samples of the last minute.
    pub(super) fn trend(&self, key: &[u8], group: &[u8], lag: u64, now: Duration) -> Aged<u64> {
        let name = digest_of(key, group);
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

impl Cluster {
    /// The last sample, if it is younger than `FRESH`. Its age counts from its end. Otherwise all visitors
    /// who have waited for a slow sample would take their own, one after the other.
    fn fresh(&self, now: Duration) -> Option<Arc<Nodes>> {
        let last = self.last.as_ref()?;
        (now - last.ended < FRESH).then(|| last.nodes.clone())
    }

    fn add(&mut self, sample: Sample) {
        match self.last.take().filter(|before| sample.began - before.began < GAP_MAX) {
            Some(before) => {
                let time = sample.began - before.began;
                self.rates.add(sample.began, Rates::between(&before.nodes, &sample.nodes, time));
            }
            None => self.rates = Timed::default(),
        }
        self.last = Some(sample);
    }

    fn aged_rates(&self) -> Aged<Rates> {
        self.last.as_ref().map_or_else(Vec::new, |last| self.rates.aged(last.began))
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
    /// Computes the cluster's rates between two samples. Counters are local to each node, so it includes only
    /// nodes that are in both samples, and only shards with the same leader in both.
    fn between(before: &Nodes, after: &Nodes, time: Duration) -> Self {
        let mut appends = 0;
        let mut deliveries = 0;
        let mut acknowledgements = 0;
        let mut latencies = [0; LATENCY_BOUNDS.len() + 1];
        for (node, new) in after {
            let Some(old) = before.get(node) else { continue };
            appends += new.appends.saturating_sub(old.appends);
            deliveries += growth(old, new, |shard| shard.deliveries);
            acknowledgements += growth(old, new, |shard| shard.acknowledgements);
            let buckets = old.append_latency.iter().zip(&new.append_latency);
            for (sum, (old, new)) in latencies.iter_mut().zip(buckets) {
                *sum += new.saturating_sub(*old);
            }
        }
        let per_second = |count: u64| count as f64 / time.as_secs_f64();
        Self {
            appends: per_second(appends),
            deliveries: per_second(deliveries),
            acknowledgements: per_second(acknowledgements),
            latency_ms: 1000.0 * percentile_99(&latencies),
        }
    }
}

/// How much a counter has grown in the shards that a node leads in both samples.
fn growth(before: &Figures, after: &Figures, counter: fn(&ShardFigures) -> u64) -> u64 {
    let of_shard = |new: &ShardFigures| {
        let old = before.shards.iter().find(|old| old.shard == new.shard)?;
        Some(counter(new).saturating_sub(counter(old)))
    };
    after.shards.iter().filter_map(of_shard).sum()
}

/// Estimates the 99th percentile of a latency histogram, in seconds. Like Prometheus, it interpolates linearly
/// within a bucket.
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
    fn those_who_have_waited_for_a_slow_sample_share_it() {
        let mut cluster = Cluster::default();
        let ended = 2 * FRESH;
        cluster.add(Sample { nodes: Arc::default(), began: Duration::ZERO, ended });
        assert!(cluster.fresh(ended).is_some());
        assert!(cluster.fresh(ended + FRESH).is_none());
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
