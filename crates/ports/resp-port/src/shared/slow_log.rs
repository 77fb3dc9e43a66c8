//! The newest slow requests, for SLOWLOG. Their number and the bytes of each are bounded.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SlowRequest {
    pub(crate) id: u64,
    /// Wall-clock time of the reply.
    pub(crate) at_ms: u64,
    pub(crate) took: Duration,
    /// The request's arguments, shortened and encoded as a RESP array: see
    /// [`super::redact::for_slow_log`].
    pub(crate) args: BytesMut,
    pub(crate) client_address: SocketAddr,
    pub(crate) client_name: String,
}

/// The slow log of one node.
#[derive(Debug, Default)]
pub(crate) struct SlowLog(Mutex<Log>);

#[derive(Debug, Default)]
struct Log {
    id_next: u64,
    /// Newest first.
    requests: VecDeque<SlowRequest>,
}

impl SlowLog {
    /// Adds a request under a new id, and keeps the newest `count_max`.
    pub(crate) fn push(&self, request: SlowRequest, count_max: u64) {
        let mut log = self.0.lock();
        let id = log.id_next;
        log.id_next += 1;
        log.requests.push_front(SlowRequest { id, ..request });
        log.requests.truncate(usize::try_from(count_max).unwrap_or(usize::MAX));
    }

    /// The newest `count` requests, newest first.
    pub(crate) fn newest(&self, count: usize) -> Vec<SlowRequest> {
        self.0.lock().requests.iter().take(count).cloned().collect()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.lock().requests.len()
    }

    /// Removes all requests. Ids continue where they were.
    pub(crate) fn clear(&self) {
        self.0.lock().requests.clear();
    }
}
