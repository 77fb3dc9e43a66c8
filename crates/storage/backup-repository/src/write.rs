//! Writes a backup: first the chunks that the repository lacks, then the manifest. Until the manifest is
//! written, nobody else sees the backup.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use backup_format::Manifest;
use base::Clock;
use base::sum::crc32c;
use bytes::Bytes;
use streams::restore::{Fingerprint, Item};
use tokio::task::JoinSet;

use crate::chunk::{ChunkId, Cuts, Sum, sum_of};
use crate::error::{Damage, Error};
use crate::manifest::{self, Backup, ShardChunks, Source, Totals};
use crate::objects::PARALLEL_REQUESTS;
use crate::packing::compress;
use crate::records::{SpanLocation, count, pack_outline, put_outline, put_place, put_span};
use crate::repository::Repository;
use crate::usage::needed_for;

/// How often a running backup signals its progress, so that a prune doesn't treat it as abandoned.
const ALIVE_EVERY: Duration = Duration::from_secs(60);

/// Spans are uploaded again if they fill less than this part of their chunk, so that it can be deleted.
const SPARSE_DIVISOR: u64 = 4;

/// Whether a new backup reuses the chunks that the repository already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reuse {
    Chunks,
    Nothing,
}

/// Writes one backup to a repository. If it is dropped unfinished, prunes can't free space for an hour:
/// call [`Writer::abandon`] instead.
pub struct Writer {
    repository: Repository,
    clock: Arc<dyn Clock>,
    alive_at: Duration,
    /// The backup that is being written, with only the shards that are finished.
    backup: Backup,
    /// The chunks that may be used, and their sizes: they exist or are being uploaded, and are not doomed.
    usable: HashMap<Sum, (ChunkId, u64)>,
    /// The spans in usable chunks.
    places: HashMap<Fingerprint, SpanLocation>,
    /// The spans of the earlier backup that this one builds on, by their shard in that backup.
    /// `has_same_shards` says whether keys still belong to the same shards.
    spans_by_shard: HashMap<usize, Vec<Fingerprint>>,
    has_same_shards: bool,
    uploads: JoinSet<Result<(), Error>>,
    /// The uploads that have not succeeded, or not yet.
    unconfirmed_count: usize,
}

/// Writes one shard of a backup. If it is dropped unfinished, the shard can be started again, and reuses
/// the data that was already uploaded.
pub struct ShardWriter<'a> {
    writer: &'a mut Writer,
    chunks: ShardChunks,
    totals: Totals,
    /// The next chunk of the outline.
    outline: Vec<u8>,
    /// The chunk of spans that is being filled. `unplaced` has the fingerprint, byte range and checksum of each
    /// span in it.
    spans: Vec<u8>,
    unplaced: Vec<(Fingerprint, Range<usize>, u32)>,
    /// The shard's spans in their order, and their lengths before compression.
    order: Vec<Fingerprint>,
    lengths: HashMap<Fingerprint, u32>,
}

impl Repository {
    /// Begins a backup. The id of its manifest must be random.
    pub async fn begin(
        &self,
        manifest: Manifest,
        source: Source,
        reuse: Reuse,
        clock: Arc<dyn Clock>,
    ) -> Result<Writer, Error> {
        let earlier = self.list().await?.backups;
        let mut writer = Writer {
            repository: self.clone(),
            alive_at: clock.monotonic(),
            clock,
            backup: Backup {
                name: manifest::name_of(&manifest),
                number: earlier.last().map_or(0, |newest| newest.number.saturating_add(1)),
                manifest,
                source,
                totals: Totals::default(),
                is_damaged: false,
                shards: Vec::new(),
            },
            usable: HashMap::new(),
            places: HashMap::new(),
            spans_by_shard: HashMap::new(),
            has_same_shards: false,
            uploads: JoinSet::new(),
            unconfirmed_count: 0,
        };
        let doomed = self.mark_running(writer.id()).await?;
        if reuse == Reuse::Chunks
            && let Err(error) = writer.build_on(&earlier, &doomed).await
        {
            writer.abandon(error.is_unreachable()).await;
            return Err(error);
        }
        Ok(writer)
    }
}

impl Writer {
    fn id(&self) -> u64 {
        self.backup.manifest.id
    }

