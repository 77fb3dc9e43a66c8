//! Checks that hold at every moment under any faults: Raft's invariants as far as a node's status
//! shows them, and equal states of replicas that have applied the same entries.

use std::collections::BTreeMap;

use base::{NodeId, ShardId};
use shard_api::{ClusterView, ShardStatus};

use crate::cluster::Cluster;
use crate::machine::Process;

/// The running processes, each with the statuses of its shards.
pub(crate) type Statuses<'a> = Vec<(&'a Process, Vec<ShardStatus>)>;

/// One of this many checks also compares state hashes, which are expensive.
const HASHED_EVERY: u64 = 10;

/// What was observed so far.
#[derive(Default)]
pub(crate) struct Invariants {
    checks: u64,
    /// The leader of each shard and term: there is at most one (election safety).
    leaders: BTreeMap<(ShardId, u64), NodeId>,
    /// Last values reported by each process.
    last: BTreeMap<(NodeId, u64, ShardId), Last>,
    /// The first state hash reported for each shard and applied index (state machine safety).
    states: BTreeMap<(ShardId, u64), (u64, NodeId)>,
    /// Number of states compared with another replica's.
    pub(crate) compared: u64,
}

#[derive(Clone, Copy, Debug)]
struct Last {
    term: u64,
    voted_term: u64,
    applied_index: u64,
}

impl Invariants {
    /// Checks every running node and returns their statuses.
    pub(crate) fn check_all<'a>(&mut self, cluster: &'a Cluster) -> Statuses<'a> {
        self.checks += 1;
        let hashed = self.checks.is_multiple_of(HASHED_EVERY);
        let status = |process: &Process| {
            if hashed { process.node.status().shards } else { process.node.outline().shards }
        };
        let statuses: Statuses<'_> =
            cluster.processes().map(|process| (process, status(process))).collect();
        for (process, shards) in &statuses {
            let generation = cluster.machines[&process.id].generation;
            for shard in shards {
                self.check(process.id, generation, shard);
                if hashed {
                    self.compare(process.id, shard);
                }
            }
        }
        for process in cluster.replaced_processes() {
            for shard in &process.node.outline().shards {
                self.check_leader(process.id, shard);
            }
        }
        statuses
    }

    fn check_leader(&mut self, node: NodeId, shard: &ShardStatus) {
        if shard.elected == Some(node) {
            let first = *self.leaders.entry((shard.shard, shard.term)).or_insert(node);
            assert_eq!(first, node, "two leaders of shard {} in term {}", shard.shard, shard.term);
        }
    }

    fn check(&mut self, node: NodeId, generation: u64, shard: &ShardStatus) {
        self.check_leader(node, shard);
        let ShardStatus { term, voted_term, applied_index, .. } = *shard;
        let now = Last { term, voted_term, applied_index };
        let before = self.last.insert((node, generation, shard.shard), now).unwrap_or(now);
        // A restarted group begins at its last checkpoint and keeps only its term and vote.
        let is_anew = applied_index == shard.checkpoint_index;
        assert!(before.term <= term, "the term of {node} decreases: {before:?} {shard:?}");
        assert!(before.voted_term <= voted_term, "{node} lost a vote: {before:?} {shard:?}");
        // `committed_index` may decrease: a node learns it anew from each leader. The applied index
        // covers it.
        assert!(
            applied_index >= before.applied_index || is_anew,
            "the applied index of {node} decreases: {before:?} {shard:?}"
        );
    }

    fn compare(&mut self, node: NodeId, shard: &ShardStatus) {
        if shard.applied_index == 0 {
            return;
        }
        let place = (shard.shard, shard.applied_index);
        let (hash, first) = *self.states.entry(place).or_insert((shard.state_hash, node));
        if first != node {
            self.compared += 1;
        }
        assert_eq!(
            hash, shard.state_hash,
            "nodes {first} and {node} differ in shard {} at {}",
            shard.shard, shard.applied_index
        );
    }
}
