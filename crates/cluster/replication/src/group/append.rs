//! Sends append requests to a follower: one session over the link, with many requests in flight and
//! replies in order. A session ends with an error when the connection goes down, when a reply takes
//! too long, or when the follower lacks log entries that are to be purged.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use base::{NodeId, ShardId};
use futures::Stream;
use openraft::errors::{NetworkError, RPCError, Unreachable};
use openraft::raft::StreamAppendError;
use replica::runtime::types::TypeConfig;
use replica::state::Replica;
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep};
use transport::{Lane, Message};

use crate::group::commit_notice::CommitNotice;
use crate::group::spares::{Followers, Spare};
use crate::limits::time_on_slowest_line;
use crate::peers::router::{Router, kind};
use crate::peers::wire::{Append, Appended, encode_append};

/// Most bytes of a shard's log entries in flight to one follower. Bounds the memory that a slow
/// follower costs. Enough for a gigabit link with 30 ms from an append to its synced reply.
pub(crate) const WINDOW_BYTES: usize = 4 << 20;

/// Most requests in flight: openraft's receiver accepts 64 before it waits.
const WINDOW_REQUESTS: usize = 64;

type Item = Result<Appended, RPCError<TypeConfig>>;

/// The follower and shard to which an append session sends log entries, and the session's timeout.
#[derive(Clone)]
pub(crate) struct Target {
    pub router: Arc<Router>,
    pub peer: NodeId,
    pub shard: ShardId,
    /// Heartbeats use [`Lane::Urgent`], so that they don't queue behind log entries.
    pub(crate) lane: Lane,
    /// Timeout of the oldest request. The time that its bytes need on the slowest supported line is
    /// added.
    pub timeout: Duration,
    /// The local replica, whose log entries are sent.
    pub replica: Arc<Replica>,
}

/// Sends the append requests from `input` to one follower, and yields the follower's replies in order.
pub(crate) struct AppendStream<S> {
    target: Target,
    session: Option<OpenSession>,
    input: Option<S>,
    /// `None` for heartbeats, and for the meta group, whose commits other nodes wait for.
    notice: Option<CommitNotice>,
    /// `None` in the same cases.
    spare: Option<Spare>,
    in_flight: VecDeque<usize>,
    in_flight_bytes: usize,
    number: u64,
    deadline: Pin<Box<Sleep>>,
    ended: bool,
}

struct OpenSession {
    number: u64,
    answers: mpsc::UnboundedReceiver<Appended>,
}

