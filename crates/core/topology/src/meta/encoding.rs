//! The encoding of the meta group's state, commands and replies. Decoding accepts any input and
//! fails with [`Malformed`].
//!
//! Each encoding is a version of one byte, and then a value as [Borsh](https://borsh.io) lays it out: fields in
//! the order of their declaration, numbers little-endian, lists and texts behind their length as u32, an option behind 0 or
//! 1, and a variant behind its number. **So the order of the fields and the numbers of the variants are part of the
//! format**, in every type of this crate that derives `BorshSerialize`.
//!
//! The state has the lowest version that can hold it:
//!
//! ```text
//! from 1 on  shards at forming u16, next node u64, nodes
//! from 2 on  settings
//! from 3 on  users, placements
//! from 4 on  splits begun u64, cuts; the split under way: 0 | stage, shard, new shard, cut
//! in 5       defaults
//! from 6 on  optional defaults, zones
//! from 7 on  write-offs
//! from 8 on  standbys, switching nodes, optional zone of leaders
//! in 9       token key
//! ```

use std::io;
use std::sync::Arc;

use base::SlotId;
use borsh::{BorshDeserialize, BorshSerialize};

use super::splits::Split;
use super::{Malformed, Meta, MetaCommand, MetaReply};
use crate::defaults::{ClusterDefaults, PrefixLimits};
use crate::lineage::{KEPT_MAX, Lineage};
use crate::map::ShardMap;
use crate::users::Users;

/// The version of everything but the state, and the state's first one.
const VERSION: u8 = 1;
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

/// Stands in place of a split's stage if none is under way.
const NO_SPLIT: u8 = 0;

fn put(out: &mut Vec<u8>, value: impl BorshSerialize) {
    value.serialize(out).expect("nodes and texts are far fewer than 2^32");
}

fn read<T: BorshDeserialize>(from: &mut &[u8]) -> io::Result<T> {
    T::deserialize(from)
}

