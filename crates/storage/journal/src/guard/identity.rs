//! `data/identity`: which node this is.
//!
//! ```text
//! cluster 16 | node 8 | incarnation count 8, random 8 | stage 1: 0 forming, 1 formed, 2 being promoted
//! ```

use std::path::Path;

use base::{ClusterId, Disk, Entropy, Incarnation, NodeId};

use super::sealed::{Kind, fields, load, replace};
use super::{GuardError, Witness};
use crate::error::{Damage, DiskError};

pub(crate) const FILE: &str = "identity";
pub(crate) const KIND: Kind = Kind { magic: *b"WEIRIDEN", version: 1 };

/// The stage byte of the identity file during a promotion. Program versions without promotions treat this value
/// as damage, so they can't start from a half-promoted directory.
const PROMOTING: u8 = 2;

/// Whether the node's cluster is complete and accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forming {
    /// The cluster's id is known, but its shards may not be initialised.
    Forming,
    /// The cluster is formed. It is never formed again.
    Formed,
}

/// Identifies a node and the current run of its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub forming: Forming,
}

impl Identity {
    /// Reads the identity in a data directory; `None` if there is none.
    ///
    /// # Errors
    /// The file is damaged or can't be read, or a promotion is unfinished.
    pub fn load(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, GuardError> {
        match Self::load_with_stage(disk, dir)? {
            Some((_, PROMOTING)) => Err(GuardError::HalfPromoted { dir: dir.to_owned() }),
            found => Ok(found.map(|(identity, _)| identity)),
        }
    }

    /// As [`Identity::load`], for tools that can read the data of an unfinished promotion.
    ///
    /// # Errors
    /// The file is damaged or can't be read.
    pub fn load_offline(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, GuardError> {
        Ok(Self::load_with_stage(disk, dir)?.map(|(identity, _)| identity))
    }

    fn load_with_stage(disk: &dyn Disk, dir: &Path) -> Result<Option<(Self, u8)>, GuardError> {
        let path = dir.join(FILE);
        let Some(body) = load(disk, dir, FILE, &KIND)? else { return Ok(None) };
        let mut body = fields(&path, &body);
        let cluster = ClusterId(u128::from_le_bytes(body.array()?));
        let node = NodeId(body.u64()?);
        let incarnation = Incarnation { count: body.u64()?, random: body.u64()? };
        let stage = body.u8()?;
        let forming = match stage {
            0 => Forming::Forming,
            1 | PROMOTING => Forming::Formed,
            _ => return Err(Damage::new(&path, 0, "neither forming nor formed").into()),
        };
        Ok(Some((Self { cluster, node, incarnation, forming }, stage)))
    }

    /// Writes the file durably.
    ///
    /// # Errors
    /// The operating system reported an error. The file is the old one or this one.
    pub fn save(&self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        replace(disk, dir, FILE, &KIND, &self.encode())
    }

    /// Saves the identity with the mark of an unfinished promotion. No node starts from the directory
    /// until [`Identity::save`] has replaced the file.
    ///
    /// # Errors
    /// As for [`Identity::save`].
    pub fn save_as_promoting(&self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        replace(disk, dir, FILE, &KIND, &self.encode_with(PROMOTING))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.encode_with(match self.forming {
            Forming::Forming => 0,
            Forming::Formed => 1,
        })
    }

    fn encode_with(&self, stage: u8) -> Vec<u8> {
        let mut body = self.cluster.0.to_le_bytes().to_vec();
        for number in [self.node.0, self.incarnation.count, self.incarnation.random] {
            body.extend_from_slice(&number.to_le_bytes());
        }
        body.push(stage);
        body
    }

    /// The identity for a new run of the process, to be saved before it is used. Each run begins a
    /// new journal segment, so the witness's segment number reveals runs that an identity restored
    /// from a backup doesn't know of. Shards refuse requests from past incarnations.
    #[must_use]
    pub fn next_incarnation(self, witness: &Witness, entropy: &dyn Entropy) -> Self {
        let witnessed = witness.synced.map_or(0, |synced| synced.segment);
        let count = self.incarnation.count.max(witnessed) + 1;
        Self { incarnation: Incarnation { count, random: entropy.next_u64() }, ..self }
    }
}
