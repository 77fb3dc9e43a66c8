//! Which chunks a backup needs. It reads the lists of spans, and no other chunk.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures::{StreamExt, TryStreamExt, stream};

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::manifest::Backup;
use crate::objects::PARALLEL_REQUESTS;
use crate::repository::Repository;

/// Reads each list once, however many backups share it.
pub(crate) struct Usage<'a> {
    repository: &'a Repository,
    /// For each chunk with places, the chunks that they are in.
    named: HashMap<ChunkId, BTreeSet<ChunkId>>,
}

impl<'a> Usage<'a> {
    pub(crate) fn new(repository: &'a Repository) -> Self {
        Self { repository, named: HashMap::new() }
    }

    pub(crate) async fn chunks_of(&mut self, backup: &Backup) -> Result<BTreeSet<ChunkId>, Error> {
        let repository = self.repository;
        let lists = || backup.shards.iter().flat_map(|shard| &shard.places).copied();
        let unread: BTreeSet<ChunkId> = lists().filter(|id| !self.named.contains_key(id)).collect();
        let read = |id: ChunkId| async move {
            let places = repository.places(&[id]).await?;
            Ok::<_, Error>((id, places.iter().map(|(_, place)| place.chunk).collect()))
        };
        let mut all = stream::iter(unread).map(read).buffer_unordered(PARALLEL_REQUESTS);
        while let Some((id, named)) = all.try_next().await? {
            self.named.insert(id, named);
        }
        let outlines = backup.shards.iter().flat_map(|shard| &shard.outline);
        let spans = lists().flat_map(|id| &self.named[&id]);
        Ok(outlines.chain(spans).copied().chain(lists()).collect())
    }

    /// Fails unless all chunks of a backup are among those that exist.
    pub(crate) async fn check_complete(
        &mut self,
        backup: &Backup,
        existing: &BTreeMap<ChunkId, u64>,
    ) -> Result<(), Error> {
        let needed = self.chunks_of(backup).await?;
        let missing = needed.into_iter().find(|id| !existing.contains_key(id));
        missing.map_or(Ok(()), |id| Err(Damage::Missing.of(id)))
    }
}