fn require(is_valid: bool) -> io::Result<()> {
    if is_valid { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
}

fn encode(value: impl BorshSerialize) -> Vec<u8> {
    let mut out = vec![VERSION];
    put(&mut out, value);
    out
}

/// `None` unless the bytes are exactly what [`encode`] makes of a `T`.
fn decode<T: BorshDeserialize>(bytes: &[u8]) -> Option<T> {
    borsh::from_slice(bytes.strip_prefix(&[VERSION])?).ok()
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
        let version = self.version();
        let mut out = vec![version];
        let shards = self.map.as_ref().map_or(0, ShardMap::formed_with);
        put(&mut out, (shards, self.node_next, &self.nodes));
        if version >= VERSION_SETTINGS {
            put(&mut out, &self.settings);
        }
        if version >= VERSION_USERS {
            put(&mut out, (&*self.users, &self.placements));
        }
        if version >= VERSION_SPLITS {
            let cuts = Vec::from_iter(self.map.iter().flat_map(ShardMap::cuts));
            put(&mut out, (self.splits_begun, cuts));
            match self.split {
                Some(Split { stage, shard, new, cut, .. }) => {
                    put(&mut out, (stage, shard, new, cut))
                }
                None => put(&mut out, NO_SPLIT),
            }
        }
        if version == VERSION_DEFAULTS {
            put(&mut out, &self.defaults);
        }
        if version >= VERSION_ZONES {
            put(&mut out, (Some(&self.defaults).filter(|it| it.revision > 0), &self.zones));
        }
        if version >= VERSION_WRITE_OFFS {
            put(&mut out, &self.write_offs);
        }
        if version >= VERSION_STANDBYS {
            put(&mut out, (&self.standbys, &self.switching, &self.leader_zone));
        }
        self.users.token_key.iter().for_each(|key| put(&mut out, key));
        out
    }

    /// Decodes the result of [`Meta::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, Malformed> {
        let read = Self::read(&mut bytes).ok().filter(|_| bytes.is_empty());
        let mut meta = read.ok_or(Malformed("the state"))?;
        // The first released version, started by mistake, saves a state without placements.
        meta.begin_placing();
        Ok(meta)
    }

    fn read(from: &mut &[u8]) -> io::Result<Self> {
        let (version, shards, node_next, nodes) = read(from)?;
        require((VERSION..=VERSION_TOKEN_KEY).contains(&version))?;
        let mut meta = Self { map: ShardMap::new(shards), node_next, nodes, ..Self::default() };
        require(meta.map.is_some() || shards == 0)?;
        if version >= VERSION_SETTINGS {
            meta.settings = read(from)?;
        }
        if version >= VERSION_USERS {
            meta.users = Arc::new(read(from)?);
            meta.placements = read(from)?;
        }
        if version >= VERSION_SPLITS {
            meta.read_splits(from)?;
            require(meta.splits_begun > 0 || (version > VERSION_SPLITS && meta.split.is_none()))?;
        }
        if version == VERSION_DEFAULTS || (version >= VERSION_ZONES && read::<bool>(from)?) {
            meta.defaults = read::<ClusterDefaults>(from)?;
            require(meta.defaults.revision > 0)?;
        }
        if version >= VERSION_ZONES {
            meta.zones = read(from)?;
        }
        if version >= VERSION_WRITE_OFFS {
            meta.write_offs = read(from)?;
        }
        if version >= VERSION_STANDBYS {
            (meta.standbys, meta.switching, meta.leader_zone) = read(from)?;
        }
        if version >= VERSION_TOKEN_KEY {
            Arc::make_mut(&mut meta.users).token_key = Some(read(from)?);
        }
        Ok(meta)
    }

    fn read_splits(&mut self, from: &mut &[u8]) -> io::Result<()> {
        self.splits_begun = read(from)?;
        for cut in read::<Vec<SlotId>>(from)? {
            self.map = self.map.as_ref().and_then(|map| map.split(cut));
            require(self.map.is_some())?;
        }
        if let Some(rest) = from.strip_prefix(&[NO_SPLIT]) {
            *from = rest;
        } else {
            let (stage, shard, new, cut) = read(from)?;
            self.split = Some(Split { number: self.splits_begun, shard, new, cut, stage });
        }
        Ok(())
    }
}

impl MetaCommand {
    /// Encodes the command.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Members(change) => encode(change),
            _ => encode(self),
        }
    }

    /// Decodes the result of [`MetaCommand::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let other = || decode(bytes).filter(|it| !matches!(it, Self::Members(_)));
        decode(bytes).map(Self::Members).or_else(other).ok_or(Malformed("a command"))
    }
}

impl MetaReply {
    /// Encodes the reply.
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// Decodes the result of [`MetaReply::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        decode(bytes).ok_or(Malformed("a reply"))
    }
}

impl Users {
    /// Encodes only the ACL users, followed by the token key if there is one.
    pub fn encode(&self) -> Vec<u8> {
        match &self.token_key {
            Some(key) => encode((self, key)),
            None => encode(self),
        }
    }

    /// Decodes the result of [`Users::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let with_key = decode(bytes).map(|(users, key)| Self { token_key: Some(key), ..users });
        with_key.or_else(|| decode(bytes)).ok_or(Malformed("the list of users"))
    }
}

impl PrefixLimits {
    /// Encodes only the limits. Backups store them in this form.
    pub fn encode(self) -> Vec<u8> {
        encode(self)
    }

    /// Decodes the result of [`PrefixLimits::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        decode(bytes).ok_or(Malformed("a prefix's defaults"))
    }
}

impl Lineage {
    /// Encodes the lineage, for its file and for other nodes.
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// Decodes the result of [`Lineage::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let is_bounded = |it: &Self| it.former.len().max(it.fences.len()) <= KEPT_MAX;
        decode(bytes).filter(is_bounded).ok_or(Malformed("lineage"))
    }
}

#[cfg(test)]
mod tests;
