//! Code shared by both kinds of transfer: the snapshot that a leader sends, and the checkpoint that a
//! node fetches to refill its store. The messages of each kind are defined elsewhere.

use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use replica::holds::Hold;
use replica::snapshot::writer::SnapshotWriter;
use replica::snapshot::{SnapshotError, Staged};
use replica::state::Replica;
use tokio::time::{Instant, sleep};

use crate::group::copies::CopyMeter;

/// Most chunks in one call: as many bytes as appends may have in flight.
pub const CHUNKS_MAX: usize = 16;

/// Chunks in one call to a nearby peer: enough to outweigh the round trip, and few enough that other
/// shards hardly wait behind them.
const CHUNKS_NEARBY: usize = 4;

/// A call whose duration is in this range spends most of it on the way to a distant peer. A shorter
/// call means a nearby peer, a longer one a slow disk or line.
const FAR: Range<Duration> = Duration::from_millis(50)..Duration::from_secs(1);

/// How often the inbox is saved. After a restart, the receiver gets the blocks again that had arrived since
/// the last save.
const SAVE_EVERY: Duration = Duration::from_secs(5);

/// How long a peer that has received a snapshot may make no progress in catching up. After that, log entries
/// are no longer kept for it.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);

/// How many chunks the next call of a transfer should carry, given that the previous call carried
/// `count` chunks and lasted `took`.
pub fn chunks_after(count: usize, took: Duration) -> usize {
    if took < FAR.start {
        CHUNKS_NEARBY
    } else if took < FAR.end {
        (2 * count).clamp(1, CHUNKS_MAX)
    } else {
        1
    }
}

/// Writes the chunks of a transfer on other threads, and counts them.
pub struct ChunkSink {
    writer: Box<SnapshotWriter>,
    meter: CopyMeter,
    saved_at: Instant,
}

impl ChunkSink {
    pub fn new(writer: SnapshotWriter, meter: CopyMeter) -> Self {
        Self { writer: Box::new(writer), meter, saved_at: Instant::now() }
    }

    /// Writes chunks, and stages the local blocks that the chunks tell the receiver to keep. The whole
    /// may take long, so it runs as short steps on other threads.
    pub async fn write(mut self, chunks: Vec<Bytes>) -> Result<Self, SnapshotError> {
        self.meter.add(chunks.iter().map(Bytes::len).sum());
        self = self.step(move |writer| chunks.iter().try_for_each(|it| writer.accept(it))).await?;
        if self.saved_at.elapsed() >= SAVE_EVERY {
            self = self.step(SnapshotWriter::save).await?;
            self.saved_at = Instant::now();
        }
        while self.writer.has_blocks_to_keep() {
            self = self.step(SnapshotWriter::keep_some).await?;
        }
        Ok(self)
    }

    async fn step(
        mut self,
        step: impl FnOnce(&mut SnapshotWriter) -> Result<(), SnapshotError> + Send + 'static,
    ) -> Result<Self, SnapshotError> {
        let offload = self.writer.offload().clone();
        offload.run(move || step(&mut self.writer).map(|()| self)).await
    }

    /// Completes the transfer. Fails if the last chunk is missing.
    pub fn finish(self) -> Result<Staged, SnapshotError> {
        self.writer.finish()
    }
}

/// Keeps the log entries after a snapshot for as long as the peer that received it catches up.
pub(crate) fn hold_while_catching_up(hold: Hold, replica: &Arc<Replica>) {
    shard_api::tasks::spawn(wait_while_catching_up(hold, Arc::downgrade(replica)));
}

async fn wait_while_catching_up(hold: Hold, replica: Weak<Replica>) {
    // The peer first loads its state and joins the group, so it may fall further behind at first.
    let start = hold.index();
    sleep(CATCH_UP_TIMEOUT).await;
    if hold.index() == start {
        return;
    }
    let behind = || Some(replica.upgrade()?.last_index().saturating_sub(hold.index()?));
    let mut before = behind();
    while before.is_some() {
        sleep(CATCH_UP_TIMEOUT).await;
        let now = behind();
        if now >= before {
            return;
        }
        before = now;
    }
}
