//! Reads a backup as the pieces that a restore sends. Each is returned only after its checksum was
//! verified. A key that needs a damaged chunk never gets its last piece, so it never appears,
//! unless the caller asks for what is intact.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use base::sum::crc32c;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use streams::limits::PIECE_BYTES;
use streams::restore::Piece;

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::loss::{Flaw, Loss, Losses};
use crate::manifest::Backup;
use crate::objects::PARALLEL_REQUESTS;
use crate::records::{SpanLocation, read_span};
use crate::repository::Repository;
use crate::walk::{Step, Walk};

/// Spans are fetched in batches of about this size, which bounds the memory.
const BATCH_BYTES: u64 = 32 << 20;

type Parts = Vec<(Bytes, Bytes)>;

/// Which spans, the blocks that hold a key's bulk data, a [`BackupReader`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spans {
    /// All spans of a key are required: if one is damaged, the whole key is left out.
    All,
    /// Damaged spans are skipped, and the rest of the key's data is still returned.
    Intact,
    /// No span of bulk data is downloaded.
    None,
}

/// Reads the keys of a backup in a repository, one shard after the other.
pub struct BackupReader {
    /// Which of the keys' bulk data is returned. It may be changed until the first piece is read.
    pub spans: Spans,
    repository: Repository,
    walk: Walk,
    /// The keys to read. An empty set selects all keys.
    only: BTreeSet<Bytes>,
    /// The size of each chunk that exists.
    sizes: BTreeMap<ChunkId, u64>,
    /// The shard of `steps` and `pieces`.
    shard: u32,
    /// The steps of the selected keys that `read_batch` has not yet converted into pieces.
    steps: VecDeque<Step>,
    is_key_wanted: bool,
    /// The key to which the next step belongs, even if that key is left out because of damage.
    key: Option<Bytes>,
    pieces: Pieces,
    losses: Losses,
}

/// Gathers parts into pieces.
#[derive(Default)]
struct Pieces {
    complete: VecDeque<Piece>,
    /// The piece that is being filled; `None` while the parts of a lost key are skipped.
    open: Option<Piece>,
    open_bytes: usize,
}

impl Repository {
    /// Starts to read the keys in `only` from a backup, or all keys if `only` is empty.
    pub async fn read(&self, backup: Backup, only: BTreeSet<Bytes>) -> Result<BackupReader, Error> {
        Ok(BackupReader {
            spans: Spans::All,
            repository: self.clone(),
            walk: Walk::new(self.clone(), backup),
            only,
            sizes: self.chunks().await?,
            shard: 0,
            steps: VecDeque::new(),
            is_key_wanted: false,
            key: None,
            pieces: Pieces::default(),
            losses: Losses::default(),
        })
    }
}

impl BackupReader {
    pub fn backup(&self) -> &Backup {
        self.walk.backup()
    }

    /// The damaged chunks found so far, each with the keys that were left out, wholly or in part.
    pub fn losses(&self) -> Vec<Loss> {
        self.losses.to_vec()
    }

    /// Returns the next piece of a key's data, and its shard; `None` at the end. After an error the
    /// reader can't be used any more.
    pub async fn next_piece(&mut self) -> Result<Option<(u32, Piece)>, Error> {
        loop {
            if let Some(piece) = self.pieces.complete.pop_front() {
                return Ok(Some((self.shard, piece)));
            }
            if !self.steps.is_empty() {
                self.read_batch().await?;
            } else if let Some((shard, steps)) = self.walk.next().await? {
                self.shard = shard;
                steps.into_iter().for_each(|step| self.keep_if_wanted(step));
            } else {
                return Ok(None);
            }
        }
    }

    fn keep_if_wanted(&mut self, step: Step) {
        match &step {
            Step::Key(key) => {
                let was_wanted = self.is_key_wanted;
                self.is_key_wanted = self.only.is_empty() || self.only.contains(key);
                // An unwanted key marks the end of the wanted one, so a later gap is no loss for that.
                if was_wanted && !self.is_key_wanted {
                    self.steps.push_back(Step::EndOfKey);
                }
            }
            Step::Gap(_) | Step::EndOfKey => {
                self.is_key_wanted = false;
                return self.steps.push_back(step);
            }
            Step::Span(_) if self.spans == Spans::None => return,
            Step::Part(..) | Step::Span(_) | Step::Unplaced(_) => {}
        }
        self.steps.extend(self.is_key_wanted.then_some(step));
    }

