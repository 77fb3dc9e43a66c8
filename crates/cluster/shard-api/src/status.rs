//! A node's view of itself, the other nodes and its shards.

use std::sync::Arc;
use std::time::Duration;

use base::{ClusterId, Format, NodeId, ShardId, SlotId, majority_of};
use streams::memory::{Footprint, NodeMemory};
use streams::{Activity, EarlyDrop, ValueLimits};
use topology::health::Health;
use topology::lineage::Lineage;
use topology::{NodeState, ShardMap, SplitStage, Zone};

/// A replica counts as caught up if it has fewer than this many committed log entries left to
/// apply: log entries are batches, and some are always in flight.
const BEHIND_MAX: u64 = 64;

/// A node's view of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    pub cluster: ClusterId,
    pub node: NodeId,
    /// Every local shard has a leader, this replica is caught up, a majority of the nodes is connected,
    /// and the cluster is not fenced. Without a majority, what the node knows about leaders is outdated.
    pub ready: bool,
    /// The readiness of this node alone: as `ready`, but a shard without a working leader
    /// counts against it only if a peer serves more.
    pub is_in_service: bool,
    /// The cluster's nodes as this node sees them. Replaced nodes are not listed.
    pub peers: Vec<PeerStatus>,
    /// This node's replicas, that of the meta group included.
    pub shards: Vec<ShardStatus>,
    /// Where every shard is. Empty if every node has every shard and the meta group has no placements yet.
    pub placements: Vec<ShardPlacement>,
    /// The replicas that a data shard gets if there are enough nodes.
    pub replicas: usize,
    /// Bytes that this node's shards hold in memory because no checkpoint has them yet.
    pub unsaved_bytes: u64,
    /// What the states of this node's shards hold, and their limit.
    pub memory: NodeMemory,
    pub archive: ArchiveStatus,
    /// Bytes that the store has yet to copy in order to shrink its file.
    pub store_to_copy_bytes: u64,
    /// The id that a replacement node would get.
    pub node_id_next: u64,
    /// The format by which this node accepts or refuses requests.
    pub format: Format,
    /// Whether the cluster has formed. Forming needs every node; after that a majority is enough.
    pub formed: bool,
    /// The shard map; `None` until this node has it from the meta group.
    pub map: Option<ShardMap>,
    pub split: Option<SplitStatus>,
    /// When the cluster was last backed up whole, in seconds since 1970; 0 if it has no record of that.
    pub last_backup_s: u64,
    /// The zone whose nodes lead while they can.
    pub leader_zone: Option<Zone>,
    /// The clusters from which this one was promoted, and the fences on it.
    pub lineage: Arc<Lineage>,
    pub health: Arc<Health>,
}

/// The archive of a node. Reads, compactions, scrubs and damaged files are counted since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ArchiveStatus {
    pub files_count: u64,
    pub bytes_on_disk: u64,
    /// The size of the archived parts before compression.
    pub parts_bytes: u64,
    /// Bytes by which the store exceeds its budget while parts wait to be moved to the archive.
    pub to_move_bytes: u64,
    /// The additional free disk space that is needed to move those waiting parts to the archive.
    pub lacking_bytes: u64,
    /// The number of damaged parts for which no peer has supplied a copy yet.
    pub damaged_parts_count: u64,
    pub damaged_files_count: u64,
    pub reads_count: u64,
    pub compacted_bytes: u64,
    pub scrubbed_bytes: u64,
}

/// The size and free space of a node's volume, and the bytes that its journal and store take. The
/// archive is not included in those two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    pub free_bytes: u64,
    pub size_bytes: u64,
    pub journal_bytes: u64,
    pub store_bytes: u64,
}

/// How much disk space a node has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskSpace {
    #[default]
    Enough,
    /// Free space exceeds the minimum by less than the journal may keep for followers. The node keeps
    /// no optional data and begins no optional work.
    Short,
    /// Less than the minimum: appends are refused.
    Exhausted,
}

/// A split that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SplitStatus {
    pub shard: ShardId,
    pub new: ShardId,
    /// The first slot of the new shard.
    pub cut: SlotId,
    pub stage: SplitStage,
    /// Bytes that this node's replica has copied for the new shard so far; 0 if the node has no
    /// replica.
    pub copied_bytes: u64,
}

impl NodeStatus {
    /// The clocks of the connected nodes, relative to this node's.
    pub fn clock_offsets_ms(&self) -> Vec<(NodeId, i64)> {
        let connected = self.peers.iter().filter(|peer| peer.connected);
        connected.filter_map(|it| Some((it.node, it.clock_offset_ms?))).collect()
    }

    /// Everything that the states of this node's shards keep in memory.
    pub fn footprint(&self) -> Footprint {
        self.shards.iter().map(|it| it.footprint).sum()
    }

