//! Queues requests that arrive before this node belongs to a formed cluster, in order and until
//! they time out. Once the node is a member, its gateways queue requests instead.

use std::collections::VecDeque;
use std::time::Duration;

use base::ShardId;
use parking_lot::Mutex;
use streams::command::Command;
use streams::query::Query;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::api::answer::{Outcome, ProposeError};
use crate::api::send_state::SendState;
use crate::node::running::Running;
use crate::requests::gateway::handle::{GatewayRequest, Handle, PENDING_OVERHEAD_BYTES};
use crate::requests::size::{command_bytes, query_bytes};

/// The queue of requests that wait for the cluster to form.
pub(crate) struct EarlyRequests {
    /// Maximum size in bytes of all waiting requests.
    bytes_max: usize,
    /// Timeout of each request.
    timeout: Duration,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    requests: VecDeque<EarlyRequest>,
    bytes: usize,
    /// Whether the node is about to stop.
    closed: bool,
}

struct EarlyRequest {
    shard: ShardId,
    request: GatewayRequest,
    bytes: usize,
    deadline: Instant,
}

impl EarlyRequests {
    pub(crate) fn new(bytes_max: usize, timeout: Duration) -> Self {
        Self { bytes_max, timeout, waiting: Mutex::default() }
    }

    fn push(&self, shard: ShardId, request: GatewayRequest, bytes: usize) {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return refuse(request, ProposeError::Expired);
        }
        let bytes = bytes + PENDING_OVERHEAD_BYTES;
        if waiting.bytes + bytes > self.bytes_max {
            return refuse(
                request,
                ProposeError::Overloaded("too many requests wait for the cluster to form"),
            );
        }
        waiting.bytes += bytes;
        let deadline = Instant::now() + self.timeout;
        waiting.requests.push_back(EarlyRequest { shard, request, bytes, deadline });
    }

    /// Passes all waiting requests to the gateways, now that the shards accept requests.
    pub(crate) fn open(&self, running: &Running) {
        for EarlyRequest { shard, request, .. } in self.take() {
            match (running.gateway(shard), request) {
                (Some(gateway), GatewayRequest::Write { command, answer, send_state, .. }) => {
                    gateway.write(command, answer, send_state);
                }
                (Some(gateway), GatewayRequest::Read { query, answer }) => {
                    gateway.read(query, answer)
                }
                (None, request) => refuse(request, ProposeError::Expired),
            }
        }
    }

    /// Refuses all requests, because the node is about to stop. None of them has taken effect.
    pub(crate) fn close(&self) {
        self.waiting.lock().closed = true;
        self.refuse_all();
    }

    /// Refuses the requests that wait now.
    pub(super) fn refuse_all(&self) {
        self.take().into_iter().for_each(|early| refuse(early.request, ProposeError::Expired));
    }

    fn take(&self) -> VecDeque<EarlyRequest> {
        let mut waiting = self.waiting.lock();
        waiting.bytes = 0;
        std::mem::take(&mut waiting.requests)
    }

    /// Refuses requests that have timed out.
    pub(crate) fn expire(&self) {
        let now = Instant::now();
        let mut waiting = self.waiting.lock();
        while let Some(early) = waiting.requests.pop_front_if(|first| first.deadline <= now) {
            waiting.bytes -= early.bytes;
            refuse(early.request, ProposeError::Expired);
        }
    }
}

fn refuse(request: GatewayRequest, error: ProposeError) {
    let (GatewayRequest::Write { answer, .. } | GatewayRequest::Read { answer, .. }) = request;
    drop(answer.send(Err(error)));
}

/// Where a client's request goes.
pub(crate) enum Destination<'a> {
    Gateway(&'a Handle),
    /// The cluster has not formed yet.
    Early(&'a EarlyRequests, ShardId),
}

impl Destination<'_> {
    pub(crate) fn write(
        &self,
        command: Command,
        answer: oneshot::Sender<Outcome>,
        send_state: SendState,
    ) {
        match self {
            Self::Gateway(gateway) => gateway.write(command, answer, send_state),
            Self::Early(early, shard) => {
                let bytes = command_bytes(&command);
                early.push(
                    *shard,
                    GatewayRequest::Write { command, answer, bytes, send_state },
                    bytes,
                );
            }
        }
    }

    pub(crate) fn read(&self, query: Query, answer: oneshot::Sender<Outcome>) {
        match self {
            Self::Gateway(gateway) => gateway.read(query, answer),
            Self::Early(early, shard) => {
                let bytes = query_bytes(&query);
                early.push(*shard, GatewayRequest::Read { query, answer }, bytes);
            }
        }
    }
}
