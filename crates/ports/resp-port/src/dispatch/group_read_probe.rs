//! A group read of several shards, first stage: each shard is asked whether it has anything to
//! deliver. The second stage proposes the read to those that have: to all at once, or with MAXCOUNT or MAXSIZE
//! [one after the other](super::sequential_read).
//!
//! An entry's last allowed delivery comes alone in its reply. If a shard has such a delivery, only that
//! shard is read. If several shards are read, they hold back any last delivery that has become due since
//! they were asked.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use base::ShardId;
use port_common::shards::PortShards;
use shard_api::{Outcome, ProposeError};
use streams::command::{GroupReadEffect, ReadGroup, ReadLimits, Receiver};
use streams::query::Query;
use streams::reply::Reply;

use super::fan_out::{
    FanOut, ShardAnswer, may_have_happened, poll_all, split_consecutive, split_streams,
};
use super::merge::Merge;
use super::sequential_read::{Part, SequentialRead};

pub(crate) struct GroupReadProbe {
    shards: Arc<PortShards>,
    reads: Vec<(ShardId, ReadGroup)>,
    answers: Vec<ShardAnswer>,
    merge: Merge,
}

/// The second stage.
pub(super) enum Proposal {
    AtOnce(FanOut),
    Sequential(Box<SequentialRead>),
}

impl GroupReadProbe {
    /// Starts to ask the shards of a group read whether they have anything to deliver. Shards for which
    /// `may_have_entries` is false are skipped.
    pub(super) fn start(
        shards: &Arc<PortShards>,
        read: ReadGroup,
        may_have_entries: impl Fn(ShardId) -> bool,
    ) -> Self {
        let (parts, merge) = if read.limits == ReadLimits::default() {
            split_streams(shards, read.streams, read.limits)
        } else {
            split_consecutive(shards, read.streams)
        };
        let read = ReadGroup { streams: Vec::new(), ..read };
        let part = |(shard, streams)| (shard, ReadGroup { streams, ..read.clone() });
        let reads: Vec<(ShardId, ReadGroup)> = parts.into_iter().map(part).collect();
        let ask = |(shard, read): &(ShardId, ReadGroup)| {
            if may_have_entries(*shard) {
                ShardAnswer::Pending(shards.read(*shard, Query::WouldDeliver(read.clone())))
            } else {
                ShardAnswer::Done(Ok(Reply::Count(GroupReadEffect::Nothing as u64)))
            }
        };
        let answers = reads.iter().map(ask).collect();
        Self { shards: Arc::clone(shards), reads, answers, merge }
    }

    /// Once all shards have said whether they have entries, proposes the group read to those that do.
    /// Returns the final outcome as `Err` instead if a shard has refused or failed.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<Proposal, Outcome>> {
        let outcomes = ready!(poll_all(&mut self.answers, context));
        let mut effects = Vec::with_capacity(outcomes.len());
        for outcome in outcomes {
            match outcome {
                Ok(Reply::Count(count)) => effects.push(GroupReadEffect::of(count)),
                Ok(refused) => return Poll::Ready(Err(Ok(refused))),
                // The probe changes nothing, so the read certainly didn't happen.
                Err(error) if may_have_happened(&error) => {
                    return Poll::Ready(Err(Err(ProposeError::Expired)));
                }
                Err(error) => return Poll::Ready(Err(Err(error))),
            }
        }
        let has_entries = shards_to_read(&effects);
        let read_count = has_entries.iter().filter(|has| **has).count();
        let receiver = if read_count > 1 { Receiver::SharedReply } else { Receiver::OwnReply };
        let limits = self.reads.first().map(|(_, read)| read.limits).unwrap_or_default();
        let reads = std::mem::take(&mut self.reads).into_iter().zip(has_entries);
        let parts = reads.map(|((shard, read), has_entries)| Part {
            shard,
            read: ReadGroup { receiver, ..read },
            has_entries,
        });
        let merge = std::mem::replace(&mut self.merge, Merge::Sum);
        Poll::Ready(Ok(if limits == ReadLimits::default() {
            let answers = parts.map(|part| part.propose(&self.shards)).collect();
            Proposal::AtOnce(FanOut::new(answers, merge, true))
        } else {
            let shards = Arc::clone(&self.shards);
            Proposal::Sequential(Box::new(SequentialRead::new(
                shards,
                parts.collect(),
                limits,
                merge,
            )))
        }))
    }
}

/// Whether to read each shard.
fn shards_to_read(effects: &[GroupReadEffect]) -> Vec<bool> {
    let last = effects.iter().position(|effect| *effect == GroupReadEffect::LastDelivery);
    let is_read = |(at, effect): (usize, &GroupReadEffect)| match last {
        Some(last) => at == last,
        None => *effect != GroupReadEffect::Nothing,
    };
    effects.iter().enumerate().map(is_read).collect()
}
