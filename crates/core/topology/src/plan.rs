//! Decides which replicas move: off nodes that leave, out of zones that have too many, onto nodes
//! that have fewer than others. A node that is merely down keeps its replicas; only people declare
//! it lost.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

use base::{NodeId, ShardId};

use crate::meta::members::Nodes;
use crate::meta::{Meta, NodeState};

/// The most voters in the meta group, since more would slow every change down. The other nodes are learners.
const META_VOTERS_MAX: usize = 5;

/// The fewest voters that the plan aims for in the meta group. With fewer, the group survives no failure.
const META_VOTERS_MIN: usize = 3;

/// Plans the next moves: returns each shard whose wanted nodes should change, with its new wanted
/// nodes. Only `connected` nodes get replicas.
pub fn plan(meta: &Meta, connected: &Nodes) -> BTreeMap<ShardId, Nodes> {
    let wanted = meta.placements().iter().map(|(shard, it)| (*shard, it.wanted.clone())).collect();
    let mut plan = Plan { meta, connected, wanted };
    let shards: Vec<ShardId> =
        meta.placements().keys().copied().filter(|it| !meta.is_splitting(*it)).collect();
    for &shard in &shards {
        plan.switch(shard);
        plan.evacuate(shard);
    }
    for &shard in &shards {
        plan.avoid_absent(shard);
    }
    // Moves that nothing forces wait for a healthy cluster.
    let is_healthy = plan.active().is_subset(connected)
        && meta.voters_that(|state| state.successor().is_some()).is_empty();
    if is_healthy {
        for &shard in &shards {
            plan.resize(shard);
        }
    }
    // While only some nodes have a zone, any move might put two replicas into one.
    if is_healthy && (plan.are_zones_known() || meta.count_by_zone(&plan.active()).is_empty()) {
        for &shard in &shards {
            plan.spread(shard);
        }
        if meta.split().is_none() {
            plan.balance();
        }
    }
    plan.wanted.retain(|shard, wanted| meta.placements()[shard].wanted != *wanted);
    plan.wanted
}

/// Whether the placement of replicas is settled: no replica is moving, and none would be moved if all
/// nodes were up and no shard were being split.
pub fn is_at_rest(meta: &Meta) -> bool {
    meta.split().is_none()
        && meta.placements().values().all(|it| !it.is_moving())
        && plan(meta, &meta.nodes_that(NodeState::stays)).is_empty()
}

struct Plan<'a> {
    meta: &'a Meta,
    connected: &'a Nodes,
    wanted: BTreeMap<ShardId, Nodes>,
}

