//! Reads a backup as the pieces that a restore sends. Each is returned only after its checksum was
//! verified.

use std::collections::{BTreeSet, HashMap, VecDeque};

use base::sum::crc32c;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use streams::limits::PIECE_BYTES;
use streams::restore::{Fingerprint, Item, Piece};

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::manifest::{self, Backup};
use crate::objects::PARALLEL_REQUESTS;
use crate::records::{Place, read_outline, read_span};
use crate::repository::Repository;
use crate::usage::Usage;

/// Spans are fetched in batches of about this size, which bounds the memory.
const BATCH_BYTES: u64 = 32 << 20;

type Parts = Vec<(Bytes, Bytes)>;

/// Reads one shard after the other.
pub struct Reader {
    repository: Repository,
    backup: Backup,
    /// Empty for all keys.
    only: BTreeSet<Bytes>,
    /// The number of shards that were begun; the other fields are about the last of them.
    begun_count: u32,
    places: HashMap<Fingerprint, Place>,
    /// The rest of the outline: chunks that are not read, and the wanted items of those that are.
    outline: VecDeque<ChunkId>,
    items: VecDeque<Item>,
    is_key_wanted: bool,
    pieces: Pieces,
}

/// Gathers parts into pieces.
#[derive(Default)]
struct Pieces {
    complete: VecDeque<Piece>,
    open: Option<Piece>,
    open_bytes: usize,
}

impl Repository {
    /// Reads these keys of a backup, or all if none are named. Fails at once if a chunk is missing.
    pub async fn read(&self, backup: Backup, only: BTreeSet<Bytes>) -> Result<Reader, Error> {
        if only.is_empty() {
            Usage::new(self).check_complete(&backup, &self.chunks().await?).await?;
        }
        Ok(Reader {
            repository: self.clone(),
            backup,
            only,
            begun_count: 0,
            places: HashMap::new(),
            outline: VecDeque::new(),
            items: VecDeque::new(),
            is_key_wanted: false,
            pieces: Pieces::default(),
        })
    }

    /// The parts of spans that follow each other in one chunk.
    async fn spans(&self, places: &[Place]) -> Result<Vec<Parts>, Error> {
        let (Some(first), Some(last)) = (places.first(), places.last()) else {
            return Ok(Vec::new());
        };
        let object = first.chunk.to_string();
        let range = first.range().start..last.range().end;
        let content = self.objects.get_range(&object, range).await?;
        let mut content = content.ok_or_else(|| Damage::Missing.of(&object))?;
        let span = |place: &Place| {
            let bytes = content.split_to(content.len().min(place.length as usize));
            if crc32c(&bytes) != place.crc {
                return Err(Damage::Checksum.of(&object));
            }
            read_span(&bytes).map_err(|()| Damage::Malformed.of(&object))
        };
        places.iter().map(span).collect()
    }
}

impl Reader {
    pub fn backup(&self) -> &Backup {
        &self.backup
    }

    /// The next piece and its shard; `None` at the end. After an error the reader is useless.
    pub async fn next_piece(&mut self) -> Result<Option<(u32, Piece)>, Error> {
        loop {
            if let Some(piece) = self.pieces.complete.pop_front() {
                return Ok(Some((self.begun_count - 1, piece)));
            }
            if !self.items.is_empty() {
                self.read_batch().await?;
            } else if !self.outline.is_empty() {
                self.read_outline().await?;
            } else if self.pieces.open.is_some() {
                self.pieces.end_key();
            } else if let Some(shard) = self.backup.shards.get(self.begun_count as usize) {
                self.places = self.repository.places(&shard.places).await?.into_iter().collect();
                self.outline = shard.outline.iter().copied().collect();
                self.begun_count += 1;
            } else {
                return Ok(None);
            }
        }
    }

    async fn read_outline(&mut self) -> Result<(), Error> {
        let count = self.outline.len().min(PARALLEL_REQUESTS);
        let chunks: Vec<ChunkId> = self.outline.drain(..count).collect();
        for item in self.repository.records(&chunks, read_outline).await? {
            if let Item::Key(key) = &item {
                self.is_key_wanted = self.only.is_empty() || self.only.contains(key);
            }
            self.items.extend(self.is_key_wanted.then_some(item));
        }
        Ok(())
    }

    /// Turns some items into pieces.
    async fn read_batch(&mut self) -> Result<(), Error> {
        let mut batch = Vec::new();
        let mut places = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(item) = self.items.pop_front()
        {
            if let Item::Span(fingerprint, _) = &item {
                let malformed = || Damage::Malformed.of(manifest::object_of(&self.backup.name));
                let place = self.places.get(fingerprint).ok_or_else(malformed)?;
                bytes += u64::from(place.length);
                places.push(*place);
            }
            batch.push(item);
        }
        let are_adjacent = |one: &Place, next: &Place| {
            one.chunk == next.chunk && one.range().end == next.range().start
        };
        let requests = places.chunk_by(are_adjacent).map(|run| self.repository.spans(run));
        let spans: Vec<Parts> =
            stream::iter(requests).buffered(PARALLEL_REQUESTS).try_concat().await?;
        let mut spans = spans.into_iter();
        for item in batch {
            match item {
                Item::Key(key) => self.pieces.begin_key(key),
                Item::Part(name, value) => self.pieces.add((name, value)),
                Item::Span(..) => {
                    spans.next().into_iter().flatten().for_each(|it| self.pieces.add(it))
                }
            }
        }
        Ok(())
    }
}

impl Pieces {
    fn begin_key(&mut self, key: Bytes) {
        self.end_key();
        self.open = Some(Piece { key, ..Piece::default() });
    }

    fn add(&mut self, part: (Bytes, Bytes)) {
        let Some(piece) = &mut self.open else { return };
        let bytes = part.0.len() + part.1.len();
        if self.open_bytes > 0 && self.open_bytes + bytes > PIECE_BYTES {
            let next =
                Piece { key: piece.key.clone(), number: piece.number + 1, ..Piece::default() };
            self.complete.push_back(std::mem::replace(piece, next));
            self.open_bytes = 0;
        }
        piece.parts.push(part);
        self.open_bytes += bytes;
    }

    fn end_key(&mut self) {
        self.open_bytes = 0;
        self.complete.extend(self.open.take().map(|piece| Piece { is_last: true, ..piece }));
    }
}
