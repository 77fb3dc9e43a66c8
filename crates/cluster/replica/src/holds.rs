//! Holds on a shard's log: log entries that followers still need are not purged.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::NodeId;
use parking_lot::Mutex;

/// The log positions that followers need. Log entries after the lowest one are not purged.
#[derive(Clone, Default)]
pub struct Holds(Arc<Mutex<HoldTable>>);

#[derive(Default)]
struct HoldTable {
    last_id: u64,
    /// The index of each hold, by its id.
    indices: BTreeMap<u64, u64>,
    /// The hold of each peer that has installed its snapshot and is catching up.
    installed: BTreeMap<NodeId, Installed>,
}

/// The hold for a peer that has the snapshot.
#[derive(Clone, Copy)]
struct Installed {
    id: u64,
    /// Whether the peer's group runs. Until then the peer doesn't count as caught up.
    is_started: bool,
}

/// Keeps the log entries after an index from being purged, until it is dropped.
pub struct Hold {
    holds: Holds,
    id: u64,
}

impl Holds {
    pub(crate) fn hold(&self, index: u64) -> Hold {
        let mut table = self.0.lock();
        table.last_id += 1;
        let id = table.last_id;
        table.indices.insert(id, index);
        Hold { holds: self.clone(), id }
    }

    /// Moves a peer's hold forward to `index`: the peer has the log entries up to and including that
    /// index, and is receiving more.
    pub fn advance(&self, peer: NodeId, index: u64) {
        let mut table = self.0.lock();
        let Some(installed) = table.installed.get_mut(&peer) else { return };
        installed.is_started = true;
        let id = installed.id;
        if let Some(held) = table.indices.get_mut(&id) {
            *held = index.max(*held);
        }
    }

    /// The last index that may be purged. `free` is the limit without holds. A peer that has caught
    /// up to `near` no longer needs its hold. Releasing the hold earlier would purge log entries
    /// written during a long transfer before the peer had them, and every further transfer would
    /// end in the same way.
    pub fn purge_upto(&self, free: u64, near: u64) -> u64 {
        let mut table = self.0.lock();
        let HoldTable { indices, installed, .. } = &mut *table;
        installed.retain(|_, Installed { id, is_started }| {
            let is_behind = indices.get(id).is_some_and(|held| *held < near || !*is_started);
            if !is_behind {
                indices.remove(id);
            }
            is_behind
        });
        indices.values().copied().fold(free, u64::min)
    }

    /// Releases the holds of those peers that are catching up and will get no more log entries from this node.
    pub(crate) fn release_peers(&self, is_gone: impl Fn(NodeId) -> bool) {
        let mut table = self.0.lock();
        let HoldTable { indices, installed, .. } = &mut *table;
        for (_, Installed { id, .. }) in installed.extract_if(.., |peer, _| is_gone(*peer)) {
            indices.remove(&id);
        }
    }

    /// Releases all holds. A follower that is receiving a snapshot must start again with a later
    /// one.
    pub(crate) fn release_all(&self) {
        let mut table = self.0.lock();
        table.indices.clear();
        table.installed.clear();
    }
}

impl Hold {
    /// Stops this hold from keeping any log entry, without ending the snapshot transfer.
    pub(crate) fn keep_nothing(&self) {
        if let Some(index) = self.holds.0.lock().indices.get_mut(&self.id) {
            *index = u64::MAX;
        }
    }

    /// Records that `peer` has received the snapshot. The log entries after the snapshot are kept until
    /// the peer has caught up with them ([`Holds::advance`]), or until this hold is dropped.
    pub fn until_caught_up(&self, peer: NodeId) {
        self.follow(peer, true);
    }

    /// Like [`Hold::until_caught_up`], for a peer that has not started its Raft group yet. The hold
    /// also lasts until the peer has begun to receive log entries.
    pub fn until_started_and_caught_up(&self, peer: NodeId) {
        self.follow(peer, false);
    }

    fn follow(&self, peer: NodeId, is_started: bool) {
        let mut table = self.holds.0.lock();
        if let Some(earlier) = table.installed.insert(peer, Installed { id: self.id, is_started }) {
            table.indices.remove(&earlier.id);
        }
    }

    /// The index after which log entries are kept; `None` if the hold was released.
    pub fn index(&self) -> Option<u64> {
        self.holds.0.lock().indices.get(&self.id).copied()
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut table = self.holds.0.lock();
        table.indices.remove(&self.id);
        table.installed.retain(|_, installed| installed.id != self.id);
    }
}
