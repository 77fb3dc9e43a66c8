//! `Backend`: the shards for one caller and operation. Every refusal and missing reply becomes a
//! [`CallFailure`].

use std::future::poll_fn;
use std::sync::Arc;

use base::ShardId;
use bytes::Bytes;
use futures::future::try_join_all;
use shard_api::{Outcome, ReplyKind, ReplyRoom, Subscription, Wait, Wake};
use streams::command::Command;
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio_util::sync::CancellationToken;

use super::deadline::{Deadline, reply_before};
use super::failure::{CallFailure, Effect, LazyStatus, propose_failure, refusal_failure};
use super::limits::RECHECK_INTERVAL;
use super::permit::Permit;
use super::rights::{Operation, Step};
use crate::access::caller::Caller;
use crate::shards::{Barrier, PortShards};

/// The result of a query or command: the shard's reply, or the call's error. A refusal counts as an
/// error.
pub type Answer = Result<Reply<Entry>, CallFailure>;

#[derive(Clone)]
pub struct Backend {
    pub shards: Arc<PortShards>,
    /// Cancelled when the node begins to stop.
    pub stopping: CancellationToken,
    pub permit: Permit,
}

impl Backend {
    /// The backend for a part of a call that needs the permissions of another operation.
    pub(crate) fn doing(&self, operation: Operation) -> Self {
        Self { permit: self.permit.for_operation(operation), ..self.clone() }
    }

    /// The backend for a read whose reply stays within the node.
    pub(crate) fn unrestricted(&self) -> Self {
        Self { permit: Permit::unrestricted(), ..self.clone() }
    }

    pub fn new(shards: Arc<PortShards>, stopping: CancellationToken) -> Self {
        Self { shards, stopping, permit: Permit::unrestricted() }
    }

    /// The backend for one of the operations that share a call. Fails if the caller may not use it on any key.
    pub fn permitting(
        &self,
        caller: &Arc<Caller>,
        operation: Operation,
    ) -> Result<Self, CallFailure> {
        Ok(Self { permit: Permit::new(Arc::clone(caller), operation)?, ..self.clone() })
    }

    #[cfg(test)]
    pub(crate) fn of_fake(shards: Arc<fake_shards::FakeShards>) -> Self {
        Self::new(PortShards::new(shards, Default::default()), Default::default())
    }

    /// Runs a query on the shard of its first key.
    pub async fn read(&self, query: Query) -> Answer {
        let shard = self.shard_of(query.keys().next());
        self.read_at(shard, query).await
    }

    /// As [`Backend::read`], for a caller that keeps the reply. It stays counted until its room is dropped.
    pub(crate) async fn read_and_hold(
        &self,
        query: Query,
        kind: ReplyKind,
        barrier: Barrier,
    ) -> Result<(Reply<Entry>, ReplyRoom), CallFailure> {
        let shard = self.shard_of(query.keys().next());
        self.permit.admit(Step::Read(&query))?;
        let pending = barrier.read(&self.shards, shard, query, kind);
        let room = pending.room();
        Ok((self.answer(shard, Effect::Read, pending.await)?, room))
    }

    /// As [`Backend::read`]; `None` if the key is no stream.
    pub async fn read_if_stream(&self, query: Query) -> Result<Option<Reply<Entry>>, CallFailure> {
        let shard = self.shard_of(query.keys().next());
        self.permit.admit(Step::Read(&query))?;
        match self.shards.read_reserving(shard, query, ReplyKind::Whole).await {
            Ok(Reply::Refused(Refusal::NoKey | Refusal::WrongType)) => Ok(None),
            outcome => self.answer(shard, Effect::Read, outcome).map(Some),
        }
    }

    /// Runs a query on every shard, and again if a split has added one meanwhile.
    pub async fn read_all(&self, query: Query) -> Result<Vec<Reply<Entry>>, CallFailure> {
        loop {
            let map = self.shards.map();
            let replies =
                try_join_all(map.shards().map(|it| self.read_at(it, query.clone()))).await;
            if self.shards.map().len() == map.len() {
                return replies;
            }
        }
    }