    /// Finds the data that need not be uploaded again: the repository's usable chunks, and the spans of the
    /// most similar earlier backup.
    async fn build_on(
        &mut self,
        earlier: &[Backup],
        doomed: &HashSet<ChunkId>,
    ) -> Result<(), Error> {
        let mut sizes = self.repository.chunks().await?;
        let damaged = self.repository.damaged_chunks().await?;
        sizes.retain(|id, _| !doomed.contains(id) && !damaged.contains(id));
        self.usable = sizes.iter().map(|(id, size)| (id.sum, (*id, *size))).collect();
        // Another cluster has the same spans if this one was restored from it.
        let manifest = &self.backup.manifest;
        let readable =
            || earlier.iter().filter(|it| self.backup.is_compressed() || !it.is_compressed());
        let base = readable().rfind(|it| it.is_in_series_of(manifest));
        let base = base.or_else(|| readable().rfind(|it| it.manifest.streams.is_empty()));
        let Some(base) = base else { return Ok(()) };
        self.has_same_shards =
            base.manifest.cluster == manifest.cluster && base.manifest.shards == manifest.shards;
        for (shard, chunks) in base.shards.iter().enumerate() {
            let places = match self.repository.places(&chunks.places).await {
                Ok(places) => places,
                Err(Error::Damaged { damage: Damage::Missing, .. }) => Vec::new(),
                Err(error @ Error::Damaged { .. }) => {
                    (self.repository.objects.note)(&format!("{error}; uploading everything anew"));
                    self.usable.clear();
                    self.places.clear();
                    return Ok(());
                }
                Err(error) => return Err(error),
            };
            // Of two chunks with one checksum, the other may be a damaged one that this has replaced.
            let spans = places.iter().map(|(_, place)| &place.chunk);
            let used = spans.chain(&chunks.outline).chain(&chunks.places);
            self.usable.extend(used.filter_map(|id| Some((id.sum, (*id, *sizes.get(id)?)))));
            self.spans_by_shard.insert(shard, places.iter().map(|(span, _)| *span).collect());
            self.places.extend(places);
        }
        let mut used_bytes = HashMap::<ChunkId, u64>::new();
        for place in self.places.values() {
            *used_bytes.entry(place.chunk).or_default() += u64::from(place.length);
        }
        let needed = needed_for(self.places.values());
        self.places.retain(|_, SpanLocation { chunk, .. }| {
            let is_good =
                |size: &u64| *size >= needed[chunk] && used_bytes[chunk] >= size / SPARSE_DIVISOR;
            sizes.get(chunk).is_some_and(is_good)
        });
        Ok(())
    }

    /// The fingerprints of up to `count_max` spans of data that the repository already has, so that the
    /// next shard need not send them. Those that the shard most likely has come first.
    pub fn known(&self, count_max: usize) -> Vec<Fingerprint> {
        let next = self.backup.shards.len();
        let others = self
            .spans_by_shard
            .iter()
            .filter(|(shard, _)| !self.has_same_shards && **shard != next);
        let lists = self.spans_by_shard.get(&next).into_iter().chain(others.map(|(_, list)| list));
        let usable = lists.flatten().filter(|span| self.places.contains_key(span));
        usable.copied().take(count_max).collect()
    }

    pub fn next_shard(&mut self) -> ShardWriter<'_> {
        ShardWriter {
            writer: self,
            chunks: ShardChunks::default(),
            totals: Totals::default(),
            outline: Vec::new(),
            spans: Vec::new(),
            unplaced: Vec::new(),
            order: Vec::new(),
            lengths: HashMap::new(),
        }
    }

    /// Waits until all chunks are stored. After an error, the backup must be abandoned.
    pub async fn flush(&mut self) -> Result<(), Error> {
        self.wait_for_uploads(0).await
    }

    /// Completes the backup.
    ///
    /// # Panics
    /// A shard is missing, or an earlier call has failed.
    pub async fn finish(mut self) -> Result<Backup, Error> {
        assert_eq!(self.backup.shards.len(), self.backup.manifest.shards as usize);
        if let Err(error) = self.write_manifest().await {
            self.abandon(error.is_unreachable()).await;
            return Err(error);
        }
        if let Err(error) = self.repository.unmark(self.id()).await {
            let line = format!("{error}; for an hour, no prune will free space");
            (self.repository.objects.note)(&line);
        }
        Ok(self.backup)
    }

    async fn write_manifest(&mut self) -> Result<(), Error> {
        self.flush().await?;
        assert_eq!(self.unconfirmed_count, 0, "no backup goes on after a failed upload");
        self.repository.check_marker(self.id()).await?;
        let object = manifest::object_of(&self.backup.name);
        self.repository.objects.put(&object, self.backup.encode()).await?;
        self.repository.check_marker(self.id()).await
    }

    /// Ends a backup that has failed. The next one finds the chunks that it has uploaded. If the
    /// repository [is unreachable](Error::is_unreachable), no time is spent on retries.
    pub async fn abandon(mut self, is_unreachable: bool) {
        self.uploads.shutdown().await;
        self.repository.objects.retries &= !is_unreachable;
        // If this fails too, the marker expires.
        drop(self.repository.unmark(self.id()).await);
    }

    /// Starts the upload of a chunk, unless the repository has it.
    async fn store(&mut self, content: Vec<u8>) -> Result<ChunkId, Error> {
        let sum = sum_of(&content);
        let size = content.len() as u64;
        if let Some((id, _)) = self.usable.get(&sum).filter(|(_, stored)| *stored == size) {
            return Ok(*id);
        }
        self.wait_for_uploads(PARALLEL_REQUESTS - 1).await?;
        let id = ChunkId { sum, writer: self.id() };
        let objects = self.repository.objects.clone();
        self.backup.totals.uploaded_bytes += size;
        self.unconfirmed_count += 1;
        self.uploads.spawn(async move { objects.put(&id.to_string(), content.into()).await });
        self.usable.insert(sum, (id, size));
        Ok(id)
    }

    async fn wait_for_uploads(&mut self, running_max: usize) -> Result<(), Error> {
        while self.uploads.len() > running_max
            && let Some(ended) = self.uploads.join_next().await
        {
            ended.expect("an upload neither panics nor is cancelled")?;
            self.unconfirmed_count -= 1;
        }
        Ok(())
    }

    async fn show_progress(&mut self) -> Result<(), Error> {
        let now = self.clock.monotonic();
        if now.saturating_sub(self.alive_at) < ALIVE_EVERY {
            return Ok(());
        }
        self.alive_at = now;
        self.repository.check_marker(self.id()).await?;
        self.repository.mark_alive(self.id()).await
    }
}

