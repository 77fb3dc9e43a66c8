//! XADD requests of a pipeline that are joined into one command for each shard, and how the shards'
//! answers become a reply to each request. The module `joining` decides which requests are joined.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use base::ShardId;
use bytes::{Bytes, BytesMut};
use dialect::protocol::reply::{self, ReplyForm};
use dialect::spec::Spec;
use resp::{Protocol, Writer};
use shard_api::{Outcome, Pending, ProposeError};
use smallvec::SmallVec;
use streams::command::{AddOptions, Appends, Command};

use super::pending_request::poll_into;
use crate::no_reply::{RequestKind, propose_error_text};
use crate::shared::clients::Client;
use crate::shared::port::PortState;

/// The length of a usual pipeline. Memory for this many requests is reserved at once.
const USUAL_COUNT: usize = 16;

/// The arguments of a usual request: the command, the key, a trim, the id, and one field with its value.
const USUAL_ARGS_COUNT: usize = 8;

/// A list with one item for each shard. Most clusters have one, and the list then needs no allocation.
pub(super) type PerShard<T> = SmallVec<[T; 1]>;

/// What a connection knows about an XADD request that can be joined with others.
pub(super) struct Joinable {
    pub(super) shard: ShardId,
    pub(super) options: AddOptions,
    /// The index of the first field's name among the arguments.
    pub(super) fields_at: usize,
}

/// Consecutive XADD requests, to streams of any shards.
pub(super) struct JoinedRequests {
    pub(super) spec: &'static Spec,
    /// The arguments of all requests, in order.
    args: Vec<Bytes>,
    requests: SmallVec<[Request; USUAL_COUNT]>,
    /// One part for each shard, in the order of each shard's first request.
    parts: PerShard<Part>,
}

struct Request {
    args_count: usize,
    fields_at: usize,
    /// The index in [`JoinedRequests::parts`].
    part: usize,
}

/// The requests that become the command for one shard.
struct Part {
    shard: ShardId,
    count: usize,
    /// The memory that this part's requests take.
    bytes: usize,
    /// The options of each request, up to the last request that has any.
    options: Vec<AddOptions>,
}

impl JoinedRequests {
    pub(super) fn new(spec: &'static Spec) -> Self {
        Self { spec, args: Vec::new(), requests: SmallVec::new(), parts: PerShard::new() }
    }

    pub(super) fn count(&self) -> usize {
        self.requests.len()
    }

    /// The memory that all requests take.
    pub(super) fn bytes(&self) -> usize {
        self.parts.iter().map(|part| part.bytes).sum()
    }

    /// Whether one of the requests goes to this shard.
    pub(super) fn has_shard(&self, shard: ShardId) -> bool {
        self.parts.iter().any(|part| part.shard == shard)
    }

    /// Whether the command for a shard has room for a further request.
    pub(super) fn has_room_for(&self, shard: ShardId) -> bool {
        let part = self.parts.iter().find(|part| part.shard == shard);
        part.is_none_or(|part| Appends::have_room(part.count, part.bytes))
    }

    /// Takes the arguments of a further request, which take `bytes` of memory.
    pub(super) fn push(&mut self, request: Joinable, args: &mut Vec<Bytes>, bytes: usize) {
        let Joinable { shard, options, fields_at } = request;
        let at = self.parts.iter().position(|part| part.shard == shard).unwrap_or_else(|| {
            self.parts.push(Part { shard, count: 0, bytes: 0, options: Vec::new() });
            self.parts.len() - 1
        });
        let part = &mut self.parts[at];
        if !options.is_plain() {
            part.options.resize_with(part.count, AddOptions::default);
            part.options.push(options);
        }
        part.count += 1;
        part.bytes += bytes;
        // The first request often stays alone, as in a pipeline that alternates between commands.
        if self.count() == 1 {
            self.args.reserve(USUAL_COUNT * USUAL_ARGS_COUNT);
        }
        self.requests.push(Request { args_count: args.len(), fields_at, part: at });
        self.args.append(args);
    }

    /// Builds one command for each shard and passes it to `propose`. Returns the results of these calls.
    pub(super) fn propose<T>(
        &mut self,
        mut propose: impl FnMut(ShardId, Command) -> T,
    ) -> PerShard<T> {
        let count = self.parts.len();
        let of_part = |at: usize| {
            let options = std::mem::take(&mut self.parts[at].options);
            let own = self.each().filter(|(request, _)| request.part == at);
            let own = own.map(|(request, args)| (&args[1], args[request.fields_at..].iter()));
            propose(self.parts[at].shard, Command::AddEach(Appends::of(own).with_options(options)))
        };
        (0..count).map(of_part).collect()
    }

    /// Each request with its arguments.
    fn each(&self) -> impl Iterator<Item = (&Request, &[Bytes])> + Clone {
        self.requests.iter().scan(&self.args[..], |rest, request| {
            Some((request, rest.split_off(..request.args_count)?))
        })
    }
}

/// Joined requests that their shards have yet to answer.
pub(super) struct PendingAppends {
    pub(super) requests: Box<JoinedRequests>,
    /// The answer of each shard, and its outcome once it has arrived.
    pub(super) answers: PerShard<(Pending, Option<Outcome>)>,
    pub(super) protocol: Protocol,
    /// When the requests started, by the monotonic clock.
    pub(super) started_at: Duration,
}

impl PendingAppends {
    /// Ready once all shards have answered, so that the replies leave in one write to the socket.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        for (answer, outcome) in &mut self.answers {
            ready!(poll_into(outcome, answer, context));
        }
        Poll::Ready(())
    }

    /// Writes the reply to each request.
    pub(super) fn write(self, output: &mut BytesMut, port: &PortState, client: &Client) {
        let Self { requests, answers, protocol, started_at } = self;
        let explained = |error: ProposeError| {
            error
                .explained(propose_error_text(&error, RequestKind::Write), || port.shards.missing())
        };
        let outcomes = answers.into_iter().map(|(_, outcome)| outcome.expect("all were polled"));
        let outcomes: PerShard<_> = outcomes.map(|outcome| outcome.map_err(explained)).collect();
        let mut written_counts: PerShard<usize> = outcomes.iter().map(|_| 0).collect();
        let mut out = Writer::new(output, protocol);
        let mut failed_count = 0;
        for request in &requests.requests {
            let place = written_counts[request.part];
            written_counts[request.part] += 1;
            let error = match &outcomes[request.part] {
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
        let args = requests.each().map(|(_, args)| args);
        port.record_each(requests.spec, args, failed_count, took, client);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_room_for_later_requests_does_not_grow_with_a_large_one() {
        const ARGS_COUNT: usize = 1001;
        let mut joined = JoinedRequests::new(&crate::table::rows().next().unwrap().spec);
        for _ in 0..2 {
            let request =
                Joinable { shard: ShardId(0), options: AddOptions::default(), fields_at: 3 };
            joined.push(request, &mut vec![Bytes::new(); ARGS_COUNT], 0);
        }
        assert!(joined.args.capacity() <= 4 * ARGS_COUNT, "{}", joined.args.capacity());
    }
}