impl Plan<'_> {
    fn state(&self, node: NodeId) -> NodeState {
        self.meta.state_of(node).unwrap_or(NodeState::Gone)
    }

    /// The data shards that a node is to have.
    fn shards_of(&self, node: NodeId) -> impl Iterator<Item = ShardId> {
        self.wanted
            .iter()
            .filter(move |(shard, nodes)| !shard.is_meta() && nodes.contains(&node))
            .map(|(shard, _)| *shard)
    }

    fn load(&self, node: NodeId) -> usize {
        self.shards_of(node).count()
    }

    fn active(&self) -> Nodes {
        self.meta.voters_that(|state| state == NodeState::Active)
    }

    /// The most voters that a group can get from the present nodes. It always needs one.
    fn voters_max(&self) -> usize {
        self.meta.voters_that(|it| it.stays() || it.is_new()).len().max(1)
    }

    fn are_zones_known(&self) -> bool {
        self.active().iter().all(|node| self.meta.zone_of(*node).is_some())
    }

    /// How many other replicas of a shard are planned in the zone of `node`, not counting the one on `leaving`.
    /// It is 0 if `node` has no zone.
    fn neighbours(&self, shard: ShardId, node: NodeId, leaving: Option<NodeId>) -> usize {
        let Some(zone) = self.meta.zone_of(node) else { return 0 };
        let others = self.wanted[&shard].iter().filter(|it| **it != node && Some(**it) != leaving);
        others.filter(|other| self.meta.zone_of(**other) == Some(zone)).count()
    }

    /// Compares the [neighbours](Self::neighbours) of a replica after a move with those before it.
    /// `Less` means that the move spreads the shard better.
    fn compare_neighbours(&self, shard: ShardId, from: NodeId, to: NodeId) -> Ordering {
        self.neighbours(shard, to, Some(from)).cmp(&self.neighbours(shard, from, None))
    }

    /// Chooses the connected node in `state` that should get a replica of a shard. `from` is the node that
    /// gives up the replica, or `None` for an additional replica.
    fn candidate(&self, shard: ShardId, state: NodeState, from: Option<NodeId>) -> Option<NodeId> {
        self.connected
            .difference(&self.wanted[&shard])
            .copied()
            .filter(|node| self.state(*node) == state && !self.meta.is_standby(*node))
            .min_by_key(|node| (self.neighbours(shard, *node, from), self.load(*node)))
    }

    /// The node that should be the first to give up its replica of a shard.
    fn most_dispensable(&self, shard: ShardId) -> Option<NodeId> {
        let nodes = self.wanted[&shard].iter().copied();
        nodes.max_by_key(|node| (self.neighbours(shard, *node, None), self.load(*node)))
    }

    fn exchange(&mut self, shard: ShardId, from: Option<NodeId>, to: Option<NodeId>) {
        let nodes = self.wanted.entry(shard).or_default();
        nodes.retain(|node| Some(*node) != from);
        nodes.extend(to);
    }

    /// Moves a shard's votes off all standbys in one move, because voters in two regions slow every write down.
    /// The move is postponed if the shard would end with fewer voters because nodes are down or still joining.
    fn switch(&mut self, shard: ShardId) {
        let before = self.wanted[&shard].clone();
        for &standby in before.iter().filter(|it| self.meta.is_standby(**it)) {
            let to = [NodeState::Active, NodeState::Draining]
                .into_iter()
                .find_map(|state| self.candidate(shard, state, Some(standby)));
            self.exchange(shard, Some(standby), to);
        }
        if self.wanted[&shard].len() < before.len().min(self.voters_max()) {
            self.wanted.insert(shard, before);
        }
    }

    /// Takes a shard off the nodes that are drained or on their way out.
    fn evacuate(&mut self, shard: ShardId) {
        for node in self.wanted[&shard].clone() {
            let state = self.state(node);
            let successor = state.successor().filter(|it| !self.wanted[&shard].contains(it));
            if state == NodeState::Active
                || self.meta.is_standby(node)
                || successor.is_some_and(|it| self.state(it).is_new())
            {
                continue;
            }
            let staying =
                self.wanted[&shard].iter().filter(|it| **it != node && self.state(**it).stays());
            let needed = if shard.is_meta() {
                self.meta.replicas().min(META_VOTERS_MAX)
            } else {
                self.meta.replicas()
            };
            let is_spare = staying.count() >= needed.min(self.voters_max());
            // The successor comes first, unless another node is in a better zone.
            let successor = successor.filter(|it| self.state(*it).stays());
            let other = self.candidate(shard, NodeState::Active, Some(node));
            let choices = successor.into_iter().chain(other);
            let mut to = choices.min_by_key(|it| self.neighbours(shard, *it, Some(node)));
            // A drained node is the last resort for a replica that is needed and cannot stay.
            if to.is_none() && !state.stays() && !is_spare {
                to = self.candidate(shard, NodeState::Draining, Some(node));
            }
            if to.is_some() || is_spare {
                self.exchange(shard, Some(node), to);
            }
        }
    }

    /// If a shard has lost a voter, replaces each planned new voter that is down with another node, where one
    /// is available.
    fn avoid_absent(&mut self, shard: ShardId) {
        let voters = &self.meta.placements()[&shard].voters;
        if !voters.iter().any(|it| self.state(*it).is_lost()) {
            return;
        }
        let newcomers = &self.wanted[&shard] - voters;
        for absent in &newcomers - self.connected {
            if let Some(to) = self.candidate(shard, NodeState::Active, Some(absent)) {
                self.exchange(shard, Some(absent), Some(to));
            }
        }
    }

    /// Gives a shard its number of replicas.
    fn resize(&mut self, shard: ShardId) {
        let size = if shard.is_meta() { self.meta_voters_count() } else { self.meta.replicas() };
        while self.wanted[&shard].len() < size
            && let Some(to) = self.candidate(shard, NodeState::Active, None)
        {
            self.exchange(shard, None, Some(to));
        }
        while self.wanted[&shard].len() > size {
            self.exchange(shard, self.most_dispensable(shard), None);
        }
    }

    /// The number of the meta group's voters: the highest that keeps a majority without any one zone.
    /// Of four nodes in three zones, for example, three vote. Zones never lower it below the number
    /// of a shard's replicas, or the meta group would fail before the shards.
    fn meta_voters_count(&self) -> usize {
        if !self.are_zones_known() {
            return META_VOTERS_MAX;
        }
        let zones = self.meta.count_by_zone(&self.active());
        let survives = |voters: &usize| {
            let in_one_zone_max = (voters - 1) / 2;
            zones.values().map(|nodes| in_one_zone_max.min(*nodes)).sum::<usize>() >= *voters
        };
        let fewest = self.meta.replicas().clamp(META_VOTERS_MIN, META_VOTERS_MAX);
        (fewest..=META_VOTERS_MAX).rev().find(survives).unwrap_or(META_VOTERS_MAX)
    }

    /// Moves a shard's replicas out of its fullest zone, while that makes its zones more even.
    fn spread(&mut self, shard: ShardId) {
        while let Some(from) = self.most_dispensable(shard)
            && let Some(to) = self.candidate(shard, NodeState::Active, Some(from))
            && self.compare_neighbours(shard, from, to).is_lt()
        {
            self.exchange(shard, Some(from), Some(to));
        }
    }

    /// Moves replicas from full nodes to empty ones, until they differ by at most one or the zones
    /// allow no more.
    fn balance(&mut self) {
        while let Some((shard, from, to)) = self.balancing_move() {
            self.exchange(shard, Some(from), Some(to));
        }
    }

    /// The next move for balancing, as (shard, source, target). The source is the fullest node with a replica
    /// that can move, and the target is the emptiest node that can take it.
    fn balancing_move(&self) -> Option<(ShardId, NodeId, NodeId)> {
        let mut loads: Vec<_> = self.active().iter().map(|it| (self.load(*it), *it)).collect();
        loads.sort_unstable();
        for &(most, from) in loads.iter().rev() {
            let shards: Vec<ShardId> = self.shards_of(from).collect();
            for &(_, to) in loads.iter().take_while(|(least, _)| least + 1 < most) {
                if let Some(shard) = self.cheapest_to_move(&shards, from, to) {
                    return Some((shard, from, to));
                }
            }
        }
        None
    }

    /// Chooses the shard to move from `from` to `to`. Prefers a shard whose replica has not arrived at `from`
    /// yet, and then the shard that keeps most of its present voters.
    fn cheapest_to_move(&self, shards: &[ShardId], from: NodeId, to: NodeId) -> Option<ShardId> {
        let may_move = |shard: &ShardId| {
            !self.wanted[shard].contains(&to) && self.compare_neighbours(*shard, from, to).is_le()
        };
        shards.iter().copied().filter(may_move).min_by_key(|shard| {
            let voters = &self.meta.placements()[shard].voters;
            (voters.contains(&from), Reverse(voters.intersection(&self.wanted[shard]).count()))
        })
    }
}

#[cfg(test)]
mod tests;
