//! Sends a request to the shards that own its keys and merges their answers into one.
//!
//! Each shard answers for its own keys atomically; several shards don't act together. If one of
//! them fails, the whole answer is an error.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use base::ShardId;
use bytes::Bytes;
use port_common::group::job_watch::JobWatch;
use port_common::shards::{Barrier, PortShards};
use shard_api::{Outcome, Pending, Pipeline, ReplyKind};
use streams::Routing;
use streams::command::{Command, KeyCommand, ReadGroup, Step, Transaction};
use streams::limits::READ_BYTES_MAX;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::Instant;

pub(crate) mod blocked;
mod blocking_read;
pub(crate) mod defaults;
mod fan_out;
mod group_read_probe;
mod job_wait;
mod merge;
mod replica_wait;
mod scan;
pub(crate) mod selected;
mod sequential_read;
pub(crate) mod slot_keys;
pub(crate) mod watched;
mod whole_read;

use blocked::{StreamRead, Unblock};
use blocking_read::BlockingRead;
use fan_out::{FanOut, ShardAnswer, propose_read, split, split_in_order, split_streams};
use group_read_probe::{GroupReadProbe, Proposal};
use job_wait::JobWait;
use merge::Merge;
use replica_wait::ReplicaWait;
use scan::Scan;
use sequential_read::SequentialRead;
use slot_keys::{SlotKeys, SlotQuery};
use watched::WatchedKeys;
use whole_read::WholeRead;

/// The answer of one shard or several, still on its way. Dropping it doesn't cancel the request.
pub(crate) enum PendingAnswer {
    One(Pending),
    /// A query that is the only step of a transaction.
    Logged(Pending),
    /// Runs when it is first polled, which is once all earlier requests of its connection are answered.
    InTurn(Box<dyn Fn() -> Reply<Entry> + Send + Sync>),
    Many(FanOut),
    Whole(Box<WholeRead>),
    Probe(GroupReadProbe),
    Sequential(Box<SequentialRead>),
    Blocking(Box<BlockingRead>),
    Scan(Scan),
    Replicas(ReplicaWait),
    JobEnd(Box<JobWait>),
    SlotKeys(SlotKeys),
    Watch(Pending, Vec<Bytes>, WatchedKeys),
    Settings(Pending),
}

/// What a request is doing at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Running,
    /// A WAIT that may yet get its count at once.
    CountingReplicas,
    /// A read that has found nothing or waits for a job, or a WAIT that lacks followers.
    Blocked,
}

impl PendingAnswer {
    /// Sends a query to each shard that it concerns. Each one answers behind a read barrier.
    pub(crate) fn read(shards: &Arc<PortShards>, query: Query) -> Self {
        Self::read_with(shards, query, Barrier::Needed)
    }

    fn read_with(shards: &Arc<PortShards>, query: Query, barrier: Barrier) -> Self {
        match query.keys().take(2).count() {
            1 => Self::read_once(shards, query, barrier),
            _ => Self::Whole(Box::new(WholeRead::start(shards, query, barrier))),
        }
    }