impl ShardWriter<'_> {
    /// Adds the next items. After an error, the whole backup must be abandoned.
    pub async fn add(&mut self, items: Vec<Item>) -> Result<(), Error> {
        self.writer.show_progress().await?;
        for item in items {
            let start = self.outline.len();
            put_outline(&mut self.outline, &item);
            self.totals.bytes += (self.outline.len() - start) as u64;
            if ends_chunk(&self.outline, start) {
                self.store_outline().await?;
            }
            match item {
                Item::Key(_) => self.totals.keys += 1,
                Item::Part(..) => {}
                Item::Span(fingerprint, parts) => {
                    if !self.lengths.contains_key(&fingerprint) {
                        self.add_span(fingerprint, &parts).await?;
                    }
                    self.totals.bytes += u64::from(self.lengths[&fingerprint]);
                }
            }
        }
        Ok(())
    }

    async fn add_span(
        &mut self,
        fingerprint: Fingerprint,
        parts: &[(Bytes, Bytes)],
    ) -> Result<(), Error> {
        self.order.push(fingerprint);
        if let Some(place) = self.writer.places.get(&fingerprint) {
            self.lengths.insert(fingerprint, place.plain_length);
            return Ok(());
        }
        if parts.is_empty() {
            return Err(Error::UnknownSpan);
        }
        let offset = self.spans.len();
        put_span(&mut self.spans, parts);
        self.lengths.insert(fingerprint, count(self.spans.len() - offset));
        if self.writer.backup.is_compressed()
            && let Some(frame) = compress(&self.spans[offset..])
        {
            self.spans.truncate(offset);
            self.spans.extend(frame);
        }
        let span = &self.spans[offset..];
        let crc = crc32c(span);
        self.unplaced.push((fingerprint, offset..self.spans.len(), crc));
        if Cuts::SPANS.ends(self.spans.len(), span.len(), crc) {
            self.store_spans().await?;
        }
        Ok(())
    }

    async fn store_outline(&mut self) -> Result<(), Error> {
        let plain = std::mem::take(&mut self.outline);
        let content = if self.writer.backup.is_compressed() { pack_outline(plain) } else { plain };
        self.chunks.outline.push(self.writer.store(content).await?);
        Ok(())
    }

    async fn store_spans(&mut self) -> Result<(), Error> {
        let chunk = self.writer.store(std::mem::take(&mut self.spans)).await?;
        let Writer { backup, places, spans_by_shard, .. } = &mut *self.writer;
        for (fingerprint, range, crc) in self.unplaced.drain(..) {
            let plain_length = self.lengths[&fingerprint];
            let offset = count(range.start);
            let length = count(range.len());
            places.insert(fingerprint, SpanLocation { chunk, offset, length, crc, plain_length });
            spans_by_shard.entry(backup.shards.len()).or_default().push(fingerprint);
        }
        Ok(())
    }

    /// Completes the shard. After an error, the whole backup must be abandoned.
    pub async fn finish(mut self) -> Result<(), Error> {
        if !self.spans.is_empty() {
            self.store_spans().await?;
        }
        if !self.outline.is_empty() {
            self.store_outline().await?;
        }
        let Self { writer, mut chunks, totals, order, .. } = self;
        let mut list = Vec::new();
        for (at, fingerprint) in order.iter().enumerate() {
            let start = list.len();
            put_place(
                &mut list,
                *fingerprint,
                &writer.places[fingerprint],
                writer.backup.is_compressed(),
            );
            if ends_chunk(&list, start) || at + 1 == order.len() {
                chunks.places.push(writer.store(std::mem::take(&mut list)).await?);
            }
        }
        // Only the spans that have left this shard, as by a split, may turn up in a later one.
        writer.spans_by_shard.entry(writer.backup.shards.len()).and_modify(|spans| {
            let own: HashSet<_> = order.iter().collect();
            spans.retain(|span| !own.contains(span));
        });
        writer.backup.totals.keys += totals.keys;
        writer.backup.totals.bytes += totals.bytes;
        writer.backup.shards.push(chunks);
        Ok(())
    }
}

/// Whether a chunk should be cut after its last record, which begins at offset `start`.
fn ends_chunk(chunk: &[u8], start: usize) -> bool {
    Cuts::RECORDS.ends(chunk.len(), chunk.len() - start, crc32c(&chunk[start..]))
}
