//! Copies a peer's checkpoint of a shard whose group does not run here, because its store is
//! damaged or because the shard is moving to this node. Chunks are written while the next ones are
//! fetched.

use std::convert::Infallible;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::join;
use replica::machine::Broken;
use replica::repair;
use replica::repair::RefillError;
use replica::snapshot::inbox::InboxGuard;
use replica::snapshot::ranges::BlockRanges;
use replica::snapshot::{CHUNK_BYTES, Staged, is_last_chunk};
use replication::group::refills::RefillRequest;
use replication::group::snapshot_receive::IncomingSnapshots;
use replication::group::transfer::{CHUNKS_MAX, ChunkSink, chunks_after};
use replication::limits::time_on_slowest_line;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::Router;
use replication::peers::router::call::{Content, Method};
use tokio::time::{Instant, sleep, sleep_until};

use crate::disk::gauge::DiskGauge;
use crate::local::shards::LocalShards;

/// Timeout for one request. The peer may have to make a checkpoint first.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How often the peer is told that this node is still at work: well within the time after which it
/// gives a transfer up.
const RENEW_EVERY: Duration = Duration::from_secs(10);

/// A move divides each second's allowance of bytes among at least this many requests, so that its rate is even.
/// A request always asks for at least one chunk.
const REQUESTS_PER_SECOND_MIN: u64 = 4;

const MICROS_PER_SECOND: u64 = 1_000_000;

/// One attempt to copy a shard.
pub(super) struct Refill<'a> {
    pub(super) me: NodeId,
    pub(super) shard: ShardId,
    pub(super) bytes_per_second: u64,
    pub(super) shards: &'a LocalShards,
    pub(super) router: &'a Router,
    pub(super) gauge: &'a DiskGauge,
    pub(super) memory: &'a MemoryGauge,
    pub(super) snapshots: &'a IncomingSnapshots,
}

impl Refill<'_> {
    /// Copies the shard's checkpoint from the first of `peers` that supplies it. The leader is asked
    /// first, because the sender keeps the log entries after its checkpoint.
    pub(super) async fn run(&self, mut peers: Vec<NodeId>) -> Result<(), RefillError> {
        let leader = self.shards.leader(self.shard);
        peers.sort_by_key(|peer| Some(*peer) != leader);
        // The first error is that of the leader. Other peers may not even have the shard.
        let mut first_error = None;
        for peer in peers {
            self.check_wanted()?;
            match self.copy_from(peer).await {
                Ok(()) => return Ok(()),
                Err(error @ RefillError::Broken(_)) => return Err(error),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or(RefillError::NoPeer))
    }

    /// Fails if the shard is no longer placed on this node. For a move, also fails if this node lacks disk
    /// space or memory. The repair of a voter continues despite such a shortage.
    fn check_wanted(&self) -> Result<(), RefillError> {
        let Self { me, shard, .. } = *self;
        let meta = self.shards.meta().unwrap_or_default();
        if !meta.holds(me, shard) {
            return Err(RefillError::MovedElsewhere);
        }
        let is_repair = shard.is_meta() || meta.keeps_vote(me, shard);
        if !is_repair && self.gauge.is_full(me) {
            return Err(RefillError::DiskFull);
        }
        if !is_repair && !self.memory.has_room_for(shard) {
            return Err(RefillError::OutOfMemory);
        }
        Ok(())
    }

    async fn copy_from(&self, peer: NodeId) -> Result<(), RefillError> {
        let Self { shard, router, .. } = *self;
        let journal = self.shards.storage().journal();
        let mut source = Source {
            router,
            peer,
            shard,
            at_least: journal.log_state(shard).purged.map_or(0, |purged| purged.index),
            keeps_blocks: !shard.is_meta(),
            number: 0,
            count: 1,
            count_max: self.chunks_max(),
        };
        let renewals = source.renew();
        let copy =
            async { repair::install(journal, shard, self.receive(&mut source).await?).await };
        let copied = tokio::select! {
            biased;
            copied = copy => copied,
            never = renewals => match never {},
        };
        // Waits until the parts of a failed copy are deleted: a split may use their number next.
        drop(self.snapshots.take_inbox(shard).await);
        copied
    }

    async fn receive(&self, source: &mut Source<'_>) -> Result<Staged, RefillError> {
        let (inbox, known) = self.open_inbox(source.keeps_blocks).await?;
        // The old data is deleted only once a peer has sent the first chunk of its replacement.
        let mut chunks = source.fetch(known).await?;
        let mut sink = self.begin(source, inbox).await?;
        while chunks.last().is_some_and(|chunk| !is_last_chunk(chunk)) {
            let due = Instant::now() + self.time_for(chunks.iter().map(Bytes::len).sum());
            let (written, next) = join(sink.write(chunks), source.fetch(None)).await;
            sink = written?;
            chunks = next?;
            self.check_wanted()?;
            if due > Instant::now() {
                sleep_until(due).await;
            }
        }
        let staged = sink.write(chunks).await?.finish()?;
        // From this request on, the peer waits for this node to catch up. Without it the copy is
        // complete all the same.
        drop(source.fetch(None).await);
        Ok(staged)
    }

    /// Locks the shard's inbox. If blocks may be kept, also returns the encoded ranges of its blocks.
    async fn open_inbox(&self, keeps_blocks: bool) -> Result<(InboxGuard, Option<Bytes>), Broken> {
        let mut inbox = self.snapshots.take_inbox(self.shard).await;
        if !keeps_blocks {
            return Ok((inbox, None));
        }
        let storage = self.shards.storage();
        let store = storage.store().clone();
        let open = move || {
            inbox.open(&*store, 0)?;
            let known = inbox.blocks().encode();
            Ok((inbox, Some(known)))
        };
        storage.offload().bulk().run(open).await
    }

    /// Deletes the shard's old data, and begins to write its replacement.
    async fn begin(&self, source: &Source<'_>, inbox: InboxGuard) -> Result<ChunkSink, Broken> {
        let Source { peer, shard, keeps_blocks, .. } = *source;
        let storage = self.shards.storage();
        let store = storage.store().clone();
        let offload = storage.offload().bulk();
        let arrived_bytes = inbox.added_bytes();
        let begin = move || -> Result<_, Broken> {
            let writer = repair::begin(store, shard, offload)?.with_inbox(inbox);
            Ok(if keeps_blocks { writer.keeping(BlockRanges::default()) } else { writer })
        };
        let writer = storage.offload().bulk().run(begin).await?;
        if self.shards.damaged() == [shard] {
            // A shard from a split had files in another shard's name. Its copy needs their space.
            storage.archive().allow_deleting_strays();
        }
        storage.free_forgotten(shard);
        let meter = self.snapshots.copies.begin(shard, peer);
        meter.resume(arrived_bytes);
        Ok(ChunkSink::new(writer, meter))
    }

    /// The most chunks that one request may ask for at the allowed rate.
    fn chunks_max(&self) -> usize {
        let chunks = self.bytes_per_second / REQUESTS_PER_SECOND_MIN / CHUNK_BYTES as u64;
        usize::try_from(chunks).unwrap_or(usize::MAX).clamp(1, CHUNKS_MAX)
    }

    /// How long this many bytes take at the allowed rate.
    fn time_for(&self, bytes: usize) -> Duration {
        Duration::from_micros(MICROS_PER_SECOND * bytes as u64 / self.bytes_per_second)
    }
}

