//! Receives append requests: one `Raft::stream_append` for each session, so that a shard's log
//! entries keep their order and shards don't wait for each other. Replies are sent in order.
//!
//! Log entries are held back while this node's checkpoints are behind, or while many committed ones
//! wait to be applied. This bounds the dirty data of followers too. Heartbeats have sessions of
//! their own and carry no log entries. They are never held back, so nobody campaigns against a live
//! leader. A checkpoint needs the journal's sync and the store, and neither waits for log entries
//! that are held back.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base::{NodeId, ShardId};
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use replica::runtime::types::Entry;
use tokio::sync::mpsc;
use transport::{Lane, Link, Message};

use crate::group::append::WINDOW_BYTES;
use crate::group::feed::{Feed, Serving};
use crate::group::shard::RaftGroup;
use crate::peers::router::host::{AppendSession, IncomingAppend};
use crate::peers::router::kind;
use crate::peers::wire::{Append, encode_appended};

/// Most bytes that may wait in a session here. The sender has at most a window and one append in
/// flight. Twice the window leaves room for a sender whose window is larger.
const WAITING_BYTES_MAX: usize = 2 * WINDOW_BYTES;

/// Most bytes of a session that are committed and not yet applied. Above this, applying is the
/// bottleneck, and more log entries would become dirty long after they were passed to openraft.
const UNAPPLIED_BYTES_MAX: usize = 1 << 20;

/// Interval at which a session checks whether appends that it holds back may continue.
const CHECK_EVERY: Duration = Duration::from_millis(10);

/// A hook with which the node can delay log entries before they reach a replica.
pub trait AppendGuard: Send + Sync {
    /// Returns a future that must complete before the shard receives these log entries; `None` if it
    /// may receive them now.
    fn wait_for(&self, shard: ShardId, entries: &[Entry]) -> Option<BoxFuture<'_, ()>>;
}

/// Append sessions that peers have opened to this node.
pub struct Sessions {
    open: Mutex<BTreeMap<(NodeId, u64), OpenSession>>,
    guard: Arc<dyn AppendGuard>,
}

/// The receiving end of a peer's append session.
struct OpenSession {
    shard: ShardId,
    /// `None` once an append was refused, because none may follow it.
    appends: Option<mpsc::UnboundedSender<IncomingAppend>>,
    waiting_bytes: Arc<AtomicUsize>,
    feed: Feed,
}

impl OpenSession {
    fn push(&mut self, arrived: IncomingAppend) -> bool {
        let full = self.waiting_bytes.load(Ordering::Relaxed) >= WAITING_BYTES_MAX;
        if full || self.feed.is_stopped() {
            self.appends = None;
        }
        self.waiting_bytes.fetch_add(arrived.bytes, Ordering::Relaxed);
        let Some(appends) = &self.appends else { return false };
        appends.send(arrived).is_ok()
    }
}

impl Sessions {
    pub fn new(guard: Arc<dyn AppendGuard>) -> Self {
        Self { open: Mutex::default(), guard }
    }

    /// Accepts an append. The first one opens its session. Returns false if the shard's group
    /// doesn't run here, has ended or receives no appends now, or if the sender exceeds
    /// `WAITING_BYTES_MAX`.
    pub fn append(
        self: &Arc<Self>,
        link: &Arc<dyn Link>,
        session: AppendSession,
        arrived: IncomingAppend,
        group: impl FnOnce() -> Option<RaftGroup>,
    ) -> bool {
        let key = (session.from, session.session);
        let mut all = self.open.lock();
        if let Some(open) = all.get_mut(&key) {
            if open.shard != session.shard {
                return false;
            }
            return open.push(arrived);
        }
        let Some(group) = group().filter(|group| !group.feed.is_stopped()) else { return false };
        let (appends, receiver) = mpsc::unbounded_channel();
        let waiting_bytes = Arc::<AtomicUsize>::default();
        let shard = session.shard;
        let feed = group.feed.clone();
        let appends = Some(appends);
        let mut open = OpenSession { shard, appends, waiting_bytes: waiting_bytes.clone(), feed };
        open.push(arrived);
        all.insert(key, open);
        drop(all);
        let held = HeldAppends::new(receiver, waiting_bytes, group.clone(), self.guard.clone());
        group.thread.clone().spawn(serve(self.clone(), link.clone(), group, session, held));
        true
    }

    /// Ends a session because its sender is done. Appends that were passed to openraft are still
    /// answered; those held back are dropped.
    pub fn end(&self, from: NodeId, session: u64) {
        self.open.lock().remove(&(from, session));
    }

    /// Ends the sessions of a peer whose connection is gone.
    pub fn forget(&self, peer: NodeId) {
        let mut open = self.open.lock();
        open.retain(|(from, _), _| *from != peer);
    }
}

