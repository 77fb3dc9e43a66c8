//! Finds out which chunks a backup needs. It reads only the chunks that list where the backup's data is.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures::{StreamExt, TryStreamExt, stream};

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::manifest::Backup;
use crate::objects::PARALLEL_REQUESTS;
use crate::records::SpanLocation;
use crate::repository::Repository;

/// Chunks, each with the size that it must have at least.
pub(crate) type Needed = BTreeMap<ChunkId, u64>;

/// The chunks that hold the data at `places`, each with the size that it must have at least.
pub(crate) fn needed_for<'a>(places: impl Iterator<Item = &'a SpanLocation>) -> Needed {
    needed_up_to(places.map(|place| (place.chunk, place.range().end)))
}

fn needed_up_to(ends: impl Iterator<Item = (ChunkId, u64)>) -> Needed {
    let mut needed = Needed::new();
    for (chunk, end) in ends {
        let size = needed.entry(chunk).or_default();
        *size = end.max(*size);
    }
    needed
}

/// Finds out which chunks backups need. It reads each list of data locations only once, however many
/// backups share the list.
pub(crate) struct Usage<'a> {
    repository: &'a Repository,
    /// For each chunk that lists the locations of spans, the chunks that hold those spans.
    named: HashMap<ChunkId, Needed>,
}

impl<'a> Usage<'a> {
    pub(crate) fn new(repository: &'a Repository) -> Self {
        Self { repository, named: HashMap::new() }
    }

    pub(crate) async fn chunks_of(&mut self, backup: &Backup) -> Result<Needed, Error> {
        let repository = self.repository;
        let lists = || backup.shards.iter().flat_map(|shard| &shard.places).copied();
        let unread: BTreeSet<ChunkId> = lists().filter(|id| !self.named.contains_key(id)).collect();
        let read = |id: ChunkId| async move {
            let places = repository.places(&[id]).await?;
            Ok::<_, Error>((id, needed_for(places.iter().map(|(_, place)| place))))
        };
        let mut all = stream::iter(unread).map(read).buffer_unordered(PARALLEL_REQUESTS);
        while let Some((id, named)) = all.try_next().await? {
            self.named.insert(id, named);
        }
        let outlines = backup.shards.iter().flat_map(|shard| &shard.outline);
        let spans = lists().flat_map(|id| &self.named[&id]).map(|(id, end)| (*id, *end));
        Ok(needed_up_to(outlines.copied().chain(lists()).map(|id| (id, 1)).chain(spans)))
    }

    /// Fails unless all chunks of a backup exist, and are long enough for its spans. Nothing records
    /// the sizes of the outline's chunks, so those are read.
    pub(crate) async fn check_complete(
        &mut self,
        backup: &Backup,
        existing: &BTreeMap<ChunkId, u64>,
    ) -> Result<(), Error> {
        for (id, size_min) in self.chunks_of(backup).await? {
            match existing.get(&id) {
                None => return Err(Damage::Missing.of(id)),
                Some(size) if *size < size_min => return Err(Damage::Truncated.of(id)),
                Some(_) => {}
            }
        }
        let outlines = backup.shards.iter().flat_map(|shard| &shard.outline);
        let reads = stream::iter(outlines).map(|id| self.repository.chunk(*id));
        reads.buffer_unordered(PARALLEL_REQUESTS).try_for_each(async |_| Ok(())).await
    }
}
