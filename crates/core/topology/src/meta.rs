//! The meta group's state: the nodes and their addresses, running replacements, the shard map
//! and the cluster's settings. A small deterministic state machine with its own encoding. A setting is
//! a name and a number here; the crate `shards` gives it a meaning.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::planted::{Bug, is_planted};
use base::sum::crc32c;
use base::{NodeId, ShardId};
use borsh::{BorshDeserialize, BorshSerialize};

use crate::defaults::{ClusterDefaults, PrefixLimits};
use crate::map::ShardMap;
use crate::users::{TokenKey, UserChanges, Users};
use crate::write_off::WriteOff;
use crate::zone::Zone;

mod encoding;
pub(crate) mod enrolment;
pub(crate) mod members;
pub(crate) mod promotion;
pub(crate) mod refusal;
pub(crate) mod splits;
mod standbys;
mod write_offs;
mod zones;

use members::{MemberChange, Nodes, Placement, put_id_or_0, read_id_or_0};
use refusal::Refusal;
use splits::{Split, SplitChange};

/// The addresses under which a node is reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Addresses {
    /// The address that other nodes connect to.
    pub peer: String,
    /// The address that Redis clients connect to.
    pub resp: String,
    pub resp_cluster: String,
    pub grpc: String,
}

/// A node's membership state: whether it is joining the cluster, active in it, or leaving it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum NodeState {
    /// The node has joined, and gets its share of replicas and leaderships.
    #[default]
    Active = 1,
    /// The node is taking the place of a lost node.
    Joining { replaces: NodeId } = 2,
    /// The node is lost, and another node is taking its place.
    Leaving { replaced_by: NodeId } = 3,
    /// The node was replaced or removed. Its id is never used again.
    Gone = 4,
    /// The node was admitted and may join with an empty disk. It has never voted.
    Added = 5,
    /// The node gives up its leaderships, and the replicas that other nodes can take.
    Draining = 6,
    /// The node gives up all replicas, to its successor if it has one, and then leaves.
    Removing {
        #[borsh(serialize_with = "put_id_or_0", deserialize_with = "read_id_or_0")]
        successor: Option<NodeId>,
    } = 7,
}

impl NodeState {
    /// Whether the node was declared lost, replaced or removed, so that the other nodes ignore it.
    pub fn is_lost(self) -> bool {
        matches!(self, Self::Leaving { .. } | Self::Gone)
    }

    /// Whether the node has yet to join.
    pub fn is_new(self) -> bool {
        matches!(self, Self::Joining { .. } | Self::Added)
    }

    /// Whether the node has joined and is not on its way out.
    pub fn stays(self) -> bool {
        matches!(self, Self::Active | Self::Draining)
    }

    /// The node that is replacing this node, if there is one.
    pub fn successor(self) -> Option<NodeId> {
        match self {
            Self::Leaving { replaced_by } => Some(replaced_by),
            Self::Removing { successor } => successor,
            _ => None,
        }
    }
}

/// The meta group's record of one node.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Node {
    pub state: NodeState,
    pub addresses: Addresses,
}

/// The state of the meta group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// `None` until the cluster is formed.
    map: Option<ShardMap>,
    node_next: u64,
    nodes: BTreeMap<NodeId, Node>,
    settings: ClusterSettings,
    users: Arc<Users>,
    defaults: ClusterDefaults,
    /// Empty before format 7: every node then has a replica of every shard.
    placements: BTreeMap<ShardId, Placement>,
    /// The number of the last split that has begun.
    splits_begun: u64,
    split: Option<Split>,
    /// The zones that nodes have reported.
    zones: BTreeMap<NodeId, Zone>,
    write_offs: Vec<WriteOff>,
    /// The nodes that are to have every shard, and no vote.
    standbys: Nodes,
    /// The former standbys that a switch is giving votes. They keep every shard until it is over.
    switching: Nodes,
    leader_zone: Option<Zone>,
}

/// The settings that apply to all shards.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ClusterSettings {
    /// The revision of the settings. It grows with each change, and is 0 while no setting was ever
    /// changed.
    pub revision: u64,
    pub values: BTreeMap<String, u64>,
}

/// The name of the setting for the cluster's format. This setting and the number of replicas of a
/// shard are the two that this crate reads itself.
pub const FORMAT_SETTING: &str = "format";
pub const REPLICAS_SETTING: &str = "replicas";
/// The most replicas that a shard may have. Each replica slows writes down, and nine survive the loss
/// of four.
pub const REPLICAS_MAX: u64 = 9;

/// The most settings the state stores; far more than any version knows.
const SETTINGS_MAX: usize = 64;

/// The longest name of a setting, in bytes.
const SETTING_NAME_BYTES_MAX: usize = 64;

