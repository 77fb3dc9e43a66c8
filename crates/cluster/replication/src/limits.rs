//! The limits of messages between nodes, each with its reason.

use std::time::Duration;

/// Bandwidth to one follower over the slowest supported line: the line carries 500 kB/s, and a
/// leader sends each log entry to two followers.
const SLOWEST_BYTES_PER_SECOND: u64 = 250_000;

/// How long `bytes` take on the slowest supported line. The timeout of their reply is extended by
/// this time, because they may still be in transit.
pub fn time_on_slowest_line(bytes: usize) -> Duration {
    Duration::from_millis(1000 * bytes as u64 / SLOWEST_BYTES_PER_SECOND)
}

/// Clients' requests go to a shard's leader in messages of this many bytes; the last part may
/// exceed it. Clients may name megabytes of keys in each request, and a message that is too large
/// for the link would break the connection every time.
pub(crate) const MESSAGE_BYTES: usize = 512 * 1024;