impl<S> AppendStream<S>
where
    S: Stream<Item = Append> + Unpin,
{
    /// Opens no session yet: the first request does. openraft backs off only after an error that
    /// the stream yields. An earlier error would make it retry at once, for ever.
    pub(crate) fn new(target: Target, followers: &Followers, input: S) -> Self {
        let deadline = Box::pin(tokio::time::sleep(target.timeout));
        let may_delay = target.lane == Lane::Log && !target.shard.is_meta();
        let spare = may_delay.then(|| Spare::new(followers.clone(), target.peer));
        Self {
            target,
            session: None,
            input: Some(input),
            notice: may_delay.then(CommitNotice::new),
            spare,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            number: 0,
            deadline,
            ended: false,
        }
    }

    fn session(&mut self) -> Result<u64, RPCError<TypeConfig>> {
        if let Some(session) = &self.session {
            return Ok(session.number);
        }
        let opened = self.target.router.open_session(self.target.peer, self.target.shard);
        let (number, answers) =
            opened.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))?;
        self.session = Some(OpenSession { number, answers });
        Ok(number)
    }

    fn has_room(&self) -> bool {
        self.in_flight_bytes < WINDOW_BYTES && self.in_flight.len() < WINDOW_REQUESTS
    }

    fn send(&mut self, append: &Append) -> Result<(), RPCError<TypeConfig>> {
        self.target.router.batching.note_append(self.target.shard, append);
        let (head, body) = encode_append(append);
        let message = Message {
            shard: self.target.shard,
            kind: kind::APPEND,
            session: self.session()?,
            number: self.number,
            head,
            body,
        };
        let bytes = message.bytes();
        let sent = self.target.router.link.send(self.target.peer, self.target.lane, message);
        sent.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))?;
        self.number += 1;
        self.in_flight.push_back(bytes);
        self.in_flight_bytes += bytes;
        if self.in_flight.len() == 1 {
            self.restart_timeout();
        }
        Ok(())
    }

    fn reply_arrived(&mut self, appended: &Appended) {
        self.in_flight_bytes -= self.in_flight.pop_front().unwrap_or(0);
        self.restart_timeout();
        if let (Some(spare), Ok(Some(matched))) = (&mut self.spare, appended) {
            let me = self.target.router.me().node;
            let replica = &self.target.replica;
            spare.acknowledged(matched.index, |faster| {
                replica.is_quorum(|node| node == me || faster.contains(&node))
            });
        }
    }

    /// Restarts the timeout for the oldest request, because the requests before it are answered.
    /// The timeout isn't needed to detect a dead peer: a connection that goes down ends its
    /// sessions at once.
    fn restart_timeout(&mut self) {
        let bytes = self.in_flight.front().copied().unwrap_or(0);
        let timeout = self.target.timeout + time_on_slowest_line(bytes);
        self.deadline.as_mut().reset(Instant::now() + timeout);
    }

    /// Whether the peer lacks log entries that are to be purged. openraft keeps every entry that a
    /// streaming peer has not acknowledged, so a slow peer would keep the journal from shrinking,
    /// for ever. Once its session ends, the entries are purged and the peer gets a snapshot.
    fn is_too_far_behind(&self, appended: &Appended) -> bool {
        let (Lane::Log, Ok(matched)) = (self.target.lane, appended) else { return false };
        let matched = matched.map_or(0, |matched| matched.index);
        self.target.replica.holds.advance(self.target.peer, matched);
        matched < self.target.replica.purge_wanted()
    }

    /// Logs an error if a follower has lost acknowledged log entries. A heartbeat names the last
    /// entry that the peer has acknowledged, so a conflict with it means that the peer has lost
    /// that entry.
    fn log_lost_entries(&self, appended: &Appended) {
        let Target { lane, peer, shard, .. } = &self.target;
        if let (Lane::Urgent, Err(StreamAppendError::Conflict(at))) = (lane, appended) {
            tracing::error!(
                %peer, %shard, acknowledged = at.index,
                "a follower lost log entries that it had acknowledged, and receives them again: \
                 its disk does not keep synced data, or its files were changed"
            );
        }
    }

    fn end(&mut self, item: Item) -> Poll<Option<Item>> {
        self.ended = true;
        Poll::Ready(Some(item))
    }

    /// Sends pending requests while the window has room. An error ends the session.
    fn poll_input(&mut self, context: &mut Context<'_>) -> Result<(), RPCError<TypeConfig>> {
        if let Some(spare) = &mut self.spare
            && spare.is_paused(context)
        {
            return Ok(());
        }
        let mut has_sent_entries = false;
        while self.has_room() {
            let Some(input) = self.input.as_mut() else { break };
            let next = match (Pin::new(input).poll_next(context), &mut self.notice) {
                (Poll::Ready(Some(append)), Some(notice)) => {
                    notice.pass(append, self.target.router.batching.delay())
                }
                (Poll::Ready(Some(append)), None) => Some(append),
                (Poll::Ready(None), notice) => {
                    self.input = None;
                    notice.as_mut().and_then(CommitNotice::take)
                }
                (Poll::Pending, notice) => {
                    let due = notice.as_mut().and_then(|notice| notice.take_due(context));
                    if has_sent_entries && let Some(spare) = &mut self.spare {
                        spare.sent_all(self.target.router.batching.delay());
                    }
                    if let Some(append) = due {
                        self.send(&append)?;
                    }
                    return Ok(());
                }
            };
            if let Some(append) = next {
                has_sent_entries |= !append.entries.is_empty();
                self.send(&append)?;
            }
        }
        Ok(())
    }
}

