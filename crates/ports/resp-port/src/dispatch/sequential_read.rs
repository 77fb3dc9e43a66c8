//! A group read of several shards with MAXCOUNT or MAXSIZE. As within one shard, the first stream gets its entries
//! first. A delivery can't be taken back, so the shards are read one after the other, each with what is left.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use base::{EntryId, ShardId};
use bytes::Bytes;
use port_common::shards::PortShards;
use shard_api::{Outcome, Pending, ReplyRoom};
use streams::command::{GroupReadEffect, ReadFrom, ReadGroup, ReadLimits, Receiver};
use streams::query::Query;
use streams::reply::{Entry, Reply};

use super::fan_out::{FanOut, ShardAnswer, propose_read};
use super::merge::Merge;

/// The streams of a group read that one command reads.
pub(super) struct Part {
    pub(super) shard: ShardId,
    pub(super) read: ReadGroup,
    /// What the probe has found.
    pub(super) has_entries: bool,
}

impl Part {
    pub(super) fn propose(self, shards: &PortShards) -> ShardAnswer {
        if self.has_entries {
            ShardAnswer::Pending(propose_read(shards, self.shard, self.read))
        } else {
            ShardAnswer::Done(Ok(Reply::empty_group_read(&self.read)))
        }
    }
}

pub(crate) struct SequentialRead {
    shards: Arc<PortShards>,
    unread: VecDeque<Part>,
    stage: Stage,
    limits_left: ReadLimits,
    has_delivered: bool,
    /// The answers of the parts that were read.
    answers: Vec<ShardAnswer>,
    /// Keeps their replies counted.
    rooms: Vec<ReplyRoom>,
    merge: Merge,
}

enum Stage {
    BetweenParts,
    Reading(ShardId, ReadGroup, Pending),
    /// Asks whether the last part had a further entry, which did not fit into MAXSIZE. No later entry may pass that one.
    Checking(Pending),
}

impl SequentialRead {
    pub(super) fn new(
        shards: Arc<PortShards>,
        parts: VecDeque<Part>,
        limits: ReadLimits,
        merge: Merge,
    ) -> Self {
        Self {
            shards,
            unread: parts,
            stage: Stage::BetweenParts,
            limits_left: limits,
            has_delivered: false,
            answers: Vec::new(),
            rooms: Vec::new(),
            merge,
        }
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        loop {
            self.stage = match &mut self.stage {
                Stage::BetweenParts => match self.unread.pop_front() {
                    Some(part) if !self.limits_left.are_spent() => self.read(part),
                    Some(_) | None => break,
                },
                Stage::Reading(shard, read, pending) => {
                    let outcome = ready!(Pin::new(&mut *pending).poll(context));
                    self.rooms.push(pending.room());
                    let shard = *shard;
                    let read = std::mem::take(read);
                    self.take(shard, read, outcome)
                }
                Stage::Checking(pending) => {
                    let effect = ready!(Pin::new(pending).poll(context));
                    if effect != Ok(Reply::Count(GroupReadEffect::Nothing as u64)) {
                        break;
                    }
                    Stage::BetweenParts
                }
            };
        }
        let merge = std::mem::replace(&mut self.merge, Merge::Sum);
        FanOut::new(std::mem::take(&mut self.answers), merge, true).poll(context)
    }

    fn read(&mut self, mut part: Part) -> Stage {
        part.read.limits = self.limits_left;
        if self.is_size_shared() {
            part.read.receiver = Receiver::ContinuedReply;
        }
        let shard = part.shard;
        let read = part.read.clone();
        match part.propose(&self.shards) {
            ShardAnswer::Pending(pending) => Stage::Reading(shard, read, pending),
            done @ ShardAnswer::Done(_) => {
                self.answers.push(done);
                Stage::BetweenParts
            }
        }
    }

    fn take(&mut self, shard: ShardId, read: ReadGroup, outcome: Outcome) -> Stage {
        let mut next = Stage::BetweenParts;
        if let Ok(reply) = &outcome {
            self.limits_left = self.limits_left.after(reply);
            self.has_delivered |= reply.has_entries();
            let may_go_on =
                !self.limits_left.are_spent() && self.unread.iter().any(|it| it.has_entries);
            if may_go_on && self.is_size_shared() {
                next = Stage::Checking(
                    self.shards.read(shard, Query::WouldDeliver(rest_of(read, reply))),
                );
            }
        }
        self.answers.push(ShardAnswer::Done(outcome));
        next
    }

    /// Whether earlier entries have used a part of MAXSIZE.
    fn is_size_shared(&self) -> bool {
        self.has_delivered && self.limits_left.bytes.is_some()
    }
}

/// The read that would continue a reply, in those streams that have not reached their COUNT.
fn rest_of(read: ReadGroup, reply: &Reply<Entry>) -> ReadGroup {
    let rest = read.streams.iter().filter_map(|(key, from)| {
        let ids = delivered_ids(reply, key);
        let from = match (from, ids.last()) {
            (ReadFrom::History(_), Some(last)) => ReadFrom::History(*last),
            _ => *from,
        };
        (read.count == 0 || (ids.len() as u64) < read.count).then(|| (key.clone(), from))
    });
    // A short CLAIM would find the entries of this very reply again.
    ReadGroup { streams: rest.collect(), claim_idle_ms: None, ..read }
}

fn delivered_ids(reply: &Reply<Entry>, key: &Bytes) -> Vec<EntryId> {
    fn of_stream<'a, T>(streams: &'a [(Bytes, Vec<T>)], key: &Bytes) -> &'a [T] {
        streams.iter().find(|(it, _)| it == key).map_or(&[], |(_, entries)| entries)
    }
    match reply {
        Reply::Streams(streams) => of_stream(streams, key).iter().map(|it| it.id).collect(),
        Reply::Deliveries(streams) => {
            of_stream(streams, key).iter().map(|it| it.entry.id).collect()
        }
        _ => Vec::new(),
    }
}
