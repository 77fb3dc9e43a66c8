//! The clock that timestamps commands. It runs with the monotonic clock, and starts from the median of
//! all nodes' clocks. If it differs from the median for a while, as after a machine's sleep, it is set to
//! it. A jump of a single wall clock never reaches the log.

use std::sync::Arc;
use std::time::Duration;

use base::{Clock, NodeId};
use parking_lot::Mutex;
use shard_api::problem::CLOCK_OFFSET_MAX_MS;
use streams::command::Stamp;

use crate::peers::router::Router;
use crate::peers::router::peer::{CLOCK_KEPT, Peer};

/// Timestamps for all shards of a node.
pub struct LeaderClock {
    clock: Arc<dyn Clock>,
    router: Arc<Router>,
    state: Mutex<Following>,
    wall: Mutex<WallClock>,
}

/// This node's wall clock as of its last jump, or of the start.
struct WallClock {
    set: Adjustment,
    has_jumped: bool,
}

#[derive(Default)]
struct Following {
    /// `None` until the first stamp, or until a majority has been connected for a while.
    adjustment: Option<Adjustment>,
    /// Number of consecutive checks that found the clock off.
    off_checks: u32,
    jump: Option<Jump>,
}

/// The clock's last adjustment.
#[derive(Clone, Copy)]
struct Adjustment {
    /// Wall clock time in milliseconds at the moment `at` of the monotonic clock.
    wall_ms: u64,
    at: Duration,
}

/// The median is more than [`JUMP_MS`] ahead, and the clock has not followed it yet.
#[derive(Clone, Copy)]
struct Jump {
    ahead_ms: u64,
    since: Duration,
}

impl Adjustment {
    fn now_ms(self, now: Duration) -> u64 {
        let since = u64::try_from(now.saturating_sub(self.at).as_millis()).unwrap_or(0);
        self.wall_ms.saturating_add(since)
    }
}

/// Consecutive checks after which the clock is set: a single check may depend on a peer that has just
/// connected with a wrong clock.
const OFF_CHECKS: u32 = 10;

/// A step forward by more than this would expire keys and remove entries wholesale, so the clock takes it
/// only once it has lasted for [`JUMP_WAIT`].
const JUMP_MS: u64 = 86_400_000;
const JUMP_WAIT: Duration = Duration::from_secs(600);

impl LeaderClock {
    pub fn new(clock: Arc<dyn Clock>, router: Arc<Router>) -> Arc<Self> {
        let set = Adjustment { wall_ms: clock.wall_ms(), at: clock.monotonic() };
        let wall = Mutex::new(WallClock { set, has_jumped: false });
        Arc::new(Self { clock, router, state: Mutex::default(), wall })
    }

    /// Whether this node's wall clock has jumped so recently that its peers may still use its reading
    /// from before the jump. Must be called regularly.
    pub fn has_jumped_lately(&self) -> bool {
        let now = Adjustment { wall_ms: self.clock.wall_ms(), at: self.clock.monotonic() };
        let mut wall = self.wall.lock();
        if wall.set.now_ms(now.at).abs_diff(now.wall_ms) > CLOCK_OFFSET_MAX_MS / 2 {
            *wall = WallClock { set: now, has_jumped: true };
        }
        wall.has_jumped && now.at.saturating_sub(wall.set.at) < 2 * CLOCK_KEPT
    }

    /// The timestamp for a batch.
    pub fn stamp(&self) -> Stamp {
        let now = self.clock.monotonic();
        let first = || Adjustment { wall_ms: self.median_ms(), at: now };
        Stamp { now_ms: self.state.lock().adjustment.get_or_insert_with(first).now_ms(now) }
    }

    /// Sets the clock for commands to the median of all nodes' clocks if it has differed for a while.
    /// Must be called regularly: the monotonic clock stands still while a machine sleeps, and may have
    /// been set while the wall clocks were wrong. Adjusts only if a majority of `members` is connected:
    /// alone, a node can't tell which of its clocks is wrong.
    ///
    /// `shards_ms` returns the latest clock of this node's shards. A step forward to that time is not
    /// treated as a jump, so it is not delayed.
    pub fn follow(&self, members: &[NodeId], shards_ms: impl FnOnce() -> u64) {
        let now = self.clock.monotonic();
        let (lower_ms, upper_ms) = self.middle_ms(self.clock.wall_ms());
        let own_ms = self.state.lock().adjustment.map(|it| it.now_ms(now));
        let wall_ms = own_ms.map_or(lower_ms, |own_ms| own_ms.clamp(lower_ms, upper_ms));
        let is_off = self.router.reaches_majority(members)
            && own_ms.is_none_or(|own_ms| own_ms.abs_diff(wall_ms) > CLOCK_OFFSET_MAX_MS);
        let ahead_ms = own_ms.map_or(0, |own_ms| wall_ms.saturating_sub(own_ms));
        let is_jump = is_off && ahead_ms > JUMP_MS && wall_ms.saturating_sub(shards_ms()) > JUMP_MS;

        let mut state = self.state.lock();
        state.off_checks = if is_off { state.off_checks + 1 } else { 0 };
        let earlier = state.jump.take();
        if is_jump {
            let since = earlier.map_or(now, |jump| jump.since);
            if earlier.is_none() {
                let waits_s = JUMP_WAIT.as_secs();
                tracing::warn!(
                    ahead_ms,
                    waits_s,
                    "the nodes' clocks have jumped ahead; commands wait to follow"
                );
            }
            state.jump =
                (now.saturating_sub(since) < JUMP_WAIT).then_some(Jump { ahead_ms, since });
        }
        if state.off_checks >= OFF_CHECKS && state.jump.is_none() {
            if let Some(own_ms) = own_ms {
                let by_ms = self::ahead_ms(wall_ms, own_ms);
                tracing::warn!(by_ms, "the clock for commands is moved to the median of all nodes");
            }
            let adjustment = Some(Adjustment { wall_ms, at: now });
            *state = Following { adjustment, ..Following::default() };
        }
    }

