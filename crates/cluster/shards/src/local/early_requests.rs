//! Queues requests that arrive before this node has the map of a formed cluster, in order and until
//! they time out. From then on, its gateways queue requests instead.

use std::collections::VecDeque;
use std::time::Duration;

use base::ShardId;
use parking_lot::Mutex;
use replication::requests::gateway::handle::{PENDING_OVERHEAD_BYTES, Request, overhead_bytes};
use replication::requests::routing::Table;
use shard_api::ProposeError;
use tokio::time::Instant;

/// The queue of requests that wait for the shard map.
pub(super) struct EarlyRequests {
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
    request: Request,
    bytes: usize,
    deadline: Instant,
}

impl EarlyRequests {
    pub(super) fn new(bytes_max: usize, timeout: Duration) -> Self {
        Self { bytes_max, timeout, waiting: Mutex::default() }
    }

    pub(super) fn push(&self, shard: ShardId, request: Request) {
        let bytes = match &request {
            Request::Write { command, .. } => command.approximate_bytes() + overhead_bytes(command),
            Request::Read { query, .. } => query.approximate_bytes() + PENDING_OVERHEAD_BYTES,
        };
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return request.answer(Err(ProposeError::Expired));
        }
        if waiting.bytes + bytes > self.bytes_max {
            return request.answer(Err(ProposeError::Overloaded(
                "too many requests wait for the cluster to form",
            )));
        }
        waiting.bytes += bytes;
        let deadline = Instant::now() + self.timeout;
        waiting.requests.push_back(EarlyRequest { shard, request, bytes, deadline });
    }

    /// Passes all waiting requests to the gateways, now that the shards accept requests.
    pub(super) fn open(&self, table: &Table) {
        self.take().into_iter().for_each(|early| table.send(early.shard, early.request));
    }

    /// Refuses all requests, because the node is about to stop. None of them has taken effect.
    pub(super) fn close(&self) {
        self.waiting.lock().closed = true;
        self.refuse_all();
    }

    /// Refuses the requests that wait now.
    pub(super) fn refuse_all(&self) {
        self.take().into_iter().for_each(|early| early.request.answer(Err(ProposeError::Expired)));
    }

    fn take(&self) -> VecDeque<EarlyRequest> {
        let mut waiting = self.waiting.lock();
        waiting.bytes = 0;
        std::mem::take(&mut waiting.requests)
    }

    /// Refuses requests that have timed out.
    pub(super) fn expire(&self) {
        let now = Instant::now();
        let mut waiting = self.waiting.lock();
        while let Some(early) = waiting.requests.pop_front_if(|first| first.deadline <= now) {
            waiting.bytes -= early.bytes;
            early.request.answer(Err(ProposeError::Expired));
        }
    }
}
