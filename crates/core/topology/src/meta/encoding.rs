//! The encoding of the meta group's state, commands and replies. Decoding accepts any input and
//! fails with [`Malformed`].
//!
//! ```text
//! state    1 to 9, shards at forming u16, next node u64, count u32, nodes by id: id u64, node, addresses
//!          from 2 on: revision u64, count u32, settings by name: text, u64
//!          from 3 on: users, count u32, placements by shard: shard u16, revision u64, voters,
//!          wanted and holders as ids, term u64, index u64
//!          from 4 on: splits begun u64, count u32, each: cut u16; the split under way: 0 none
//!          | 1 copying | 2 cancelling | 3 finishing, each with shard u16, new u16, cut u16
//!          in 5: defaults
//!          from 6 on: 0 | 1 and defaults; count u32, zones by node: id u64, text
//!          from 7 on: count u32, write-offs: shard u16, index u64, count u32, each: stream, first and
//!          last block as u64
//!          from 8 on: standbys and switching nodes as ids; the zone of leaders: 0 | 1 and text
//!          in 9: token key
//! node     1 active | 2 joining, replaces u64 | 3 leaving, replaced by u64 | 4 gone | 5 added
//!          | 6 draining | 7 removing, successor u64 or 0
//! ids      count u32, each: id u64
//! users    revision u64, count u32, by name: text, created u64, rules as text
//! token key  generation u64, secret as text
//! command  1, tag: 1 form, shards u16, count u32, each: id u64, addresses
//!                  2 replace, lost u64, addresses · 3 replaced, lost u64
//!                  4 configure, count u32, each: text, u64
//!                  5 users, based on u64, count u32, each: text, 0 | 1 and rules as text
//!                  6 add, id u64, addresses, replaces u64 or 0
//!                  7 joined · 8 drain · 9 undrain · 10 remove · 11 gone, each with id u64
//!                  12 replicas, u64 · 13 move, shard u16, revision u64, ids
//!                  14 moved, shard u16, revision u64, term u64, index u64
//!                  15 split, number u64: 1 begin, shard u16, cut u16 | 2 cancel | 3 cut | 4 ended
//!                  16 skip to, id u64
//!                  17 defaults, based on u64, prefix as text, 0 | 1 and limits
//!                  18 zone, id u64, 0 | 1 and text · 19 addresses, id u64, addresses
//!                  20 renew, lost u64 · 21 write-off, as in the state
//!                  22 add standby, id u64, addresses · 23 switch, ids · 24 zone of leaders, as in the state
//!                  25 switched, ids · 26 token key
//! reply    1, tag: 1 done · 2 node, id u64 · 3 refused, text · 4 configured, revision u64
//!                  5 outdated
//! ```
//!
//! Addresses are the texts peer, resp, resp_cluster and grpc. A text is its length as u32 and its
//! bytes. Numbers are little-endian. A state has the lowest version that can hold it.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{Fields, NodeId, ShardId};

use super::members::{MemberChange, Nodes, Placement};
use super::{Addresses, ClusterSettings, Malformed, Meta, MetaCommand, MetaReply, Node, NodeState};
use crate::map::ShardMap;
use crate::users::{StoredUser, TokenKey, TokenSecret, Users};

mod defaults;
mod fields;
mod lineage;
mod splits;
mod write_offs;
mod zones;

use fields::{
    MetaFields, VERSION, Writer, finish, open, read_all, read_bytes, read_node, read_optional,
    read_text,
};

/// The version of a state that has settings.
const VERSION_SETTINGS: u8 = 2;
/// The version of a state that has users or placements.
const VERSION_USERS: u8 = 3;
/// The version of a state in which a split has begun.
const VERSION_SPLITS: u8 = 4;
/// The version of a state whose defaults were ever changed.
const VERSION_DEFAULTS: u8 = 5;
/// The version of a state in which a node has a zone.
const VERSION_ZONES: u8 = 6;
/// The version of a state with write-offs.
const VERSION_WRITE_OFFS: u8 = 7;
/// The version of a state with standbys, or with a zone for leaders.
const VERSION_STANDBYS: u8 = 8;
/// The version of a state with a key for access tokens.
const VERSION_TOKEN_KEY: u8 = 9;

