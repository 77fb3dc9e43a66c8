//! Sends this node's checkpoints, chunk by chunk, to peers whose store is damaged or to which a
//! shard moves. At most one transfer runs for each shard and peer. The next chunks are read while a
//! reply is under way.
//!
//! The head of a request is a [`RefillRequest`]. The body of the first one has the ranges of the blocks that the peer
//! has. A reply has chunks as its body, and no body after the last chunk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use parking_lot::Mutex;
use replica::machine::Broken;
use replica::runtime::types::DecodeError;
use replica::snapshot::pin_checkpoint;
use replica::snapshot::ranges::BlockRanges;
use replica::snapshot::reader::SnapshotReader;
use replica::state::Replica;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::group::error::RefillRefusal;
use crate::group::transfer::{CHUNKS_MAX, hold_while_catching_up};
use crate::peers::layout::{decode, encode};
use crate::peers::router::call::{Content, IncomingCall};

/// A peer that sends no request for this long has turned to another peer. An open transfer keeps
/// the journal and the store from shrinking.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);

/// The head of a request. `at_least` is the lowest log index that the checkpoint may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum RefillRequest {
    OneChunk {
        number: u64,
        at_least: u64,
    } = 1,
    Chunks {
        number: u64,
        at_least: u64,
        count: u8,
    } = 2,
    /// Keeps the checkpoint transfer open while the receiving peer is still writing chunks.
    Renew = 3,
}

impl RefillRequest {
    pub fn encode(self) -> Bytes {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode("refill request", bytes)
    }
}

/// Outgoing checkpoints, at most one for each shard and peer.
#[derive(Default)]
pub struct Refills(Mutex<BTreeMap<(ShardId, NodeId), OutgoingCheckpoint>>);

struct OutgoingCheckpoint {
    /// The task that reads the chunks of the next reply.
    reading: JoinHandle<Result<(SnapshotReader, Vec<Bytes>), Broken>>,
    next: u64,
    requested_at: Instant,
}

impl OutgoingCheckpoint {
    /// Begins to read `count` chunks for the request with the number `next`.
    fn read(reader: SnapshotReader, next: u64, count: usize) -> Self {
        let reading = shard_api::tasks::spawn(reader.read(count));
        Self { reading, next, requested_at: Instant::now() }
    }
}

impl Refills {
    /// Answers a peer's request for chunks of a checkpoint of `replica`.
    pub async fn serve(&self, replica: Arc<Replica>, call: IncomingCall, is_standby: bool) {
        let chunks = self.answer(&replica, call.from, is_standby, call.content).await;
        call.responder.send_result(chunks.map(|body| Content { body, ..Content::default() }));
    }

    /// Drops the transfers to a peer whose connection is gone.
    pub fn forget(&self, peer: NodeId) {
        self.0.lock().retain(|(_, to), _| *to != peer);
    }

    /// Drops transfers whose peer sends no more requests.
    pub fn drop_abandoned(&self) {
        self.0.lock().retain(|_, transfer| transfer.requested_at.elapsed() < ABANDONED_AFTER);
    }

    async fn answer(
        &self,
        replica: &Arc<Replica>,
        peer: NodeId,
        is_standby: bool,
        request: Content,
    ) -> Result<Vec<Bytes>, RefillRefusal> {
        let at = (replica.shard(), peer);
        let (number, at_least, count) = match RefillRequest::decode(&request.head)? {
            RefillRequest::OneChunk { number, at_least } => (number, at_least, 1),
            RefillRequest::Chunks { number, at_least, count } => {
                (number, at_least, usize::from(count).clamp(1, CHUNKS_MAX))
            }
            RefillRequest::Renew => {
                let mut transfers = self.0.lock();
                let transfer = transfers.get_mut(&at).ok_or(RefillRefusal::NotBegun)?;
                transfer.requested_at = Instant::now();
                return Ok(Vec::new());
            }
        };
        let earlier = self.0.lock().remove(&at);
        let transfer = match number {
            0 => OutgoingCheckpoint::read(open(replica, at_least, request.body).await?, 0, count),
            _ => earlier.ok_or(RefillRefusal::NotBegun)?,
        };
        if transfer.next != number {
            return Err(RefillRefusal::ChunkMissing);
        }
        // The task ends without a result only if the node does.
        let (reader, chunks) = transfer.reading.await.map_err(|_| RefillRefusal::NotBegun)??;
        if is_standby {
            reader.keep_no_log();
        }
        if !reader.keeps_log() {
            return Err(RefillRefusal::DiskSpaceLow);
        }
        if chunks.is_empty() {
            let hold = reader.into_hold();
            hold.until_started_and_caught_up(peer);
            hold_while_catching_up(hold, replica);
        } else {
            self.0.lock().insert(at, OutgoingCheckpoint::read(reader, number + 1, count));
        }
        Ok(chunks)
    }
}