/// A command in the meta group's log: one change of the cluster's state.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum MetaCommand {
    /// Forms the cluster; does nothing if it is formed already.
    Form { shards: u16, nodes: BTreeMap<NodeId, Addresses> } = 1,
    /// Adds a node, under a new id, that takes the place of a lost one.
    Replace { lost: NodeId, addresses: Addresses } = 2,
    /// Ends the replacement of a lost node: no shard has that node as a member any more.
    Replaced { lost: NodeId } = 3,
    /// Changes these settings and leaves the others as they are.
    Configure { values: BTreeMap<String, u64> } = 4,
    /// Changes ACL users, provided that the revision of the users is still `based_on`.
    ChangeUsers { based_on: u64, changes: UserChanges } = 5,
    /// Replaces the key for access tokens, provided that the new one has the next generation.
    SetTokenKey(TokenKey) = 26,
    /// Sets or deletes the default limits for streams with a key prefix, provided that the revision of
    /// the defaults is still `based_on`.
    ChangeDefaults { based_on: u64, prefix: Vec<u8>, limits: Option<PrefixLimits> } = 17,
    /// Changes the nodes, or where the replicas are. It is encoded as the change alone, which has a tag of its own.
    Members(MemberChange) = 0,
    /// Records a step of a shard's split.
    Split { number: u64, change: SplitChange } = 15,
    /// Records an operator's decision that a shard which is stuck on lost blocks of data removes them.
    WriteOff(WriteOff) = 21,
}

/// The meta group's reply to a `MetaCommand`.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum MetaReply {
    Done = 1,
    /// The id of the node that was added.
    Node(NodeId) = 2,
    /// The command was refused, for this one-line reason. The reason travels between nodes as text.
    Refused(String) = 3,
    /// The settings were applied; this is their revision afterwards.
    Configured(u64) = 4,
    /// Nothing was done: the state on which the command is based has changed.
    Outdated = 5,
}

impl From<Refusal> for MetaReply {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal.to_string())
    }
}

