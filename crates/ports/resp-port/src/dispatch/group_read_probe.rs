//! A group read of several shards, first stage: each shard is asked whether it has anything to
//! deliver. The second stage, a [`FanOut`], proposes the read to those that have.
//!
//! An entry's last allowed delivery comes alone in its reply. If a shard has such a delivery, only that
//! shard is read. If several shards are read, they hold back any last delivery that has become due since
//! they were asked.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use base::{Feature, ShardId};
use shard_api::{Outcome, ProposeError, Shards};
use streams::command::{GroupReadEffect, ReadGroup, ReadLimits, Receiver};
use streams::query::Query;
use streams::reply::Reply;

use super::fan_out::{
    FanOut, ShardAnswer, may_have_happened, poll_all, propose_read, split_streams,
};
use super::merge::Merge;

pub(crate) struct GroupReadProbe {
    shards: Arc<dyn Shards>,
    reads: Vec<(ShardId, ReadGroup)>,
    answers: Vec<ShardAnswer>,
    merge: Merge,
}

impl GroupReadProbe {
    /// Starts to ask the shards of a group read whether they have anything to deliver. Shards for which
    /// `may_have_entries` is false are skipped.
    pub(super) fn start(
        shards: &Arc<dyn Shards>,
        read: ReadGroup,
        may_have_entries: impl Fn(ShardId) -> bool,
    ) -> Self {
        let (parts, merge) = split_streams(&**shards, read.streams, ReadLimits::default());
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
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<FanOut, Outcome>> {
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
        let shares_count = has_entries.iter().filter(|has| **has).count() as u64;
        let is_shared = shares_count > 1 && self.shards.format().has(Feature::RulesV10);
        let receiver = if is_shared { Receiver::SharedReply } else { Receiver::OwnReply };
        let reads = std::mem::take(&mut self.reads).into_iter().zip(has_entries);
        let mut share = 0;
        let answer = |((shard, read), has_entries): ((ShardId, ReadGroup), bool)| {
            if !has_entries {
                return ShardAnswer::Done(Ok(Reply::empty_group_read(&read)));
            }
            let limits = read.limits.share(share, shares_count);
            share += 1;
            propose_read(&*self.shards, shard, ReadGroup { limits, receiver, ..read })
        };
        let answers = reads.map(answer).collect();
        let merge = std::mem::replace(&mut self.merge, Merge::Sum);
        Poll::Ready(Ok(FanOut::new(answers, merge, true)))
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
