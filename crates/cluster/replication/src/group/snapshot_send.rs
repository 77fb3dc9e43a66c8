//! Sends a snapshot to a follower: begin, chunks one call after another on their own lane, end. The
//! next chunks are read while a call is under way. The snapshot is never whole in memory.
//!
//! ```text
//! begin   head: vote and position      body: for a data shard, the byte 1
//!         reply's body: for a data shard, the ranges of the blocks that the follower has
//! chunk   head: number of the call u64 body: chunks
//! end     head: vote and position      reply: the follower's vote
//! ```
//! For a data shard, the follower may reply to a begin or a chunk with the head 1: it is still busy,
//! and the call is to be repeated.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::join;
use openraft::errors::{NetworkError, StreamingError, Unreachable};
use replica::runtime::types::{TypeConfig, Vote, decode_vote};
use replica::snapshot::Snapshot;
use replica::snapshot::ranges::{BlockRanges, RANGES_BYTES_MAX};
use replica::snapshot::reader::SnapshotReader;
use replica::state::Replica;
use tokio::time::{Instant, sleep};

use crate::group::transfer::{chunks_after, hold_while_catching_up};
use crate::limits::time_on_slowest_line;
use crate::peers::router::Router;
use crate::peers::router::call::{CallError, Content, Method};
use crate::peers::wire;

/// The body of a `SnapshotBegin` call. It says that the sender lets the follower keep the blocks that it has,
/// and repeats calls that find the follower busy.
pub(super) const KEEPS_BLOCKS: &[u8] = &[1];

/// The head of a reply that asks for the same call again.
pub(super) const BUSY: &[u8] = &[1];

/// Timeout of a chunk. The follower writes the chunks of the call before it, and then replies.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout of the switch at the end, which loads the state.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(120);

/// Interval between requests to install the snapshot while there is no link.
const RETRY_EVERY: Duration = Duration::from_millis(500);

type SendFailure = StreamingError<TypeConfig>;

/// Sends a checkpoint to a follower, and returns the follower's vote.
pub(crate) async fn send(
    router: &Arc<Router>,
    peer: NodeId,
    replica: &Arc<Replica>,
    vote: &Vote,
    snapshot: Snapshot,
) -> Result<Vote, SendFailure> {
    let head = wire::encode_snapshot(vote, &snapshot.meta);
    let reader = snapshot.snapshot.reader().map_err(|error| network(&error))?;
    if router.is_standby(peer) {
        reader.keep_no_log();
    }
    let keeps_blocks = !replica.shard().is_meta();
    let follower = Follower { router, peer, replica, keeps_blocks };
    let known = follower.begin(head.clone()).await?;
    let reader = follower.send_all(reader.keeping(known)).await?;
    let answer = request_install(router, peer, replica.shard(), &head).await;
    let answer = answer.map_err(unreachable)?;
    let hold = reader.into_hold();
    hold.until_caught_up(peer);
    hold_while_catching_up(hold, replica);
    decode_vote(&answer.head).map_err(|error| network(&error))
}

/// The receiver of a snapshot.
struct Follower<'a> {
    router: &'a Router,
    peer: NodeId,
    /// This node's replica.
    replica: &'a Replica,
    /// Whether the follower keeps the blocks that it already has. The meta group has none.
    keeps_blocks: bool,
}