impl Writer {
    fn settings(&mut self, values: &BTreeMap<String, u64>) {
        self.count(values.len());
        for (name, value) in values {
            self.text(name);
            self.u64(*value);
        }
    }

    fn users(&mut self, users: &Users) {
        self.u64(users.revision);
        self.count(users.by_name.len());
        for (name, user) in &users.by_name {
            self.text(name);
            self.u64(user.created);
            self.text(&user.rules);
        }
    }

    fn token_key(&mut self, key: &TokenKey) {
        self.u64(key.generation);
        self.text(&key.secret.0);
    }

    fn addresses(&mut self, addresses: &Addresses) {
        let Addresses { peer, resp, resp_cluster, grpc } = addresses;
        for text in [peer, resp, resp_cluster, grpc] {
            self.text(text);
        }
    }

    fn state(&mut self, state: NodeState) {
        match state {
            NodeState::Active => self.u8(1),
            NodeState::Joining { replaces } => {
                self.u8(2);
                self.u64(replaces.0);
            }
            NodeState::Leaving { replaced_by } => {
                self.u8(3);
                self.u64(replaced_by.0);
            }
            NodeState::Gone => self.u8(4),
            NodeState::Added => self.u8(5),
            NodeState::Draining => self.u8(6),
            NodeState::Removing { successor } => self.tagged(7, successor.map_or(0, |it| it.0)),
        }
    }

    fn nodes(&mut self, nodes: &Nodes) {
        self.count(nodes.len());
        for node in nodes {
            self.u64(node.0);
        }
    }

    fn member_change(&mut self, change: &MemberChange) {
        match change {
            MemberChange::Add { node, addresses, replaces } => {
                self.tagged(6, node.0);
                self.addresses(addresses);
                self.u64(replaces.map_or(0, |it| it.0));
            }
            MemberChange::AddStandby { node, addresses } => {
                self.tagged(22, node.0);
                self.addresses(addresses);
            }
            MemberChange::Switch(voters) => {
                self.u8(23);
                self.nodes(voters);
            }
            MemberChange::Switched(nodes) => {
                self.u8(25);
                self.nodes(nodes);
            }
            MemberChange::LeaderZone(zone) => {
                self.u8(24);
                self.optional_zone(zone.as_ref());
            }
            MemberChange::Joined(node) => self.tagged(7, node.0),
            MemberChange::Drain(node) => self.tagged(8, node.0),
            MemberChange::Undrain(node) => self.tagged(9, node.0),
            MemberChange::Remove(node) => self.tagged(10, node.0),
            MemberChange::Gone(node) => self.tagged(11, node.0),
            MemberChange::SkipTo(node) => self.tagged(16, node.0),
            MemberChange::Renew(node) => self.tagged(20, node.0),
            MemberChange::Replicas(count) => self.tagged(12, *count),
            MemberChange::SetZone { node, zone } => {
                self.tagged(18, node.0);
                self.optional_zone(zone.as_ref());
            }
            MemberChange::SetAddresses { node, addresses } => {
                self.tagged(19, node.0);
                self.addresses(addresses);
            }
            MemberChange::Move { shard, revision, wanted } => {
                self.u8(13);
                self.u16(shard.0);
                self.u64(*revision);
                self.nodes(wanted);
            }
            MemberChange::Moved { shard, revision, since } => {
                self.u8(14);
                self.u16(shard.0);
                for number in [*revision, since.0, since.1] {
                    self.u64(number);
                }
            }
        }
    }
}

fn read_settings(from: &mut MetaFields<'_>) -> Result<BTreeMap<String, u64>, Malformed> {
    read_all(from, |from| Ok((read_text(from)?, from.u64()?)))
}

fn read_users(from: &mut MetaFields<'_>) -> Result<Users, Malformed> {
    let revision = from.u64()?;
    let by_name = read_all(from, |from| {
        Ok((read_bytes(from)?, StoredUser { created: from.u64()?, rules: read_bytes(from)? }))
    })?;
    Ok(Users { revision, by_name, token_key: None })
}

fn read_token_key(from: &mut MetaFields<'_>) -> Result<TokenKey, Malformed> {
    Ok(TokenKey { generation: from.u64()?, secret: TokenSecret(read_bytes(from)?) })
}

