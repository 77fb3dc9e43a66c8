//! One request that the shards have received, and how its answer becomes a reply. The connection's queue
//! of replies decides when the reply is written.

use std::borrow::Cow;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use acl::{Object, Permission, User};
use bytes::{Bytes, BytesMut};
use dialect::protocol::reply::{self, ReplyForm};
use dialect::spec::Spec;
use resp::{Protocol, Writer};
use shard_api::Outcome;
use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use tokio::sync::OwnedSemaphorePermit;

use super::long_range::LongRange;
use super::order::OrderClass;
use crate::dispatch::PendingAnswer;
use crate::no_reply::{RequestKind, propose_error_text};
use crate::session::transaction::{ExecReply, aborted_because};
use crate::shared::clients::Client;
use crate::shared::port::{AnsweredRequest, PortState, RequestResult};
use crate::shared::statistics::lookups;

/// A request that the shards have yet to answer, and how to write its reply.
pub(super) struct PendingRequest {
    pub(super) spec: &'static Spec,
    pub(super) answer: PendingAnswer,
    pub(super) class: OrderClass,
    pub(super) is_preparation: bool,
    /// Held by a small read beyond the connection's own limit.
    pub(super) _permit: Option<OwnedSemaphorePermit>,
    pub(super) form: ReplyForm,
    /// For EXEC: how to write the reply to the transaction.
    pub(super) exec: Option<ExecReply>,
    /// Whether this is an EXEC with requests that the connection runs itself after the commit. If so, the
    /// messages of the transaction's scripts are published together with these requests, so that all messages
    /// keep their order.
    pub(super) has_local: bool,
    /// Whether the answer counts towards `rdb_changes_since_last_save`. A history read doesn't.
    pub(super) counts_as_change: bool,
    /// CLIENT REPLY: the client wants no reply.
    pub(super) is_silent: bool,
    /// The protocol at the time of the request: HELLO may follow in the same pipeline.
    pub(super) protocol: Protocol,
    /// Memory that the request takes.
    pub(super) request_bytes: usize,
    pub(super) args: Vec<Bytes>,
    /// When the request started, by the monotonic clock.
    pub(super) started_at: Duration,
    pub(super) outcome: Option<Outcome>,
    /// The connection's user, unless it may do everything.
    pub(super) limited_user: Option<Arc<User>>,
}

/// Redis's error for CLIENT UNBLOCK with ERROR.
const UNBLOCKED: &str = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

const ABOVE_NODE_LIMIT: &str = "ERR the reply would exceed the limit of one read on this node; request less at a time, or raise limits.memory";

fn above_node_limit(is_exec: bool) -> Cow<'static, str> {
    if is_exec { aborted_because(ABOVE_NODE_LIMIT).into() } else { ABOVE_NODE_LIMIT.into() }
}

impl PendingRequest {
    /// Whether no other request starts before this one is answered.
    pub(super) fn is_exclusive(&self) -> bool {
        self.has_local || self.answer.is_exclusive()
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        poll_into(&mut self.outcome, &mut self.answer, context)
    }

    /// If the answer has only the first entries of a range, returns the reader for the remaining entries. They
    /// must be written after [`PendingRequest::write`].
    pub(super) fn long_range(&self, port: &PortState) -> Option<LongRange> {
        let Some(Ok(Reply::LongRange { rest, .. })) = &self.outcome else { return None };
        (!self.is_silent)
            .then(|| LongRange::new(Arc::clone(&port.shards), (**rest).clone(), self.protocol))
    }

    /// Writes the reply, unless the client wants none. Returns `false` if the reply is an error.
    pub(super) fn write(self, output: &mut BytesMut, port: &PortState, client: &Client) -> bool {
        let before = output.len();
        let mut out = Writer::new(output, self.protocol);
        let error = match self.outcome {
            _ if self.answer.was_unblocked_with_error() => {
                out.error(UNBLOCKED);
                Some(UNBLOCKED.into())
            }
            // The shard's text would name the shard's limit.
            Some(Ok(Reply::Refused(Refusal::ReadTooLarge)))
                if port.shards.client_memory().read_bytes_max().is_some() =>
            {
                let text = above_node_limit(self.exec.is_some());
                out.error(&text);
                Some(text)
            }
            Some(Ok(mut reply)) => {
                self.limited_user.iter().for_each(|user| hide_keys(&mut reply, user));
                port.note_unsupported_calls(client, &reply);
                if self.counts_as_change {
                    port.counters.changes.add(changes_count(&reply));
                }
                if matches!(self.class, OrderClass::Read | OrderClass::LoggedRead) {
                    let keys_count = self.spec.keys.of(&self.args).len();
                    let (hits, misses) = lookups(self.spec.name, keys_count, &reply);
                    port.counters.hits.add(hits);
                    port.counters.misses.add(misses);
                }
                let reply = port.adapt_reply(&reply);
                match &self.exec {
                    Some(exec) => exec.write(&mut out, &reply),
                    None => reply::write(&mut out, &reply, self.form),
                }
            }
            Some(Err(error)) => {
                let kind = if self.class == OrderClass::Write {
                    RequestKind::Write
                } else {
                    RequestKind::Read
                };
                let text = propose_error_text(&error, kind);
                let text = error.explained(text, || port.shards.missing());
                out.error(&text);
                Some(text.into())
            }
            None => None,
        };
        if let Some(text) = &error {
            port.record_error_for(client, text);
        }
        // The time that a client asked to wait doesn't make its request slow.
        let took = if self.answer.is_exclusive() {
            Duration::ZERO
        } else {
            port.clock.monotonic() - self.started_at
        };
        let spec = self.spec;
        let failed = error.is_some();
        let args = &self.args;
        let result = RequestResult::of(error.as_deref());
        port.record(&AnsweredRequest { spec, took, result, args, client });
        if self.is_silent {
            output.truncate(before);
        }
        !failed
    }
}

/// Removes the keys that a user may neither read nor write from the lists of SCAN and its relatives.
fn hide_keys(reply: &mut Reply<Entry>, user: &User) {
    match reply {
        Reply::Keys(keys) | Reply::Scanned { keys, .. } => {
            keys.retain(|key| user.allows(Object::Key(key, Permission::ANY)))
        }
        Reply::Transaction(steps) => steps.iter_mut().for_each(|step| hide_keys(step, user)),
        Reply::Resolved(reply) => hide_keys(reply, user),
        _ => {}
    }
}

/// The memory that a request's arguments take. Empty arguments take some, too.
pub(super) fn memory_of(args: &[Bytes]) -> usize {
    args.iter().map(|arg| arg.len() + size_of::<Bytes>()).sum()
}

/// Polls an answer until it has arrived, and keeps it.
pub(super) fn poll_into(
    outcome: &mut Option<Outcome>,
    answer: &mut (impl Future<Output = Outcome> + Unpin),
    context: &mut Context<'_>,
) -> Poll<()> {
    if outcome.is_none() {
        // tokio's budget would otherwise interrupt a batch of answers that are ready.
        let mut answer = tokio::task::unconstrained(answer);
        *outcome = Some(ready!(Pin::new(&mut answer).poll(context)));
    }
    Poll::Ready(())
}

/// The number of changes that a write has made, derived from its reply. As in Redis, a group read that delivers
/// new entries counts as one change.
fn changes_count(reply: &Reply<Entry>) -> usize {
    match reply {
        Reply::Nil | Reply::Refused(_) => 0,
        Reply::Count(count) => usize::try_from(*count).unwrap_or(usize::MAX),
        Reply::Entries(entries) => entries.len(),
        Reply::Ids(ids) => ids.len(),
        _ => 1,
    }
}
