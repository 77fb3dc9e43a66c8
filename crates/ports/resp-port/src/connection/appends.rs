//! Plain XADD requests of a pipeline that are joined into one command for their shard, and how the
//! shard's answer becomes a reply to each request. The module `joining` decides which requests are
//! joined.

use std::task::{Context, Poll};
use std::time::Duration;

use base::ShardId;
use bytes::{Bytes, BytesMut};
use dialect::commands::xadd;
use dialect::protocol::reply::{self, ReplyForm};
use dialect::spec::Spec;
use resp::{Protocol, Writer};
use shard_api::{Outcome, Pending};
use smallvec::SmallVec;
use streams::command::{Appends, Command};

use super::pending_request::poll_into;
use crate::no_reply::{RequestKind, propose_error_text};
use crate::shared::clients::Client;
use crate::shared::port::PortState;

/// The length of a usual pipeline. Its requests get their room at once.
const USUAL_COUNT: usize = 16;

/// The arguments of an append with one field.
const USUAL_ARGS: usize = 5;

/// Requests that are [plain](xadd::is_plain), to streams of one shard.
pub(super) struct JoinedRequests {
    pub(super) spec: &'static Spec,
    pub(super) shard: ShardId,
    /// The arguments of all, and how many belong to each.
    args: Vec<Bytes>,
    args_counts: SmallVec<[usize; USUAL_COUNT]>,
    /// The memory that they take.
    pub(super) bytes: usize,
}

impl JoinedRequests {
    pub(super) fn new(spec: &'static Spec, shard: ShardId) -> Self {
        Self { spec, shard, args: Vec::new(), args_counts: SmallVec::new(), bytes: 0 }
    }

    pub(super) fn count(&self) -> usize {
        self.args_counts.len()
    }

    /// Takes the arguments of a further request.
    pub(super) fn push(&mut self, args: &mut Vec<Bytes>, bytes: usize) {
        // The first request often stays alone, as in a pipeline that alternates between shards.
        if self.count() == 1 {
            self.args.reserve(USUAL_COUNT * USUAL_ARGS);
        }
        self.args_counts.push(args.len());
        self.args.append(args);
        self.bytes += bytes;
    }

    pub(super) fn command(&self) -> Command {
        let appends = self.each().map(xadd::parts_of_plain);
        Command::AddEach(Appends::of(appends.map(|(key, fields)| (key, fields.iter()))))
    }

    /// The arguments of each request.
    fn each(&self) -> impl Iterator<Item = &[Bytes]> + Clone {
        self.args_counts.iter().scan(&self.args[..], |rest, count| rest.split_off(..*count))
    }
}

/// Joined requests that their shard has yet to answer.
pub(super) struct PendingAppends {
    pub(super) requests: JoinedRequests,
    pub(super) answer: Pending,
    pub(super) protocol: Protocol,
    /// By the monotonic clock.
    pub(super) started_at: Duration,
    pub(super) outcome: Option<Outcome>,
}

impl PendingAppends {
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        poll_into(&mut self.outcome, &mut self.answer, context)
    }

    /// Writes the reply to each request.
    pub(super) fn write(self, output: &mut BytesMut, port: &PortState, client: &Client) {
        let Self { requests, protocol, started_at, outcome: Some(outcome), .. } = self else {
            return;
        };
        let mut out = Writer::new(output, protocol);
        let outcome = outcome.map_err(|error| {
            error
                .explained(propose_error_text(&error, RequestKind::Write), || port.shards.missing())
        });
        let mut failed_count = 0;
        for place in 0..requests.count() {
            let error = match &outcome {
                Ok(reply) => reply::write(&mut out, &reply.of_append(place), ReplyForm::NullString),
                Err(text) => {
                    out.error(text);
                    Some(text.clone().into())
                }
            };
            if let Some(text) = error {
                failed_count += 1;
                port.record_error_for(client, &text);
            }
        }
        port.counters.changes.add(requests.count() - failed_count);
        let took = port.clock.monotonic() - started_at;
        port.record_each(requests.spec, requests.each(), failed_count, took, client);
    }
}