    /// Whether this cluster was declared replaced, and accepts no writes.
    pub fn is_fenced(&self) -> bool {
        self.lineage.successor().is_some()
    }

    /// Whether this node is a standby.
    pub fn is_standby(&self) -> bool {
        self.peers.iter().any(|peer| peer.node == self.node && peer.is_standby)
    }

    /// Where every shard is, in any format.
    pub fn all_shards(&self) -> Vec<ShardPlacement> {
        let of_replica = |it: &ShardStatus| ShardPlacement {
            shard: it.shard,
            leader: it.leader,
            voters: it.voters.clone(),
            moving_to: None,
        };
        if self.placements.is_empty() {
            self.shards.iter().map(of_replica).collect()
        } else {
            self.placements.clone()
        }
    }

    /// Describes the nodes that this one must reach before shards can have leaders; `None` if it
    /// reaches enough.
    pub fn waits_for(&self) -> Option<String> {
        let members: Vec<_> = self.peers.iter().filter(|peer| peer.counts()).collect();
        let missing: Vec<_> = members.iter().filter(|peer| !peer.connected).collect();
        let needed = if self.formed { majority_of(members.len()) } else { members.len() };
        let lacks = (needed + missing.len()).saturating_sub(members.len());
        let ids: Vec<String> = missing.iter().map(|peer| peer.node.to_string()).collect();
        let ids = ids.join(", ");
        match lacks {
            0 => None,
            _ if lacks < missing.len() => Some(format!("{lacks} of the nodes {ids}")),
            1 => Some(format!("node {ids}")),
            _ => Some(format!("nodes {ids}")),
        }
    }
}

/// Whether a majority of the nodes is connected, this one included. Nodes with a replacement don't
/// count.
pub fn reaches_majority(peers: &[PeerStatus]) -> bool {
    let members = || peers.iter().filter(|peer| peer.counts());
    members().filter(|peer| peer.connected).count() >= majority_of(members().count())
}

/// One node, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerStatus {
    pub node: NodeId,
    /// Addresses for clients: `resp`, `resp_cluster` and `grpc`.
    pub resp: String,
    pub resp_cluster: String,
    pub grpc: String,
    pub peer: String,
    pub connected: bool,
    /// Time since the last frame from the node; zero for this node.
    pub silent: Duration,
    /// The node is shutting down and accepts no leadership.
    pub leaving: bool,
    /// How far that node's clock is ahead of the reporting node's, in milliseconds, if known.
    pub clock_offset_ms: Option<i64>,
    /// The node's replacement, if the node is lost.
    pub replaced_by: Option<NodeId>,
    pub state: NodeState,
    /// The node has no vote in the meta group, and takes no voter's place.
    pub is_learner: bool,
    /// The node is a standby, and no group counts on its vote.
    pub is_standby: bool,
    /// The standby's lag: it has every write that was acknowledged more than this long ago. `None` if
    /// the standby is not known to have caught up since it or this node started.
    pub standby_lag: Option<Duration>,
}

impl PeerStatus {
    /// Whether the node is a standby that has joined and stays.
    pub fn is_active_standby(&self) -> bool {
        self.is_standby && self.state == NodeState::Active
    }

    /// The node's place in the cluster, as a word for people and programs.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            NodeState::Active if self.is_standby => "standby",
            NodeState::Active => "active",
            NodeState::Added | NodeState::Joining { .. } => "joining",
            NodeState::Draining => "drained",
            NodeState::Removing { .. } => "leaving",
            NodeState::Leaving { .. } | NodeState::Gone => "lost",
        }
    }

    /// Whether the node counts towards a majority of the nodes.
    fn counts(&self) -> bool {
        self.replaced_by.is_none() && !self.is_learner
    }
}

/// Where a shard is, whether this node has a replica of it or not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardPlacement {
    pub shard: ShardId,
    pub leader: Option<NodeId>,
    pub voters: Vec<NodeId>,
    /// The voters after a move that has begun or, in a full status, is about to.
    pub moving_to: Option<Vec<NodeId>>,
}