fn read_addresses(from: &mut MetaFields<'_>) -> Result<Addresses, Malformed> {
    Ok(Addresses {
        peer: read_text(from)?,
        resp: read_text(from)?,
        resp_cluster: read_text(from)?,
        grpc: read_text(from)?,
    })
}

fn read_node_or_none(from: &mut MetaFields<'_>) -> Result<Option<NodeId>, Malformed> {
    Ok(Some(read_node(from)?).filter(|node| node.0 != 0))
}

fn read_placement(from: &mut MetaFields<'_>) -> Result<Placement, Malformed> {
    Ok(Placement {
        revision: from.u64()?,
        voters: read_all(from, read_node)?,
        wanted: read_all(from, read_node)?,
        holders: read_all(from, read_node)?,
        since: (from.u64()?, from.u64()?),
    })
}

fn read_member_change(tag: u8, from: &mut MetaFields<'_>) -> Result<MemberChange, Malformed> {
    Ok(match tag {
        6 => MemberChange::Add {
            node: read_node(from)?,
            addresses: read_addresses(from)?,
            replaces: read_node_or_none(from)?,
        },
        7 => MemberChange::Joined(read_node(from)?),
        8 => MemberChange::Drain(read_node(from)?),
        9 => MemberChange::Undrain(read_node(from)?),
        10 => MemberChange::Remove(read_node(from)?),
        11 => MemberChange::Gone(read_node(from)?),
        12 => MemberChange::Replicas(from.u64()?),
        13 => MemberChange::Move {
            shard: ShardId(from.u16()?),
            revision: from.u64()?,
            wanted: read_all(from, read_node)?,
        },
        14 => MemberChange::Moved {
            shard: ShardId(from.u16()?),
            revision: from.u64()?,
            since: (from.u64()?, from.u64()?),
        },
        16 => MemberChange::SkipTo(read_node(from)?),
        20 => MemberChange::Renew(read_node(from)?),
        18 => MemberChange::SetZone {
            node: read_node(from)?,
            zone: read_optional(from, zones::read_zone)?,
        },
        19 => {
            MemberChange::SetAddresses { node: read_node(from)?, addresses: read_addresses(from)? }
        }
        22 => MemberChange::AddStandby { node: read_node(from)?, addresses: read_addresses(from)? },
        23 => MemberChange::Switch(read_all(from, read_node)?),
        24 => MemberChange::LeaderZone(read_optional(from, zones::read_zone)?),
        25 => MemberChange::Switched(read_all(from, read_node)?),
        _ => return Err(from.end_error()),
    })
}

fn read_node_state(from: &mut MetaFields<'_>) -> Result<NodeState, Malformed> {
    match from.u8()? {
        1 => Ok(NodeState::Active),
        2 => Ok(NodeState::Joining { replaces: NodeId(from.u64()?) }),
        3 => Ok(NodeState::Leaving { replaced_by: NodeId(from.u64()?) }),
        4 => Ok(NodeState::Gone),
        5 => Ok(NodeState::Added),
        6 => Ok(NodeState::Draining),
        7 => Ok(NodeState::Removing { successor: read_node_or_none(from)? }),
        _ => Err(from.end_error()),
    }
}

impl Meta {
    /// The lowest version that can hold the state.
    fn version(&self) -> u8 {
        if self.users.token_key.is_some() {
            VERSION_TOKEN_KEY
        } else if !self.standbys.is_empty()
            || !self.switching.is_empty()
            || self.leader_zone.is_some()
        {
            VERSION_STANDBYS
        } else if !self.write_offs.is_empty() {
            VERSION_WRITE_OFFS
        } else if !self.zones.is_empty() {
            VERSION_ZONES
        } else if self.defaults.revision > 0 {
            VERSION_DEFAULTS
        } else if self.splits_begun > 0 {
            VERSION_SPLITS
        } else if self.users.revision > 0 || !self.placements.is_empty() {
            VERSION_USERS
        } else if self.settings.revision > 0 {
            VERSION_SETTINGS
        } else {
            VERSION
        }
    }

