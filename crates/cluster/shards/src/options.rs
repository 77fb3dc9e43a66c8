//! Configuration of one node. What the whole cluster shares is in [`shard_api::settings`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use base::{NodeId, TimeoutScale};
use replication::requests::barrier::Reads;
use shard_api::Member;
use shard_api::board::ProblemBoard;
use topology::Zone;

/// The shortest and the longest election timeout by default.
const ELECTION: (Duration, Duration) = (Duration::from_millis(400), Duration::from_millis(800));

/// The scale of a node's timeouts for stalls and connections. An operator who raises the longest
/// election timeout expects longer pauses, and no other timeout may take those for a fault.
pub fn timeout_scale(election_max: Duration) -> TimeoutScale {
    TimeoutScale::of_setting(election_max, ELECTION.1)
}

/// Configuration of one node.
#[derive(Clone, Debug)]
pub struct Options {
    pub node: NodeId,
    pub zone: Option<Zone>,
    pub data_dir: PathBuf,
    /// The `[[node]]` list. It is used when the cluster forms; after that to find peers, and for
    /// this node's own addresses. A node that is not listed can't form a cluster: see
    /// [`may_join`](crate::ShardService::may_join).
    pub members: BTreeMap<NodeId, Member>,
    /// Number of data shards that a new cluster gets.
    pub shards: u16,
    /// Number of replicas that each data shard of a new cluster gets.
    pub replicas: u64,
    /// The rate at which this node copies the replicas that move to it.
    pub move_bytes_per_second: u64,
    /// Checksum of the `[cluster]` section: peers must agree on it.
    pub cluster_checksum: u32,
    /// The checksums of sections that differ from this one only in the number of shards, which
    /// matters only while the cluster forms.
    pub related_checksums: BTreeSet<u32>,
    pub heartbeat: Duration,
    /// Shortest and longest election timeout.
    pub election: (Duration, Duration),
    /// Time from a command's arrival until it fails with `Unknown` or `Expired`.
    pub request_timeout: Duration,
    /// Bytes for caches, buffers and queues together.
    pub memory_bytes: u64,
    /// Bytes for streams that are in memory although the store has them.
    pub evictable_bytes: u64,
    /// Bytes for the rest of the shards' states. Near this limit, what would grow them is refused.
    pub state_bytes: u64,
    /// With fewer free bytes on disk, only commands that free space are accepted.
    pub disk_free_min: u64,
    /// Which sizes the configuration doesn't set.
    pub unset: Unset,
    pub segment_bytes: u64,
    pub ballast_bytes: u64,
    /// Bytes of the journal that are kept for followers that were away briefly.
    pub kept_bytes: u64,
    /// Dirty bytes at which a shard is checkpointed.
    pub checkpoint_dirty_bytes: u64,
    pub archive: archive::Options,
    pub reads: Reads,
    /// Problems that the rest of the program finds. The node lists them with its own.
    pub problems: ProblemBoard,
}

/// Sizes that the configuration doesn't set. They are upper limits: on a small volume the node uses
/// less.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unset {
    pub disk_free_min: bool,
    pub segment_bytes: bool,
    pub ballast_bytes: bool,
    pub kept_bytes: bool,
}

impl Options {
    /// The address for peers of each listed node.
    pub(crate) fn peer_addresses(&self) -> BTreeMap<NodeId, String> {
        self.members.iter().map(|(id, member)| (*id, member.peer.clone())).collect()
    }
}

impl Default for Options {
    /// The documented defaults. The caller must set `node`, `data_dir` and `members`.
    fn default() -> Self {
        Self {
            node: NodeId(0),
            zone: None,
            data_dir: PathBuf::new(),
            members: BTreeMap::new(),
            shards: 1,
            replicas: 3,
            move_bytes_per_second: 64 << 20,
            cluster_checksum: 0,
            related_checksums: BTreeSet::new(),
            heartbeat: Duration::from_millis(100),
            election: ELECTION,
            request_timeout: Duration::from_secs(10),
            memory_bytes: 1 << 30,
            state_bytes: 1 << 40,
            evictable_bytes: 64 << 20,
            disk_free_min: 2 << 30,
            unset: Unset::default(),
            segment_bytes: 64 << 20,
            ballast_bytes: 64 << 20,
            kept_bytes: 256 << 20,
            checkpoint_dirty_bytes: 8 << 20,
            archive: archive::Options::default(),
            reads: Reads::Quorum,
            problems: ProblemBoard::default(),
        }
    }
}