/// Opens a checkpoint at or above the log index `at_least`, and creates one if necessary. `body` comes from the
/// peer's first request, and lists the blocks that the peer already has.
async fn open(
    replica: &Arc<Replica>,
    at_least: u64,
    body: Vec<Bytes>,
) -> Result<SnapshotReader, RefillRefusal> {
    let known = match body.into_iter().next() {
        Some(ranges) => replica.offload.bulk().run(move || BlockRanges::decode(&ranges)).await?,
        None => BlockRanges::default(),
    };
    let position = |replica: &Replica| {
        let checkpoint = replica.checkpoint();
        checkpoint.and_then(|checkpoint| checkpoint.meta.last_log_id).map_or(0, |id| id.index)
    };
    let report = |broken: &Broken| drop(replica.break_with(broken));
    if position(replica) < at_least.max(1) {
        let created = replica::checkpoint::create(replica).await;
        created.inspect_err(report)?;
    }
    if position(replica) < at_least.max(1) {
        return Err(RefillRefusal::NotApplied);
    }
    let snapshot = pin_checkpoint(replica).inspect_err(report)?;
    let snapshot = snapshot.ok_or(RefillRefusal::NoCheckpoint)?;
    Ok(snapshot.snapshot.reader()?.keeping(known))
}

#[cfg(test)]
mod tests {
    use replica::rig::{NodeStorage, Process};
    use tokio::time::sleep;

    use super::*;
    use crate::rig::PEER;

    /// Runs a test, on paused time, with a replica whose log goes on after its checkpoint.
    fn with_checkpoint(test: impl AsyncFnOnce(&Process, &Refills)) {
        let storage = NodeStorage::new(1);
        let mut process = storage.start();
        while process.last() < 100 {
            storage.append(&process);
        }
        process.apply_some(50);
        process.clock.advance(replica::limits::CHECKPOINT_AGE);
        process.settle();
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(test(&process, &Refills::default()));
    }

    fn chunk(number: u64) -> Content {
        RefillRequest::OneChunk { number, at_least: 1 }.encode().into()
    }

    /// How far the log may be purged if it could be purged up to `free` without holds.
    fn purge_upto(process: &Process, free: u64) -> u64 {
        process.replica.holds.purge_upto(free, free)
    }

    /// Otherwise a transfer to a peer that has turned to another one would keep the journal from
    /// shrinking until the connection ends.
    #[test]
    fn a_checkpoint_that_its_peer_no_longer_requests_is_released() {
        with_checkpoint(async |process, refills| {
            let request = async |content| {
                refills.answer(&process.replica.untyped(), PEER, false, content).await
            };
            assert_eq!(request(chunk(0)).await.unwrap().len(), 1);
            for _ in 0..5 {
                sleep(ABANDONED_AFTER / 2).await;
                refills.drop_abandoned();
                assert_eq!(purge_upto(process, 99), 50, "the peer is still at work");
                request(RefillRequest::Renew.encode().into()).await.unwrap();
            }
            sleep(ABANDONED_AFTER).await;
            refills.drop_abandoned();
            assert_eq!(purge_upto(process, 99), 99);
            assert!(request(chunk(1)).await.is_err(), "it must start again");
        });
    }

    #[test]
    fn a_copy_for_a_standby_keeps_no_log_entry() {
        with_checkpoint(async |process, refills| {
            let replica = process.replica.untyped();
            for number in 0.. {
                let chunks = refills.answer(&replica, PEER, true, chunk(number)).await.unwrap();
                assert_eq!(purge_upto(process, 99), 99);
                if chunks.is_empty() {
                    break;
                }
            }
        });
    }

    /// After a long copy the peer may need hours for the log entries that were written meanwhile.
    #[test]
    fn the_log_after_a_refill_is_kept_for_as_long_as_the_peer_catches_up() {
        with_checkpoint(async |process, refills| {
            let request = async |content| {
                refills.answer(&process.replica.untyped(), PEER, false, content).await
            };
            let mut number = 0;
            while !request(chunk(number)).await.unwrap().is_empty() {
                number += 1;
            }
            assert_eq!(purge_upto(process, 50), 50);
            for index in 51..80 {
                sleep(Duration::from_secs(60)).await;
                assert_eq!(purge_upto(process, 99), index - 1);
                process.replica.holds.advance(PEER, index);
            }
            sleep(Duration::from_secs(300)).await;
            assert_eq!(purge_upto(process, 99), 99, "the peer has stopped catching up");
        });
    }

    #[test]
    fn the_format_of_requests_is_stable() {
        let numbers = b"\x05\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0";
        let golden = [
            (RefillRequest::OneChunk { number: 5, at_least: 9 }, [&[1], &numbers[..]].concat()),
            (
                RefillRequest::Chunks { number: 5, at_least: 9, count: 4 },
                [&[2], &numbers[..], &[4]].concat(),
            ),
            (RefillRequest::Renew, vec![3]),
        ];
        for (request, bytes) in golden {
            assert_eq!(request.encode(), bytes);
            assert_eq!(RefillRequest::decode(&bytes), Ok(request));
        }
    }
}