    /// Encodes the state.
    pub fn encode(&self) -> Vec<u8> {
        let ClusterSettings { revision, values } = &self.settings;
        let version = self.version();
        let mut out = Writer(vec![version]);
        out.u16(self.map.as_ref().map_or(0, ShardMap::formed_with));
        out.u64(self.node_next);
        out.count(self.nodes.len());
        for (id, node) in &self.nodes {
            out.u64(id.0);
            out.state(node.state);
            out.addresses(&node.addresses);
        }
        if version >= VERSION_SETTINGS {
            out.u64(*revision);
            out.settings(values);
        }
        if version >= VERSION_USERS {
            out.users(&self.users);
            out.count(self.placements.len());
            for (shard, it) in &self.placements {
                out.u16(shard.0);
                out.u64(it.revision);
                for nodes in [&it.voters, &it.wanted, &it.holders] {
                    out.nodes(nodes);
                }
                out.u64(it.since.0);
                out.u64(it.since.1);
            }
        }
        if version >= VERSION_SPLITS {
            out.splits(self);
        }
        let has_defaults = self.defaults.revision > 0;
        if version >= VERSION_ZONES {
            out.u8(has_defaults.into());
        }
        if has_defaults {
            out.defaults(&self.defaults);
        }
        if version >= VERSION_ZONES {
            out.zones(&self.zones);
        }
        if version >= VERSION_WRITE_OFFS {
            out.count(self.write_offs.len());
            self.write_offs.iter().for_each(|write_off| out.write_off(write_off));
        }
        if version >= VERSION_STANDBYS {
            out.nodes(&self.standbys);
            out.nodes(&self.switching);
            out.optional_zone(self.leader_zone());
        }
        self.users.token_key.iter().for_each(|key| out.token_key(key));
        out.0
    }

    /// Decodes the result of [`Meta::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut from = Fields::new(bytes, Malformed("the state"));
        let version @ VERSION..=VERSION_TOKEN_KEY = from.u8()? else {
            return Err(from.end_error());
        };
        let shards = from.u16()?;
        let node_next = from.u64()?;
        let mut meta = Self { map: ShardMap::new(shards), node_next, ..Self::default() };
        if meta.map.is_none() && shards != 0 {
            return Err(from.end_error());
        }
        for _ in 0..from.u32()? {
            let id = NodeId(from.u64()?);
            let state = read_node_state(&mut from)?;
            meta.nodes.insert(id, Node { addresses: read_addresses(&mut from)?, state });
        }
        if version >= VERSION_SETTINGS {
            let revision = from.u64()?;
            let values = read_settings(&mut from)?;
            meta.settings = ClusterSettings { revision, values };
        }
        if version >= VERSION_USERS {
            meta.users = Arc::new(read_users(&mut from)?);
            meta.placements =
                read_all(&mut from, |from| Ok((ShardId(from.u16()?), read_placement(from)?)))?;
        }
        if version >= VERSION_SPLITS {
            splits::read_splits(&mut from, &mut meta)?;
        }
        if version == VERSION_DEFAULTS {
            meta.defaults = defaults::read_defaults(&mut from)?;
        }
        if version >= VERSION_ZONES {
            meta.defaults = read_optional(&mut from, defaults::read_defaults)?.unwrap_or_default();
            meta.zones = zones::read_zones(&mut from)?;
        }
        if version >= VERSION_WRITE_OFFS {
            meta.write_offs = read_all(&mut from, write_offs::read_write_off)?;
        }
        if version >= VERSION_STANDBYS {
            meta.standbys = read_all(&mut from, read_node)?;
            meta.switching = read_all(&mut from, read_node)?;
            meta.leader_zone = read_optional(&mut from, zones::read_zone)?;
        }
        if version >= VERSION_TOKEN_KEY {
            Arc::make_mut(&mut meta.users).token_key = Some(read_token_key(&mut from)?);
        }
        if meta.splits_begun == 0 && (version == VERSION_SPLITS || meta.split.is_some()) {
            return Err(from.end_error());
        }
        finish(&from)?;
        // The first released version, started by mistake, saves a state without placements.
        meta.begin_placing();
        Ok(meta)
    }
}

