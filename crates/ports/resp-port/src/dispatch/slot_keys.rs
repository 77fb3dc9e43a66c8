//! The keys of one slot: CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. The slot's shard lists all of
//! its keys, and those of other slots are filtered out here.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use port_common::shards::PortShards;
use shard_api::{Outcome, Pending, ReplyKind};
use streams::query::Query;
use streams::reply::Reply;
use topology::{SlotId, slot_of};

/// A query about one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotQuery {
    pub(crate) slot: SlotId,
    /// The most keys to return; `None` asks for the number of keys instead.
    pub(crate) keys_max: Option<usize>,
}

pub(crate) struct SlotKeys {
    shards: Arc<PortShards>,
    /// The number of shards when the slot's shard was chosen.
    shards_count: u16,
    query: SlotQuery,
    keys: Pending,
}

impl SlotKeys {
    pub(super) fn read(shards: &Arc<PortShards>, query: SlotQuery) -> Self {
        let map = shards.map();
        let keys = shards.read_reserving(
            map.shard_of_slot(query.slot),
            Query::Keys { pattern: "*".into() },
            ReplyKind::Whole,
        );
        Self { shards: Arc::clone(shards), shards_count: map.len(), query, keys }
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        let outcome = ready!(Pin::new(&mut self.keys).poll(context));
        if self.shards.map().len() != self.shards_count {
            *self = Self::read(&self.shards, self.query);
            return self.poll(context);
        }
        let SlotQuery { slot, keys_max } = self.query;
        Poll::Ready(outcome.map(|reply| match reply {
            Reply::Keys(keys) => {
                let mut keys = keys.into_iter().filter(|key| slot_of(key) == slot);
                match keys_max {
                    Some(keys_max) => Reply::Keys(keys.by_ref().take(keys_max).collect()),
                    None => Reply::Count(keys.count() as u64),
                }
            }
            other => other,
        }))
    }
}