impl<S> Stream for AppendStream<S>
where
    S: Stream<Item = Append> + Unpin,
{
    type Item = Item;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Item>> {
        let this = self.get_mut();
        if this.ended {
            return Poll::Ready(None);
        }
        // Replies come first, because they make room in the window.
        let answer = match &mut this.session {
            Some(session) => session.answers.poll_recv(context),
            None => Poll::Pending,
        };
        if let Poll::Ready(Some(appended)) = answer {
            this.reply_arrived(&appended);
            if appended.is_err() {
                this.log_lost_entries(&appended);
                return this.end(Ok(appended));
            }
            if this.is_too_far_behind(&appended) {
                let error = NetworkError::from_string("the peer is too far behind");
                return this.end(Err(RPCError::Network(error)));
            }
            if let Err(error) = this.poll_input(context) {
                tracing::debug!(peer = %this.target.peer, %error, "an append session ends");
                this.input = None;
            }
            return Poll::Ready(Some(Ok(appended)));
        }
        if answer.is_ready() {
            let error = NetworkError::from_string("the connection or the peer's group went down");
            return this.end(Err(RPCError::Network(error)));
        }
        let opened = this.session.is_some();
        if let Err(error) = this.poll_input(context) {
            return this.end(Err(error));
        }
        if !opened && this.session.is_some() {
            // The new session's replies have not been polled yet, so nothing would wake this task.
            context.waker().wake_by_ref();
        }
        if this.in_flight.is_empty() {
            if this.input.is_none() {
                this.ended = true;
                return Poll::Ready(None);
            }
        } else if this.deadline.as_mut().poll(context).is_ready() {
            let error = NetworkError::from_string("an append was not answered in time");
            return this.end(Err(RPCError::Network(error)));
        }
        Poll::Pending
    }
}

impl<S> Drop for AppendStream<S> {
    fn drop(&mut self) {
        let Some(session) = &self.session else { return };
        self.target.router.close_session(session.number);
        let end = Message {
            shard: self.target.shard,
            kind: kind::APPEND_END,
            session: session.number,
            ..Message::default()
        };
        drop(self.target.router.link.send(self.target.peer, self.target.lane, end));
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt, poll};
    use replica::rig::{NodeStorage, SHARD};
    use replica::runtime::types::log_id;

    use super::*;
    use crate::peers::batching::DELAY;
    use crate::peers::wire::encode_appended;
    use crate::rig::{PEER, appended, arrive, router_connected_to, router_with_peer};

