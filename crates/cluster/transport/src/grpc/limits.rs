//! The sizes and timeouts that both sides of a connection use, each with its reason. The timeouts
//! are defaults, which the link's `TimeoutScale` lengthens. The intervals are fixed, because peers with
//! another scale count on them.

use std::time::Duration;

/// HTTP/2 frame and window sizes: the defaults cost up to 40 % of the throughput (measured with 256
/// KiB messages).
pub(super) const HTTP_FRAME_BYTES: u32 = 1 << 20;
pub(super) const STREAM_WINDOW_BYTES: u32 = 8 << 20;
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 24 << 20;

/// Largest frame. A frame must fit its messages, and one log entry may be large.
pub(super) const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// A peer counts as gone if it sends nothing on the urgent lane for this many beats, or doesn't
/// answer pings for as long. This is longer than a stalled disk blocks a single-threaded node, and
/// shorter than clients wait.
pub(super) const BEAT_EVERY: Duration = Duration::from_secs(2);
pub(super) const BEATS_MISSED_MAX: u32 = 3;
pub(super) const PING_EVERY: Duration = Duration::from_secs(2);
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(4);

/// Ping timeout of the connection that carries log entries. A reply may wait behind all that the
/// kernel buffers for a connection, some 4 MiB. The slowest supported line needs 17 s for that; the
/// rest is a margin.
pub(super) const BUSY_PING_TIMEOUT: Duration = Duration::from_secs(64);

/// Timeout for the connection and the greetings of all lanes, which take a round trip each.
pub(super) const DIAL_TIMEOUT: Duration = Duration::from_secs(4);
