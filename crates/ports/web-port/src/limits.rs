//! The limits and timeouts of the HTTP port, with their reasons.

use std::time::Duration;

/// Connections beyond `limits.connections_max`, on which a full node is still monitored. They fit
/// into the file descriptors that are reserved for that.
pub(super) const SPARE_CONNECTIONS_MAX: usize = 64;

/// How long a client may take for its first byte and the TLS handshake.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection may stay without a complete head of a request. Proxies and scrapers keep
/// theirs for a minute, and should be the ones to close them.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// The size of a connection's buffers, and thereby of the largest head of a request.
pub(super) const BUFFER_BYTES_MAX: usize = 64 << 10;

/// How long a client may send nothing of its body, or receive nothing of its response. Both occupy
/// memory.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// How fast a body must arrive once [`STALL_TIMEOUT`] has passed. Otherwise a byte now and then would
/// keep its memory forever.
pub(super) const BODY_BYTES_PER_SECOND_MIN: usize = 16 << 10;

/// A body may exceed the largest entry by this much, as a request over RESP may.
pub(super) const BODY_ROOM_BYTES: usize = 16 << 20;

/// The node's memory divided by this is for the bodies of all requests. One body always fits.
pub(super) const BODIES_SHARE: u64 = 8;

/// `limits.connections_max` divided by this is kept free of followers and exports, for short
/// requests.
pub(super) const SHORT_REQUESTS_SHARE: usize = 10;
