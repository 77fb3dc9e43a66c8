//! Changes of the nodes, and the record of which nodes have a shard's replicas. Which moves are
//! good is decided outside the state machine, by [`plan`](mod@crate::plan).

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use base::{Feature, Format, NodeId, ShardId, majority_of};
use borsh::{BorshDeserialize, BorshSerialize};

use super::refusal::{NoMajority, Refusal};
use super::{Addresses, FORMAT_SETTING, Meta, Node, NodeState, REPLICAS_MAX, REPLICAS_SETTING};
use crate::zone::Zone;

/// The most nodes in a cluster. The number is limited because every node has a connection to every other one.
const NODES_MAX: usize = 100;

/// The most node ids that `SkipTo` may skip. Skipping more ids than a cluster can have nodes is treated as a
/// typing error.
const SKIPPED_MAX: u64 = NODES_MAX as u64;

/// The fewest replicas that a cluster wants if it has never chosen their number.
const REPLICAS_DEFAULT_MIN: usize = 3;

/// A set of node ids.
pub type Nodes = BTreeSet<NodeId>;

/// Where the replicas of a shard are.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Placement {
    /// The revision of this placement. It grows whenever `wanted`, the target set of voters, changes.
    pub revision: u64,
    /// The shard's voters after the last finished move of its replicas.
    pub voters: Nodes,
    pub wanted: Nodes,
    /// Every node that may be a voter of the shard now: the nodes in `voters`, and every node that has
    /// been a target of a move since the last move finished.
    pub holders: Nodes,
    /// Term and index of a committed log entry of the shard. From that entry on, only the nodes in
    /// `holders` count towards a quorum.
    pub since: (u64, u64),
}

impl Placement {
    /// Whether a move of the shard's replicas to other nodes is unfinished, so its leader must complete
    /// it.
    pub fn is_moving(&self) -> bool {
        self.voters != self.wanted || self.holders != self.wanted
    }
}

/// A change of nodes or placements. Applying the same change twice is harmless.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum MemberChange {
    /// Admits a node under the next free id. With `replaces`, the new node takes the place of that node,
    /// which must not have been declared lost.
    Add {
        node: NodeId,
        addresses: Addresses,
        #[borsh(serialize_with = "put_id_or_0", deserialize_with = "read_id_or_0")]
        replaces: Option<NodeId>,
    } = 6,
    /// Admits a standby, a node with a replica of every shard but no vote, under the next free id.
    AddStandby {
        node: NodeId,
        addresses: Addresses,
    } = 22,
    /// Begins a switch of roles: these nodes become the voters, and all others become standbys.
    Switch(Nodes) = 23,
    /// Ends the switch of roles that turned these standbys into voters: all its moves of replicas are
    /// finished.
    Switched(Nodes) = 25,
    /// Sets or clears the zone whose nodes are preferred as leaders.
    LeaderZone(Option<Zone>) = 24,
    /// Makes this id the next free node id. The skipped ids stay unused, for example because their nodes
    /// were set up with a wrong address.
    SkipTo(NodeId) = 16,
    /// A new node has stored its identity. From now on it may vote, and must not lose its data.
    Joined(NodeId) = 7,
    Drain(NodeId) = 8,
    Undrain(NodeId) = 9,
    Remove(NodeId) = 10,
    /// Marks a node that is being replaced or removed as gone, once it holds no replica any more.
    Gone(NodeId) = 11,
    /// A member has come back with an empty data directory. It is lost, and a new id takes its place
    /// at its addresses. Refused while another node is being replaced.
    Renew(NodeId) = 20,
    /// Sets the number of replicas of each data shard.
    Replicas(u64) = 12,
    /// Begins to move a shard's replicas to the `wanted` nodes, if the shard's placement still has this
    /// revision.
    Move {
        shard: ShardId,
        revision: u64,
        wanted: Nodes,
    } = 13,
    /// Ends a move of replicas: the shard has committed the set of voters that this revision of its
    /// placement asks for.
    Moved {
        shard: ShardId,
        revision: u64,
        since: (u64, u64),
    } = 14,
    /// A node reports the zone in its configuration.
    SetZone {
        node: NodeId,
        zone: Option<Zone>,
    } = 18,
    /// A node reports the addresses in its configuration. The leader has checked that they reach this
    /// node, so they may be addresses that another node used before.
    SetAddresses {
        node: NodeId,
        addresses: Addresses,
    } = 19,
}

/// Encodes a missing node as the id 0, which no node has.
pub(super) fn put_id_or_0(node: &Option<NodeId>, to: &mut impl io::Write) -> io::Result<()> {
    node.unwrap_or(NodeId(0)).serialize(to)
}

