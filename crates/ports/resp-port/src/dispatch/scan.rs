//! One step of SCAN: some keys of one shard.
//!
//! The cursor holds the index of the shard above the position within that shard, which has
//! [`SCAN_POSITION_BITS`] bits. 0 is both the first cursor and the end.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use port_common::shards::PortShards;
use shard_api::{Outcome, Pending, ReplyKind};
use streams::query::Query;
use streams::reply::Reply;
use streams::{KeyType, SCAN_POSITION_BITS};

pub(crate) struct Scan {
    pending: Pending,
    shard_index: u64,
    shards_count: u64,
}

impl Scan {
    pub(super) fn start(
        shards: &Arc<PortShards>,
        cursor: u64,
        count: u64,
        pattern: Option<Bytes>,
        only: Option<KeyType>,
    ) -> Self {
        let all = shards.shards();
        let shard_index = cursor >> SCAN_POSITION_BITS;
        let position = cursor & ((1 << SCAN_POSITION_BITS) - 1);
        let shard = usize::try_from(shard_index).ok().and_then(|index| all.get(index));
        let pending = match shard {
            Some(shard) => shards.read_reserving(
                *shard,
                Query::Scan { position, count, pattern, only },
                ReplyKind::Whole,
            ),
            None => Pending::ready(Ok(Reply::Scanned { next: 0, keys: Vec::new() })),
        };
        Self { pending, shard_index, shards_count: all.len() as u64 }
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        let outcome = ready!(Pin::new(&mut self.pending).poll(context));
        Poll::Ready(outcome.map(|reply| match reply {
            Reply::Scanned { next, keys } => Reply::Scanned { next: self.cursor(next), keys },
            other => other,
        }))
    }

    /// The next cursor, where `next` is the shard's own next position.
    fn cursor(&self, next: u64) -> u64 {
        match next {
            0 if self.shard_index + 1 < self.shards_count => {
                (self.shard_index + 1) << SCAN_POSITION_BITS
            }
            0 => 0,
            position => self.shard_index << SCAN_POSITION_BITS | position,
        }
    }
}
