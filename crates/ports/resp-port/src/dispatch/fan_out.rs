//! One request split among several shards, and their answers.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use base::ShardId;
use bytes::Bytes;
use port_common::shards::PortShards;
use shard_api::{Outcome, Pending, ProposeError, ReplyRoom};
use streams::command::{Command, DeliveryCommand, ReadGroup, ReadLimits};
use streams::reply::Reply;

use super::merge::Merge;

/// The answer of one shard.
pub(super) enum ShardAnswer {
    Pending(Pending),
    Done(Outcome),
}

impl ShardAnswer {
    fn pending(&self) -> Option<&Pending> {
        match self {
            Self::Pending(pending) => Some(pending),
            Self::Done(_) => None,
        }
    }

    /// Polls the shard's answer if it is still pending, and returns whether it has arrived.
    pub(super) fn is_done(&mut self, context: &mut Context<'_>) -> bool {
        if let Self::Pending(pending) = self
            && let Poll::Ready(outcome) = Pin::new(pending).poll(context)
        {
            *self = Self::Done(outcome);
        }
        matches!(self, Self::Done(_))
    }
}

/// Ready with every outcome once all shards have answered.
pub(super) fn poll_all(
    answers: &mut Vec<ShardAnswer>,
    context: &mut Context<'_>,
) -> Poll<Vec<Outcome>> {
    // Every answer is polled, so that each one can wake the task.
    let mut are_done = true;
    for answer in answers.iter_mut() {
        are_done &= answer.is_done(context);
    }
    if !are_done {
        return Poll::Pending;
    }
    let outcome = |answer| match answer {
        ShardAnswer::Done(outcome) => outcome,
        ShardAnswer::Pending(_) => Err(ProposeError::Stopped),
    };
    Poll::Ready(std::mem::take(answers).into_iter().map(outcome).collect())
}

/// The answers of several shards to one request.
pub(crate) struct FanOut {
    answers: Vec<ShardAnswer>,
    /// Keeps the replies counted while those of other shards are missing.
    _rooms: Vec<ReplyRoom>,
    merge: Merge,
    /// Whether the request changes anything: if so, the error of one shard makes the whole outcome
    /// unknown.
    changes: bool,
}

impl FanOut {
    pub(super) fn new(answers: Vec<ShardAnswer>, merge: Merge, changes: bool) -> Self {
        let rooms = answers.iter().filter_map(ShardAnswer::pending).map(Pending::room).collect();
        Self { answers, _rooms: rooms, merge, changes }
    }

    pub(super) fn has_deferred(&self) -> bool {
        self.answers.iter().filter_map(ShardAnswer::pending).any(Pending::is_deferred)
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        let outcomes = ready!(poll_all(&mut self.answers, context));
        let shards_count = outcomes.len();
        let mut replies = Vec::with_capacity(shards_count);
        let mut refusal = None;
        let mut errors = Vec::new();
        for outcome in outcomes {
            match outcome {
                Ok(Reply::Refused(refused)) => {
                    refusal = refusal.or(Some(refused));
                    replies.push(Reply::Nil);
                }
                Ok(reply) => replies.push(reply),
                Err(error) => {
                    errors.push(error);
                    replies.push(Reply::Nil);
                }
            }
        }
        // Entries are delivered to a consumer once: they must reach the client even if another
        // shard refused or failed.
        let has_delivered = self.changes && replies.iter().any(Reply::has_entries);
        if let Some(refusal) = refusal.filter(|_| !has_delivered) {
            return Poll::Ready(Ok(Reply::Refused(refusal)));
        }
        let certainly_unchanged =
            errors.len() == shards_count && !errors.iter().any(may_have_happened);
        Poll::Ready(match errors.into_iter().next().filter(|_| !has_delivered) {
            None => Ok(self.merge.merge(replies)),
            Some(_) if self.changes && !certainly_unchanged => Err(ProposeError::Unknown),
            Some(error) => Err(error),
        })
    }
}

/// Whether a request that ended with this error may have been applied.
pub(super) fn may_have_happened(error: &ProposeError) -> bool {
    match error {
        ProposeError::Unknown | ProposeError::Stopped => true,
        ProposeError::NotLeader { .. }
        | ProposeError::Overloaded(_)
        | ProposeError::DiskFull(_)
        | ProposeError::Fenced(_)
        | ProposeError::NeedsFormat { .. }
        | ProposeError::Expired => false,
    }
}

/// Proposes a group read of streams that are all in one shard.
pub(super) fn propose_read(shards: &PortShards, shard: ShardId, read: ReadGroup) -> Pending {
    shards.write(shard, Command::Delivery(DeliveryCommand::Read(read)))
}

/// Groups items by the shard of their key. Shards stand in the order in which they are first named.
pub(super) fn split<T>(
    shards: &PortShards,
    items: Vec<T>,
    key: impl Fn(&T) -> &Bytes,
) -> Vec<(ShardId, Vec<T>)> {
    split_in_order(shards, items, key).0
}

/// Groups items by shard like [`split`], and also returns the index of each item's part. It looks up each key's
/// shard only once, because a shard split may change the map meanwhile.
pub(super) fn split_in_order<T>(
    shards: &PortShards,
    items: Vec<T>,
    key: impl Fn(&T) -> &Bytes,
) -> (Vec<(ShardId, Vec<T>)>, Vec<usize>) {
    let mut parts: Vec<(ShardId, Vec<T>)> = Vec::new();
    let mut order = Vec::new();
    for item in items {
        let shard = shards.shard_of(key(&item));
        let at = parts.iter().position(|(other, _)| *other == shard).unwrap_or(parts.len());
        match parts.get_mut(at) {
            Some((_, part)) => part.push(item),
            None => parts.push((shard, vec![item])),
        }
        order.push(at);
    }
    (parts, order)
}

/// The streams of a read, by shard.
pub(super) type StreamParts<F> = Vec<(ShardId, Vec<(Bytes, F)>)>;

/// Groups the streams of a read by shard, and tells how to merge the replies.
pub(super) fn split_streams<F>(
    shards: &PortShards,
    streams: Vec<(Bytes, F)>,
    limits: ReadLimits,
) -> (StreamParts<F>, Merge) {
    let keys: Vec<Bytes> = streams.iter().map(|(key, _)| key.clone()).collect();
    let (parts, order) = split_in_order(shards, streams, |(key, _)| key);
    (parts, Merge::Streams(order.into_iter().zip(keys).collect(), limits))
}

/// As [`split_streams`], but a part has only consecutive streams, so a shard may have several parts.
pub(super) fn split_consecutive<F>(
    shards: &PortShards,
    streams: Vec<(Bytes, F)>,
) -> (StreamParts<F>, Merge) {
    let mut parts = StreamParts::new();
    let mut order = Vec::with_capacity(streams.len());
    for (key, from) in streams {
        let shard = shards.shard_of(&key);
        match parts.last_mut().filter(|(last, _)| *last == shard) {
            Some((_, part)) => part.push((key.clone(), from)),
            None => parts.push((shard, vec![(key.clone(), from)])),
        }
        order.push((parts.len() - 1, key));
    }
    (parts, Merge::Streams(order, ReadLimits::default()))
}
