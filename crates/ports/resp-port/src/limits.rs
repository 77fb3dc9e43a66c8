//! Every limit of the RESP port that isn't configured, with its reason.

use std::time::Duration;

/// Added to `entry_bytes_max` for one argument: a key or a name may have 1 MiB, however small
/// entries are.
pub(crate) const BULK_BYTES_ROOM: usize = 1 << 20;

/// Added to `entry_bytes_max` for a whole request: room for an XACK or XDEL with half a million
/// ids.
pub(crate) const REQUEST_BYTES_ROOM: usize = 16 << 20;

/// Unanswered requests of one connection. A deeper pipeline is served in several rounds.
pub(crate) const IN_FLIGHT_COUNT_MAX: usize = 1024;

/// Bytes of one connection's unanswered requests. A larger request is served alone.
pub(crate) const IN_FLIGHT_BYTES_MAX: usize = 4 << 20;

/// The number of pending writes that a node's connections divide equally while any connection is held back by
/// its share. `SHARED_BYTES` does this for their size. This many writes keep a shard busy, but do not crowd its
/// queue.
pub(crate) const SHARED_COUNT: usize = 2048;
pub(crate) const SHARED_BYTES: usize = 2 << 20;

/// The smallest share of unanswered writes that a connection gets, and its whole share while a shard is
/// crowded. With more, a hundred connections would overfill the shard's queue.
pub(crate) const SHARE_COUNT_MIN: usize = 32;
pub(crate) const SHARE_BYTES_MIN: usize = 64 << 10;

/// Unanswered reads of one connection: each reply may be large.
pub(crate) const READS_IN_FLIGHT_MAX: usize = 32;

/// Unanswered small reads of all connections together, beyond those that each may have of any size.
pub(crate) const FURTHER_READS_MAX: usize = 2048;

/// The most reads that follow one write into the log. Every replica answers them, so more are better served by a
/// round trip of their own.
pub(crate) const LOGGED_READS_IN_A_ROW_MAX: usize = 64;

/// Added to `entry_bytes_max` for the requests between MULTI and EXEC: together they become one log
/// entry.
pub(crate) const TRANSACTION_BYTES_ROOM: usize = 16 << 20;

/// Requests between MULTI and EXEC: the shard keeps their replies until the gateway confirms them.
pub(crate) const TRANSACTION_REQUESTS_MAX: usize = 65_536;

/// Bytes of the keys that one connection watches: they become part of the transaction's log entry.
pub(crate) const WATCHED_BYTES_MAX: usize = 1 << 20;
/// Memory that a watched key takes beside its name, roughly.
pub(crate) const WATCHED_OVERHEAD_BYTES: usize = 64;

/// Unsent reply bytes above which a connection's next requests wait.
pub(crate) const OUTPUT_BYTES_SOFT: usize = 1 << 20;

/// Unsent reply bytes of an unauthenticated client (CVE-2025-21605: Redis had no such limit).
pub(crate) const UNAUTHENTICATED_OUTPUT_BYTES_MAX: usize = 64 << 10;

/// Divisor of the connection limit: unauthenticated clients may hold only the resulting number of
/// connections, so that they can't take all.
pub(crate) const UNAUTHENTICATED_PART: usize = 4;

/// How long a client may stay unauthenticated. Programs authenticate at once.
pub(crate) const AUTHENTICATE_WITHIN: Duration = Duration::from_secs(5);

/// How long a client may read none of its pending output.
pub(crate) const OUTPUT_STALLED_MAX: Duration = Duration::from_secs(60);

/// Replaces [`OUTPUT_BYTES_SOFT`] when the memory for replies is full.
pub(crate) const OUTPUT_BYTES_SOFT_FULL: usize = 32 << 10;

/// Replaces [`OUTPUT_STALLED_MAX`] when the node's memory for replies is full, or when a client's unsent
/// replies exceed the output limit of its connection.
pub(crate) const OUTPUT_STALLED_FULL_MAX: Duration = Duration::from_secs(1);

/// How often the limits on unsent output are checked while a client doesn't read.
pub(crate) const OUTPUT_CHECK_EVERY: Duration = Duration::from_millis(500);

/// How long a killed client's connection waits for the leader to drop its standing read, the blocked
/// group read that the leader repeats. That takes a round trip, unless the shard has no leader.
pub(crate) const WITHDRAW_WITHIN: Duration = Duration::from_secs(5);