pub(super) fn read_id_or_0(from: &mut impl io::Read) -> io::Result<Option<NodeId>> {
    Ok(Some(NodeId::deserialize_reader(from)?).filter(|node| node.0 != 0))
}

impl Meta {
    /// Which nodes have the replicas of each shard and of the meta group. Empty before cluster format 7.
    pub fn placements(&self) -> &BTreeMap<ShardId, Placement> {
        &self.placements
    }

    /// The state of a node, if it is known.
    pub fn state_of(&self, node: NodeId) -> Option<NodeState> {
        self.nodes.get(&node).map(|node| node.state)
    }

    /// The nodes whose state meets a condition.
    pub fn nodes_that(&self, meet: impl Fn(NodeState) -> bool) -> Nodes {
        self.nodes.iter().filter(|(_, node)| meet(node.state)).map(|(id, _)| *id).collect()
    }

    /// The address for peers of each node that is not lost.
    pub fn peer_addresses(&self) -> BTreeMap<NodeId, String> {
        let present = self.nodes.iter().filter(|(_, node)| !node.state.is_lost());
        present.map(|(id, node)| (*id, node.addresses.peer.clone())).collect()
    }

    /// The number of replicas that a data shard gets if there are enough nodes.
    pub fn replicas(&self) -> usize {
        let chosen = self.settings.values.get(REPLICAS_SETTING);
        if let Some(chosen) = chosen.and_then(|it| usize::try_from(*it).ok()) {
            return chosen;
        }
        // A cluster that has never chosen tolerates as many failures as it did with all its nodes.
        let nodes = self.nodes_that(|state| !state.is_lost()).len();
        let replicas = nodes.clamp(REPLICAS_DEFAULT_MIN, REPLICAS_MAX as usize);
        if replicas.is_multiple_of(2) { replicas - 1 } else { replicas }
    }

    /// Whether `node` should keep a replica of `shard`. Every node has a replica of the meta group.
    pub fn holds(&self, node: NodeId, shard: ShardId) -> bool {
        shard.is_meta()
            || self.placements.get(&shard).is_none_or(|it| it.holders.contains(&node))
            || self.full_copies().contains(&node)
    }

    /// Whether `node` has a settled replica of `shard`: one that no move is adding or removing.
    pub fn keeps_replica(&self, node: NodeId, shard: ShardId) -> bool {
        self.keeps_vote(node, shard) || self.full_copies().contains(&node)
    }

    /// Whether a node is a voter of a shard, and no move is to change that.
    pub fn keeps_vote(&self, node: NodeId, shard: ShardId) -> bool {
        self.placements
            .get(&shard)
            .is_none_or(|it| it.voters.contains(&node) && it.wanted.contains(&node))
    }

    /// Whether the replicas of some Raft group are being moved, or some group has fewer voters than the
    /// cluster has nodes.
    pub fn is_spread(&self) -> bool {
        let nodes = self.nodes_that(|state| state != NodeState::Gone).len();
        self.placements.values().any(|it| it.is_moving() || it.voters.len() < nodes)
    }

    /// Whether any Raft group may still count on the vote of `node`.
    pub fn needs(&self, node: NodeId) -> bool {
        self.placements.is_empty() || self.placements.values().any(|it| it.holders.contains(&node))
    }

    /// The cluster's format, which determines the features it may use. It is stored as a setting,
    /// because earlier releases preserve settings that they don't understand.
    pub fn format(&self) -> Format {
        self.settings.values.get(FORMAT_SETTING).map_or(Format::FIRST, |number| Format::of(*number))
    }

    /// Creates the first placements, which record that every node has every shard. Does nothing if
    /// placements exist, if the cluster's format does not allow them yet, or while a node is being
    /// replaced.
    pub(super) fn begin_placing(&mut self) {
        let is_due = self.format().has(Feature::Members)
            && self.placements.is_empty()
            && self.replacements().next().is_none();
        if !is_due {
            return;
        }
        let Some(map) = self.map() else { return };
        let all = self.nodes_that(NodeState::stays);
        let everywhere = Placement {
            voters: all.clone(),
            wanted: all.clone(),
            holders: all,
            ..Placement::default()
        };
        self.placements =
            map.shards().chain([ShardId::META]).map(|shard| (shard, everywhere.clone())).collect();
        self.settings.values.insert(REPLICAS_SETTING.to_owned(), self.replicas() as u64);
    }

