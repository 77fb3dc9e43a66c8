//! The read barrier of a shard's leader. Once a read has passed the barrier, the applied state has
//! every write that was acknowledged before the read began.
//!
//! A leader may have been replaced without knowing it. It has not been replaced if, after the read
//! began, a quorum knew no later term: a new leader needs a vote from every quorum. A follower's read
//! request states that follower's term, which among three replicas completes the quorum. For other
//! reads the leader asks the voters for their terms, in a *round*. Unlike a heartbeat, this request
//! waits for no disk.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::linearizable_read::LinearizerOption;
use parking_lot::Mutex;

use crate::group::shard::RaftGroup;
use crate::group::typed::DataGroup;
use crate::peers::router::Router;
use crate::peers::router::call::{Method, Responder};
use crate::requests::queued::{Follower, RequestError};

/// How reads are kept from returning stale data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reads {
    /// The leader confirms its leadership with a majority. All pending reads share one round.
    #[default]
    Quorum,
    /// The leader relies on its lease.
    Lease,
}

/// How long a leader may take to apply what a read must see. A leader that lost its majority may
/// never do so: the gateway then looks for another leader, and later reads don't have to wait as
/// well.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// A round first asks only the voters whose replies completed the previous round. It asks the others after this
/// delay. So a slow voter delays only one round, and only by this much.
const ASK_ALL_AFTER: Duration = Duration::from_millis(5);

/// A log entry that this node has committed and applied as the leader of `term`.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    term: u64,
    pub index: u64,
}

/// The read barrier of one shard: confirms that this node still leads before it answers reads.
pub struct Barrier {
    pub group: DataGroup,
    router: Arc<Router>,
    reads: Reads,
    /// The voters whose replies completed the last round.
    fastest: Mutex<Vec<NodeId>>,
}

impl Barrier {
    pub fn new(group: DataGroup, router: Arc<Router>, reads: Reads) -> Self {
        Self { group, router, reads, fastest: Mutex::default() }
    }

    /// Confirms that this node led at some moment after the call, and waits until it has applied
    /// everything committed before the call.
    pub(crate) async fn pass(&self) -> Result<Position, RequestError> {
        if self.reads == Reads::Lease {
            return self.position().await;
        }
        let position = self.position().await?;
        self.ask_voters(position.term).await?;
        Ok(position)
    }

    /// Waits until this node has applied what it had committed before the call. Success means that the
    /// node holds the leader's lease, which proves that it still leads only if the clocks can be
    /// trusted.
    pub async fn position(&self) -> Result<Position, RequestError> {
        await_applied(&self.group, LinearizerOption::new(Some(self.group.lease), true)).await
    }

    /// Whether a follower's reads may be answered without asking the voters for their terms: either
    /// reads rely on the lease, or the follower knows no later term and forms a quorum with this node.
    /// `position` must have been obtained after the reads arrived.
    pub fn is_confirmed(&self, position: &Position, follower: &Follower) -> bool {
        self.reads == Reads::Lease
            || follower.term <= position.term
                && self.group.is_quorum(&[self.router.me().node, follower.node])
    }

    /// Runs a round. Fails unless a quorum knows no later term than `term`.
    async fn ask_voters(&self, term: u64) -> Result<(), RequestError> {
        let me = self.router.me().node;
        let first = self.fastest.lock().clone();
        let mut others = self.group.voters();
        others.retain(|voter| *voter != me && !first.contains(voter));
        let mut calls: FuturesUnordered<_> = first.iter().map(|it| self.ask(*it, term)).collect();
        let mut late = std::pin::pin!(tokio::time::sleep(ASK_ALL_AFTER));
        let mut agreeing = vec![me];
        while !self.group.is_quorum(&agreeing) && !is_planted(Bug::LeaseWithoutLease) {
            tokio::select! {
                biased;
                called = calls.next() => match called {
                    Some(voter) => agreeing.extend(voter),
                    None if others.is_empty() => return Err(RequestError::NotLeader(None)),
                    None => calls.extend(others.drain(..).map(|it| self.ask(it, term))),
                },
                () = &mut late, if !others.is_empty() => {
                    calls.extend(others.drain(..).map(|it| self.ask(it, term)));
                }
            }
        }
        agreeing.retain(|voter| *voter != me);
        *self.fastest.lock() = agreeing;
        Ok(())
    }

    /// Returns the voter if it replies that it knows no later term than `term`.
    async fn ask(&self, voter: NodeId, term: u64) -> Option<NodeId> {
        let RaftGroup { shard, lease, .. } = *self.group;
        let reply = self.router.call(voter, shard, Method::Term, Bytes::new(), lease).await.ok()?;
        let its_term = u64::from_le_bytes(reply.head[..].try_into().ok()?);
        (its_term <= term).then_some(voter)
    }
}

/// Answers a leader's `Method::Term` call with the term of this node's replica: a little-endian u64.
pub fn tell_term(group: Option<RaftGroup>, responder: Responder) {
    match group.and_then(|group| group.term()) {
        Some(term) => responder.send(Bytes::copy_from_slice(&term.to_le_bytes())),
        None => responder.refuse("the shard doesn't run here"),
    }
}

/// Confirms with a round of heartbeats that this node leads, and waits until it has applied everything
/// committed before the call. Unlike the term requests of `Barrier::pass`, heartbeats exist in every
/// format, and they also tell the followers what is committed.
pub async fn confirm_by_heartbeat(group: &RaftGroup) -> Result<Position, RequestError> {
    await_applied(group, ReadPolicy::ReadIndex.into()).await
}

async fn await_applied(
    group: &RaftGroup,
    freshness: LinearizerOption,
) -> Result<Position, RequestError> {
    if is_planted(Bug::LeaseWithoutLease)
        && let Some(term) = group.leading_term()
    {
        return Ok(Position { term, index: group.replica.applied().map_or(0, |it| it.index) });
    }
    match group.raft.get_read_linearizer(freshness).await {
        Ok(linearizer) => {
            let at = *linearizer.read_log_id().log_id();
            let ready = linearizer.await_ready(&group.raft);
            match tokio::time::timeout(APPLY_TIMEOUT, ready).await {
                Ok(Ok(_)) => Ok(Position { term: at.leader_id.term, index: at.index }),
                Ok(Err(_)) | Err(_) => Err(RequestError::NotLeader(None)),
            }
        }
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
            Err(RequestError::NotLeader(forward.leader_id.map(NodeId)))
        }
        Err(_) => Err(RequestError::NotLeader(None)),
    }
}