    /// Sends a query through the log, where it keeps its place among the pipeline's writes.
    pub(crate) fn logged_read(shards: &PortShards, pipeline: &Pipeline, query: Query) -> Self {
        let shard = shard_of(shards, query.keys());
        let transaction = Transaction { watched: Vec::new(), steps: vec![Step::Query(query)] };
        Self::Logged(shards.write_next(pipeline, shard, Command::Transaction(transaction)))
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn read_once(shards: &Arc<PortShards>, query: Query, barrier: Barrier) -> Self {
        let kind = reply_kind(shards, &query);
        let send = |shard, query| barrier.read(shards, shard, query, kind);
        match query {
            Query::Read { count, limits, streams } => {
                let (parts, merge) = split_streams(shards, streams, limits);
                let query = |streams| Query::Read { count, limits, streams };
                Self::of(parts, merge, false, |shard, streams| send(shard, query(streams)))
            }
            Query::Exists { keys } => {
                let parts = split(shards, keys, |key| key);
                Self::of(parts, Merge::Sum, false, |shard, keys| {
                    send(shard, Query::Exists { keys })
                })
            }
            Query::Strings { keys } => {
                let (parts, order) = split_in_order(shards, keys, |key| key);
                Self::of(parts, Merge::Strings(order), false, |shard, keys| {
                    send(shard, Query::Strings { keys })
                })
            }
            Query::KeysCount => Self::read_all(shards, Merge::Sum, &query),
            Query::Keys { .. } => Self::read_all(shards, Merge::Keys, &query),
            Query::KeyAt { position } => Self::read_all(shards, Merge::AnyKey(position), &query),
            Query::Scan { position, count, pattern, only } => {
                Self::Scan(Scan::start(shards, position, count, pattern, only))
            }
            // These have one key, or all their keys in one shard.
            Query::Length { .. }
            | Query::Range { .. }
            | Query::RangeRest(_)
            | Query::OldestUnacknowledged { .. }
            | Query::PendingSummary { .. }
            | Query::PendingRange { .. }
            | Query::PendingPage { .. }
            | Query::Holds { .. }
            | Query::Blocker { .. }
            | Query::Reasons { .. }
            | Query::Jobs { .. }
            | Query::Job { .. }
            | Query::Tokens { .. }
            | Query::Erasure(_)
            | Query::OrphanedResults { .. }
            | Query::Whereabouts { .. }
            | Query::Forecast { .. }
            | Query::KeysAhead { .. }
            | Query::Scheduled { .. }
            | Query::Stream { .. }
            | Query::StreamFull { .. }
            | Query::Groups { .. }
            | Query::Consumers { .. }
            | Query::Policy { .. }
            | Query::StreamPage { .. }
            | Query::GroupPage { .. }
            | Query::String { .. }
            | Query::Collection { .. }
            | Query::CombinedSets { .. }
            | Query::Type { .. }
            | Query::LastIds { .. }
            | Query::Lifetime { .. }
            | Query::Object { .. }
            | Query::WouldDeliver(_) => {
                let shard = shard_of(shards.as_ref(), query.keys());
                Self::One(send(shard, query))
            }
        }
    }

    /// Sends the same query to every shard.
    fn read_all(shards: &Arc<PortShards>, merge: Merge, query: &Query) -> Self {
        let parts = shards.shards().into_iter().map(|shard| (shard, ())).collect();
        let kind = reply_kind(shards, query);
        Self::of(parts, merge, false, |shard, ()| shards.read_reserving(shard, query.clone(), kind))
    }

    /// Reads the keys of one slot.
    pub(crate) fn read_slot(shards: &Arc<PortShards>, query: SlotQuery) -> Self {
        Self::SlotKeys(SlotKeys::read(shards, query))
    }

    fn write_all(shards: &Arc<PortShards>, command: &Command) -> Self {
        // A split may add a shard while the others get the command.
        let mut answers = Vec::new();
        while let Some(shard) = shards.map().shards().nth(answers.len()) {
            answers.push(ShardAnswer::Pending(shards.write(shard, command.clone())));
        }
        Self::Many(FanOut::new(answers, Merge::Ok, true))
    }

    /// Proposes a command to each shard that it concerns.
    pub(crate) fn write(shards: &Arc<PortShards>, pipeline: &Pipeline, command: Command) -> Self {
        match command.routing() {
            Routing::OneShard | Routing::KeysTogether => {
                let shard = shard_of(shards.as_ref(), command.keys());
                Self::One(shards.write_next(pipeline, shard, command))
            }
            Routing::ByKey(command_of) => {
                let parts = split(shards, command.keys().cloned().collect(), |key| key);
                Self::of(parts, Merge::Sum, true, |shard, keys| {
                    shards.write_next(pipeline, shard, command_of(keys))
                })
            }
            Routing::AllShards => Self::write_all(shards, &command),
        }
    }

    /// Watches keys of one shard: adds them to `watched` with their revisions.
    pub(crate) fn watch(shards: &Arc<PortShards>, keys: Vec<Bytes>, watched: WatchedKeys) -> Self {
        let shard = shard_of(shards.as_ref(), keys.iter());
        let pending = shards.write(shard, Command::Key(KeyCommand::Watch { keys: keys.clone() }));
        Self::Watch(pending, keys, watched)
    }

    /// Changes settings of the whole cluster.
    pub(crate) fn configure(shards: &Arc<PortShards>, settings: BTreeMap<String, u64>) -> Self {
        Self::Settings(shards.configure(settings))
    }

    /// Runs a request about users or defaults to its end, even if the client disconnects.
    pub(crate) fn in_background(request: impl Future<Output = Outcome> + Send + 'static) -> Self {
        let (answer, pending) = Pending::new();
        tokio::spawn(async move { drop(answer.send(request.await)) });
        Self::Settings(pending)
    }

    /// Reads as a consumer of a group.
    ///
    /// If all streams are in one shard, the read is proposed at once. Otherwise each shard is first
    /// asked whether it has anything to deliver, for two reasons: an error of one shard must be
    /// seen before another one delivers, and an entry's last delivery must come alone.
    pub(crate) fn read_group(shards: &Arc<PortShards>, read: ReadGroup) -> Self {
        let keys = || read.streams.iter().map(|(key, _)| key);
        if proposes_at_once(shards, keys()) {
            let shard = shard_of(shards, keys());
            return Self::One(propose_read(shards, shard, read));
        }
        Self::Probe(GroupReadProbe::start(shards, read, |_| true))
    }

    /// Reads streams, and blocks until an entry arrives or `deadline` passes. Without a deadline the
    /// read blocks for ever.
    pub(crate) fn block(
        shards: &Arc<PortShards>,
        read: StreamRead,
        deadline: Option<Instant>,
    ) -> Self {
        match BlockingRead::start(shards, read, deadline) {
            Ok(read) => Self::Blocking(Box::new(read)),
            Err(error) => Self::One(Pending::ready(Err(error))),
        }
    }

    /// Answers a query about a job once the job has ended, or when `deadline` passes.
    pub(crate) fn job_end(
        shards: &Arc<PortShards>,
        query: Query,
        deadline: Option<Instant>,
    ) -> Self {
        let watch = JobWatch { shards: Arc::clone(shards), query };
        Self::JobEnd(Box::new(JobWait::start(watch, deadline)))
    }

    /// WAIT: answers how many followers have synced every write that the shards in `written` have
    /// acknowledged. The answer comes once `wanted` followers have synced, or when `deadline` passes.
    pub(crate) fn wait_replicas(
        shards: &Arc<PortShards>,
        written: &[ShardId],
        wanted: usize,
        deadline: Option<Instant>,
    ) -> Self {
        Self::Replicas(ReplicaWait::start(shards, written, wanted, deadline))
    }

    /// Whether the connection must wait for this answer before it starts another request. That holds for
    /// a request that may block for as long as its client said, that changes what the next request
    /// means, or that the next request could overtake.
    pub(crate) fn is_exclusive(&self) -> bool {
        matches!(self, Self::Blocking(_) | Self::JobEnd(_) | Self::Replicas(_) | Self::Settings(_))
            || matches!(self, Self::One(pending) | Self::Logged(pending) if pending.is_deferred())
    }

    pub(crate) fn progress(&self) -> Progress {
        match self {
            Self::Replicas(wait) if !wait.is_blocked() => Progress::CountingReplicas,
            Self::Replicas(_) => Progress::Blocked,
            _ if self.blocked_read().is_some() => Progress::Blocked,
            _ => Progress::Running,
        }
    }

    /// The read that found nothing and blocks at this moment.
    pub(crate) fn blocked_read(&self) -> Option<&StreamRead> {
        match self {
            Self::Blocking(blocking) if blocking.is_blocked() => Some(blocking.read()),
            Self::JobEnd(wait) => wait.blocked_read(),
            _ => None,
        }
    }

    /// Ends a blocking request early; others are not affected.
    pub(crate) fn unblock(&mut self, how: Unblock) {
        match self {
            Self::Blocking(blocking) => blocking.unblock(how),
            Self::Replicas(wait) => wait.unblock(),
            Self::JobEnd(wait) => wait.unblock(how),
            Self::One(_) | Self::Many(_) | Self::Whole(_) | Self::Probe(_) => {}
            Self::Sequential(_) | Self::Logged(_) | Self::InTurn(_) => {}
            Self::Scan(_) | Self::SlotKeys(_) | Self::Watch(..) | Self::Settings(_) => {}
        }
    }

    /// Whether the request is a blocking read that [`Unblock::Error`] has ended.
    pub(crate) fn was_unblocked_with_error(&self) -> bool {
        matches!(self, Self::Blocking(blocking) if blocking.was_unblocked_with_error())
            || matches!(self, Self::JobEnd(wait) if wait.was_unblocked_with_error())
    }

    /// Whether the request is a group read that may yet be proposed to a shard: it is still asking its shards which of
    /// them have entries to deliver, reads them one after the other, or waits for memory.
    pub(crate) fn is_probing(&self) -> bool {
        matches!(self, Self::Probe(_) | Self::Sequential(_))
            || matches!(self, Self::Many(fan_out) if fan_out.has_deferred())
    }

    /// Sends each part to its shard. `changes` tells whether the request may change anything.
    fn of<T>(
        mut parts: Vec<(ShardId, T)>,
        merge: Merge,
        changes: bool,
        send: impl Fn(ShardId, T) -> Pending,
    ) -> Self {
        if parts.len() == 1
            && let Some((shard, part)) = parts.pop()
        {
            return Self::One(send(shard, part));
        }
        let answers =
            parts.into_iter().map(|(shard, part)| ShardAnswer::Pending(send(shard, part)));
        Self::Many(FanOut::new(answers.collect(), merge, changes))
    }
}

impl Future for PendingAnswer {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Outcome> {
        loop {
            match &mut *self {
                Self::One(pending) | Self::Settings(pending) => {
                    return Pin::new(pending).poll(context);
                }
                Self::Logged(pending) => return Pin::new(pending).poll(context).map_ok(only_step),
                Self::InTurn(run) => return Poll::Ready(Ok(run())),
                Self::Many(fan_out) => return fan_out.poll(context),
                Self::Whole(read) => return read.poll(context),
                Self::Blocking(blocking) => return blocking.poll(context),
                Self::Watch(pending, keys, watched) => {
                    let outcome = ready!(Pin::new(pending).poll(context));
                    return Poll::Ready(outcome.map(|reply| add_watched(reply, keys, watched)));
                }
                Self::Sequential(read) => return read.poll(context),
                Self::Scan(scan) => return scan.poll(context),
                Self::Replicas(wait) => return wait.poll(context),
                Self::JobEnd(wait) => return wait.poll(context),
                Self::SlotKeys(keys) => return keys.poll(context),
                Self::Probe(probe) => match ready!(probe.poll(context)) {
                    Ok(Proposal::AtOnce(reads)) => *self = Self::Many(reads),
                    Ok(Proposal::Sequential(read)) => *self = Self::Sequential(read),
                    Err(outcome) => return Poll::Ready(outcome),
                },
            }
        }
    }
}

/// The reply to the only step of a transaction, or the refusal of the transaction.
fn only_step(reply: Reply<Entry>) -> Reply<Entry> {
    match reply {
        Reply::Transaction(mut steps) => steps.pop().unwrap_or(Reply::Nil),
        refusal => refusal,
    }
}

/// The shards that answer one query share the limit of one read.
fn reply_kind(shards: &PortShards, query: &Query) -> ReplyKind {
    let shards_count = match query.keys().take(2).count() {
        0 => shards.map().len().into(),
        1 => 1,
        _ => BTreeSet::from_iter(query.keys().map(|key| shards.shard_of(key))).len(),
    };
    if shards_count == 1 {
        return ReplyKind::Whole;
    }
    ReplyKind::Part(
        shards.client_memory().read_bytes_max().unwrap_or(READ_BYTES_MAX) / shards_count as u64,
    )
}

/// Adds keys to the watched ones once their shard has replied with the revisions.
fn add_watched(reply: Reply<Entry>, keys: &mut Vec<Bytes>, watched: &WatchedKeys) -> Reply<Entry> {
    let Reply::Watched(revisions) = reply else { return reply };
    watched.add(std::mem::take(keys).into_iter().zip(revisions));
    Reply::Ok
}

/// Whether a group read of these streams is proposed without first asking the shards whether they have
/// entries. All streams must be in one shard, whose leader answers an empty read without a log entry.
pub(crate) fn proposes_at_once<'a>(
    shards: &PortShards,
    mut keys: impl Iterator<Item = &'a Bytes>,
) -> bool {
    let Some(first) = keys.next().map(|key| shards.shard_of(key)) else { return false };
    keys.all(|key| shards.shard_of(key) == first)
}

/// The shard of the first key. Requests without keys, or with keys of several shards, are handled
/// before this is called.
fn shard_of<'a>(shards: &PortShards, mut keys: impl Iterator<Item = &'a Bytes>) -> ShardId {
    shards.shard_of(keys.next().map_or(&[], |key| key))
}

#[cfg(test)]
mod tests;