    pub(super) fn change_members(&mut self, change: MemberChange) -> Result<(), Refusal> {
        if self.placements.is_empty() {
            return Err(Refusal::ReplacementBeforeUpgrade);
        }
        match change {
            MemberChange::Add { node, .. } if self.is_standby(node) => {
                return Err(Refusal::IsStandby(node));
            }
            MemberChange::AddStandby { node, addresses } => self.admit_standby(node, addresses)?,
            MemberChange::Switch(voters) => self.switch(&voters)?,
            MemberChange::Switched(nodes) if nodes == self.switching => self.switching.clear(),
            MemberChange::LeaderZone(zone) => self.set_leader_zone(zone)?,
            MemberChange::Add { node, addresses, replaces } => {
                self.admit(node, addresses, replaces)?
            }
            MemberChange::SkipTo(node) if node.0.saturating_sub(self.node_next) > SKIPPED_MAX => {
                return Err(Refusal::IdTooHigh { node, next: self.node_next() });
            }
            MemberChange::SkipTo(node) => self.node_next = self.node_next.max(node.0),
            MemberChange::Joined(node) if self.known(node)?.is_new() => {
                self.set_state(node, NodeState::Active)
            }
            MemberChange::Gone(node) if self.has_left(node) => {
                self.standbys.remove(&node);
                self.set_state(node, NodeState::Gone)
            }
            MemberChange::Joined(_) | MemberChange::Gone(_) | MemberChange::Switched(_) => {}
            MemberChange::Drain(node) => self.change_staying(node, NodeState::Draining)?,
            MemberChange::Undrain(node) => self.change_staying(node, NodeState::Active)?,
            MemberChange::Remove(node) => self.remove(node)?,
            MemberChange::Renew(node) => self.renew(node)?,
            MemberChange::Replicas(count) if count % 2 == 0 || count > REPLICAS_MAX => {
                return Err(Refusal::InvalidReplicas { max: REPLICAS_MAX });
            }
            MemberChange::Replicas(count) => {
                self.settings.values.insert(REPLICAS_SETTING.to_owned(), count);
            }
            MemberChange::Move { shard, .. } if self.is_splitting(shard) => {
                return Err(Refusal::MoveDuringSplit(shard));
            }
            MemberChange::Move { shard, revision, wanted } => {
                self.begin_move(shard, revision, wanted)?
            }
            MemberChange::Moved { shard, revision, since } => {
                let placement = self.placement_at(shard, revision)?;
                placement.voters = placement.wanted.clone();
                placement.holders = placement.wanted.clone();
                placement.since = since.max(placement.since);
            }
            MemberChange::SetZone { node, zone } => {
                self.present(node)?;
                match zone {
                    Some(zone) => self.zones.insert(node, zone),
                    None => self.zones.remove(&node),
                };
            }
            MemberChange::SetAddresses { node, addresses } => {
                self.present(node)?.addresses = addresses
            }
        }
        Ok(())
    }

    fn begin_move(&mut self, shard: ShardId, revision: u64, wanted: Nodes) -> Result<(), Refusal> {
        let staying = self.voters_that(NodeState::stays);
        let placement = self.placement_at(shard, revision)?;
        let added = &wanted - &placement.wanted;
        if wanted.is_empty() || !added.is_subset(&staying) {
            return Err(Refusal::NodesChanged);
        }
        placement.holders.extend(&wanted);
        placement.wanted = wanted;
        placement.revision = revision + 1;
        Ok(())
    }

    /// A node that is neither lost nor gone.
    fn present(&mut self, id: NodeId) -> Result<&mut Node, Refusal> {
        let node = self.nodes.get_mut(&id).ok_or(Refusal::NoNode(id))?;
        if node.state.is_lost() { Err(Refusal::Removed(id)) } else { Ok(node) }
    }

    /// Whether a node that is being replaced or removed has finished leaving: no group needs its vote,
    /// and its successor, if it has one, has joined.
    pub fn has_left(&self, node: NodeId) -> bool {
        let Some(state @ (NodeState::Leaving { .. } | NodeState::Removing { .. })) =
            self.state_of(node)
        else {
            return false;
        };
        let successor = state.successor().and_then(|it| self.state_of(it));
        !self.needs(node) && !successor.is_some_and(NodeState::is_new)
    }

    fn known(&self, node: NodeId) -> Result<NodeState, Refusal> {
        self.state_of(node).ok_or(Refusal::NoNode(node))
    }

    fn placement_at(&mut self, shard: ShardId, revision: u64) -> Result<&mut Placement, Refusal> {
        self.placements
            .get_mut(&shard)
            .filter(|it| it.revision == revision)
            .ok_or(Refusal::PlacementChanged)
    }

