//! What damaged chunks cost a backup: each such chunk, with the keys that need it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::chunk::ChunkId;
use crate::error::Damage;

/// A chunk that cannot be used.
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
    /// The shard of further keys, whose names were in the chunk itself.
    pub unnamed_in: Option<u32>,
}

#[derive(Debug, Default)]
pub(crate) struct Losses(BTreeMap<ChunkId, Loss>);

impl Losses {
    /// The loss by a chunk, which the caller completes.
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
