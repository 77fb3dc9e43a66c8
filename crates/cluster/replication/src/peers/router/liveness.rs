//! Finds out whether a peer's process has ended, after its connection closed. Does not decide what
//! follows from that.
//!
//! A closed connection proves little: a proxy may have restarted. So both ends greet each other
//! over new connections. A peer is *gone* if it takes no greeting and sends none. A healthy node
//! behind a proxy that is down still sends its own.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::{NodeId, ShardId};
use tokio::time::{Instant, sleep};

use super::Router;

/// After a peer fails to accept a greeting, how long this node waits for a greeting from that peer, in addition
/// to the round trips. This wait is most of a failover's duration.
const GRACE: Duration = Duration::from_millis(40);

/// A refusal takes one round trip. The peer's greeting takes up to three more, with TLS.
const GREETING_ROUND_TRIPS: u32 = 3;

/// Interval of the greetings while two nodes are disconnected.
const GREET_EVERY: Duration = Duration::from_millis(100);

/// Most greetings after one closed connection. Raft's timers have decided by then.
const GREETINGS_MAX: u32 = 30;

/// How long a greeting shows that its sender runs: one of the next two may be late.
const GREETING_KEPT: Duration = Duration::from_millis(250);

/// A connection is *steady* at this age. When a network returns, its connections open one by one,
/// within a few attempts to dial.
const STEADY_AFTER: Duration = Duration::from_millis(300);

impl Router {
    /// The time until the node's monotonic clock next shows a multiple of `period`. Tasks that sleep for
    /// that long wake together, which costs less than waking each alone.
    pub fn until_multiple_of(&self, period: Duration) -> Duration {
        let into_period = self.clock.monotonic().as_nanos() % period.as_nanos().max(1);
        period - Duration::from_nanos(into_period as u64)
    }

    /// Greets a peer whose connection has just closed, until it is connected again or gone.
    pub async fn check_liveness(self: Arc<Self>, peer: NodeId) {
        let connected_at = self.peer(peer).connected_at;
        // A later connection gets a check of its own.
        let is_unchanged = || {
            let now = self.peer(peer);
            !now.connected && now.connected_at == connected_at
        };
        for _ in 0..GREETINGS_MAX {
            if !is_unchanged() {
                return;
            }
            let began = Instant::now();
            if !self.link.greet(peer).await {
                sleep(GRACE + GREETING_ROUND_TRIPS * began.elapsed()).await;
                if is_unchanged() && self.mark_gone(peer, began.elapsed() + GREETING_KEPT) {
                    return;
                }
            }
            sleep(GREET_EVERY).await;
        }
    }

    /// Marks a peer as gone, unless it has greeted this node `within` that time.
    fn mark_gone(&self, id: NodeId, within: Duration) -> bool {
        let now = self.clock.monotonic();
        {
            let mut peers = self.peers.lock();
            let peer = peers.entry(id).or_default();
            if now.saturating_sub(peer.greeted_at) < within {
                return false;
            }
            peer.is_gone = true;
        }
        tracing::info!(peer = %id, "a peer is gone: it takes no connection and opens none");
        self.gone.send_replace(());
        true
    }

    /// Time since a peer's last frame or greeting.
    pub(crate) fn unheard_for(&self, peer: NodeId) -> Duration {
        let peer = self.peer(peer);
        let now = self.clock.monotonic();
        peer.silent(now).min(now.saturating_sub(peer.greeted_at))
    }

    /// Whether a peer has been connected long enough that, after a network outage, every other running
    /// peer would have reconnected too.
    pub(crate) fn is_steady(&self, peer: NodeId) -> bool {
        let peer = self.peer(peer);
        peer.connected && self.clock.monotonic().saturating_sub(peer.connected_at) >= STEADY_AFTER
    }

    /// Whether a peer has reported that it leads a shard in `term` and confirms its reads with a
    /// quorum. That holds for the whole term: a node that restarts never resumes a term.
    pub fn reads_by_quorum(&self, peer: NodeId, shard: ShardId, term: u64) -> bool {
        self.reports.borrow().get(&peer).is_some_and(|report| {
            report.reads_by_quorum && report.leading_term(shard) == Some(term)
        })
    }

    /// Whether this node is shutting down.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }
}
