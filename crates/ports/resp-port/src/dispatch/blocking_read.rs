//! XREAD and XREADGROUP with BLOCK: if there is nothing to read, the read registers with its shards
//! and is repeated when one of them wakes it, until its deadline passes.
//!
//! A group read of one shard is a *standing read*: the leader repeats it, and the wake-up carries its
//! reply. It must be withdrawn before its client is told that there is nothing. For other reads a
//! wake-up is only a hint, and entries are delivered by the repeated read alone.
//!
//! A shard split wakes the reads whose keys move. They register again, using the new shard map.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use base::{EntryId, ShardId};
use bytes::Bytes;
use port_common::shards::{Barrier, PortShards};
use shard_api::client_memory::{Purpose, Reservation};
use shard_api::{Outcome, Pending, ProposeError, Subscription, Wait, Wake};
use streams::command::{ReadGroup, ReadLimits};
use streams::error::Refusal;
use streams::query::{After, Query};
use streams::reply::Reply;
use tokio::time::{Instant, Sleep};

use super::PendingAnswer;
use super::blocked::{StreamRead, Unblock};
use super::fan_out::{FanOut, ShardAnswer, StreamParts, split, split_streams};
use super::group_read_probe::GroupReadProbe;
use super::sequential_read::Part;

/// What a read keeps for each of its keys besides the name, here and in the shards.
const KEY_BYTES: usize = 350;

pub(crate) struct BlockingRead {
    shards: Arc<PortShards>,
    read: StreamRead,
    stage: Stage,
    /// One registration for each shard, made when the read first blocks.
    watches: Vec<(ShardId, Subscription)>,
    /// The number of shards when the read was last divided among all of them.
    shards_count: u16,
    /// `None`: for ever.
    deadline: Option<Pin<Box<Sleep>>>,
    unblock: Option<Unblock>,
    _memory: Reservation,
}

enum Stage {
    /// Fetches the ids that `$` stands for.
    ResolvingLast(Vec<LastIds>),
    Reading(Box<PendingAnswer>),
    Blocked,
}

/// The last ids of some streams of one shard.
struct LastIds {
    keys: Vec<Bytes>,
    ids: ShardAnswer,
}

impl BlockingRead {
    pub(super) fn start(
        shards: &Arc<PortShards>,
        read: StreamRead,
        deadline: Option<Instant>,
    ) -> Result<Self, ProposeError> {
        let mut memory = shards.client_memory().charge(0);
        let bytes = read.keys().map(|key| KEY_BYTES + key.len()).sum();
        if !memory.try_grow_to(bytes, Purpose::Request) {
            return Err(ProposeError::Overloaded("there is no memory to wait for so many keys"));
        }
        let shards_count = shards.map().len();
        let stage = first_stage(shards, &read);
        let deadline = deadline.map(|at| Box::pin(tokio::time::sleep_until(at)));
        let shards = Arc::clone(shards);
        let watches = Vec::new();
        Ok(Self {
            shards,
            read,
            stage,
            watches,
            shards_count,
            deadline,
            unblock: None,
            _memory: memory,
        })
    }

    /// Ends the blocking read as soon as it waits for entries. A read of the shards that is under way
    /// completes first.
    pub(super) fn unblock(&mut self, how: Unblock) {
        if how == Unblock::Denied || self.unblock.is_none() {
            self.unblock = Some(how);
        }
    }

    pub(super) fn is_blocked(&self) -> bool {
        matches!(self.stage, Stage::Blocked)
    }

    pub(super) fn read(&self) -> &StreamRead {
        &self.read
    }

    pub(super) fn was_unblocked_with_error(&self) -> bool {
        self.unblock == Some(Unblock::Error) && self.is_blocked()
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        loop {
            match &mut self.stage {
                Stage::ResolvingLast(pending) => {
                    let resolved_count: usize = pending.iter().map(|it| it.keys.len()).sum();
                    let has_asked_all = resolved_count == self.read.keys().count();
                    let barrier = if has_asked_all { Barrier::Passed } else { Barrier::Needed };
                    match ready!(poll_last_ids(pending, context)) {
                        Ok(ids) => self.replace_last(&ids),
                        Err(_) if self.restart_after_split() => continue,
                        Err(error) => return Poll::Ready(Err(error)),
                    }
                    self.read_again(&[], barrier);
                }
                Stage::Reading(answer) => match ready!(Pin::new(answer).poll(context)) {
                    Ok(Reply::Nil | Reply::Refused(Refusal::Misplaced))
                        if self.restart_after_split() => {}
                    Ok(Reply::Nil) => self.block(),
                    outcome => return Poll::Ready(outcome),
                },
                Stage::Blocked => {
                    let is_late = self
                        .deadline
                        .as_mut()
                        .is_some_and(|sleep| sleep.as_mut().poll(context).is_ready());
                    if is_late || self.unblock.is_some() {
                        match ready!(self.poll_withdrawn(context)) {
                            Ok(Reply::Nil) => return Poll::Ready(Ok(Reply::Nil)),
                            _ if self.unblock == Some(Unblock::Denied) => {
                                return Poll::Ready(Err(ProposeError::Unknown));
                            }
                            outcome => self.take_outcome(outcome),
                        }
                    } else {
                        ready!(self.poll_woken(context));
                    }
                }
            }
        }
    }

