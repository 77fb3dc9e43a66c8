//! Receives snapshots: chunks are staged in the store, and the complete snapshot is installed in
//! one atomic switch. A call is answered before its chunks are written, so the next ones arrive
//! meanwhile. A snapshot is never whole in memory. `snapshot_send` describes the messages.
//!
//! While a snapshot is installed, its group receives no appends, which it could not apply, and answers no reads from its own
//! replica.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use replica::machine::Broken;
use replica::runtime::types::{SnapshotMeta, Vote, encode_vote};
use replica::snapshot::inbox::{Inbox, InboxGuard};
use replica::snapshot::writer::{SnapshotWriter, blocks_of};
use replica::snapshot::{Snapshot, SnapshotData};
use replica::state::Replica;
use tokio::sync::OwnedMutexGuard;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use crate::group::copies::{Copies, CopyMeter};
use crate::group::error::ServeError;
use crate::group::shard::RaftGroup;
use crate::group::snapshot_send::{BUSY, KEEPS_BLOCKS};
use crate::group::transfer::ChunkSink;
use crate::peers::router::call::Content;
use crate::peers::wire;

/// How long a call waits for earlier work before it is answered with [`BUSY`]: well below its timeout.
const BUSY_AFTER: Duration = Duration::from_secs(10);

/// How long an installation waits until earlier appends are answered.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A transfer that receives no call for this long is dropped. A sender repeats a chunk within 30
/// s, or has given up.
const ABANDONED_AFTER: Duration = Duration::from_secs(2 * 60);

/// Incoming snapshots, at most one for each shard.
#[derive(Default)]
pub struct IncomingSnapshots {
    open: Mutex<BTreeMap<ShardId, Arc<Transfer>>>,
    /// A transfer locks its shard's inbox, even if it doesn't use it, so that no two overlap.
    inboxes: Mutex<BTreeMap<ShardId, Arc<tokio::sync::Mutex<Inbox>>>>,
    /// Tracks the progress of incoming snapshots, and of the checkpoints that this node fetches itself.
    pub copies: Copies,
}

/// An incoming snapshot. Dropping it ends its work.
struct Transfer {
    begin: Begin,
    /// Locked while the transfer is prepared, and while chunks are written.
    progress: Arc<tokio::sync::Mutex<Reception>>,
    /// The task that prepares the transfer or writes its chunks.
    work: Mutex<Option<AbortHandle>>,
    /// The number of the next call with chunks.
    next: AtomicU64,
    called_at: Mutex<Instant>,
}

/// A `SnapshotBegin` call, with which a sender announces a snapshot.
#[derive(Clone, PartialEq)]
struct Begin {
    from: NodeId,
    vote: Vote,
    meta: SnapshotMeta,
    keeps_blocks: bool,
}

struct Reception {
    /// Where chunks are written, or the error with which the preparation or the last write has failed.
    sink: Result<ChunkSink, ServeError>,
    /// The encoded ranges of the blocks that need not be sent: the body of the reply to `SnapshotBegin`.
    known_blocks: Option<Bytes>,
}

impl Reception {
    fn take_sink(&mut self) -> Result<ChunkSink, ServeError> {
        std::mem::replace(&mut self.sink, Err(ServeError::NotBegun))
    }
}

impl Transfer {
    /// A transfer that is being prepared.
    fn start(
        begin: Begin,
        replica: Arc<Replica>,
        inbox: Arc<tokio::sync::Mutex<Inbox>>,
        meter: CopyMeter,
    ) -> Self {
        let progress = Reception { sink: Err(ServeError::NotBegun), known_blocks: None };
        let progress = Arc::new(tokio::sync::Mutex::new(progress));
        let mut locked = progress.clone().try_lock_owned().expect("the lock is new");
        let announced = begin.clone();
        let work = shard_api::tasks::spawn(async move {
            let inbox = inbox.lock_owned().await;
            let offload = replica.offload.bulk();
            *locked = offload.run(move || prepare(&announced, &replica, inbox, meter)).await;
        });
        Self {
            begin,
            progress,
            work: Mutex::new(Some(work.abort_handle())),
            next: AtomicU64::new(0),
            called_at: Mutex::new(Instant::now()),
        }
    }

