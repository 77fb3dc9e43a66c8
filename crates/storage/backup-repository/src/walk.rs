//! Iterates over the outline (the list of keys and their parts) of each shard in a backup, and says
//! where each span of bulk data is stored. It continues after a damaged chunk, and reads no span.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use streams::restore::{Fingerprint, Item};

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::loss::Flaw;
use crate::manifest::{self, Backup};
use crate::objects::PARALLEL_REQUESTS;
use crate::records::{SpanLocation, read_outline, read_places};
use crate::repository::Repository;

/// One item found while iterating over a shard in a backup. Parts and spans of data belong to the most
/// recent `Key`.
pub(crate) enum Step {
    Key(Bytes),
    Part(Bytes, Bytes),
    Span(SpanLocation),
    /// A span of data that can't be found, because its location was recorded in a damaged chunk.
    Unplaced(Flaw),
    /// A damaged chunk of the shard's list of keys. It may have held the rest of the current key, and
    /// further keys.
    Gap(Flaw),
    /// Nothing more belongs to the last key. Each shard ends with this.
    EndOfKey,
}

pub(crate) struct Walk {
    repository: Repository,
    backup: Backup,
    /// The shard that is being read. Once `outline` is set, `outline`, `places` and `damaged_places` describe
    /// this shard.
    shard: u32,
    /// The chunks that are not yet read.
    outline: Option<VecDeque<ChunkId>>,
    places: HashMap<Fingerprint, SpanLocation>,
    damaged_places: Vec<Flaw>,
}

impl Walk {
    pub(crate) fn new(repository: Repository, backup: Backup) -> Self {
        let places = HashMap::new();
        Self { repository, backup, shard: 0, outline: None, places, damaged_places: Vec::new() }
    }

    pub(crate) fn backup(&self) -> &Backup {
        &self.backup
    }

    /// Returns the next batch of items of the backup, and their shard; `None` after the last shard.
    pub(crate) async fn next(&mut self) -> Result<Option<(u32, Vec<Step>)>, Error> {
        let shard = self.shard;
        let Some(chunks) = self.backup.shards.get(shard as usize) else { return Ok(None) };
        if self.outline.is_none() {
            self.places.clear();
            self.damaged_places.clear();
            for list in self.repository.records_by_chunk(&chunks.places, read_places).await? {
                match list {
                    Ok(places) => self.places.extend(places),
                    Err(flaw) => self.damaged_places.push(flaw),
                }
            }
        }
        let outline = self.outline.get_or_insert_with(|| chunks.outline.iter().copied().collect());
        if outline.is_empty() {
            self.outline = None;
            self.shard += 1;
            return Ok(Some((shard, vec![Step::EndOfKey])));
        }
        let next: Vec<ChunkId> = outline.drain(..outline.len().min(PARALLEL_REQUESTS)).collect();
        let mut steps = Vec::new();
        for items in self.repository.records_by_chunk(&next, read_outline).await? {
            match items {
                Ok(items) => items.into_iter().try_for_each(|item| self.add(item, &mut steps))?,
                Err(flaw) => steps.push(Step::Gap(flaw)),
            }
        }
        Ok(Some((shard, steps)))
    }

    fn add(&self, item: Item, steps: &mut Vec<Step>) -> Result<(), Error> {
        match item {
            Item::Key(key) => steps.push(Step::Key(key)),
            Item::Part(name, value) => steps.push(Step::Part(name, value)),
            Item::Span(fingerprint, _) => match self.places.get(&fingerprint) {
                Some(place) => steps.push(Step::Span(*place)),
                None if self.damaged_places.is_empty() => {
                    return Err(Damage::Malformed.of(manifest::object_of(&self.backup.name)));
                }
                None => steps.extend(self.damaged_places.iter().copied().map(Step::Unplaced)),
            },
        }
        Ok(())
    }
}

impl Repository {
    /// The records of each chunk, in order, or what is wrong with it.
    async fn records_by_chunk<T>(
        &self,
        chunks: &[ChunkId],
        decode: fn(&Bytes) -> Result<Vec<T>, ()>,
    ) -> Result<Vec<Result<Vec<T>, Flaw>>, Error> {
        let read = |chunk: ChunkId| async move {
            match self.records(&[chunk], decode).await {
                Ok(records) => Ok(Ok(records)),
                Err(Error::Damaged { damage, .. }) => Ok(Err(Flaw { chunk, damage })),
                Err(error) => Err(error),
            }
        };
        stream::iter(chunks.iter().copied())
            .map(read)
            .buffered(PARALLEL_REQUESTS)
            .try_collect()
            .await
    }
}
