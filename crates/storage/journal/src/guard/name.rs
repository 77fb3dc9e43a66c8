//! `data/name`: what a node that is configured by name keeps beside its identity. Other nodes have no
//! such file. It is written before the identity, and means nothing without one.
//!
//! ```text
//! length 4, name | length 4, zone | stage 1: 1 enrolled, 2 serving, 3 removed
//! members 4 | each: node 8, length 4, address for peers
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use base::{Disk, NodeId};

use super::GuardError;
use super::sealed::{Kind, fields, load, put_bytes, replace};
use crate::error::{Damage, DiskError};

const FILE: &str = "name";
const KIND: Kind = Kind { magic: *b"WEIRNAME", version: 1 };

/// The stage of a node's membership in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The node has an id.
    Enrolled,
    /// The node has seen its cluster in the record outside the data directories, and may serve clients.
    Serving,
    /// The node was removed or replaced. Its data is never opened again.
    Removed,
}

/// The contents of `data/name`, which only a node that is configured by name has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    pub name: String,
    /// The zone at the last start; empty if it had none.
    pub zone: String,
    pub stage: Stage,
    /// The cluster's members when this node got its id, with their addresses for peers. They include
    /// every node that this node ever has to dial.
    pub members: BTreeMap<NodeId, String>,
}

impl Named {
    /// Reads the file of a data directory; `None` if there is none.
    ///
    /// # Errors
    /// The file is damaged or can't be read.
    pub fn load(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, GuardError> {
        let body = load(disk, dir, FILE, &KIND)?;
        Ok(body.map(|body| Self::decode(&dir.join(FILE), &body)).transpose()?)
    }

    /// Writes the file durably.
    ///
    /// # Errors
    /// The operating system reported an error. The file is the old one or this one.
    pub fn save(&self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        replace(disk, dir, FILE, &KIND, &self.encode())
    }

    fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        put_bytes(&mut body, self.name.as_bytes());
        put_bytes(&mut body, self.zone.as_bytes());
        body.push(match self.stage {
            Stage::Enrolled => 1,
            Stage::Serving => 2,
            Stage::Removed => 3,
        });
        let count = u32::try_from(self.members.len()).expect("a cluster has few nodes");
        body.extend_from_slice(&count.to_le_bytes());
        for (node, address) in &self.members {
            body.extend_from_slice(&node.0.to_le_bytes());
            put_bytes(&mut body, address.as_bytes());
        }
        body
    }

    fn decode(path: &Path, body: &[u8]) -> Result<Self, Damage> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut body = fields(path, body);
        let name = text(body.bytes()?);
        let zone = text(body.bytes()?);
        let stage = match body.u8()? {
            1 => Stage::Enrolled,
            2 => Stage::Serving,
            3 => Stage::Removed,
            _ => return Err(Damage::new(path, 0, "an unknown stage")),
        };
        let mut members = BTreeMap::new();
        for _ in 0..body.u32()? {
            members.insert(NodeId(body.u64()?), text(body.bytes()?));
        }
        Ok(Self { name, zone, stage, members })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_these_bytes_and_a_cut_one_is_refused() {
        let members = BTreeMap::from([(NodeId(2), "b:1".to_owned())]);
        let named =
            Named { name: "a".to_owned(), zone: "z".to_owned(), stage: Stage::Serving, members };
        let bytes = named.encode();
        assert_eq!(bytes, b"\x01\0\0\0a\x01\0\0\0z\x02\x01\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0b:1");
        let path = Path::new(FILE);
        assert_eq!(Named::decode(path, &bytes).unwrap(), named);
        assert!((0..bytes.len()).all(|cut| Named::decode(path, &bytes[..cut]).is_err()));
    }
}
