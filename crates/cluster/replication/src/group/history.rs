//! Rejects a leader whose log contradicts this replica's history, and ends the node if one appears.
//! openraft assumes that every local log entry up to its commit index matches the leader's. It would
//! acknowledge entries that it lacks, and install a snapshot over entries that only this replica has.
//!
//! The ids in each message are compared with the replica's [`TermHistory`]. Each new
//! leader is also asked for its own, which covers purged log entries and two leaders in one term.
//!
//! ```text
//! request  empty
//! reply    the term in which the node leads, or 0: u64, its last index u64, its term history
//! ```

use std::cmp;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::NodeId;
use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use replica::runtime::types::{DecodeError, FieldReader, LogId, Vote};
use replica::term_history::TermHistory;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::group::error::ServeError;
use crate::group::shard::RaftGroup;
use crate::peers::router::Router;
use crate::peers::router::call::Method;
use crate::peers::wire::Append;

/// Checks that the log of each leader of one group agrees with the local replica's history.
pub struct HistoryCheck {
    router: Arc<Router>,
    /// The longest election timeout.
    timeout: Duration,
    /// The vote of the last leader that was heard, and when.
    heard: Mutex<Option<(Vote, Instant)>>,
    /// Set once a leader's term history has agreed. A replica that has just started waits for that. Later
    /// leaders are asked in the background, so that a failover takes no longer.
    agreed: OnceCell<()>,
    is_contradicted: AtomicBool,
}

/// How a message's sender relates to this replica's working leader. Only a replica without a working leader can
/// be contradicted. So a returning node never stops the nodes of the majority that continued without it.
#[derive(PartialEq, Eq)]
enum Sender {
    /// A leader of an earlier term than the working one. openraft refuses its message, and tells it so.
    Deposed,
    /// A second leader in the term of the working one.
    Rival,
    NewLeader,
    KnownLeader,
}

/// A node's reply to `Method::History`: the term in which it leads, its last log index, and its
/// term history.
#[derive(Debug, PartialEq, Eq)]
pub struct History {
    leading_term: Option<u64>,
    last_index: u64,
    term_history: TermHistory,
}

impl HistoryCheck {
    pub(crate) fn new(router: Arc<Router>, timeout: Duration) -> Arc<Self> {
        let is_contradicted = AtomicBool::new(false);
        let agreed = OnceCell::new();
        Arc::new(Self { router, timeout, heard: Mutex::default(), agreed, is_contradicted })
    }

    /// Checks an append request against the replica's history. If this fails, the request must not be
    /// passed to openraft.
    pub(crate) async fn admit_append(
        &self,
        group: &RaftGroup,
        append: &Append,
    ) -> Result<(), ServeError> {
        let sender = self.hear(group, append.vote)?;
        if sender == Sender::Deposed {
            return Ok(());
        }
        let leader = leader_of(append.vote);
        let committed = append.leader_commit;
        let entries = append.entries.iter().map(|entry| entry.log_id);
        let ids = committed.into_iter().chain(append.prev_log_id).chain(entries);
        self.check_ids(group, append.vote, ids, committed)?;
        if !self.agreed.initialized() {
            self.agreed.get_or_try_init(|| self.compare(group, leader)).await?;
        } else if sender == Sender::NewLeader {
            let group = group.clone();
            shard_api::tasks::spawn(
                async move { drop(group.history.compare(&group, leader).await) },
            );
        }
        Ok(())
    }

    /// Fails unless a snapshot that ends with `last` may replace the replica's state.
    pub(crate) async fn admit_snapshot(
        &self,
        group: &RaftGroup,
        vote: Vote,
        last: Option<LogId>,
    ) -> Result<(), ServeError> {
        if self.hear(group, vote)? == Sender::Deposed {
            return Ok(());
        }
        self.check_ids(group, vote, last.into_iter(), last)?;
        self.compare(group, leader_of(vote)).await
    }

    /// Classifies the sender of a message by its `vote`, and records the message unless the sender is deposed.
    /// Fails if the sender is a rival leader, or if this replica's history has been contradicted.
    fn hear(&self, group: &RaftGroup, vote: Vote) -> Result<Sender, ServeError> {
        let mut heard = self.heard.lock();
        let sender = self.judge(group, vote, *heard);
        if sender == Sender::Rival || self.is_contradicted.load(Ordering::SeqCst) {
            return Err(ServeError::OtherHistory);
        }
        if sender != Sender::Deposed {
            *heard = Some((vote, Instant::now()));
        }
        Ok(sender)
    }