/// How long a stopping node waits for the replies of a connection.
pub(crate) const DRAIN_WITHIN: Duration = Duration::from_secs(5);

/// How long a stopping node still accepts requests on open connections. A client that sends a request in this
/// time gets its reply together with the end of the connection. A client that stays silent is disconnected
/// afterwards.
pub(crate) const DRAIN_ACCEPTING: Duration = Duration::from_millis(500);

/// Smallest read from a socket. A pipeline of 100 small XADDs fits.
pub(crate) const READ_BYTES: usize = 16 << 10;

/// Largest read from a socket, where a large request is arriving.
pub(crate) const READ_BYTES_MAX: usize = 1 << 20;

/// The input that a connection may hold without a reservation: a few reads from its socket.
pub(crate) const UNRESERVED_INPUT_BYTES_MAX: usize = 4 * READ_BYTES;

/// How often a connection tries again to get the memory for a large request or push message.
pub(crate) const MEMORY_CHECK_EVERY: Duration = Duration::from_millis(50);

/// Bytes of push messages (Pub/Sub, MONITOR) that wait for one client. A client that lets more
/// accumulate is closed.
pub(crate) const PUSH_BYTES_MAX: usize = 8 << 20;

/// Bytes of the channel names and patterns that one client subscribes to.
pub(crate) const SUBSCRIPTIONS_BYTES_MAX: usize = 4 << 20;
/// Memory that a subscription takes beside its name, roughly.
pub(crate) const SUBSCRIPTION_OVERHEAD_BYTES: usize = 200;

/// Arguments of a request that the slow log keeps, as in Redis.
pub(crate) const SLOW_ARGS_MAX: usize = 32;
/// Bytes of each argument that the slow log keeps, as in Redis.
pub(crate) const SLOW_ARG_BYTES_MAX: usize = 128;

/// Arguments of a request that MONITOR shows: with [`MONITORED_ARG_BYTES_MAX`] a line stays below
/// 100 KiB.
pub(crate) const MONITORED_ARGS_MAX: usize = 64;
/// Bytes of each argument that MONITOR shows.
pub(crate) const MONITORED_ARG_BYTES_MAX: usize = 512;

/// Samples that LATENCY keeps of each event, as in Redis.
pub(crate) const LATENCY_SAMPLES_MAX: usize = 160;

/// TCP keepalive: how long a connection is silent before the first probe is sent, as in Redis.
pub(crate) const KEEPALIVE_AFTER: Duration = Duration::from_secs(300);
/// TCP keepalive: unanswered probes, spread over another [`KEEPALIVE_AFTER`], until the connection
/// counts as dead. Redis's number.
pub(crate) const KEEPALIVE_PROBES: u32 = 3;

/// A WAIT counts as blocked after this time. Until then it may only be asking the leaders, so the requests behind it
/// still run for a client that has closed its sending side.
pub(crate) const WAIT_BLOCKS_AFTER: Duration = Duration::from_millis(500);

/// How often a connection that isn't read from is checked for its client's disconnect.
pub(crate) const DISCONNECT_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Pause after a connection couldn't be accepted for lack of descriptors or memory.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

const _: () = assert!(OUTPUT_BYTES_SOFT <= IN_FLIGHT_BYTES_MAX);
const _: () = assert!(READ_BYTES < READ_BYTES_MAX);

/// The most scripts that a node keeps for EVALSHA. Applications have dozens, unless they put their
/// arguments into the text. Clients send a forgotten script again after NOSCRIPT.
pub(crate) const SCRIPTS_MAX: usize = 1024;
/// The most bytes of the compiled scripts that a node keeps for EVALSHA. Most scripts have a few
/// hundred.
pub(crate) const SCRIPTS_BYTES_MAX: usize = 8 << 20;

/// How long a node still names itself as the master to Sentinel's clients while a shard has no leader.
/// An election takes about a second. After this time the node may be the only one that can't reach the
/// leader.
pub(crate) const SENTINEL_ELECTION_MAX: Duration = Duration::from_secs(5);
/// How often a node looks for lost nodes, to announce them to Sentinel's clients. Several heartbeats,
/// so that a node that is cut off misses all its peers by the next check.
pub(crate) const SENTINEL_CHECK_EVERY: Duration = Duration::from_millis(500);

/// The memory that one argument takes on its way to the log, beside its bytes. It bounds the arguments of a request on a small node.
pub(crate) const ARG_MEMORY_BYTES: u64 = 128;
