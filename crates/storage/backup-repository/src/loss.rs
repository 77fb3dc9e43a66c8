//! Collects the damaged chunks of a backup, each with the keys that can't be restored without it. No
//! I/O.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::chunk::ChunkId;
use crate::error::Damage;

/// A chunk of a backup that cannot be used, and how it is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flaw {
    pub(crate) chunk: ChunkId,
    pub(crate) damage: Damage,
}

/// A damaged chunk, and the keys that cannot be restored because of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub(crate) chunk: ChunkId,
    pub object: String,
    pub damage: Damage,
    pub keys: BTreeSet<Bytes>,
    /// Set if the damaged chunk itself held the names of keys: the shard that has lost those unknown
    /// keys.
    pub unnamed_in: Option<u32>,
}

#[derive(Debug, Default)]
pub(crate) struct Losses(BTreeMap<ChunkId, Loss>);

impl Losses {
    /// Returns the `Loss` record of a damaged chunk, creating it if needed. The caller adds the affected keys.
    pub(crate) fn by(&mut self, Flaw { chunk, damage }: Flaw) -> &mut Loss {
        self.0.entry(chunk).or_insert_with(|| Loss {
            chunk,
            object: chunk.to_string(),
            damage,
            keys: BTreeSet::new(),
            unnamed_in: None,
        })
    }

    pub(crate) fn to_vec(&self) -> Vec<Loss> {
        self.0.values().cloned().collect()
    }
}
