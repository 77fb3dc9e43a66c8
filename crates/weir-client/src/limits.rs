//! Every limit and timeout of the client, with its reason.

use std::time::Duration;

/// The default timeout of a call, retries included. It is longer than a node's own deadline (10 s),
/// so that the node gives up first and reports whether the write may have happened.
pub const TIMEOUT: Duration = Duration::from_secs(15);

/// The timeout of opening a TCP connection to a node. Then the client tries the next node.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest timeout of a TLS handshake: as long as a node waits for one. Up to this, a handshake
/// gets the node's share of the call's timeout, because a busy node is slow at it.
pub const HANDSHAKE_TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// The minimum timeout of a read at one node. The nodes share the call's timeout in equal parts,
/// but a distant node needs at least this long.
pub const TURN_MIN: Duration = Duration::from_secs(2);

/// How long a node may be silent during a call before the client sends an HTTP/2 ping. Together with
/// [`KEEPALIVE_TIMEOUT`] it is the time for which a frozen node holds up a consumer.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// How long the client waits for the reply to a ping before it closes the connection.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval of the heartbeats that followers and consumers ask for, in milliseconds.
pub(crate) const HEARTBEAT_MS: u32 = 3000;

/// A call is given up after this many halves of that interval without a response: 7.5 s.
pub(crate) const MISSED_HALF_BEATS_MAX: u32 = 5;

/// The longest that any attempt to start a follower or a consumer may take.
pub(crate) const OPENING_MAX: Duration = Duration::from_secs(10);

/// The pause after the first round in which every node failed. It doubles with each round up to
/// [`PAUSE_MAX`].
pub const PAUSE_FIRST: Duration = Duration::from_millis(50);

/// The longest pause between two rounds over all nodes.
pub const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The largest response message: a page of entries, or one entry of the greatest size that a node
/// can be configured to accept (64 MiB), with the tags and lengths of half a million fields.
pub const MESSAGE_BYTES_MAX: usize = 72 << 20;

/// The size at which `append_many` sends a message. Large enough to make the cost of each message
/// negligible, and below every node's limit.
pub const BATCH_BYTES: usize = 128 << 10;

/// The most appends in one message of `append_many`.
pub const BATCH_APPENDS: usize = 512;

/// The most unanswered bytes of one `append_many`: as many as a node buffers for one call.
pub const WAITING_BYTES: usize = 4 << 20;

/// The most unanswered appends of one `append_many`. It bounds memory when entries are very small.
pub const WAITING_APPENDS: usize = 16 << 10;

/// The most results of one `append_many` that the caller has not yet taken.
pub const RESULTS: usize = 1024;

/// The HTTP/2 flow-control window of each call: how many bytes may arrive before they are read.
pub const WINDOW_BYTES: u32 = 1 << 20;

/// The HTTP/2 flow-control window of a connection: the largest that HTTP/2 allows. All calls to a
/// node share it, so with a smaller one a few unread streams would block every other reply.
pub const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;

/// The most settlements or ids in one request: as many as a node accepts.
pub const REQUEST_ITEMS: usize = 1000;

/// The most ids in one request of a redrive: as many as a node accepts.
pub const REDRIVE_IDS: usize = 250;

/// The longest delay of a retry: as long as a node accepts.
pub const DELAY_MAX: Duration = Duration::from_secs(30 * 86_400);

/// For how long after its call a write without a reply is expected to take effect at most. A node
/// gives up after 10 s by default.
pub const LATE_WRITE_TIME: Duration = Duration::from_secs(60);

/// The most entries in one `append_all`: as many as a node accepts.
pub const APPEND_ALL_ENTRIES: usize = 1000;

/// The longest reason of a dead letter: as much as a node keeps.
pub const REASON_BYTES: usize = 1024;

/// How long a worker waits for its handlers at shutdown by default: within the 30 s that Kubernetes
/// gives a pod.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(25);

/// How long the end of a runtime waits for the settlements that its consumers have left.
pub(crate) const LAST_SETTLING_TIME: Duration = Duration::from_secs(3);

/// The delay after the first failure of an entry, in a group without a backoff. It doubles with
/// each further failure, up to [`RETRY_DELAY_MAX`].
pub const RETRY_DELAY_FIRST: Duration = Duration::from_secs(1);

/// The longest delay of a failed entry in a group without a backoff.
pub const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);

/// The most entries that a worker remembers as handled although their acknowledgement is unconfirmed.
pub const UNCONFIRMED_SUCCESSES: usize = 10_000;

/// For how long a worker remembers a handled entry. Later it is handled anew, since an operator may have
/// moved the group back.
pub const UNCONFIRMED_SUCCESS_TIME: Duration = Duration::from_secs(600);

/// How long a client with one address keeps a new connection whose calls fail. A load balancer may give
/// the next one to another node.
pub const RECONNECT_AFTER: Duration = Duration::from_secs(1);

/// How often a job is read although a node will report its end. After a node has failed to, the job is polled for as long.
pub(crate) const JOB_READ_AGAIN_MS: u64 = 5000;

/// The least pause between two reads of a scheduled job that a wait expects to fall due.
pub(crate) const SCHEDULED_JOB_PAUSE_MS: u64 = 50;

/// The least and the most milliseconds between two reads of a job that is polled. Between them, the interval
/// is at most a quarter of the time that the wait has lasted.
pub(crate) const JOB_READ_INTERVAL_MS: std::ops::RangeInclusive<u64> = 4..=256;

/// The least time that a wait allows for reading its job, so that even a wait with a timeout of 0 finds a job that has ended.
pub(crate) const JOB_FIRST_READ_TIME: Duration = Duration::from_secs(1);

/// The most bytes of results in one request. Every node accepts a message of twice this size.
pub(crate) const REQUEST_RESULTS_BYTES: usize = 512 << 10;

/// For how long a newer delivery of an entry may still be on its way to a consumer whose token was revoked.
pub(crate) const NEWER_DELIVERY_WITHIN: Duration = Duration::from_millis(250);

/// The most tokens of earlier calls that a consumer asks a node to watch: as many as a node does.
pub(crate) const WATCHED_TOKENS: usize = 10_000;

/// With so many batches of small calls of one kind under way, further calls gather. With only one, a shard without a leader
/// would hold up all others.
pub(crate) const BATCHES_MAX: usize = 4;

/// One node's share of a call's timeout.
pub(crate) fn turn(timeout: Duration, nodes_count: usize) -> Duration {
    let share = timeout.checked_div(u32::try_from(nodes_count).unwrap_or(u32::MAX));
    TURN_MIN.max(share.unwrap_or(timeout))
}