/// A decoding error for data of the meta group. The field names what the bytes should have been.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} of the meta group does not decode")]
pub struct Malformed(pub &'static str);

impl Meta {
    /// The shard map; `None` until the cluster is formed.
    pub fn map(&self) -> Option<ShardMap> {
        self.map.clone()
    }

    /// Every node that ever was in the cluster.
    pub fn nodes(&self) -> &BTreeMap<NodeId, Node> {
        &self.nodes
    }

    /// The id that the next new node gets.
    pub fn node_next(&self) -> NodeId {
        NodeId(self.node_next)
    }

    /// The settings that apply to all shards.
    pub fn settings(&self) -> &ClusterSettings {
        &self.settings
    }

    /// The cluster's ACL users.
    pub fn users(&self) -> &Arc<Users> {
        &self.users
    }

    /// The default limits for streams, by key prefix.
    pub fn defaults(&self) -> &ClusterDefaults {
        &self.defaults
    }

    /// The running replacements: the lost node and its successor.
    pub fn replacements(&self) -> impl Iterator<Item = (NodeId, NodeId)> + '_ {
        self.nodes.iter().filter_map(|(lost, node)| match node.state {
            NodeState::Leaving { replaced_by } => Some((*lost, replaced_by)),
            _ => None,
        })
    }

    /// Applies a command from the meta group's log to the cluster's state, and returns the reply.
    pub fn apply(&mut self, command: MetaCommand) -> MetaReply {
        let reply = match command {
            MetaCommand::Form { shards, nodes } => self.form(shards, nodes),
            MetaCommand::Replace { lost, addresses } => self.replace(lost, addresses),
            MetaCommand::Replaced { lost } => self.replaced(lost),
            MetaCommand::Configure { values } => self.settings.change(values),
            MetaCommand::ChangeUsers { based_on, changes } => self.change_users(based_on, changes),
            MetaCommand::SetTokenKey(key) => self.set_token_key(key),
            MetaCommand::ChangeDefaults { based_on, prefix, limits } => {
                self.change_defaults(based_on, prefix, limits)
            }
            MetaCommand::Members(change) => reply_of(self.change_members(change)),
            MetaCommand::Split { number, change } => reply_of(self.change_split(number, change)),
            MetaCommand::WriteOff(write_off) => self.write_off(write_off),
        };
        self.begin_placing();
        reply
    }

    fn change_users(&mut self, based_on: u64, changes: UserChanges) -> MetaReply {
        if self.users.has(&changes) {
            return MetaReply::Done;
        }
        if based_on != self.users.revision {
            return MetaReply::Outdated;
        }
        let Some(users) = self.users.changed(changes) else {
            return Refusal::UsersFull.into();
        };
        self.users = Arc::new(users);
        MetaReply::Done
    }

    fn set_token_key(&mut self, key: TokenKey) -> MetaReply {
        if self.users.token_key.as_ref() == Some(&key) {
            return MetaReply::Done;
        }
        if key.generation.checked_sub(1) != Some(self.users.token_generation()) {
            return MetaReply::Outdated;
        }
        self.users = Arc::new(self.users.with_token_key(key));
        MetaReply::Done
    }

    fn change_defaults(
        &mut self,
        based_on: u64,
        prefix: Vec<u8>,
        limits: Option<PrefixLimits>,
    ) -> MetaReply {
        if self.defaults.by_prefix.get(&prefix) == limits.as_ref() {
            return MetaReply::Done;
        }
        if based_on != self.defaults.revision {
            return MetaReply::Outdated;
        }
        if !self.defaults.has_room_for(&prefix) {
            return Refusal::DefaultsFull.into();
        }
        self.defaults.change(prefix, limits);
        MetaReply::Done
    }

    fn form(&mut self, shards: u16, nodes: BTreeMap<NodeId, Addresses>) -> MetaReply {
        if self.map.is_some() {
            return MetaReply::Done;
        }
        if ShardMap::new(shards).is_none() || nodes.is_empty() {
            return Refusal::EmptyCluster.into();
        }
        self.map = ShardMap::new(shards);
        self.node_next = nodes.keys().last().map_or(1, |last| last.0 + 1);
        let active = |addresses| Node { addresses, state: NodeState::Active };
        self.nodes = nodes.into_iter().map(|(id, addresses)| (id, active(addresses))).collect();
        MetaReply::Done
    }

    fn replace(&mut self, lost: NodeId, addresses: Addresses) -> MetaReply {
        let Some(node) = self.nodes.get(&lost) else {
            return Refusal::NoNodeToReplace(lost).into();
        };
        match node.state {
            NodeState::Leaving { replaced_by } => {
                return self.replace_again(lost, replaced_by, &addresses);
            }
            NodeState::Gone => return Refusal::Gone(lost).into(),
            NodeState::Joining { replaces } => {
                let new = self.add(replaces, addresses);
                return self.hand_on(lost, new);
            }
            NodeState::Active
            | NodeState::Added
            | NodeState::Draining
            | NodeState::Removing { .. } => {}
        }
        if self.placements.is_empty() && self.replacements().next().is_some() {
            return Refusal::OtherReplacement.into();
        }
        if is_planted(Bug::NodeIdReused) {
            let state = NodeState::Joining { replaces: lost };
            self.nodes.insert(lost, Node { addresses, state });
            return MetaReply::Node(lost);
        }
        let new = self.add(lost, addresses);
        self.hand_on(lost, new)
    }

    /// Makes `new` the successor of the node `lost`, and of every node that `lost` was about to replace.
    fn hand_on(&mut self, lost: NodeId, new: NodeId) -> MetaReply {
        for node in self.nodes.values_mut() {
            if let NodeState::Leaving { replaced_by: successor }
            | NodeState::Removing { successor: Some(successor) } = &mut node.state
                && *successor == lost
            {
                *successor = new;
            }
        }
        if self.is_standby(lost) {
            self.standbys.insert(new);
        }
        self.set_state(lost, NodeState::Leaving { replaced_by: new });
        MetaReply::Node(new)
    }

    /// Adds a node under an id that was never used.
    fn add(&mut self, replaces: NodeId, addresses: Addresses) -> NodeId {
        let new = NodeId(self.node_next);
        self.node_next += 1;
        self.nodes.insert(new, Node { addresses, state: NodeState::Joining { replaces } });
        new
    }

    /// Answers a repeated command to replace `lost`. Returns the existing replacement `new` if the addresses
    /// match, and refuses otherwise.
    fn replace_again(&self, lost: NodeId, new: NodeId, addresses: &Addresses) -> MetaReply {
        if self.nodes.get(&new).is_some_and(|node| node.addresses == *addresses) {
            return MetaReply::Node(new);
        }
        Refusal::ReplacedAlready { lost, new }.into()
    }

    fn replaced(&mut self, lost: NodeId) -> MetaReply {
        let state = self.nodes.get(&lost).map(|node| node.state);
        if let Some(NodeState::Leaving { replaced_by }) = state
            && self.placements.is_empty()
        {
            self.set_state(lost, NodeState::Gone);
            // The successor may be taking the place of a second lost node, too.
            if self.replacements().all(|(_, new)| new != replaced_by) {
                self.set_state(replaced_by, NodeState::Active);
            }
        }
        MetaReply::Done
    }

    fn set_state(&mut self, node: NodeId, state: NodeState) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.state = state;
        }
    }

    /// A hash that is equal on all replicas which applied the same commands.
    pub fn hash(&self) -> u64 {
        let bytes = self.encode();
        let low = u64::from(crc32c(&bytes));
        let length = bytes.len() as u64;
        (length << 32) | low
    }
}

fn reply_of(changed: Result<(), Refusal>) -> MetaReply {
    match changed {
        Ok(()) => MetaReply::Done,
        Err(refusal) => refusal.into(),
    }
}

impl ClusterSettings {
    fn change(&mut self, values: BTreeMap<String, u64>) -> MetaReply {
        let is_long = values.keys().any(|name| name.len() > SETTING_NAME_BYTES_MAX);
        let new = values.keys().filter(|name| !self.values.contains_key(*name)).count();
        if is_long || self.values.len() + new > SETTINGS_MAX {
            return Refusal::SettingsFull.into();
        }
        let before = self.values.clone();
        self.values.extend(values);
        if self.values != before {
            self.revision += 1;
        }
        MetaReply::Configured(self.revision)
    }
}

#[cfg(test)]
mod tests;