impl MetaCommand {
    /// Encodes the command.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        match self {
            Self::Form { shards, nodes } => {
                out.u8(1);
                out.u16(*shards);
                out.count(nodes.len());
                for (id, addresses) in nodes {
                    out.u64(id.0);
                    out.addresses(addresses);
                }
            }
            Self::Replace { lost, addresses } => {
                out.u8(2);
                out.u64(lost.0);
                out.addresses(addresses);
            }
            Self::Replaced { lost } => {
                out.u8(3);
                out.u64(lost.0);
            }
            Self::Configure { values } => {
                out.u8(4);
                out.settings(values);
            }
            Self::Members(change) => out.member_change(change),
            Self::Split { number, change } => out.split_change(*number, *change),
            Self::SetTokenKey(key) => {
                out.u8(26);
                out.token_key(key);
            }
            Self::WriteOff(write_off) => {
                out.u8(21);
                out.write_off(write_off);
            }
            Self::ChangeDefaults { based_on, prefix, limits } => {
                out.tagged(17, *based_on);
                out.text(prefix);
                out.optional_limits(*limits);
            }
            Self::ChangeUsers { based_on, changes } => {
                out.u8(5);
                out.u64(*based_on);
                out.count(changes.len());
                for (name, rules) in changes {
                    out.text(name);
                    out.u8(rules.is_some().into());
                    if let Some(rules) = rules {
                        out.text(rules);
                    }
                }
            }
        }
        out.0
    }

    /// Decodes the result of [`MetaCommand::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut from = open(bytes, "a command")?;
        let command = match from.u8()? {
            1 => {
                let shards = from.u16()?;
                let mut nodes = BTreeMap::new();
                for _ in 0..from.u32()? {
                    nodes.insert(NodeId(from.u64()?), read_addresses(&mut from)?);
                }
                Self::Form { shards, nodes }
            }
            2 => Self::Replace { lost: NodeId(from.u64()?), addresses: read_addresses(&mut from)? },
            3 => Self::Replaced { lost: NodeId(from.u64()?) },
            4 => Self::Configure { values: read_settings(&mut from)? },
            5 => Self::ChangeUsers {
                based_on: from.u64()?,
                changes: read_all(&mut from, |from| {
                    Ok((read_bytes(from)?, read_optional(from, read_bytes)?))
                })?,
            },
            15 => {
                Self::Split { number: from.u64()?, change: splits::read_split_change(&mut from)? }
            }
            17 => Self::ChangeDefaults {
                based_on: from.u64()?,
                prefix: read_bytes(&mut from)?,
                limits: read_optional(&mut from, defaults::read_limits)?,
            },
            21 => Self::WriteOff(write_offs::read_write_off(&mut from)?),
            26 => Self::SetTokenKey(read_token_key(&mut from)?),
            tag => Self::Members(read_member_change(tag, &mut from)?),
        };
        finish(&from)?;
        Ok(command)
    }
}

impl MetaReply {
    /// Encodes the reply.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        match self {
            Self::Done => out.u8(1),
            Self::Outdated => out.u8(5),
            Self::Node(id) => {
                out.u8(2);
                out.u64(id.0);
            }
            Self::Refused(why) => {
                out.u8(3);
                out.text(why);
            }
            Self::Configured(revision) => {
                out.u8(4);
                out.u64(*revision);
            }
        }
        out.0
    }

    /// Decodes the result of [`MetaReply::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut from = open(bytes, "a reply")?;
        let reply = match from.u8()? {
            1 => Self::Done,
            2 => Self::Node(NodeId(from.u64()?)),
            3 => Self::Refused(read_text(&mut from)?),
            4 => Self::Configured(from.u64()?),
            5 => Self::Outdated,
            _ => return Err(from.end_error()),
        };
        finish(&from)?;
        Ok(reply)
    }
}

impl Users {
    /// Encodes only the ACL users, preceded by a version number, and followed by the token key if there is one.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        out.users(self);
        self.token_key.iter().for_each(|key| out.token_key(key));
        out.0
    }

    /// Decodes the result of [`Users::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut from = open(bytes, "the list of users")?;
        let mut users = read_users(&mut from)?;
        if !from.rest().is_empty() {
            users.token_key = Some(read_token_key(&mut from)?);
        }
        finish(&from)?;
        Ok(users)
    }
}
