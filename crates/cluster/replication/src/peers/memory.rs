//! Knows the memory of this node by its account, and that of its peers by their reports. What to do about a
//! shortage is up to the callers.

use std::cmp::Reverse;
use std::sync::Arc;

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use replica::machine::data::StateMemory;
use streams::Headroom;
use streams::memory::MemoryLevel::{Full, HalfReserve, Overdrawn, Short};
use streams::memory::{MemoryKind, NodeMemory};

use crate::peers::router::Router;

/// The free memory below the first threshold, divided by this, is the budget that all shards share for their
/// next log entries. It is a quarter because each shard can have three entries in flight.
const ENTRIES_PART_OF_ROOM: u64 = 4;

/// Divisor of the memory limit. The result is the least memory for the next log entries, which applies when a
/// node has little or no room below the first threshold.
const ENTRIES_PART_OF_LIMIT: u64 = 64;

pub struct MemoryGauge {
    me: NodeId,
    router: Arc<Router>,
    pub state: Arc<StateMemory>,
    surveyed: Mutex<Surveyed>,
}

/// The fields of this node's [`NodeMemory`] that only a survey of its shards can tell.
#[derive(Clone, Copy, Default)]
struct Surveyed {
    main_kind: MemoryKind,
    large_key_bytes: u64,
}

impl MemoryGauge {
    pub fn new(me: NodeId, router: Arc<Router>, state: Arc<StateMemory>) -> Self {
        Self { me, router, state, surveyed: Mutex::default() }
    }

    /// Notes what fills this node, and which of its keys count as large.
    pub fn set_surveyed(&self, NodeMemory { main_kind, large_key_bytes, .. }: NodeMemory) {
        *self.surveyed.lock() = Surveyed { main_kind, large_key_bytes };
    }

    pub fn own(&self) -> NodeMemory {
        let Surveyed { main_kind, large_key_bytes } = *self.surveyed.lock();
        NodeMemory {
            held_bytes: self.state.held_bytes(),
            limit_bytes: self.state.limit_bytes,
            main_kind,
            large_key_bytes,
        }
    }

    /// The memory of this node or of a connected peer.
    pub fn of(&self, node: NodeId) -> Option<NodeMemory> {
        if node == self.me {
            return Some(self.own());
        }
        let reported = self.router.reports.borrow().get(&node)?.memory.as_ref()?.total;
        self.router.is_connected(node).then_some(reported)
    }

    /// The memory available to a shard that this node leads. Every voter must apply every log entry, so the
    /// fullest connected voter sets the limit.
    pub(crate) fn headroom(&self, voters: impl Fn() -> Vec<NodeId>) -> Headroom {
        // The room below the next level decides, since that below each earlier one is 0.
        let room = |it: &NodeMemory| {
            (
                Reverse(it.level()),
                [Short, HalfReserve, Full, Overdrawn].map(|level| it.room_below(level)),
            )
        };
        let own = self.own();
        let has_fuller_peer = self
            .router
            .reports
            .borrow()
            .values()
            .filter_map(|it| it.memory.as_ref())
            .any(|it| room(&it.total) < room(&own));
        let candidates = if has_fuller_peer { voters() } else { Vec::new() };
        let connected = candidates.into_iter().filter_map(|node| Some((node, self.of(node)?)));
        let (node, memory) = connected.min_by_key(|(_, it)| room(it)).unwrap_or((self.me, own));
        let log_entry_bytes = (memory.room_below(Short) / ENTRIES_PART_OF_ROOM)
            .max(memory.limit_bytes / ENTRIES_PART_OF_LIMIT);
        Headroom {
            node,
            memory,
            log_entry_bytes: log_entry_bytes / self.state.machines_count() as u64,
            is_disk_full: self.is_a_disk_full(voters),
        }
    }

    /// Whether this node or a connected voter has too little disk space for appends.
    fn is_a_disk_full(&self, voters: impl Fn() -> Vec<NodeId>) -> bool {
        let is_low = |free: u64| self.router.disk_free_min.get().is_some_and(|min| free < *min);
        let is_full = |node: NodeId| {
            let peer = self.router.peer(node);
            peer.connected && peer.disk_free.is_some_and(is_low)
        };
        is_low(self.router.disk_free_lowest())
            && (is_low(self.router.disk_free()) || voters().into_iter().any(is_full))
    }

    /// Whether a shard may move to this node. It must stay below the first threshold, or else become
    /// no fuller than a node that has the shard now: a full cluster can still replace a node.
    pub fn has_room_for(&self, shard: ShardId) -> bool {
        let reports = self.router.reports.borrow();
        let holders = || {
            reports
                .values()
                .filter(|it| it.replicas.contains_key(&shard))
                .filter_map(|it| it.memory.as_ref())
        };
        let bytes = holders().filter_map(|it| it.shards.get(&shard)).max();
        let after = self.own().plus(bytes.copied().unwrap_or(0));
        after.level() < Short || holders().any(|it| after.percent() <= it.total.percent())
    }
}