    /// Takes the next batch from `steps`, downloads its spans, and adds the resulting parts to `pieces`.
    async fn read_batch(&mut self) -> Result<(), Error> {
        let mut batch = Vec::new();
        let mut places = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(step) = self.steps.pop_front()
        {
            if let Step::Span(place) = &step {
                bytes += u64::from(place.length);
                places.push(*place);
            }
            batch.push(step);
        }
        let are_adjacent = |one: &SpanLocation, next: &SpanLocation| {
            one.chunk == next.chunk && one.range().end == next.range().start
        };
        let requests = places.chunk_by(are_adjacent).map(|adjacent| self.read_spans(adjacent));
        let spans: Vec<_> = stream::iter(requests).buffered(PARALLEL_REQUESTS).try_concat().await?;
        let mut spans = spans.into_iter();
        for step in batch {
            match step {
                Step::Key(key) => {
                    self.key = Some(key.clone());
                    self.pieces.begin_key(key);
                }
                Step::Part(name, value) => self.pieces.add((name, value)),
                Step::Span(_) => match spans.next().expect("each span was read") {
                    Ok(parts) => parts.into_iter().for_each(|part| self.pieces.add(part)),
                    Err(flaw) => self.lose_span(flaw),
                },
                Step::Unplaced(flaw) => self.lose_span(flaw),
                Step::Gap(flaw) => {
                    self.pieces.drop_key();
                    self.lose_span(flaw);
                    self.losses.by(flaw).unnamed_in = Some(self.shard);
                    self.key = None;
                }
                Step::EndOfKey => {
                    self.pieces.end_key();
                    self.key = None;
                }
            }
        }
        Ok(())
    }

    fn lose_span(&mut self, flaw: Flaw) {
        if self.spans != Spans::Intact {
            self.pieces.drop_key();
        }
        self.losses.by(flaw).keys.extend(self.key.clone());
    }

    /// Reads adjacent spans of one chunk with a single request. Returns each span's parts, or the damage that
    /// makes the span unreadable.
    async fn read_spans(&self, places: &[SpanLocation]) -> Result<Vec<Result<Parts, Flaw>>, Error> {
        let (Some(first), Some(last)) = (places.first(), places.last()) else {
            return Ok(Vec::new());
        };
        let chunk = first.chunk;
        let size = self.sizes.get(&chunk).copied();
        // A store refuses a range that begins behind the end.
        let range = first.range().start..last.range().end.min(size.unwrap_or(0));
        let mut content = match size {
            None => None,
            Some(_) if range.is_empty() => Some(Bytes::new()),
            Some(_) => self.repository.objects.get_range(&chunk.to_string(), range).await?,
        };
        let mut read = |place: &SpanLocation| {
            let content = content.as_mut().ok_or(Damage::Missing)?;
            let bytes = content.split_to(content.len().min(place.length as usize));
            if bytes.len() < place.length as usize {
                return Err(Damage::Truncated);
            }
            if crc32c(&bytes) != place.crc {
                return Err(Damage::Checksum);
            }
            read_span(bytes, place).map_err(|()| Damage::Malformed)
        };
        Ok(places
            .iter()
            .map(|place| read(place).map_err(|damage| Flaw { chunk, damage }))
            .collect())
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

    /// Abandons the current key: discards its open piece, and its complete pieces that are still queued.
    fn drop_key(&mut self) {
        let Some(open) = self.open.take() else { return };
        self.complete.retain(|piece| piece.key != open.key);
    }

    fn end_key(&mut self) {
        self.open_bytes = 0;
        self.complete.extend(self.open.take().map(|piece| Piece { is_last: true, ..piece }));
    }
}
