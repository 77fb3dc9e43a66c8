//! Joins consecutive plain XADD requests in the input buffer into one command. No request waits for a
//! later one to arrive.
//!
//! The first request passes every check. The checks of the connection and the shard then hold for the
//! following requests too, so only their permission and size are checked.

use base::{Feature, ShardId};
use bytes::Bytes;
use dialect::commands::xadd;
use streams::command::Appends;

use super::Connection;
use super::appends::{JoinedRequests, PendingAppends};
use super::socket::Socket;
use crate::session::ReplyMode;
use crate::table::Row;

impl<S: Socket> Connection<S> {
    /// The shard of the request in `args`, if that is a plain append which later requests may join.
    pub(super) fn shard_to_join_for(&self, row: &Row) -> Option<ShardId> {
        if self.input.is_empty() || self.session.reply_mode != ReplyMode::On {
            return None;
        }
        let shard = self.shard_of_plain_append(row)?;
        self.port.shards.format().has(Feature::JoinedAppends).then_some(shard)
    }

    /// Makes the request in `args` the first of joined appends.
    pub(super) fn begin_joining(&mut self, row: &'static Row, shard: ShardId) {
        let joined = self.joined.insert(JoinedRequests::new(&row.spec, shard));
        self.replies.join(joined, &mut self.args);
    }

    /// Takes the request in `args` if it can follow the appends that are being joined.
    pub(super) fn join(&mut self, row: &'static Row) -> bool {
        let fits = self.joined.as_ref().is_some_and(|joined| {
            Appends::have_room(joined.count(), joined.bytes)
                && self.shard_of_plain_append(row) == Some(joined.shard)
                && self.is_permitted(&row.spec)
        });
        if fits && let Some(joined) = &mut self.joined {
            self.port.show_to_monitors(&row.spec, &self.session.client, &self.args);
            self.replies.join(joined, &mut self.args);
        }
        fits
    }

    /// Proposes the joined appends. It must come before any later request starts or gets a reply.
    pub(super) fn end_joining(&mut self) {
        let Some(requests) = self.joined.take() else { return };
        self.session.add_written(std::iter::once(requests.shard));
        self.replies.push_joined(PendingAppends {
            answer: self.port.shards.write_next(&self.pipeline, requests.shard, requests.command()),
            requests,
            protocol: self.session.protocol,
            started_at: self.port.clock.monotonic(),
            outcome: None,
        });
    }

    /// `None` for any other request in `args`, and for an entry that is too large.
    fn shard_of_plain_append(&self, row: &Row) -> Option<ShardId> {
        if row.spec.name != "XADD" || !xadd::is_plain(&self.args) {
            return None;
        }
        let (key, fields) = xadd::parts_of_plain(&self.args);
        let bytes: usize = fields.iter().map(Bytes::len).sum();
        (bytes <= self.port.options.entry_bytes_max).then(|| self.port.shards.shard_of(key))
    }
}