    /// Waits until earlier work is done. `None` if the sender should call again instead.
    async fn wait_for_work(&self) -> Option<OwnedMutexGuard<Reception>> {
        *self.called_at.lock() = Instant::now();
        let done = self.progress.clone().lock_owned();
        if self.begin.keeps_blocks {
            timeout(BUSY_AFTER, done).await.ok()
        } else {
            Some(done.await)
        }
    }

    async fn answer_begin(&self) -> Result<Content, ServeError> {
        let Some(mut progress) = self.wait_for_work().await else { return Ok(busy()) };
        progress.sink = Ok(progress.take_sink()?);
        Ok(Content { body: Vec::from_iter(progress.known_blocks.clone()), ..Content::default() })
    }

    /// Begins to write the chunks of a call. If that fails, the next call is refused.
    async fn accept(&self, content: Content) -> Result<Content, ServeError> {
        let Some(mut progress) = self.wait_for_work().await else { return Ok(busy()) };
        let sink = progress.take_sink()?;
        let number = self.next.fetch_add(1, Ordering::SeqCst);
        if content.head[..] != number.to_le_bytes() {
            return Err(ServeError::ChunkMissing);
        }
        progress.known_blocks = None;
        let work = shard_api::tasks::spawn(async move {
            progress.sink = sink.write(content.body).await.map_err(ServeError::from);
            drop(progress);
        });
        *self.work.lock() = Some(work.abort_handle());
        Ok(Content::default())
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        if let Some(work) = self.work.get_mut() {
            work.abort();
        }
    }
}

fn busy() -> Content {
    Bytes::from_static(BUSY).into()
}

/// Opens the writer of a transfer, and lists the blocks that need not be sent. Blocks on the disk.
fn prepare(
    begin: &Begin,
    replica: &Arc<Replica>,
    inbox: InboxGuard,
    meter: CopyMeter,
) -> Reception {
    let mut known_blocks = None;
    let writer = if begin.keeps_blocks {
        meter.resume(inbox.added_bytes());
        let position = begin.meta.last_log_id.map_or(0, |log_id| log_id.index);
        let writer = open_keeping(replica, inbox, position).map_err(Broken::from);
        known_blocks = writer.as_ref().ok().map(|writer| writer.known_blocks().encode());
        writer.inspect_err(|broken| drop(replica.break_with(broken)))
    } else {
        Ok(SnapshotWriter::new(replica).with_inbox(inbox))
    };
    let sink = writer.map(|writer| ChunkSink::new(writer, meter)).map_err(ServeError::from);
    Reception { sink, known_blocks }
}

fn open_keeping(
    replica: &Arc<Replica>,
    mut inbox: InboxGuard,
    position: u64,
) -> Result<SnapshotWriter, store::Error> {
    inbox.open(&*replica.store, position)?;
    Ok(SnapshotWriter::new(replica).with_inbox(inbox).keeping(blocks_of(replica)?))
}

impl IncomingSnapshots {
    /// Drops the transfers of a peer whose connection is gone.
    pub fn forget(&self, peer: NodeId) {
        self.open.lock().retain(|_, transfer| transfer.begin.from != peer);
    }

    /// Drops transfers that receive no more calls. A sender stops calling if another node has become
    /// the leader, and can bring this replica up to date from its log.
    pub fn drop_abandoned(&self) {
        self.open.lock().retain(|_, it| it.called_at.lock().elapsed() < ABANDONED_AFTER);
    }

    pub fn inbox(&self, shard: ShardId) -> Arc<tokio::sync::Mutex<Inbox>> {
        let new = || Arc::new(tokio::sync::Mutex::new(Inbox::of(shard)));
        self.inboxes.lock().entry(shard).or_insert_with(new).clone()
    }

    /// Ends the shard's transfer, and locks its inbox once the staged parts are deleted.
    pub async fn take_inbox(&self, shard: ShardId) -> InboxGuard {
        self.open.lock().remove(&shard);
        self.inbox(shard).lock_owned().await
    }

