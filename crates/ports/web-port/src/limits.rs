//! The limits and timeouts of the HTTP port, with their reasons.

use std::time::Duration;

/// How many connections beyond `limits.connections_max` are accepted, so that a full node can still be
/// monitored. They fit into the file descriptors that are reserved for monitoring.
pub(super) const SPARE_CONNECTIONS_MAX: usize = 64;

/// How long a client may take for its first byte and the TLS handshake.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection may stay open without sending complete request headers. Proxies and scrapers
/// keep idle connections for a minute, and should be the ones to close them.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// The size of a connection's buffers, and thereby of the largest head of a request.
pub(super) const BUFFER_BYTES_MAX: usize = 64 << 10;

/// How long a client may send nothing of its body, or receive nothing of its response. Both occupy
/// memory.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The lowest rate at which a request body must arrive once [`STALL_TIMEOUT`] has passed. Otherwise a
/// client that sends a byte now and then could occupy the body's memory forever.
pub(super) const BODY_BYTES_PER_SECOND_MIN: usize = 16 << 10;

/// A body may exceed the largest entry by this much, as a request over RESP may.
pub(super) const BODY_ROOM_BYTES: usize = 16 << 20;

/// `limits.connections_max` divided by this number is reserved for short requests: clients that follow
/// or export a stream can't use those connections.
pub(super) const SHORT_REQUESTS_SHARE: usize = 10;

/// Once `limits.connections_max` divided by this number is in use, holders of tokens get no further connection that
/// stays open while it is idle.
pub(super) const CROWDED_SHARE: usize = 4;

/// Replaces [`IDLE_TIMEOUT`] for such a connection with HTTP/2.
pub(super) const CROWDED_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The open responses of one subject of tokens: enough for many tabs with several streams each.
pub(super) const HOLDER_RESPONSES_MAX: usize = 100;

/// The concurrent requests of one HTTP/2 connection. Chromium uses no more.
pub(super) const HTTP2_REQUESTS_MAX: u32 = 256;

/// The bytes of a request's body that an HTTP/2 client may send before they are read. Less than over gRPC, since each
/// browser has a connection of its own.
pub(super) const HTTP2_WINDOW_BYTES: u32 = 256 << 10;

/// The longest wait of a request for a delivery or a job. A client that has vanished without closing its connection gets
/// deliveries for at most this long.
pub(crate) const WAIT_MS_MAX: u64 = 300_000;
