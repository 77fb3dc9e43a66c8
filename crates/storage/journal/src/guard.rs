//! Protects a node from serving data that is incomplete or belongs to another node. The files in
//! the data directory are: `identity`, which node this is; `witness`, what it has promised; `lock`,
//! which keeps other processes out; `ballast`, disk space that can be freed when the disk is full;
//! `name`, for a node that is configured by name; `contradicted`, if a leader had another history;
//! `lineage`, after a promotion. Repairs nothing.
//!
//! Identity, witness and the list of damaged values are replaced atomically: a temporary file is
//! written and synced, renamed over the old one, and the directory is synced. A crash leaves the
//! old file or the new one.

mod ballast;
mod contradicted;
mod damaged;
mod error;
pub(crate) mod identity;
mod lineage;
mod lock;
mod name;
pub(crate) mod sealed;
pub(crate) mod witness;

use std::path::Path;

use base::{Disk, NodeId};

pub use ballast::Ballast;
pub use contradicted::{check_uncontradicted, note_contradicted};
pub use damaged::{DamagedPart, damaged_parts, forget_damaged, note_damaged};
pub use error::GuardError;
pub use identity::{Forming, Identity};
pub use lineage::{forget_lineage, load_lineage, save_lineage};
pub use lock::DataLock;
pub use name::{Named, Stage};
pub use witness::{Witness, load_witness, save_witness};

/// The journal's directory in a node's data directory.
pub const JOURNAL_DIR: &str = "journal";
/// The store's directory in a node's data directory.
pub const STORE_DIR: &str = "store";
/// The archive's directory. A node has none until its store exceeds its budget.
pub const ARCHIVE_DIR: &str = "archive";

/// What the check before a node's start has found in its data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// Nothing. The node is new, or its data was deleted; only its peers can tell.
    Nothing,
    /// A node's data.
    Data { identity: Identity, witness: Witness },
}

/// Checks the data directory of node `configured` before anything in it is opened. A new node saves
/// its identity before it creates journal and store, so data without an identity is an error.
///
/// # Errors
/// Every condition under which the node must not start.
pub fn inspect(disk: &dyn Disk, dir: &Path, configured: NodeId) -> Result<Found, GuardError> {
    let witness = load_witness(disk, dir)?;
    let has_journal = disk.exists(&dir.join(JOURNAL_DIR));
    let Some(identity) = Identity::load(disk, dir)? else {
        // A joining node saves an empty witness before its identity.
        let promised = witness.is_some_and(|witness| witness != Witness::default());
        let has_store = [STORE_DIR, ARCHIVE_DIR].iter().any(|name| disk.exists(&dir.join(name)));
        if promised || has_journal || has_store {
            let file = dir.join(identity::FILE);
            return Err(GuardError::Missing { file, dir: dir.to_owned() });
        }
        return Ok(Found::Nothing);
    };
    if identity.node != configured {
        let file = dir.join(identity::FILE);
        return Err(GuardError::OtherNode { file, found: identity.node, configured });
    }
    match witness {
        Some(witness) => Ok(Found::Data { identity, witness }),
        // A node that is still forming its cluster may have stopped before it wrote a witness.
        None if identity.forming == Forming::Forming => {
            Ok(Found::Data { identity, witness: Witness::default() })
        }
        None => Err(GuardError::Missing { file: dir.join(witness::FILE), dir: dir.to_owned() }),
    }
}

/// Complete files for the test of golden bytes in `format`.
#[cfg(test)]
pub(crate) mod golden {
    use base::{ClusterId, Incarnation, NodeId, ShardId};

    use super::{Forming, Identity, Witness, identity, sealed, witness};
    use crate::types::{LogId, Position};

    pub(crate) fn identity() -> Vec<u8> {
        let identity = Identity {
            cluster: ClusterId(0x0102_0304),
            node: NodeId(2),
            incarnation: Incarnation { count: 3, random: 0xfeed },
            forming: Forming::Formed,
        };
        sealed::seal(&identity::KIND, &identity.encode())
    }

    pub(crate) fn witness() -> Vec<u8> {
        let synced = Some(Position { segment: 7, offset: 4096 });
        let mut witness = Witness { synced, ..Witness::default() };
        witness.votes.insert(ShardId(1), "vote".into());
        witness.votes.insert(ShardId::META, "".into());
        witness.checkpoints.insert(ShardId(1), LogId { term: 3, index: 40 });
        witness.ends.insert(ShardId(1), LogId { term: 3, index: 50 });
        sealed::seal(&witness::KIND, &witness::encode(&witness))
    }
}