    pub async fn read_at(&self, shard: ShardId, query: Query) -> Answer {
        self.permit.admit(Step::Read(&query))?;
        self.answer(
            shard,
            Effect::Read,
            self.shards.read_reserving(shard, query, ReplyKind::Whole).await,
        )
    }

    /// Proposes a command to the shard of its first key, at once. The future waits for the reply until
    /// shortly before the caller's deadline.
    pub fn write(
        &self,
        command: Command,
        deadline: Option<Deadline>,
    ) -> impl Future<Output = Answer> + Send + use<> {
        let shard = self.shard_of(command.keys().next());
        self.write_at(shard, command, deadline)
    }

    /// As [`Backend::write`], for a command without keys.
    pub fn write_at(
        &self,
        shard: ShardId,
        command: Command,
        deadline: Option<Deadline>,
    ) -> impl Future<Output = Answer> + Send + use<> {
        let admitted = self.permit.admit(Step::Write(&command));
        let proposed = admitted.map(|audit_line| (audit_line, self.shards.write(shard, command)));
        let backend = self.clone();
        async move {
            let (audit_line, pending) = proposed?;
            let answer = async {
                let outcome = reply_before(pending, deadline).await;
                let answer = backend.answer(shard, Effect::Write, outcome);
                answer.map_err(|failure| failure.at_deadline(deadline))
            };
            match audit_line {
                Some(line) => backend.permit.audited(&line, answer).await,
                None => answer.await,
            }
        }
    }

    /// [`Backend::write`] for a command that returns a count.
    pub async fn count(
        &self,
        command: Command,
        deadline: Option<Deadline>,
    ) -> Result<u64, CallFailure> {
        match self.write(command, deadline).await? {
            Reply::Count(count) => Ok(count),
            _ => Err(CallFailure::unexpected_reply("a command that counts")),
        }
    }

    /// Subscribes to a wake-up for a read of one stream.
    pub fn subscribe(&self, wait: Wait) -> Subscription {
        let shard = self.shard_of(wait.query.keys().next());
        self.shards.notify_when(shard, wait)
    }

    /// Waits for a wake-up, for [`RECHECK_INTERVAL`] at most. Fails when the node stops.
    pub async fn wait(&self, subscription: &mut Subscription) -> Result<Option<Wake>, CallFailure> {
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => Err(CallFailure::stopping()),
            wake = poll_fn(|context| subscription.poll_woken(context)) => Ok(Some(wake)),
            () = tokio::time::sleep(RECHECK_INTERVAL) => Ok(None),
        }
    }

    /// As [`Backend::wait`], for a standing read: a group read that the shard's leader repeats. The wait
    /// also ends when `ended` completes. Returns the reply to that read, which is [`Reply::Nil`] if the
    /// read has taken no entries.
    pub async fn wait_standing(
        &self,
        shard: ShardId,
        subscription: &mut Subscription,
        ended: impl Future<Output = ()>,
    ) -> Answer {
        let woken = tokio::select! {
            biased;
            () = ended => Ok(None),
            woken = self.wait(subscription) => woken,
        };
        let (outcome, stopping) = match woken {
            Ok(Some(Wake::Hint | Wake::Applied)) => (Ok(Reply::Nil), None),
            Ok(Some(Wake::Read(outcome))) => (outcome, None),
            Ok(None) | Err(_) => {
                (poll_fn(|context| subscription.poll_withdrawn(context)).await, woken.err())
            }
        };
        match (outcome, stopping) {
            (Ok(Reply::Nil), Some(stopping)) => Err(stopping),
            (outcome, _) => self.answer(shard, Effect::Write, outcome),
        }
    }

    pub fn shard_of(&self, key: Option<&Bytes>) -> ShardId {
        self.shards.shard_of(key.map_or(&[], |key| key))
    }

    pub(crate) fn answer(&self, shard: ShardId, effect: Effect, outcome: Outcome) -> Answer {
        match outcome {
            Ok(Reply::Refused(refusal)) => Err(refusal_failure(&refusal)),
            Ok(reply) => Ok(reply),
            Err(error) => {
                Err(propose_failure(&error, effect, &LazyStatus::of(&self.shards), shard))
            }
        }
    }
}