impl Follower<'_> {
    /// Returns the blocks that the follower has.
    async fn begin(&self, head: Bytes) -> Result<BlockRanges, SendFailure> {
        if !self.keeps_blocks {
            self.call(Method::SnapshotBegin, head.into(), 0).await?;
            return Ok(BlockRanges::default());
        }
        let content = Content { head, body: vec![Bytes::from_static(KEEPS_BLOCKS)] };
        let reply = self.call(Method::SnapshotBegin, content, RANGES_BYTES_MAX).await?;
        let ranges = reply.body.into_iter().next().unwrap_or_default();
        let known = self.replica.offload.bulk().run(move || BlockRanges::decode(&ranges)).await;
        known.map_err(|error| network(&error))
    }

    async fn send_all(&self, reader: SnapshotReader) -> Result<SnapshotReader, SendFailure> {
        let mut count = 1;
        let mut number = 0;
        let (mut reader, mut chunks) = reader.read(count).await.map_err(|it| network(&it))?;
        while !chunks.is_empty() {
            if !reader.keeps_log() {
                let error =
                    NetworkError::from_string("disk space is low: a later snapshot will be sent");
                return Err(StreamingError::Network(error));
            }
            let (sent, read) = join(self.send_chunks(number, chunks), reader.read(count)).await;
            count = chunks_after(count, sent?);
            (reader, chunks) = read.map_err(|error| network(&error))?;
            number += 1;
        }
        // Keeping blocks may take longer than the installation is given.
        if self.keeps_blocks {
            self.send_chunks(number, Vec::new()).await?;
        }
        Ok(reader)
    }

    /// Returns how long the call took.
    async fn send_chunks(&self, number: u64, chunks: Vec<Bytes>) -> Result<Duration, SendFailure> {
        let began = Instant::now();
        let head = Bytes::copy_from_slice(&number.to_le_bytes());
        let bytes = chunks.iter().map(Bytes::len).sum();
        self.call(Method::SnapshotChunk, Content { head, body: chunks }, bytes).await?;
        Ok(began.elapsed())
    }

    /// Repeats a call for as long as the follower is busy. `bytes` is the most that the call transfers, and
    /// extends its timeout.
    async fn call(
        &self,
        method: Method,
        content: Content,
        bytes: usize,
    ) -> Result<Content, SendFailure> {
        let shard = self.replica.shard();
        let timeout = CHUNK_TIMEOUT + time_on_slowest_line(bytes);
        loop {
            let reply = self.router.call(self.peer, shard, method, content.clone(), timeout).await;
            let reply = reply.map_err(unreachable)?;
            if reply.head != BUSY {
                return Ok(reply);
            }
        }
    }
}

/// Asks the peer to install the snapshot. While the peer loads a large state it may answer nothing, not
/// even the link's keep-alive, so the link is cut. The request is then repeated, and the peer replies
/// that it has the snapshot. Without the repetition the peer would receive another snapshot, and so on
/// for ever.
pub(crate) async fn request_install(
    router: &Router,
    peer: NodeId,
    shard: ShardId,
    head: &Bytes,
) -> Result<Content, CallError> {
    let until = Instant::now() + INSTALL_TIMEOUT;
    loop {
        let content = Content::from(head.clone());
        let ended = router.call(peer, shard, Method::SnapshotEnd, content, INSTALL_TIMEOUT).await;
        let is_cut = matches!(ended, Err(CallError::Down | CallError::NotSent(_)));
        if !is_cut || Instant::now() >= until {
            return ended;
        }
        sleep(RETRY_EVERY).await;
    }
}

fn network<E: std::error::Error + 'static>(error: &E) -> SendFailure {
    StreamingError::Network(NetworkError::new(error))
}

fn unreachable(error: CallError) -> SendFailure {
    StreamingError::Unreachable(Unreachable::new(&error))
}

#[cfg(test)]
mod tests {
    use replica::rig::SHARD;
    use transport::{LinkHandler, Message};

    use super::*;
    use crate::peers::router::kind;
    use crate::rig::{PEER, arrive, router_with_peer};

    /// While a peer loads a large state it answers nothing, and its link is cut. Sending it the
    /// next snapshot would repeat this for ever.
    #[tokio::test(start_paused = true)]
    async fn a_link_lost_during_installation_does_not_resend_the_snapshot() {
        let (router, link) = router_with_peer(7);
        let head = Bytes::new();
        let mut ended = Box::pin(request_install(&router, PEER, SHARD, &head));
        assert!(futures::poll!(&mut ended).is_pending());
        router.down(PEER);
        assert!(futures::poll!(&mut ended).is_pending(), "it waits for another link");
        router.up(PEER);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(futures::poll!(&mut ended).is_pending());
        let requests: Vec<u64> = link.sent.lock().iter().map(|message| message.number).collect();
        assert_eq!(requests.len(), 2, "the request is repeated");
        arrive(
            &router,
            Message { shard: SHARD, kind: kind::ANSWER, number: requests[1], ..Message::default() },
        );
        assert!(ended.await.is_ok());
    }
}
