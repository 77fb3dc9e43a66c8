//! Checks that a restarted node still has what it reported as durable: its vote, and its log unless
//! a later leader may have truncated it. Also checks that it grants no vote before old leases have
//! expired. Nodes with damaged disks are excluded.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::ShardStatus;
use shards::ShardService;

use crate::cluster::Cluster;
use crate::invariants::Statuses;

/// How long a process that starts with data must not vote: slightly less than promised.
const NO_VOTE_TIME: Duration = Duration::from_millis(850);

/// What nodes reported at the last check.
#[derive(Default)]
pub(crate) struct DurabilityChecks {
    reported: BTreeMap<(NodeId, ShardId), Reported>,
    /// The term in which a node had voted when its process restarted.
    started: BTreeMap<(NodeId, ShardId), u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reported {
    generation: u64,
    voted_term: u64,
    synced: (u64, u64),
}

impl Reported {
    fn of(generation: u64, shard: &ShardStatus) -> Self {
        Self {
            generation,
            voted_term: shard.voted_term,
            synced: (shard.synced_term, shard.synced_index),
        }
    }
}

impl DurabilityChecks {
    /// Checks all running nodes except the damaged ones, given their shards' statuses.
    pub(crate) fn check_all(
        &mut self,
        cluster: &Cluster,
        damaged: &[NodeId],
        statuses: &Statuses<'_>,
    ) {
        self.reported.retain(|(node, _), _| !damaged.contains(node));
        self.started.retain(|(node, _), _| !damaged.contains(node));
        for (process, shards) in statuses {
            let generation = cluster.machines[&process.id].generation;
            // A group that has just started reports nothing yet.
            for shard in shards.iter().filter(|shard| !shard.voters.is_empty()) {
                self.check(process.id, generation, shard);
                if process.began.elapsed() < NO_VOTE_TIME {
                    self.check_quiet(process.id, shard);
                }
                if process.gate.is_open() {
                    Self::check_checkpoint(process.id, &process.node, shard);
                }
            }
        }
    }

    fn check(&mut self, node: NodeId, generation: u64, shard: &ShardStatus) {
        let now = Reported::of(generation, shard);
        let Some(before) = self.reported.insert((node, shard.shard), now) else { return };
        // Until a new process reports something, its predecessor's report holds.
        let kept = Reported {
            voted_term: now.voted_term.max(before.voted_term),
            synced: if now.synced == (0, 0) { before.synced } else { now.synced },
            ..now
        };
        self.reported.insert((node, shard.shard), kept);
        if before.generation == generation {
            return;
        }
        self.started.insert((node, shard.shard), shard.voted_term);
        assert!(shard.term >= before.voted_term, "{node} forgot a vote: {before:?} {shard:?}");
        assert!(shard.term >= shard.checkpoint_term, "{node} has a vote behind its log: {shard:?}");
        // A leader may truncate entries of earlier leaders, never its own.
        let stays = before.synced.0 == before.voted_term && before.voted_term == shard.term;
        assert!(
            !stays || shard.last_index >= before.synced.1,
            "{node} forgot entries: {before:?} {shard:?}"
        );
    }

    /// Fails if a node has granted another one a vote in the next term before old leases expired.
    /// Only that term is checked, while it has no known leader: a vote for itself may come from a
    /// requested handover, and the node may know later terms as a candidate or a leader.
    fn check_quiet(&self, node: NodeId, shard: &ShardStatus) {
        let Some(voted_term) = self.started.get(&(node, shard.shard)) else { return };
        let as_before = shard.voted_term != *voted_term + 1 || shard.voted_for == Some(node);
        assert!(
            as_before || shard.elected.is_some(),
            "{node} voted before old leases were over: after term {voted_term} {shard:?}"
        );
    }

    /// A leader's journal has synced everything in its checkpoint. Skipped for followers, whose
    /// checkpoint may come from a snapshot, and for a leader's entries from before its term.
    fn check_checkpoint(node: NodeId, of: &ShardService, shard: &ShardStatus) {
        let leads = shard.elected == Some(node) && shard.synced_term == shard.term;
        assert!(
            !leads || of.is_synced(shard.shard, shard.checkpoint_index),
            "{node} has a checkpoint ahead of its journal: {shard:?}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 1 has synced entry 9 of its own term 2, and node 2 knows term 3. Node 1 then restarts with
    /// nothing but a checkpoint of entry 5.
    fn restart_with_checkpoint_of_term(checkpoint_term: u64) {
        let synced_in = |term| ShardStatus {
            term,
            voted_term: term,
            synced_term: term,
            synced_index: 9,
            ..ShardStatus::default()
        };
        let mut checks = DurabilityChecks::default();
        checks.check(NodeId(1), 0, &synced_in(2));
        checks.check(NodeId(2), 0, &synced_in(3));
        let restarted =
            ShardStatus { last_index: 5, checkpoint_index: 5, checkpoint_term, ..synced_in(2) };
        checks.check(NodeId(1), 1, &restarted);
    }

    #[test]
    #[should_panic(expected = "forgot entries")]
    fn a_lost_tail_is_found_although_another_node_has_a_later_term() {
        restart_with_checkpoint_of_term(2);
    }

    #[test]
    #[should_panic(expected = "a vote behind its log")]
    fn a_copied_checkpoint_of_a_later_term_than_the_vote_is_found() {
        restart_with_checkpoint_of_term(3);
    }
}