    /// Restarts the read if a shard split has changed the shard map. Returns whether it restarted.
    fn restart_after_split(&mut self) -> bool {
        let shards_count = self.shards.map().len();
        let has_changed = self.shards_count != shards_count;
        if has_changed {
            self.shards_count = shards_count;
            self.watches.clear();
            self.stage = first_stage(&self.shards, &self.read);
        }
        has_changed
    }

    /// Goes on to read once a shard has woken this read.
    fn poll_woken(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut woken = Vec::new();
        let mut barrier = Barrier::Passed;
        // Every watch is polled, so that each one can wake the task.
        for (shard, watch) in &mut self.watches {
            match watch.poll_woken(context) {
                Poll::Pending => {}
                Poll::Ready(Wake::Applied) => woken.push(*shard),
                // This node's replica may lack what the leader has seen.
                Poll::Ready(Wake::Hint) => {
                    barrier = Barrier::Needed;
                    woken.push(*shard);
                }
                Poll::Ready(Wake::Read(outcome)) => {
                    self.take_outcome(outcome);
                    return Poll::Ready(());
                }
            }
        }
        if woken.is_empty() {
            return Poll::Pending;
        }
        if !self.restart_after_split() {
            self.read_again(&woken, barrier);
        }
        Poll::Ready(())
    }

    /// Ends the wait, and returns the read's outcome. Only a read of a single shard can have received entries
    /// while it waited.
    fn poll_withdrawn(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        match &mut self.watches[..] {
            [(_, watch)] => watch.poll_withdrawn(context),
            _ => Poll::Ready(Ok(Reply::Nil)),
        }
    }

    /// Handles the outcome of the standing read (which the leader repeats) as if this connection had repeated
    /// the read itself.
    fn take_outcome(&mut self, outcome: Outcome) {
        self.stage = Stage::Reading(Box::new(PendingAnswer::One(Pending::ready(outcome))));
    }

    /// Replaces each `$` by the stream's last id when the request arrived, for all repetitions.
    fn replace_last(&mut self, ids: &[(Bytes, EntryId)]) {
        let StreamRead::Plain(Query::Read { streams, .. }) = &mut self.read else { return };
        let ids: BTreeMap<&Bytes, EntryId> = ids.iter().map(|(key, id)| (key, *id)).collect();
        for (key, after) in streams {
            if let (After::Last, Some(id)) = (&after, ids.get(key)) {
                *after = After::Id(*id);
            }
        }
    }

    /// Repeats the read: XREAD at all shards, XREADGROUP at those that woke it.
    fn read_again(&mut self, woken: &[ShardId], barrier: Barrier) {
        let answer = match &self.read {
            StreamRead::Plain(query) => {
                PendingAnswer::read_with(&self.shards, query.clone(), barrier)
            }
            StreamRead::InGroup(read) => read_woken(&self.shards, read.clone(), woken),
        };
        self.stage = Stage::Reading(Box::new(answer));
    }

    /// Waits for a wake-up. A group read that was blocked before keeps its place among the waiting ones.
    fn block(&mut self) {
        self.stage = Stage::Blocked;
        match &mut self.read {
            StreamRead::Plain(query) => self.watches = watch_streams(&self.shards, query),
            StreamRead::InGroup(read) if self.watches.is_empty() => {
                self.watches = watch_group(&self.shards, read)
            }
            StreamRead::InGroup(_) => self.watches.iter_mut().for_each(|(_, watch)| watch.resume()),
        }
    }
}

fn first_stage(shards: &Arc<PortShards>, read: &StreamRead) -> Stage {
    match read {
        StreamRead::Plain(query) => Stage::ResolvingLast(fetch_last_ids(shards, query)),
        StreamRead::InGroup(read) => {
            Stage::Reading(Box::new(PendingAnswer::read_group(shards, read.clone())))
        }
    }
}