    fn judge(&self, group: &RaftGroup, vote: Vote, heard: Option<(Vote, Instant)>) -> Sender {
        if heard.is_some_and(|(known, _)| known == vote) {
            return Sender::KnownLeader;
        }
        let followed = heard.filter(|(_, at)| at.elapsed() < self.timeout);
        let followed_term = followed.map(|(known, _)| known.leader_id.term);
        let own_term = group.leading_term().filter(|_| group.has_lease(&group.metrics()));
        match followed_term.max(own_term).cmp(&Some(vote.leader_id.term)) {
            cmp::Ordering::Greater => Sender::Deposed,
            cmp::Ordering::Equal => Sender::Rival,
            cmp::Ordering::Less => Sender::NewLeader,
        }
    }

    /// Checks `ids` from the leader's log against this replica's history. A conflicting id at or below
    /// `committed` stops the node. An uncommitted id proves nothing, since its leader may be deposed.
    fn check_ids(
        &self,
        group: &RaftGroup,
        vote: Vote,
        mut ids: impl Iterator<Item = LogId>,
        committed: Option<LogId>,
    ) -> Result<(), ServeError> {
        match group.replica.with_term_history(|own| ids.find(|id| own.excludes(*id))) {
            None => Ok(()),
            Some(id) if committed.is_some_and(|committed| id.index <= committed.index) => {
                Err(self.end_node(group, leader_of(vote)))
            }
            Some(_) if group.term() > Some(vote.leader_id.term) => Ok(()),
            Some(_) => Err(ServeError::OtherHistory),
        }
    }

    /// Asks the leader for its history. Fails if it differs, or if there is no answer.
    async fn compare(&self, group: &RaftGroup, leader: NodeId) -> Result<(), ServeError> {
        // From before the answer, which then covers all of it.
        let own = group.replica.with_term_history(TermHistory::clone);
        if own.last().is_none() {
            return Ok(());
        }
        let call =
            self.router.call(leader, group.shard, Method::History, Bytes::new(), self.timeout);
        let answer = call.await.map_err(ServeError::HistoryUnknown)?;
        if History::decode(&answer.head)?.contradicts(&own) {
            return Err(self.end_node(group, leader));
        }
        Ok(())
    }

    fn end_node(&self, group: &RaftGroup, leader: NodeId) -> ServeError {
        self.is_contradicted.store(true, Ordering::SeqCst);
        group.replica.contradict(leader);
        ServeError::OtherHistory
    }
}

fn leader_of(vote: Vote) -> NodeId {
    NodeId(vote.leader_id.voted_for)
}

impl History {
    pub fn of(group: &RaftGroup) -> Self {
        Self {
            last_index: group.replica.last_index(),
            leading_term: group.leading_term(),
            term_history: group.replica.with_term_history(TermHistory::clone),
        }
    }

    /// Whether the leader's history contradicts `applied`. That includes an applied entry of the leader's own
    /// term beyond the end of its log, since a leader has every log entry of its term.
    fn contradicts(&self, applied: &TermHistory) -> bool {
        let is_lacked =
            |id: LogId| Some(id.leader_id.term) == self.leading_term && id.index > self.last_index;
        applied.last().is_some_and(is_lacked) || applied.differs_from(&self.term_history)
    }

    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64_le(self.leading_term.unwrap_or(0));
        out.put_u64_le(self.last_index);
        self.term_history.encode(&mut out);
        out.freeze()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new("history", bytes);
        let leading_term = Some(reader.u64()?).filter(|term| *term > 0);
        let last_index = reader.u64()?;
        let term_history = TermHistory::decode(&mut reader)?;
        reader.end()?;
        Ok(Self { leading_term, last_index, term_history })
    }
}

#[cfg(test)]
mod tests {
    use replica::runtime::types::log_id;

    use super::*;

    #[test]
    fn a_leader_that_lacks_applied_entries_of_its_own_term_contradicts_them() {
        let applied = TermHistory::at(Some(log_id(5, 120)));
        let contradicts = |leading_term, last_index| {
            let term_history = TermHistory::at(Some(log_id(5, 101)));
            let history = History { leading_term, last_index, term_history };
            History::decode(&history.encode()).unwrap().contradicts(&applied)
        };
        assert!(contradicts(Some(5), 119));
        assert!(!contradicts(Some(5), 120));
        assert!(!contradicts(None, 119), "a former leader may have lost the end of its log");
    }
}
