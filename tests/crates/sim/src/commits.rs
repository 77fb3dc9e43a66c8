//! Checks that committed entries stay committed: all replicas have the same entry at each index, a
//! new leader has every entry committed before its term, and no majority lacks a committed entry.
//! Nodes with damaged disks are excluded.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::{ClusterView, ShardStatus};

use crate::cluster::Cluster;
use crate::invariants::Statuses;
use crate::machine::Process;

/// A restarted node reports an entry as synced only after it has synced it again, which takes up to
/// this long.
const RESYNC_TIME: Duration = Duration::from_secs(3);

/// What was observed of one shard.
#[derive(Default)]
struct ShardCommits {
    /// The term of each committed entry found in any journal, and the node that had it first.
    terms: BTreeMap<u64, (u64, NodeId)>,
    /// For each term, the highest commit index that a node has reported in it.
    committed_indexes: BTreeMap<u64, u64>,
    /// The highest commit index reported by a replica that has the entry, and the voters that this
    /// replica reported with it.
    held_index: u64,
    voters: Vec<NodeId>,
    /// The last term whose leader was checked.
    led_term: u64,
}

impl ShardCommits {
    /// Notes the commit index that a node reports. A follower may know that index long before it has
    /// the entries up to it, and those may change the voters.
    fn note(&mut self, node: NodeId, shard: &ShardStatus) {
        let highest = self.committed_indexes.entry(shard.term).or_default();
        *highest = shard.committed_index.max(*highest);
        let leads = shard.elected == Some(node);
        let held_index = if leads { shard.committed_index } else { shard.applied_index };
        if held_index >= self.held_index {
            self.held_index = held_index;
            self.voters.clone_from(&shard.voters);
        }
    }

    /// The highest commit index that was reported in `term` or before it.
    fn committed_until(&self, term: u64) -> u64 {
        self.committed_indexes.range(..=term).map(|(_, index)| *index).max().unwrap_or(0)
    }
}

/// The committed entries seen so far.
#[derive(Default)]
pub(crate) struct CommitChecks {
    shards: BTreeMap<ShardId, ShardCommits>,
    /// For each process and shard, the first index not compared yet.
    compared: BTreeMap<(NodeId, u64, ShardId), u64>,
}

impl CommitChecks {
    /// Checks all running nodes with undamaged disks, given their shards' statuses.
    pub(crate) fn check_all(&mut self, cluster: &Cluster, statuses: &Statuses<'_>) {
        let replicas =
            || statuses.iter().flat_map(|(process, of)| of.iter().map(|it| (*process, it)));
        replicas().for_each(|(process, shard)| self.check_leader(process, shard));
        for (process, shard) in replicas() {
            self.compare(process, cluster.machines[&process.id].generation, shard);
        }
        self.check_quorums(statuses);
    }

    /// Leader completeness: the leader of a new term has everything committed up to that term. Later
    /// commits don't count, because a late vote can elect a leader after the next term has begun.
    fn check_leader(&mut self, process: &Process, shard: &ShardStatus) {
        let known = self.shards.entry(shard.shard).or_default();
        if shard.elected != Some(process.id) || shard.term <= known.led_term {
            return;
        }
        known.led_term = shard.term;
        let index = known.committed_until(shard.term);
        assert!(
            has(process, shard, index),
            "{} leads without committed entry {index}: {shard:?}",
            process.id
        );
    }

    /// Log matching and state machine safety: entries that a node has applied and still has in its
    /// journal are the same on all nodes, and never change.
    fn compare(&mut self, process: &Process, generation: u64, shard: &ShardStatus) {
        let known = self.shards.entry(shard.shard).or_default();
        known.note(process.id, shard);
        let from = self.compared.entry((process.id, generation, shard.shard)).or_insert(1);
        for index in *from..=shard.applied_index {
            let Some(term) = process.node.term_of(shard.shard, index) else { continue };
            let (first, who) = *known.terms.entry(index).or_insert((term, process.id));
            assert_eq!(
                (first, index),
                (term, index),
                "{who} and {} applied different entries in shard {}",
                process.id,
                shard.shard
            );
        }
        *from = (*from).max(shard.applied_index + 1);
    }

    /// Checks that a majority has the last committed entry that any replica holds. Skipped while
    /// the voters change, because two majorities count then, and while the running nodes have
    /// missed a change.
    fn check_quorums(&self, statuses: &Statuses<'_>) {
        for (id, known) in &self.shards {
            let replicas: Vec<_> = statuses
                .iter()
                .filter_map(|(process, shards)| {
                    Some((*process, shards.iter().find(|shard| shard.shard == *id)?))
                })
                .collect();
            let placements = replicas.first().map(|(process, _)| process.node.outline().placements);
            let Some(voters) =
                placements.into_iter().flatten().find(|it| it.shard == *id).map(|it| it.voters)
            else {
                continue;
            };
            if known.voters != voters || replicas.iter().any(|(_, shard)| shard.voters != voters) {
                continue;
            }
            let lacks = |(process, shard): &&(&Process, &ShardStatus)| {
                voters.contains(&process.id)
                    && process.began.elapsed() > RESYNC_TIME
                    && !has(process, shard, known.held_index)
            };
            let lacking: Vec<NodeId> =
                replicas.iter().filter(lacks).map(|(process, _)| process.id).collect();
            assert!(
                lacking.len() <= (voters.len() - 1) / 2,
                "{lacking:?} lack committed entry {} of shard {id}",
                known.held_index
            );
        }
    }
}

/// Whether a node has an entry durably, in its journal or in a checkpoint.
fn has(process: &Process, shard: &ShardStatus, index: u64) -> bool {
    let node = &process.node;
    // openraft reports the last index a little after the journal has it.
    let is_there = || node.term_of(shard.shard, index).is_some() || shard.last_index >= index;
    shard.checkpoint_index >= index || (node.is_synced(shard.shard, index) && is_there())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(committed_index: u64, applied_index: u64, voters: &[u64]) -> ShardStatus {
        let elected = Some(NodeId(2));
        let voters = voters.iter().copied().map(NodeId).collect();
        ShardStatus { committed_index, applied_index, elected, voters, ..ShardStatus::default() }
    }

    #[test]
    fn a_commit_is_judged_by_the_voters_of_a_replica_that_has_it() {
        let mut known = ShardCommits::default();
        let behind = status(83, 23, &[1, 2, 3, 4]);
        known.note(NodeId(1), &status(23, 23, &[1, 2, 3, 4]));
        known.note(NodeId(1), &behind);
        assert_eq!((known.committed_until(0), known.held_index, known.voters.len()), (83, 23, 4));
        known.note(NodeId(2), &status(83, 80, &[1, 2, 3]));
        known.note(NodeId(1), &behind);
        assert_eq!((known.held_index, known.voters), (83, [1, 2, 3].map(NodeId).to_vec()));
    }

    #[test]
    fn a_leader_need_not_have_the_commits_of_later_terms() {
        let mut known = ShardCommits::default();
        for (term, index) in [(3, 923), (3, 900), (4, 0), (5, 928)] {
            known.note(NodeId(3), &ShardStatus { term, ..status(index, index, &[2, 3, 5]) });
        }
        assert_eq!([2, 3, 4, 5].map(|term| known.committed_until(term)), [0, 923, 923, 928]);
    }
}