    /// Otherwise an isolated leader could take an old reply for a current one, and answer reads
    /// with stale data.
    #[tokio::test(start_paused = true)]
    async fn a_heartbeat_is_never_answered_by_the_reply_to_an_earlier_one() {
        let process = NodeStorage::new(1).start();
        let router = router_connected_to(Arc::default(), [2]);
        let target = Target {
            router: router.clone(),
            peer: NodeId(2),
            shard: SHARD,
            lane: Lane::Urgent,
            timeout: Duration::from_secs(1),
            replica: process.replica.clone(),
        };
        let heartbeat = || {
            let vote = replica::runtime::types::Vote::new(1, 1);
            let append =
                Append { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
            AppendStream::new(
                target.clone(),
                &Followers::default(),
                futures::stream::iter([append]),
            )
        };
        let answer = |session| {
            let head = encode_appended(&Ok(None));
            let message =
                Message { shard: SHARD, kind: kind::APPENDED, session, head, ..Message::default() };
            arrive(&router, message);
        };
        let mut first = heartbeat();
        assert!(first.next().await.unwrap().is_err(), "nobody answers in time");
        let mut second = heartbeat();
        assert!(poll!(second.next()).is_pending());
        answer(1);
        assert!(poll!(second.next()).is_pending(), "this was the reply to the first one");
        answer(2);
        assert!(matches!(second.next().await, Some(Ok(Ok(None)))));
    }

    /// Whether a session continues after its peer has acknowledged log entries up to `matched`,
    /// while those up to and including 10 are to be purged.
    async fn continues_after(lane: Lane, matched: u64) -> bool {
        let replica = NodeStorage::new(1).start().replica.clone();
        replica.set_purge(Some(10));
        let (router, link) = router_with_peer(7);
        let shard = replica.shard();
        let timeout = Duration::from_secs(9);
        let target = Target { router: router.clone(), peer: PEER, shard, lane, timeout, replica };
        let vote = replica::runtime::types::Vote::new(1, 1);
        let append = Append { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let appends = futures::stream::iter([append]).chain(futures::stream::pending());
        let mut answers = AppendStream::new(target, &Followers::default(), appends);
        assert!(answers.next().now_or_never().is_none());
        let session = link.sent.lock()[0].session;
        let head = encode_appended(&Ok(Some(log_id(1, matched))));
        arrive(
            &router,
            Message { shard, kind: kind::APPENDED, session, head, ..Message::default() },
        );
        answers.next().await.unwrap().is_ok()
    }

    #[tokio::test]
    async fn a_session_ends_if_its_peer_lacks_entries_that_are_to_be_purged() {
        assert!(continues_after(Lane::Log, 10).await);
        assert!(!continues_after(Lane::Log, 9).await, "it would keep the journal from shrinking");
        assert!(continues_after(Lane::Urgent, 9).await, "a heartbeat counts, whoever is behind");
    }

    /// A large log entry can take longer on a slow line than the timeout of a session. If the
    /// session ended then, the entry would be sent again each time, and never arrive.
    #[tokio::test(start_paused = true)]
    async fn the_timeout_of_an_append_grows_with_its_size() {
        let replica = NodeStorage::new(1).start().replica.clone();
        let (router, link) = router_with_peer(7);
        let shard = replica.shard();
        let timeout = Duration::from_secs(5);
        let target =
            Target { router: router.clone(), peer: PEER, shard, lane: Lane::Log, timeout, replica };
        let append = |bytes: usize| {
            let payload = openraft::EntryPayload::Normal(replica::runtime::types::Proposal(
                vec![0; bytes].into(),
            ));
            let entries = vec![replica::runtime::types::Entry { log_id: log_id(1, 1), payload }];
            Append {
                vote: replica::runtime::types::Vote::new(1, 1),
                prev_log_id: None,
                entries,
                leader_commit: None,
            }
        };
        let appends = futures::stream::iter([append(3 << 20), append(100)]);
        let mut answers = AppendStream::new(
            target,
            &Followers::default(),
            appends.chain(futures::stream::pending()),
        );
        assert!(answers.next().now_or_never().is_none());
        let moving = time_on_slowest_line(3 << 20);
        assert!(moving > timeout, "a session that ignores the size would have ended");
        tokio::time::advance(moving).await;
        assert!(answers.next().now_or_never().is_none(), "it gave up a request in flight");
        arrive(&router, appended(shard, link.sent.lock()[0].session));
        assert!(answers.next().await.unwrap().is_ok());
        tokio::time::advance(Duration::from_secs(4)).await;
        assert!(answers.next().now_or_never().is_none());
        tokio::time::advance(Duration::from_secs(2)).await;
        assert!(answers.next().await.unwrap().is_err(), "a small request times out earlier");
    }

    /// The requests that a follower gets for these log entries, each followed by its commit. `gaps`
    /// are the pauses after the commits. Lists their numbers of entries.
    async fn sent_with(gaps: &[Duration]) -> Vec<usize> {
        let replica = NodeStorage::new(1).start().replica.clone();
        let (router, link) = router_with_peer(7);
        let shard = replica.shard();
        let timeout = Duration::from_secs(5);
        let target = Target { router, peer: PEER, shard, lane: Lane::Log, timeout, replica };
        let (requests, mut input) = mpsc::unbounded_channel();
        let input = futures::stream::poll_fn(move |context| input.poll_recv(context));
        let mut answers = AppendStream::new(target, &Followers::default(), input);
        for (index, gap) in (1..).zip(gaps) {
            for entries in [vec![replica::rig::entry(index)], Vec::new()] {
                let vote = replica::runtime::types::Vote::new(1, 1);
                let append = Append { vote, prev_log_id: None, entries, leader_commit: None };
                requests.send(append).unwrap();
            }
            assert!(tokio::time::timeout(*gap, answers.next()).await.is_err());
        }
        link.sent.lock().iter().map(|message| message.body.len()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_has_a_message_of_its_own_only_if_no_log_entry_follows_at_once() {
        let short = DELAY / 5;
        let long = 2 * DELAY;
        assert_eq!(sent_with(&[short, short, short, short]).await, [1, 0, 1, 1, 1]);
        assert_eq!(sent_with(&[short, short, short, long]).await, [1, 0, 1, 1, 1, 0]);
        assert_eq!(sent_with(&[long, long, short]).await, [1, 0, 1, 0, 1, 0]);
    }
}