    /// If the median of the clocks has jumped ahead and timestamps have not followed yet: the size of
    /// the jump in milliseconds, and the time left until they follow.
    pub fn awaited_jump(&self) -> Option<(u64, Duration)> {
        let Jump { ahead_ms, since } = self.state.lock().jump?;
        Some((ahead_ms, (since + JUMP_WAIT).saturating_sub(self.clock.monotonic())))
    }

    /// The median of all known clocks, including this node's wall clock. Of two middle values the
    /// lower one counts: a clock that was once ahead stays ahead, and keys that expire by it are
    /// gone.
    pub fn median_ms(&self) -> u64 {
        self.middle_ms(self.clock.wall_ms()).0
    }

    /// How far the median of all clocks is ahead of this node's wall clock. Of two middle values
    /// the one nearer to this node's clock counts.
    pub fn median_offset_ms(&self) -> i64 {
        let wall_ms = self.clock.wall_ms();
        let (lower, upper) = self.middle_ms(wall_ms);
        let lower = ahead_ms(lower, wall_ms);
        let upper = ahead_ms(upper, wall_ms);
        if upper.unsigned_abs() < lower.unsigned_abs() { upper } else { lower }
    }

    /// The two middle values; with an odd number of clocks they are the same. Standbys don't count.
    fn middle_ms(&self, wall_ms: u64) -> (u64, u64) {
        let mut peers = self.router.peers();
        peers.retain(|id, _| !self.router.is_standby(*id));
        let now = self.clock.monotonic();
        let connected = peers.values().filter(|peer| peer.connected);
        let mut clocks: Vec<u64> = connected.filter_map(|peer| peer.clock_ms(now)).collect();
        clocks.push(wall_ms);
        clocks.sort_unstable();
        (clocks[(clocks.len() - 1) / 2], clocks[clocks.len() / 2])
    }

    /// How far a peer's clock is ahead of this node's wall clock.
    pub fn offset_ms(&self, peer: &Peer) -> Option<i64> {
        Some(ahead_ms(peer.clock_ms(self.clock.monotonic())?, self.clock.wall_ms()))
    }

    /// Whether this node's clock is close enough to the median for it to lead.
    pub fn may_lead(&self) -> bool {
        self.median_offset_ms().unsigned_abs() <= CLOCK_OFFSET_MAX_MS
    }

    /// The node of `among` whose clock is nearest to the median, if its clock allows it to lead.
    pub fn nearest(&self, among: &[NodeId]) -> Option<NodeId> {
        let peers = self.router.peers();
        let offset = |node: &NodeId| Some((*node, self.offset_ms(peers.get(node)?)?));
        nearest(self.median_offset_ms(), among.iter().filter_map(offset))
    }
}

/// How far `one` is ahead of `other`.
fn ahead_ms(one: u64, other: u64) -> i64 {
    one.wrapping_sub(other).cast_signed()
}

/// The node nearest to the median. `median_ms` and the offsets are relative to the same clock.
fn nearest(median_ms: i64, offsets: impl Iterator<Item = (NodeId, i64)>) -> Option<NodeId> {
    let distances = offsets.map(|(node, offset)| (offset.abs_diff(median_ms), node));
    distances.filter(|(distance, _)| *distance <= CLOCK_OFFSET_MAX_MS).min().map(|(_, node)| node)
}

#[cfg(test)]
mod tests {
    use base::{ClusterId, ManualClock};
    use transport::{Envelope, Frame, LinkHandler};

    use super::*;

    fn hear(router: &Router, from: NodeId, clock_ms: u64) {
        let cluster = ClusterId(7);
        let to = NodeId(1);
        let envelope = Envelope { cluster, from, to, clock_ms, ..Envelope::default() };
        router.frame(Frame { envelope, messages: Vec::new() }).unwrap();
    }

