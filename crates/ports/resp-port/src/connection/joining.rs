//! Joins consecutive XADD requests in the input buffer into one command for each shard. No request waits
//! for a later one to arrive.
//!
//! The first request passes every check. The checks of the connection then hold for the following
//! requests too, so only their permission and size are checked, and the route of each further shard.

use bytes::Bytes;
use dialect::commands::xadd;

use super::Connection;
use super::appends::{Joinable, JoinedRequests, PendingAppends};
use super::order::Target;
use super::route::route;
use super::socket::Socket;
use crate::session::ReplyMode;
use crate::table::Row;

impl<S: Socket> Connection<S> {
    /// The request in `args`, if it is an append that later requests may join.
    pub(super) fn first_to_join(&self, row: &Row) -> Option<Joinable> {
        if self.input.is_empty() || self.session.reply_mode != ReplyMode::On {
            return None;
        }
        self.joinable(row)
    }

    /// Makes the request in `args` the first of joined appends.
    pub(super) fn begin_joining(&mut self, row: &'static Row, request: Joinable) {
        let joined = self.joined.insert(Box::new(JoinedRequests::new(&row.spec)));
        self.replies.join(joined, request, &mut self.args);
    }

    /// Adds the request in `args` to the appends that are being joined, if possible. Returns whether it was
    /// added.
    pub(super) fn join(&mut self, row: &'static Row) -> bool {
        let Some(request) = self.next_to_join(row) else { return false };
        let Some(joined) = &mut self.joined else { return false };
        self.port.show_to_monitors(&row.spec, &self.session.client, &self.args);
        self.replies.join(joined, request, &mut self.args);
        true
    }

    /// Proposes the joined appends. It must come before any later request starts or gets a reply.
    pub(super) fn end_joining(&mut self) {
        let Some(mut requests) = self.joined.take() else { return };
        let answers = requests.propose(|shard, command| {
            self.session.add_written(std::iter::once(shard));
            (self.port.shards.write_next(&self.pipeline, shard, command), None)
        });
        self.replies.push_joined(PendingAppends {
            requests,
            answers,
            protocol: self.session.protocol,
            started_at: self.port.clock.monotonic(),
        });
    }

    fn next_to_join(&self, row: &Row) -> Option<Joinable> {
        let joined = self.joined.as_ref()?;
        let request = self.joinable(row)?;
        let is_routed = joined.has_shard(request.shard)
            || route(&self.port, &self.session, row, &self.args).is_ok();
        let is_in_order = self.replies.order.may_write(|| Target::Only(request.shard))
            && self.follows_preparations(self.args[1..2].iter());
        (is_routed
            && is_in_order
            && joined.has_room_for(request.shard)
            && self.is_permitted(&row.spec))
        .then_some(request)
    }

    /// `None` unless the request in `args` is an append that can be joined, and
    /// whose entry is not too large.
    fn joinable(&self, row: &Row) -> Option<Joinable> {
        if row.spec.name != "XADD" {
            return None;
        }
        let (options, fields_at) = xadd::for_joining(&self.args)?;
        let bytes: usize = self.args[fields_at..].iter().map(Bytes::len).sum();
        let shards = &self.port.shards;
        (bytes <= self.port.options.entry_bytes_max).then(|| Joinable {
            shard: shards.shard_of(&self.args[1]),
            options,
            fields_at,
        })
    }
}
