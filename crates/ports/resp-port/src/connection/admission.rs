//! Applies the connection's [order](super::order) to its next request.

use base::planted::{Bug, is_planted};
use bytes::Bytes;
use shard_api::BusListener;
use streams::ReadSize;
use streams::command::Command;
use streams::query::Query;
use tokio::sync::OwnedSemaphorePermit;
use topology::slot_of;

use super::order::{OrderClass, Target};
use super::socket::Socket;
use super::transactions::TransactionRole;
use super::{Connection, roles};
use crate::dispatch::proposes_at_once;
use crate::shared::options::PortMode;
use crate::table::{Control, Handler, Row};

/// How a request starts.
pub(super) enum Admission {
    Usual,
    /// A small read beyond the number of reads of any size that the connection may have.
    ExtraSmallRead(Query, OwnedSemaphorePermit),
    LoggedRead(Query),
    HeldMessage,
}

impl<S: Socket> Connection<S> {
    /// How the request in `args` starts; `None` if it must wait for earlier ones.
    pub(super) fn admission(&self, row: &Row) -> Option<Admission> {
        let order = &self.replies.order;
        if order.is_idle() || matches!(self.transaction_role(row), Some(TransactionRole::Queued)) {
            return Some(Admission::Usual);
        }
        let keys = || row.spec.keys.of(&self.args);
        let appends = |parsed: Result<Command, _>| parsed.is_ok_and(|it| roles::may_append(&it));
        let holds_no_message = order.count(OrderClass::HeldMessage) == 0;
        let may_start = match &row.handler {
            Handler::Read(_) | Handler::ReadStreams(_) | Handler::ReadSlot(_) => {
                return self.admit_read(row);
            }
            Handler::Local(_) if row.spec.publishes() => return self.admit_message(),
            // A SUBSCRIBE, for example, must not get a message that was sent before it.
            Handler::Local(_) | Handler::Container(_) => holds_no_message,
            Handler::Write(parse) => {
                self.may_write(keys())
                    && (self.follows_preparations(keys()) || !appends(parse(&self.args)))
            }
            Handler::Transaction(Control::Watch) => self.may_write(keys()),
            // The replicas publish a script's messages as soon as they apply it.
            Handler::Script(parse) => {
                holds_no_message
                    && self.may_write(keys())
                    && (self.follows_preparations(keys())
                        || !appends(parse(&self.port, &self.args)))
            }
            // With a probe, a group read is both a read and a write.
            Handler::ReadGroup(_) => {
                proposes_at_once(&self.port.shards, keys()) && self.may_write(keys())
            }
            Handler::Transaction(Control::Exec) => {
                let transaction = &self.session.transaction;
                transaction.is_plain_write()
                    && self.may_write(transaction.keys())
                    && (self.follows_preparations(transaction.keys())
                        || !transaction.commands().any(roles::may_append))
            }
            Handler::Transaction(_) => true,
            Handler::WaitReplicas(_)
            | Handler::Users(_)
            | Handler::Defaults(_)
            | Handler::ReadSelection(_)
            | Handler::WriteSelection(_)
            | Handler::Configure(_) => false,
        };
        may_start.then_some(Admission::Usual)
    }

    fn may_write<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> bool {
        self.replies.order.may_write(|| self.target_of(keys)) && !self.replies.is_probing()
    }

    pub(super) fn target_of<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> Target {
        Target::of(keys.map(|key| self.port.shards.shard_of(key)))
    }

    /// Whether an append to these keys need not wait for earlier writes. Clients of the cluster port expect no order
    /// between shards.
    pub(super) fn follows_preparations<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> bool {
        self.port.options.mode != PortMode::Standalone
            || self.replies.order.follows_preparations(|| self.future_target_of(keys))
    }

    pub(super) fn future_target_of<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> Target {
        Target::of(keys.map(|key| self.port.shards.future_shard_of(key)))
    }

    fn admit_message(&self) -> Option<Admission> {
        if is_planted(Bug::MessageOvertakesWrite) {
            return Some(Admission::Usual);
        }
        // The keyspace notifications of later writes would overtake a held message.
        (!self.port.channels.wants_events()).then_some(Admission::HeldMessage)
    }

    fn admit_read(&self, row: &Row) -> Option<Admission> {
        let order = &self.replies.order;
        let follows_writes = order.proposed_count() > 0;
        if !follows_writes && self.replies.has_room_for_read() {
            return Some(Admission::Usual);
        }
        if self.replies.had_large_reply()
            || self.session.reads_local_replica
            || self.port.is_reply_memory_full()
        {
            return None;
        }
        let query = self.query_of_one_slot(row)?;
        let shards = &self.port.shards;
        let shard = shards.shard_of(query.keys().next()?);
        if follows_writes {
            // A shard that refuses writes, as in a fenced cluster, may still answer reads.
            let may_log = order.may_log_read(shard) && self.pipeline.refuses_until().is_none();
            return (may_log && shards.read_size(shard, &query) == ReadSize::Loggable)
                .then_some(Admission::LoggedRead(query));
        }
        let permit = self.port.further_reads.clone().try_acquire_owned().ok()?;
        (shards.read_size(shard, &query) != ReadSize::Large)
            .then_some(Admission::ExtraSmallRead(query, permit))
    }

    /// The query of the read in `args`, unless it is malformed, may block, or has keys that a split could part.
    fn query_of_one_slot(&self, row: &Row) -> Option<Query> {
        let (query, block) = match &row.handler {
            Handler::Read(parse) => (parse(&self.args).ok()?, None),
            Handler::ReadStreams(parse) => parse(&self.args).ok()?,
            _ => return None,
        };
        let slot = slot_of(query.keys().next()?);
        let has_one_slot = query.keys().skip(1).all(|key| slot_of(key) == slot);
        (has_one_slot && block.is_none()).then_some(query)
    }
}
