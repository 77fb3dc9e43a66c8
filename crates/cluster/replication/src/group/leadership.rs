//! Whether a shard's leader can do its work, as far as this node knows: an elected leader may be
//! gone by now, or may have lost its majority. Also says why a lease expired. Does not decide who
//! leads, or where requests go.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use openraft::ServerState;
use openraft_rt::Instant as _;
use parking_lot::Mutex;
use replica::runtime;
use replica::runtime::types::Metrics;
use tokio::time::Instant;

use crate::peers::router::Router;

/// Least time between two warnings about expired leases.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// What this node knows of the leader of a group.
#[derive(Clone)]
pub struct Leadership {
    router: Arc<Router>,
    /// How long a lease lasts, from when a heartbeat that a majority answered was sent.
    lease: Duration,
    observed: Arc<Mutex<Observed>>,
}

/// Findings of earlier calls of [`Leadership::observe`].
#[derive(Default)]
struct Observed {
    /// Since when no leader is known.
    leaderless: Option<Instant>,
    /// The time of the newest heartbeat that a majority has answered, and the time at which
    /// [`Leadership::observe`] first found it. The heartbeat's age is counted from when it was found, because
    /// its own time is on the node's clock, and a simulation calls from outside the node.
    answered: Option<(runtime::Instant, Instant)>,
}

impl Leadership {
    pub(crate) fn new(router: Arc<Router>, lease: Duration) -> Self {
        Self { router, lease, observed: Arc::default() }
    }

    /// Returns the working leader or, if there is none, for how long there has been none. Must be
    /// called regularly, because times are counted between calls.
    pub(crate) fn observe(&self, metrics: &Metrics) -> (Option<NodeId>, Option<Duration>) {
        let mut observed = self.observed.lock();
        let elected = metrics.current_leader.map(NodeId);
        let leader = elected.filter(|leader| {
            if leader.0 == metrics.id {
                self.has_majority(&mut observed, metrics)
            } else {
                self.is_reached(*leader, metrics)
            }
        });
        if leader.is_some() {
            observed.leaderless = None;
            return (leader, None);
        }
        let leaderless_since = observed.leaderless.get_or_insert_with(Instant::now);
        (None, Some(leaderless_since.elapsed()))
    }

    /// Whether this node, which was elected, still has a majority. A lease that expired once
    /// doesn't disprove it: under load a reply may be late.
    fn has_majority(&self, observed: &mut Observed, metrics: &Metrics) -> bool {
        if is_alone(metrics) {
            return true;
        }
        let Some(newest) = metrics.last_quorum_acked.map(|at| at.into_inner()) else {
            return false;
        };
        let since = match observed.answered {
            Some((answered, since)) if answered == newest => since,
            _ => Instant::now(),
        };
        observed.answered = Some((newest, since));
        since.elapsed() < 2 * self.lease
    }

    /// Whether this node is connected to `leader`, which is another node, and to a majority of the voters.
    fn is_reached(&self, leader: NodeId, metrics: &Metrics) -> bool {
        let voters: Vec<NodeId> = metrics.membership_config.voter_ids().map(NodeId).collect();
        self.router.is_connected(leader) && self.router.reaches_majority(&voters)
    }

    /// If this node leads the group but accepts no writes: which voters have not answered its
    /// heartbeats. Only for the node's own tasks, because it uses their clock.
    pub(crate) fn expired_lease(&self, metrics: &Metrics) -> Option<String> {
        let is_late = |at: &runtime::Instant| at.elapsed() >= self.lease;
        let answered = metrics.last_quorum_acked.map(|at| at.into_inner());
        if metrics.state != ServerState::Leader
            || is_alone(metrics)
            || !answered.is_some_and(|at| is_late(&at))
        {
            return None;
        }
        let answers = metrics.heartbeat.as_ref()?;
        let why = |voter: u64| {
            if !self.router.is_connected(NodeId(voter)) {
                return Some(format!("node {voter} isn't connected"));
            }
            match answers.get(&voter).copied().flatten().map(|at| at.into_inner()) {
                None => Some(format!("node {voter} has answered no heartbeat")),
                Some(at) if is_late(&at) => {
                    let ago = at.elapsed().as_millis();
                    Some(format!(
                        "the last heartbeat that node {voter} answered was sent {ago} ms ago"
                    ))
                }
                Some(_) => None,
            }
        };
        let others = metrics.membership_config.voter_ids().filter(|voter| *voter != metrics.id);
        Some(others.filter_map(why).collect::<Vec<_>>().join(", "))
    }
}

/// Whether this node is the group's only voter, and needs no other.
fn is_alone(metrics: &Metrics) -> bool {
    metrics.membership_config.voter_ids().all(|voter| voter == metrics.id)
}

/// Logs expired leases, at most once in `WARN_EVERY`.
#[derive(Default)]
pub struct LeaseWarnings(Option<Instant>);

impl LeaseWarnings {
    /// Logs the given shards, whose lease has expired, grouped by reason.
    pub fn log(&mut self, reasons: impl Iterator<Item = (ShardId, String)>) {
        if self.0.is_some_and(|last| last.elapsed() < WARN_EVERY) {
            return;
        }
        let mut expired: BTreeMap<String, Vec<ShardId>> = BTreeMap::new();
        for (shard, why) in reasons {
            expired.entry(why).or_default().push(shard);
        }
        for (why, shards) in expired {
            self.0 = Some(Instant::now());
            let shards: Vec<String> = shards.iter().map(ToString::to_string).collect();
            tracing::warn!(
                shards = shards.join(","),
                why,
                "this node's lease ran out: it accepts no writes until a majority answers its heartbeats in time"
            );
        }
    }
}
