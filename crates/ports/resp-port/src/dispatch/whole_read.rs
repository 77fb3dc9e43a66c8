//! A read of several keys, or of all keys. It is divided among the shards by the current shard map, so
//! it is repeated if a shard split changes the map before the read is answered.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use port_common::shards::{Barrier, PortShards};
use shard_api::Outcome;
use streams::query::Query;

use super::PendingAnswer;

pub(crate) struct WholeRead {
    shards: Arc<PortShards>,
    query: Query,
    /// The number of shards before the query was divided.
    shards_count: u16,
    answer: PendingAnswer,
}

impl WholeRead {
    pub(super) fn start(shards: &Arc<PortShards>, query: Query, barrier: Barrier) -> Self {
        let shards_count = shards.map().len();
        let answer = PendingAnswer::read_once(shards, query.clone(), barrier);
        Self { shards: Arc::clone(shards), query, shards_count, answer }
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        loop {
            let outcome = ready!(Pin::new(&mut self.answer).poll(context));
            if self.shards.map().len() == self.shards_count {
                return Poll::Ready(outcome);
            }
            *self = Self::start(&self.shards, self.query.clone(), Barrier::Needed);
        }
    }
}