/// Appends of a session that wait to be passed to openraft.
struct HeldAppends {
    arriving: mpsc::UnboundedReceiver<IncomingAppend>,
    waiting_bytes: Arc<AtomicUsize>,
    group: RaftGroup,
    guard: Arc<dyn AppendGuard>,
    /// Last index and size in bytes of each append that was passed to openraft and, as far as is
    /// known, is not applied.
    unapplied: VecDeque<(u64, usize)>,
    committed: u64,
}

impl HeldAppends {
    fn new(
        arriving: mpsc::UnboundedReceiver<IncomingAppend>,
        waiting_bytes: Arc<AtomicUsize>,
        group: RaftGroup,
        guard: Arc<dyn AppendGuard>,
    ) -> Self {
        Self { arriving, waiting_bytes, group, guard, unapplied: VecDeque::new(), committed: 0 }
    }

    fn into_stream(self) -> impl Stream<Item = Append> + Send {
        futures::stream::unfold(self, async |mut held| Some((held.next().await?, held)))
    }

    /// Returns the next append once it may be passed to openraft. Returns `None` when the session
    /// has ended or the append is refused: the sender sends the remaining appends again.
    async fn next(&mut self) -> Option<Append> {
        let IncomingAppend { append, bytes } = self.arriving.recv().await?;
        if let Err(why) = self.group.history.admit_append(&self.group, &append).await {
            tracing::debug!(shard = %self.group.shard, %why, "an append is refused");
            return None;
        }
        if let Some(mut wait) = self.guard.wait_for(self.group.shard, &append.entries) {
            while tokio::time::timeout(CHECK_EVERY, &mut wait).await.is_err() {
                if self.arriving.is_closed() {
                    return None;
                }
            }
        }
        if let Some(last) = append.entries.last() {
            while self.holds_back() {
                if self.arriving.is_closed() {
                    return None;
                }
                tokio::time::sleep(CHECK_EVERY).await;
            }
            self.unapplied.push_back((last.log_id.index, bytes));
        }
        self.waiting_bytes.fetch_sub(bytes, Ordering::Relaxed);
        let committed = append.leader_commit.map_or(0, |commit| commit.index);
        self.committed = self.committed.max(committed);
        Some(append)
    }

    /// Whether the next log entries must wait. Unapplied ones count only if they are known to be
    /// committed: others may need the next entries in order to be committed.
    fn holds_back(&mut self) -> bool {
        if self.group.replica.is_pressed() {
            return true;
        }
        let applied = self.group.replica.applied().map_or(0, |applied| applied.index);
        while self.unapplied.front().is_some_and(|(index, _)| *index <= applied) {
            self.unapplied.pop_front();
        }
        let due = self.unapplied.iter().take_while(|(index, _)| *index <= self.committed);
        due.map(|(_, bytes)| bytes).sum::<usize>() > UNAPPLIED_BYTES_MAX
    }
}

async fn serve(
    sessions: Arc<Sessions>,
    link: Arc<dyn Link>,
    group: RaftGroup,
    session: AppendSession,
    held: HeldAppends,
) {
    let _serving = Serving::new(&group.feed);
    let AppendSession { from, shard, session } = session;
    let feed = group.feed.clone();
    // Once the group's feed stops, openraft receives no more appends of this session.
    let until_stopped = held.into_stream().take_until(async move { feed.stopped().await });
    let mut results = pin!(group.raft.stream_append(until_stopped));
    let mut number = 0;
    let mut is_lost = true;
    while let Some(Ok(appended)) = results.next().await {
        let head = encode_appended(&appended);
        let body = Vec::new();
        let message = Message { shard, kind: kind::APPENDED, session, number, head, body };
        number += 1;
        let sent = link.send(from, Lane::Urgent, message);
        if sent.is_err() || appended.is_err() {
            is_lost = false;
            break;
        }
    }
    if is_lost {
        let lost = Message { shard, kind: kind::APPEND_LOST, session, ..Message::default() };
        drop(link.send(from, Lane::Urgent, lost));
    }
    sessions.end(from, session);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrived(bytes: usize) -> IncomingAppend {
        let vote = replica::runtime::types::Vote::new(1, 1);
        let append = Append { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        IncomingAppend { append, bytes }
    }

    #[tokio::test]
    async fn a_session_refuses_an_append_above_its_limit_and_all_later_ones() {
        let (appends, mut receiver) = mpsc::unbounded_channel();
        let mut open = OpenSession {
            shard: ShardId(1),
            appends: Some(appends),
            waiting_bytes: Arc::default(),
            feed: Feed::default(),
        };
        let accepted = (0..100).take_while(|_| open.push(arrived(1 << 20))).count();
        assert_eq!(accepted, WAITING_BYTES_MAX >> 20);
        while let Some(one) = receiver.recv().await {
            open.waiting_bytes.fetch_sub(one.bytes, Ordering::Relaxed);
        }
        assert!(!open.push(arrived(1)), "an append was lost before this one");
    }
}