    pub(super) fn admit(
        &mut self,
        node: NodeId,
        addresses: Addresses,
        replaces: Option<NodeId>,
    ) -> Result<(), Refusal> {
        let next = self.node_next();
        if let Some(known) = self.nodes.get(&node)
            && (known.state.is_new() || known.state.stays())
        {
            let is_under_way = |old| {
                self.state_of(old)
                    .is_some_and(|it| it.successor() == Some(node) || it == NodeState::Gone)
            };
            let is_repeated = known.addresses == addresses && replaces.is_none_or(is_under_way);
            return if is_repeated { Ok(()) } else { Err(Refusal::MemberAlready { node, next }) };
        }
        if node != next {
            return Err(Refusal::IdNotNext { node, next });
        }
        let present = self.nodes_that(|state| !state.is_lost());
        if let Some(other) =
            present.iter().find(|id| self.nodes[id].addresses.peer == addresses.peer)
        {
            return Err(Refusal::AddressTaken { owner: *other, address: addresses.peer });
        }
        if present.len() >= NODES_MAX {
            return Err(Refusal::TooManyNodes { max: NODES_MAX });
        }
        if let Some(old) = replaces {
            self.change_staying(old, NodeState::Removing { successor: Some(node) })?;
        }
        self.nodes.insert(node, Node { addresses, state: NodeState::Added });
        self.node_next += 1;
        Ok(())
    }

    fn change_staying(&mut self, node: NodeId, to: NodeState) -> Result<(), Refusal> {
        let state = self.known(node)?;
        if state.is_new() {
            return Err(Refusal::NotJoined(node));
        }
        if !state.stays() {
            return Err(Refusal::Removed(node));
        }
        if self.is_standby(node) {
            return Err(Refusal::IsStandby(node));
        }
        self.set_state(node, to);
        Ok(())
    }

    fn remove(&mut self, node: NodeId) -> Result<(), Refusal> {
        let state = self.known(node)?;
        if !state.stays() && !state.is_new() {
            return Ok(());
        }
        let returning = self.moving_to(node);
        let predecessors = self.nodes_that(|it| it.successor() == Some(node));
        if let Some(&old) = predecessors.difference(&returning).next() {
            return Err(Refusal::IsSuccessor { node, old });
        }
        let voters = self.voters_that(NodeState::stays);
        let replicas = self.replicas();
        if voters.contains(&node) && returning.is_empty() && voters.len() <= replicas {
            return Err(Refusal::TooFewNodes { node, replicas });
        }
        for old in returning {
            self.set_state(old, NodeState::Active);
        }
        self.set_state(node, NodeState::Removing { successor: None });
        Ok(())
    }

    /// The nodes that are being removed with `node` as their successor, and have not left yet. They stay in the
    /// cluster if `node` is removed.
    fn moving_to(&self, node: NodeId) -> Nodes {
        let mut all = self.nodes_that(|it| it == NodeState::Removing { successor: Some(node) });
        all.retain(|old| !self.has_left(*old));
        all
    }

    /// Checks that every Raft group keeps a majority if `node`, which may be down, is removed.
    ///
    /// # Errors
    /// A group would lose its majority; the error names the nodes to start first.
    pub fn check_removal(&self, node: NodeId, connected: &Nodes) -> Result<(), NoMajority> {
        let groups = self.placements.values().map(|it| &it.voters).filter(|it| it.contains(&node));
        let mut rest = self.voters_that(NodeState::stays);
        rest.extend(self.moving_to(node));
        rest.remove(&node);
        groups.chain([&rest]).try_for_each(|of| check_majority(of, connected, node))
    }

    /// Checks that every group has a majority without a node, which is about to be declared lost.
    ///
    /// # Errors
    /// As [`Meta::check_removal`].
    pub fn check_loss(&self, node: NodeId, connected: &Nodes) -> Result<(), NoMajority> {
        let groups = self.placements.values().flat_map(|it| [&it.voters, &it.wanted]);
        groups
            .filter(|it| it.contains(&node))
            .try_for_each(|of| check_majority(of, connected, node))
    }

    /// Checks that a majority would be left if this node and all drained ones were stopped.
    ///
    /// # Errors
    /// As [`Meta::check_removal`].
    pub fn check_drain(&self, node: NodeId, connected: &Nodes) -> Result<(), NoMajority> {
        let mut available = &self.nodes_that(|it| it == NodeState::Active) & connected;
        available.remove(&node);
        check_majority(&self.voters_that(NodeState::stays), &available, node)
    }
}

fn check_majority(of: &Nodes, available: &Nodes, node: NodeId) -> Result<(), NoMajority> {
    if of.intersection(available).count() >= majority_of(of.len()) {
        return Ok(());
    }
    let missing = of.difference(available).copied().filter(|it| *it != node).collect();
    Err(NoMajority { node, missing })
}