/// One replica of one shard, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardStatus {
    pub shard: ShardId,
    /// The leader, as far as this node knows, if it can do its work: this node reaches it, and a
    /// majority is connected.
    pub leader: Option<NodeId>,
    /// How long the shard has had no working leader, as defined for `leader`.
    pub leaderless: Option<Duration>,
    /// The node elected in this term, even if it is unreachable.
    pub elected: Option<NodeId>,
    pub term: u64,
    /// The replica has just started, and grants no vote yet.
    pub is_quiet: bool,
    /// How often this replica has campaigned, since it started, because its leader was gone.
    pub quick_elections_count: u64,
    pub last_index: u64,
    pub committed_index: u64,
    pub applied_index: u64,
    pub synced_index: u64,
    /// Term of the log entry at `synced_index`.
    pub synced_term: u64,
    /// Term of the synced vote.
    pub voted_term: u64,
    /// The node that the synced vote is for.
    pub voted_for: Option<NodeId>,
    pub checkpoint_index: u64,
    /// Term of the log entry at `checkpoint_index`.
    pub checkpoint_term: u64,
    pub voters: Vec<NodeId>,
    /// Keys that this replica holds.
    pub keys: u64,
    /// Keys with an expiry time.
    pub expiring_keys: u64,
    /// Keys that have expired since this node's start.
    pub expired_keys: u64,
    /// Bytes that the shard's strings are charged against the limit for strings.
    pub strings_bytes: u64,
    /// Bytes that the shard's collections are charged against the limit for collections.
    pub collections_bytes: u64,
    pub value_limits: ValueLimits,
    /// Everything that the replica's state keeps in memory.
    pub footprint: Footprint,
    /// For how long the shard's settings let streams remember request ids.
    pub request_id_ms: u64,
    /// The streams that have lately forgotten request ids sooner than `request_id_ms`, the worst first.
    pub early_drops: Vec<EarlyDrop>,
    /// The scheduled entries of all streams.
    pub scheduled_count: u64,
    /// How long the most overdue scheduled entry has been due; 0 if none is due.
    pub scheduled_overdue_ms: u64,
    /// How far the shard's clock is ahead of the nodes' clocks; 0 unless it is far ahead.
    pub clock_ahead_ms: u64,
    /// Streams that were deleted for IDLE-MS since this replica loaded its state. They count as
    /// expired, too.
    pub idle_deleted_count: u64,
    /// Transactions and scripts that a limit has ended after a lasting change.
    pub interrupted_count: u64,
    /// How often scripts have used a key outside the slots of their declared keys.
    pub cross_slot_uses: u64,
    /// The entries that EVERY and CRON have appended since this replica was loaded.
    pub repeated_count: u64,
    /// Scheduled entries whose keys have expired since this replica loaded its state.
    pub scheduled_expired_count: u64,
    /// The activity of the shard's consumer groups since this replica loaded its state.
    pub activity: Activity,
    /// Number of log entries that each follower is behind; only the working leader knows it.
    pub lag: Vec<(NodeId, u64)>,
    /// Hash of the state at `applied_index`: equal on every replica that has applied the same log
    /// entries.
    pub state_hash: u64,
}

impl ShardStatus {
    /// How long request ids really last: the least age at which a stream has lately forgotten one.
    pub fn request_id_lifetime_ms(&self) -> u64 {
        self.early_drops.iter().map(|it| it.age_ms).fold(self.request_id_ms, u64::min)
    }

    /// Whether this replica has a leader, and has applied nearly all that is committed. A replica
    /// that has just started remembers a leader, but knows no commit index until it hears from one.
    pub fn is_caught_up(&self) -> bool {
        let behind = self.committed_index.saturating_sub(self.applied_index);
        self.leader.is_some() && self.committed_index > 0 && behind < BEHIND_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_has_not_caught_up_before_a_leader_has_told_it_what_is_committed() {
        let leader = Some(NodeId(1));
        let of = |committed_index| ShardStatus {
            leader,
            committed_index,
            applied_index: 9,
            ..ShardStatus::default()
        };
        assert_eq!([0, 9, 72, 73].map(|it| of(it).is_caught_up()), [false, true, true, false]);
    }

    #[test]
    fn a_node_says_which_others_it_waits_for() {
        let of = |formed, connected: &[bool]| {
            let peer = |(at, connected): (usize, &bool)| PeerStatus {
                node: NodeId(at as u64 + 1),
                connected: *connected,
                ..PeerStatus::default()
            };
            let peers = connected.iter().enumerate().map(peer).collect();
            NodeStatus { formed, peers, ..NodeStatus::default() }.waits_for()
        };
        let expected = |text: &str| Some(text.to_owned());
        assert_eq!(of(false, &[true, false, false]), expected("nodes 2, 3"));
        assert_eq!(of(false, &[true, true, false]), expected("node 3"));
        assert_eq!(of(false, &[true; 3]), None);
        assert_eq!(of(true, &[true, false, false]), expected("1 of the nodes 2, 3"));
        assert_eq!(of(true, &[true, false]), expected("node 2"));
        assert_eq!(of(true, &[true, true, false]), None);
        assert_eq!(
            of(true, &[false, true, false, false, false]),
            expected("2 of the nodes 1, 3, 4, 5")
        );
    }
}