    pub async fn begin(
        &self,
        replica: &Arc<Replica>,
        from: NodeId,
        content: &Content,
    ) -> Result<Content, ServeError> {
        let (vote, meta) = wire::decode_snapshot(&content.head)?;
        let keeps_blocks = content.body.first().is_some_and(|body| body == KEEPS_BLOCKS);
        let transfer = self.open(replica, Begin { from, vote, meta, keeps_blocks })?;
        let reply = transfer.answer_begin().await;
        reply.inspect_err(|_| self.close(replica.shard(), &transfer))
    }

    /// The transfer that a `SnapshotBegin` call announces: a new one, unless the call is repeated.
    fn open(&self, replica: &Arc<Replica>, begin: Begin) -> Result<Arc<Transfer>, ServeError> {
        let shard = replica.shard();
        let mut open = self.open.lock();
        if let Some(earlier) = open.get(&shard) {
            if earlier.begin == begin && earlier.next.load(Ordering::SeqCst) == 0 {
                return Ok(earlier.clone());
            }
            if earlier.begin.vote > begin.vote {
                return Err(ServeError::LaterLeader);
            }
        }
        let Begin { from, vote, meta, .. } = &begin;
        tracing::info!(%shard, %from, %vote, ?meta.last_log_id, "a snapshot begins");
        let meter = self.copies.begin(shard, *from);
        let transfer = Arc::new(Transfer::start(begin, replica.clone(), self.inbox(shard), meter));
        open.insert(shard, transfer.clone());
        Ok(transfer)
    }

    fn find(&self, shard: ShardId, from: NodeId) -> Option<Arc<Transfer>> {
        self.open.lock().get(&shard).filter(|transfer| transfer.begin.from == from).cloned()
    }

    /// Removes a transfer, unless another has taken its place.
    fn close(&self, shard: ShardId, transfer: &Arc<Transfer>) {
        let mut open = self.open.lock();
        if open.get(&shard).is_some_and(|open| Arc::ptr_eq(open, transfer)) {
            open.remove(&shard);
        }
    }

    pub async fn accept(
        &self,
        shard: ShardId,
        from: NodeId,
        content: Content,
    ) -> Result<Content, ServeError> {
        let transfer = self.find(shard, from).ok_or(ServeError::NotBegun)?;
        let reply = transfer.accept(content).await;
        reply.inspect_err(|_| self.close(shard, &transfer))
    }

    pub async fn finish(
        &self,
        group: &RaftGroup,
        from: NodeId,
        head: &[u8],
    ) -> Result<Content, ServeError> {
        let (vote, meta) = wire::decode_snapshot(head)?;
        let Some(transfer) = self.find(group.shard, from) else {
            return self.finish_again(group, &meta).await;
        };
        self.close(group.shard, &transfer);
        let staged = transfer.progress.lock().await.take_sink()?.finish()?;
        let position = staged.position()?;
        if position != meta {
            return Err(ServeError::OtherPosition);
        }
        let snapshot = Snapshot { meta, snapshot: SnapshotData::Staged(staged) };
        let vote = install(group, vote, snapshot).await?;
        Ok(encode_vote(&vote).into())
    }

    /// Answers a sender that has lost the reply to its request to install a snapshot.
    async fn finish_again(
        &self,
        group: &RaftGroup,
        meta: &SnapshotMeta,
    ) -> Result<Content, ServeError> {
        // The installation may still be under way.
        let is_receiving = self.open.lock().contains_key(&group.shard);
        if !is_receiving {
            drop(timeout(ABANDONED_AFTER, self.inbox(group.shard).lock_owned()).await);
        }
        if group.replica.applied() < meta.last_log_id {
            return Err(ServeError::NotBegun);
        }
        Ok(encode_vote(&group.metrics().vote).into())
    }
}