/// The peer from which a checkpoint is fetched.
struct Source<'a> {
    router: &'a Router,
    peer: NodeId,
    shard: ShardId,
    /// This node's log begins after the entry with this index.
    at_least: u64,
    /// Whether this node keeps the blocks that it has already received, and asks for several chunks at once. The meta
    /// group has no blocks.
    keeps_blocks: bool,
    /// The number of the next request, and how many chunks it asks for.
    number: u64,
    count: usize,
    count_max: usize,
}

impl<'a> Source<'a> {
    /// Fetches the next chunks from the peer. The result is empty after the last chunk. In the first request,
    /// `known` lists the blocks that this node already has.
    async fn fetch(&mut self, known: Option<Bytes>) -> Result<Vec<Bytes>, RefillError> {
        let Self { router, peer, shard, at_least, number, .. } = *self;
        let count = u8::try_from(self.count).expect("a request asks for few chunks");
        let request = if self.keeps_blocks {
            RefillRequest::Chunks { number, at_least, count }
        } else {
            RefillRequest::OneChunk { number, at_least }
        };
        // The peer has read ahead, so the reply may be as long as an earlier request asked for.
        let bytes = known.as_ref().map_or(self.count_max * CHUNK_BYTES, Bytes::len);
        let timeout = TIMEOUT + time_on_slowest_line(bytes);
        let request = Content { head: request.encode(), body: Vec::from_iter(known) };
        let began = Instant::now();
        let reply = router.call(peer, shard, Method::Refill, request, timeout).await;
        let reply = reply.map_err(|error| RefillError::Peer { peer, source: error.into() })?;
        self.number += 1;
        self.count = chunks_after(self.count, began.elapsed()).min(self.count_max);
        Ok(reply.body)
    }

    /// Keeps the peer's transfer open, however long this node takes to write. The future never completes and
    /// ignores errors, because the next request for chunks detects a failure.
    fn renew(&self) -> impl Future<Output = Infallible> + use<'a> {
        let Self { router, peer, shard, keeps_blocks, .. } = *self;
        async move {
            loop {
                sleep(RENEW_EVERY).await;
                if keeps_blocks {
                    let request = RefillRequest::Renew.encode();
                    drop(router.call(peer, shard, Method::Refill, request, RENEW_EVERY).await);
                }
            }
        }
    }
}
