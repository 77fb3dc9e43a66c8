//! Remembers the chunks that a check has found damaged, so that no backup builds on them, and no prune
//! deletes an intact backup in favour of one that needs them.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::chunk::ChunkId;
use crate::error::Error;
use crate::repository::{Listing, Repository};
use crate::usage::Usage;

const DAMAGED: &str = "damaged";

fn object_of(chunk: &ChunkId) -> String {
    format!("{DAMAGED}/{}", chunk.name())
}

impl Repository {
    /// As [`Repository::list`], and finds out which backups need a chunk that is known to be damaged.
    pub async fn list_with_damage(&self) -> Result<Listing, Error> {
        let mut listing = self.list().await?;
        let damaged = self.damaged_chunks().await?;
        if damaged.is_empty() {
            return Ok(listing);
        }
        let mut usage = Usage::new(self);
        for backup in &mut listing.backups {
            backup.is_damaged = match usage.chunks_of(backup).await {
                Ok(needed) => damaged.iter().any(|chunk| needed.contains_key(chunk)),
                Err(Error::Damaged { .. }) => true,
                Err(error) => return Err(error),
            };
        }
        Ok(listing)
    }

    pub(crate) async fn damaged_chunks(&self) -> Result<BTreeSet<ChunkId>, Error> {
        let listed = self.objects.list(DAMAGED).await?;
        Ok(listed.iter().filter_map(|it| ChunkId::of_name(&it.name)).collect())
    }

    pub(crate) async fn note_damaged(&self, chunk: &ChunkId) -> Result<(), Error> {
        self.objects.put(&object_of(chunk), Bytes::new()).await
    }

    /// Deletes the damage markers of chunks that have been deleted, or that are intact again.
    pub(crate) async fn forget_damaged(
        &self,
        chunks: impl Iterator<Item = &ChunkId>,
    ) -> Result<(), Error> {
        self.objects.delete(&Vec::from_iter(chunks.map(object_of))).await
    }
}