/// Asks for the last id of each stream that is read from `$`.
fn fetch_last_ids(shards: &PortShards, query: &Query) -> Vec<LastIds> {
    let Query::Read { streams, .. } = query else { return Vec::new() };
    let from_last = streams.iter().filter(|(_, after)| *after == After::Last);
    let keys: Vec<Bytes> = from_last.map(|(key, _)| key.clone()).collect();
    let ask = |(shard, keys): (ShardId, Vec<Bytes>)| {
        let ids = shards.read(shard, Query::LastIds { keys: keys.clone() });
        LastIds { keys, ids: ShardAnswer::Pending(ids) }
    };
    split(shards, keys, |key| key).into_iter().map(ask).collect()
}

/// Ready with all last ids once every shard has answered.
fn poll_last_ids(
    pending: &mut [LastIds],
    context: &mut Context<'_>,
) -> Poll<Result<Vec<(Bytes, EntryId)>, ProposeError>> {
    let mut are_done = true;
    for one in pending.iter_mut() {
        are_done &= one.ids.is_done(context);
    }
    if !are_done {
        return Poll::Pending;
    }
    let mut all = Vec::new();
    for one in pending {
        match &one.ids {
            ShardAnswer::Done(Ok(Reply::Ids(ids))) => {
                all.extend(one.keys.iter().cloned().zip(ids.iter().copied()));
            }
            ShardAnswer::Done(Err(error)) => return Poll::Ready(Err(error.clone())),
            // A split has divided the keys.
            ShardAnswer::Done(Ok(_)) | ShardAnswer::Pending(_) => {
                return Poll::Ready(Err(ProposeError::Expired));
            }
        }
    }
    Poll::Ready(Ok(all))
}

/// Repeats a group read at the shards that woke it. If there are several, probes them for entries first. They
/// share MAXCOUNT and MAXSIZE, and a last delivery (an entry's final attempt) must be alone in its reply.
fn read_woken(shards: &Arc<PortShards>, read: ReadGroup, woken: &[ShardId]) -> PendingAnswer {
    if woken.len() > 1 {
        let probe = GroupReadProbe::start(shards, read, |shard| woken.contains(&shard));
        return PendingAnswer::Probe(probe);
    }
    let (parts, merge) = split_streams(shards, read.streams.clone(), ReadLimits::default());
    let answer = |(shard, streams): (ShardId, Vec<_>)| {
        let read = ReadGroup { streams, ..read.clone() };
        Part { shard, read, has_entries: woken.contains(&shard) }.propose(shards)
    };
    let mut answers: Vec<ShardAnswer> = parts.into_iter().map(answer).collect();
    if answers.len() == 1
        && let Some(ShardAnswer::Pending(pending)) =
            answers.pop_if(|answer| matches!(answer, ShardAnswer::Pending(_)))
    {
        return PendingAnswer::One(pending);
    }
    PendingAnswer::Many(FanOut::new(answers, merge, true))
}

/// Registers an XREAD with its shards. A stream that is read from `+` was empty, so any entry will
/// do.
fn watch_streams(shards: &PortShards, query: &mut Query) -> Vec<(ShardId, Subscription)> {
    let Query::Read { streams, .. } = &mut *query else { return Vec::new() };
    for (key, after) in &mut *streams {
        detach(key);
        if *after == After::Newest {
            *after = After::Id(EntryId::MIN);
        }
    }
    let limits = ReadLimits::default();
    let (parts, _): (StreamParts<After>, _) = split_streams(shards, streams.clone(), limits);
    let watch = |(shard, streams)| {
        let query = Query::Read { count: 1, limits, streams };
        (shard, shards.notify_when(shard, Wait::for_hint(query)))
    };
    parts.into_iter().map(watch).collect()
}

/// Registers an XREADGROUP with its shards.
fn watch_group(shards: &PortShards, read: &mut ReadGroup) -> Vec<(ShardId, Subscription)> {
    let keys = read.streams.iter_mut().map(|(key, _)| key);
    keys.chain([&mut read.group, &mut read.consumer]).for_each(detach);
    let (parts, _) = split_streams(shards, read.streams.clone(), ReadLimits::default());
    // An entry that NOACK delivers to a client which has just left would be lost for the group.
    let stands = parts.len() == 1 && !read.no_ack;
    let watch = |(shard, streams)| {
        let read = ReadGroup { streams, ..read.clone() };
        let wait = if stands {
            Wait::with_group_read(read)
        } else {
            Wait::for_hint(Query::WouldDeliver(read))
        };
        (shard, shards.notify_when(shard, wait))
    };
    parts.into_iter().map(watch).collect()
}

/// Copies a name that is kept while the read blocks: it was a slice of the connection's whole input
/// buffer, and would keep that in memory.
fn detach(name: &mut Bytes) {
    *name = Bytes::copy_from_slice(name);
}