async fn install(group: &RaftGroup, vote: Vote, snapshot: Snapshot) -> Result<Vote, ServeError> {
    let meta: SnapshotMeta = snapshot.meta.clone();
    let stopped = group.feed.stop();
    // Waits until earlier appends are answered. If the peer is too slow, their replies are lost.
    drop(timeout(DRAIN_TIMEOUT, stopped.drained()).await);
    let installed = group.raft.install_full_snapshot(vote, snapshot).await;
    drop(stopped);
    let response = installed?;
    tracing::info!(shard = %group.shard, at = ?meta.last_log_id, "a snapshot is installed");
    Ok(response.vote)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use openraft::EntryPayload;
    use replica::repair;
    use replica::rig::{
        NodeStorage, Process, SHARD, at, chunks, entry, hash_at, last_log_id, receive,
    };
    use replica::runtime::offload::Offload;
    use replica::runtime::types::{Entry, encode_vote, log_id};
    use replica::snapshot::ranges::BlockRanges;

    use super::*;
    use crate::group::shard::{GroupSetup, Times};
    use crate::rig::{ME, PEER, router_without_peers};

    /// Starts the group of a replica whose peers are unreachable.
    async fn group_of(process: &Process) -> RaftGroup {
        let second = Duration::from_secs(1);
        let setup = GroupSetup {
            node: ME,
            map: None,
            replica: process.replica.clone(),
            journal: process.journal.clone(),
            router: router_without_peers(),
            times: Times { heartbeat: second, election: (second * 5, second * 10) },
            fatal: Arc::new(|_, broken| panic!("{broken}")),
            quiet: false,
        };
        RaftGroup::start(setup).await.unwrap()
    }

    #[test]
    fn a_snapshot_does_not_hold_back_later_entries_of_the_log() {
        let (chunks, meta) = chunks(&at(&NodeStorage::new(1), 10));
        let mut process = NodeStorage::new(2).start();
        let staged = receive(&process, &chunks).unwrap();
        let snapshot = Snapshot { meta, snapshot: SnapshotData::Staged(staged) };
        let vote = Vote::new_committed(1, PEER.0);
        let last = last_log_id(15);
        let first = Entry { log_id: log_id(1, 0), payload: EntryPayload::Blank };
        let entries = std::iter::once(first).chain((1..=15).map(entry)).collect();
        let uncommitted = wire::Append { vote, prev_log_id: None, entries, leader_commit: None };
        let commit =
            wire::Append { vote, prev_log_id: last, entries: Vec::new(), leader_commit: last };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let group = group_of(&process).await;
            tokio::spawn(async move {
                while process.committer.step().is_ok() {
                    tokio::task::yield_now().await;
                }
            });
            assert!(group.raft.append_entries(uncommitted).await.unwrap().is_ok());
            assert_eq!(install(&group, vote, snapshot).await.unwrap(), vote);
            assert!(group.raft.append_entries(commit).await.unwrap().is_ok());
            let wait = group.raft.wait(Some(Duration::from_secs(30)));
            wait.applied_index(Some(15), "all entries are applied").await.unwrap();
            assert_eq!(group.replica.hash(), (last, hash_at(15)));
        });
    }

    #[test]
    fn a_replica_with_a_copied_checkpoint_refuses_leaders_of_earlier_terms() {
        let (chunks, meta) = chunks(&at(&NodeStorage::new(1), 90));
        assert_eq!(meta.last_log_id.map(|id| id.leader_id.term), Some(3));
        let node = NodeStorage::new(2);
        let leader_in = |term| Vote::new_committed(term, PEER.0);
        {
            let (journal, mut committer) = node.journal();
            journal.save_vote(SHARD, encode_vote(&leader_in(1)), Box::new(drop));
            let store = Arc::new(node.store.clone());
            let mut writer = repair::begin(store, SHARD, Offload::inline()).unwrap();
            chunks.iter().for_each(|chunk| writer.accept(chunk).unwrap());
            let mut copy = Box::pin(repair::install(&journal, SHARD, writer.finish().unwrap()));
            while copy.as_mut().now_or_never().transpose().unwrap().is_none() {
                committer.step().unwrap();
            }
        }
        let mut process = node.start();
        let heartbeat = |term| wire::Append {
            vote: leader_in(term),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let group = group_of(&process).await;
            tokio::spawn(async move {
                while process.committer.step().is_ok() {
                    tokio::task::yield_now().await;
                }
            });
            assert!(group.raft.append_entries(heartbeat(2)).await.unwrap().is_err());
            assert!(group.raft.append_entries(heartbeat(3)).await.unwrap().is_ok());
        });
    }

    /// The call with which the leader of a term begins a snapshot.
    fn begin_call(term: u64, from: NodeId) -> Content {
        let meta = SnapshotMeta { last_log_id: last_log_id(10), ..SnapshotMeta::default() };
        let head = wire::encode_snapshot(&Vote::new_committed(term, from.0), &meta);
        Content { head, body: vec![Bytes::from_static(KEEPS_BLOCKS)] }
    }

    fn chunk_call(number: u64, body: Vec<Bytes>) -> Content {
        Content { head: Bytes::copy_from_slice(&number.to_le_bytes()), body }
    }

    /// Otherwise a partial snapshot would occupy the disk for as long as the connection lives, even
    /// if another node leads whose log is enough.
    #[tokio::test(start_paused = true)]
    async fn a_snapshot_that_receives_no_more_chunks_is_dropped() {
        let process = NodeStorage::new(1).start();
        let transfers = IncomingSnapshots::default();
        transfers.begin(&process.replica.untyped(), PEER, &begin_call(1, PEER)).await.unwrap();
        tokio::time::advance(ABANDONED_AFTER / 2).await;
        transfers.drop_abandoned();
        assert!(transfers.inbox(SHARD).try_lock().is_err(), "more may come");
        tokio::time::advance(ABANDONED_AFTER).await;
        transfers.drop_abandoned();
        assert!(transfers.inbox(SHARD).try_lock().is_ok());
    }

    /// Two leaders that took turns would never complete a snapshot.
    #[tokio::test(start_paused = true)]
    async fn only_a_later_leader_ends_the_snapshot_of_another() {
        let process = NodeStorage::new(1).start();
        let transfers = IncomingSnapshots::default();
        let begin = async |term, from| {
            transfers.begin(&process.replica.untyped(), from, &begin_call(term, from)).await
        };
        let other = NodeId(3);
        begin(2, PEER).await.unwrap();
        assert!(matches!(begin(1, other).await, Err(ServeError::LaterLeader)));
        transfers.accept(SHARD, PEER, chunk_call(0, Vec::new())).await.unwrap();
        begin(3, other).await.unwrap();
        let late = transfers.accept(SHARD, PEER, chunk_call(1, Vec::new())).await;
        assert!(matches!(late, Err(ServeError::NotBegun)));
        transfers.accept(SHARD, other, chunk_call(0, Vec::new())).await.unwrap();
    }

    /// If the call timed out instead, the sender would begin again, and meet the same long work.
    #[tokio::test(start_paused = true)]
    async fn a_call_that_waits_for_long_work_is_to_be_repeated() {
        let process = NodeStorage::new(1).start();
        let transfers = IncomingSnapshots::default();
        let begin =
            async || transfers.begin(&process.replica.untyped(), PEER, &begin_call(1, PEER)).await;
        let inbox = transfers.take_inbox(SHARD).await;
        assert_eq!(begin().await.unwrap().head, BUSY);
        drop(inbox);
        assert_eq!(begin().await.unwrap().body, [BlockRanges::default().encode()]);

        let chunk = async || transfers.accept(SHARD, PEER, chunk_call(0, Vec::new())).await;
        let writing = transfers.find(SHARD, PEER).unwrap().wait_for_work().await;
        assert_eq!(chunk().await.unwrap().head, BUSY);
        drop(writing);
        assert!(chunk().await.unwrap().head.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_chunk_that_cannot_be_written_fails_the_next_call() {
        let process = NodeStorage::new(1).start();
        let transfers = IncomingSnapshots::default();
        transfers.begin(&process.replica.untyped(), PEER, &begin_call(1, PEER)).await.unwrap();
        let damaged = vec![Bytes::from_static(b"no chunk")];
        transfers.accept(SHARD, PEER, chunk_call(0, damaged)).await.unwrap();
        let next = transfers.accept(SHARD, PEER, chunk_call(1, Vec::new())).await;
        assert!(matches!(next, Err(ServeError::Snapshot(_))));
    }
}