    /// A new node that counts the clocks of three replaced nodes hands a shard back and forth with
    /// another node without end, and the next lost node is never replaced there.
    #[test]
    fn clocks_of_replaced_nodes_are_ignored() {
        let clock = Arc::new(ManualClock::at(100_000));
        let router = crate::rig::router_connected_to(clock.clone(), 2..=5);
        let leader = LeaderClock::new(clock, router.clone());
        let replaced = [NodeId(4), NodeId(5)];
        for (peer, clock_ms) in [(2, 100_000), (3, 160_000), (4, 160_000), (5, 160_000)] {
            hear(&router, NodeId(peer), clock_ms);
        }
        assert!(!leader.may_lead());
        router.set_replaced(replaced.into());
        assert!(leader.may_lead());
        replaced.iter().for_each(|peer| router.up(*peer));
        assert!(leader.may_lead());
    }

    /// If peers' clocks were stored relative to this node's wall clock, a jump of it would make
    /// them all wrong for a while, and the wrong time would stay in the log.
    #[test]
    fn a_clock_jump_at_any_moment_changes_no_timestamp() {
        for (nodes, is_parted) in [(3, false), (3, true), (5, false), (5, true)] {
            for jump_at in (10..8_000).step_by(130) {
                let clock = Arc::new(ManualClock::at(START_MS));
                let router = crate::rig::router_connected_to(clock.clone(), 2..=nodes);
                let stamps = LeaderClock::new(clock.clone(), router.clone());
                let members: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
                let hear = |from: &NodeId, clock_ms| hear(&router, *from, clock_ms);
                for now_ms in (0..16_000).step_by(10) {
                    if now_ms == jump_at {
                        clock.jump(clock.wall_ms() + 3_600_000);
                        members[1..].iter().filter(|_| is_parted).for_each(|it| router.down(*it));
                    }
                    if now_ms % 100 == 0 && !(is_parted && now_ms >= jump_at) {
                        members[1..].iter().for_each(|peer| hear(peer, START_MS + now_ms));
                    }
                    if now_ms % 500 == 0 {
                        stamps.follow(&members, || 0);
                    }
                    assert_eq!(stamps.stamp().now_ms, START_MS + now_ms, "{nodes} at {jump_at}");
                    clock.advance(Duration::from_millis(10));
                }
            }
        }
    }

    const START_MS: u64 = 1_700_000_000_000;
    const YEAR_MS: u64 = 365 * JUMP_MS;

    /// Sets the wall clock of a single node `ahead_ms` ahead of the true time for each of the spans, in
    /// seconds. Returns how far the stamps are ahead at the end of each.
    fn stamps_ahead(shards_ms: u64, spans: &[(u64, u64)]) -> Vec<u64> {
        let clock = Arc::new(ManualClock::at(START_MS));
        let stamps = LeaderClock::new(clock.clone(), crate::rig::router_without_peers());
        let mut true_ms = START_MS;
        let run = |&(ahead_ms, seconds): &(u64, u64)| {
            clock.jump(true_ms + ahead_ms);
            for _ in 0..2 * seconds {
                stamps.follow(&[crate::rig::ME], || shards_ms);
                clock.advance(Duration::from_millis(500));
                true_ms += 500;
            }
            stamps.stamp().now_ms - true_ms
        };
        spans.iter().map(run).collect()
    }

    #[test]
    fn stamps_follow_a_jump_of_more_than_a_day_only_after_ten_minutes_and_go_back_at_once() {
        let spans = [(0, 6), (YEAR_MS, 599), (0, 1), (YEAR_MS, 599), (YEAR_MS, 2), (0, 6)];
        assert_eq!(stamps_ahead(START_MS, &spans), [0, 0, 0, 0, YEAR_MS, 0]);
        assert_eq!(stamps_ahead(START_MS, &[(0, 6), (JUMP_MS, 6)]), [0, JUMP_MS]);
    }

    #[test]
    fn stamps_that_were_behind_the_shards_catch_up_at_once() {
        assert_eq!(stamps_ahead(START_MS + YEAR_MS, &[(0, 6), (YEAR_MS, 6)]), [0, YEAR_MS]);
    }

    /// Two nodes, one an hour fast and one a minute slow, must not hand a shard to each other
    /// without end while the third, whose clock is right, is no voter yet.
    #[test]
    fn leadership_never_moves_to_a_node_whose_clock_is_off() {
        let hour_ms = 3_600_000;
        let offsets = [(NodeId(2), hour_ms), (NodeId(3), -61_000)];
        assert_eq!(nearest(0, offsets.into_iter()), None);
        let nearer = [(NodeId(4), 900), (NodeId(5), -200)];
        assert_eq!(nearest(0, offsets.into_iter().chain(nearer)), Some(NodeId(5)));
        assert_eq!(nearest(hour_ms - 500, offsets.into_iter()), Some(NodeId(2)));
    }
}
