//! Reads that a gateway answers from its own node's replica, once the leader has confirmed which
//! log entry they must see. Their replies are not encoded, and cross no network.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use shard_api::ReplyRoom;
use streams::command::Stamp;
use streams::query::Query;
use streams::reply::{Entry, Reply};

use crate::group::shard::RaftGroup;
use crate::requests::answer::Answerer;
use crate::requests::queued::{Caller, Follower, Queries, RequestError};
use crate::requests::shard::Shard;

/// The size of one call's replies from which a follower should answer from its own replica: sending such
/// replies costs the leader and the link more than a short wait costs the readers.
pub(super) const LARGE_BYTES: usize = 16 << 10;

/// The most log entries that a follower offers to wait for. More mean that it is catching up.
const ENTRIES_AWAITED_MAX: u64 = 8;

/// How long a follower waits to apply the log entries that a read must see, before it asks the leader again. The leader
/// may hold back a commit for 25 ms.
const APPLY_TIMEOUT: Duration = Duration::from_millis(40);

/// The log entries that a follower waits to apply, so that it can answer a read in place of the leader.
#[derive(Clone, Copy)]
pub(super) enum WaitFor {
    Nothing,
    /// Those that it has received, because the replies are probably above [`LARGE_BYTES`].
    ReceivedEntries,
    /// Any, because the replica is to [continue](crate::group::continuation) one of the reads.
    AnyEntry,
}

/// Describes this node's replica to the leader that gets `queries`: its term, and up to which log index
/// it offers to answer them itself.
pub(super) fn describe(
    node: NodeId,
    group: &RaftGroup,
    queries: &[Query],
    wait_for: WaitFor,
) -> Option<Follower> {
    let applied = group.replica.applied()?.index;
    let up_to = match wait_for {
        _ if group.continuation.is_lagging(applied) => applied,
        WaitFor::Nothing => applied,
        WaitFor::ReceivedEntries => group.replica.last_index().min(applied + ENTRIES_AWAITED_MAX),
        WaitFor::AnyEntry => Follower::ANY_INDEX,
    };
    let answers_up_to = queries.iter().all(Query::is_for_followers).then_some(up_to);
    Some(Follower { node, term: group.term()?, answers_up_to })
}

/// Waits until a follower has applied the log entry at `index`. Fails if that takes too long, or if
/// its replica is being replaced or deleted.
pub(super) async fn await_applied(group: &RaftGroup, index: u64) -> Result<(), RequestError> {
    let is_applied = || group.replica.applied().is_some_and(|applied| applied.index >= index);
    if !is_applied() {
        let wait = group.raft.wait(None);
        let applied = wait.applied_index_at_least(Some(index), "a follower's read");
        drop(tokio::time::timeout(APPLY_TIMEOUT, applied).await);
    }
    if is_applied() && !group.feed.is_stopped() {
        return Ok(());
    }
    group.continuation.note_missed(index);
    Err(RequestError::OutcomeUnknown)
}

/// The queries of one call, with the memory for the reply and the caller of each.
pub(super) struct ReadCall {
    pub(super) queries: Arc<Queries>,
    pub(super) rooms: Vec<ReplyRoom>,
    pub(super) callers: Vec<Caller>,
}

/// The replies to the first queries of a call.
pub(super) enum Answered {
    ByLeader(Vec<Reply<Entry>>),
    /// By this node's replica. A reply is `None` if its query needs data from the store, or follows
    /// such a query of the same caller.
    Here(Vec<Option<Reply<Entry>>>, Confirmed),
}

/// A replica that has applied everything that the queries of one call must see.
#[derive(Clone)]
pub(super) struct Confirmed {
    pub(super) shard: Arc<Shard>,
    pub(super) stamp: Stamp,
    pub(super) splits: u16,
}

impl Confirmed {
    pub(super) fn answerer(&self) -> Answerer<'_> {
        Answerer { group: &self.shard.group, stamp: self.stamp, splits: self.splits }
    }

    /// Answers the first queries of a call from this replica, as far as they need no data from the
    /// store.
    pub(super) async fn answer(self, call: &ReadCall) -> Result<Answered, RequestError> {
        let replies =
            self.answerer().some_cached(&call.queries.list, &call.rooms, &call.callers).await?;
        Ok(Answered::Here(replies, self))
    }
}
