//! Writes the rest of a long range, whose reply has begun. It asks for more entries only when the client
//! has read the earlier ones, so a range of any length takes about a megabyte. A reply that has begun can't be
//! refused, so it keeps that memory reserved until its end.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use dialect::protocol::reply;
use port_common::shards::PortShards;
use resp::{Protocol, Writer};
use shard_api::client_memory::Reservation;
use shard_api::{Outcome, Pending};
use streams::limits::RANGE_REST_BYTES;
use streams::long_range::RangeRest;
use streams::query::Query;
use streams::reply::Reply;

/// RESP has no way to end an array early, so the connection must close.
#[derive(Debug, thiserror::Error)]
#[error("entries of a range were removed or could not be read after its reply had begun")]
pub(super) struct RangeBroken;

pub(super) struct LongRange {
    shards: Arc<PortShards>,
    rest: RangeRest,
    protocol: Protocol,
    query: Option<Pending>,
    outcome: Option<Outcome>,
    _memory: Reservation,
}

impl LongRange {
    pub(super) fn new(shards: Arc<PortShards>, rest: RangeRest, protocol: Protocol) -> Self {
        let memory = shards.client_memory().charge(RANGE_REST_BYTES as usize);
        Self { shards, rest, protocol, query: None, outcome: None, _memory: memory }
    }

    /// Asks for the next entries, and is ready when [`LongRange::write`] may be called.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.outcome.is_none() {
            let query = self.query.get_or_insert_with(|| {
                let shard = self.shards.shard_of(&self.rest.key);
                self.shards.read(shard, Query::RangeRest(self.rest.clone()))
            });
            self.outcome = Some(ready!(Pin::new(query).poll(context)));
        }
        Poll::Ready(())
    }

    /// Writes the entries that have arrived. Returns the rest of the range, or `None` if the reply is complete.
    pub(super) fn write(self, output: &mut BytesMut) -> Result<Option<Self>, RangeBroken> {
        let Some(Ok(Reply::Entries(entries))) = self.outcome else { return Err(RangeBroken) };
        let last = entries.last().ok_or(RangeBroken)?;
        let rest = self.rest.after(entries.len() as u64, last.id).ok_or(RangeBroken)?;
        let mut out = Writer::new(output, self.protocol);
        entries.iter().for_each(|entry| reply::entry(&mut out, entry));
        Ok((rest.count > 0).then(|| Self::new(self.shards, rest, self.protocol)))
    }
}
