//! Every limit and timeout of the gRPC server, with its reason.

use std::time::Duration;

use port_common::http2::{self, Keepalive};

pub use port_common::limits::*;

/// How many bytes a message may have in addition to the largest entry, for the tags and lengths of
/// its fields. An entry with very many tiny fields can exceed it.
pub const MESSAGE_ROOM_BYTES: usize = 1 << 20;

/// With this many calls that may wait without end, such as `Tail`, a connection gets no new calls: its client is told
/// to open another one. It is above the number of streams that one service follows.
pub const WAITING_CALLS_MAX: u32 = 2000;

/// The most concurrent calls on a connection. Clients queue further ones, so the waiting calls must
/// leave room for others: HTTP/2 recommends at least 100 (RFC 9113, 6.5.2).
pub const CALLS_MAX: u32 = WAITING_CALLS_MAX + 128;

/// The most bytes of a call's headers: a password and some metadata.
pub const HEADER_BYTES_MAX: u32 = 16 << 10;

/// The most unanswered bytes of an `AppendMany`. At the limit the node stops reading the call and
/// HTTP/2 flow control stops the client. With commits of 10 ms this allows 400 MB/s.
pub const WAITING_BYTES_MAX: usize = 4 << 20;

/// The most unanswered messages of an `AppendMany`, since empty messages have no bytes.
pub const WAITING_MESSAGES_MAX: usize = 1024;

/// The most appends in a message of `AppendMany`. An empty append is encoded in two bytes and uses
/// hundreds in memory.
pub const APPENDS_MAX: usize = 65_536;

/// The most reads in a `ReadMany` or a batch of `CallMany`, and the most under way for a `WaitForJobs`. They run at once, as that many calls of one connection would.
pub const READS_MAX: usize = 1000;

/// A `ReadMany` takes no more results once it has this many bytes. With one more entry of the default size limit, the
/// response stays below [`CLIENT_MESSAGE_BYTES`].
pub const READ_RESULTS_BYTES: usize = 2 << 20;

/// The most writes in a batch of `CallMany`.
pub const WRITES_MAX: usize = 1000;

/// The most unanswered batches of a `CallMany`. At the limit the node stops reading the call. The libraries send up to 12.
pub const BATCHES_MAX: usize = 16;

/// The memory of a wait of `WaitForJobs` in addition to its names: its future, and its entries in the replica's indexes.
pub const JOB_WAIT_ROOM_BYTES: usize = 2 << 10;

/// Divisor of the memory for clients: no wait begins while more is in use. Waits may last for hours, and must leave room for requests.
pub const JOB_WAITS_MEMORY_PART: usize = 2;

/// The memory of an unanswered append in addition to its own bytes: the command, the pending reply
/// and the result.
pub const APPEND_ROOM_BYTES: usize = 512;

/// The largest message that gRPC clients accept by default.
pub const CLIENT_MESSAGE_BYTES: usize = 4 << 20;

/// The most bytes of texts and metadata in the errors of an `AppendManyResponse`. Later errors have
/// only code, reason and outcome: less than 48 bytes each, so that [`APPENDS_MAX`] of them stay
/// below [`CLIENT_MESSAGE_BYTES`].
pub const DETAILS_BYTES_MAX: usize = 512 << 10;

/// A delivery in a response is at most this many times the size that the shard counts for its entry. The
/// smallest entry is the worst case, because each delivery also carries a token.
pub const DELIVERY_GROWTH_MAX: u64 = 4;

/// The most unanswered requests with settlements of a `Consume`. At the limit the node stops reading
/// the call. The gateway limits their bytes.
pub const SETTLING_MAX: usize = 64;

/// The most fetches of a `Consume` under way: one for each half of a worker's handlers.
pub const FETCHES_MAX: usize = 2;

/// A fetch that fills a credit of this many entries shows a backlog. After smaller ones, the next fetch would too often
/// find nothing, and have to be repeated with a wait.
pub const PLENTY_ENTRIES: u64 = 8;

/// How old a connection must be before a node that cannot serve it tells its client to reconnect.
/// So clients that find no better node connect at most this often.
pub const CUT_OFF_CONNECTION_AGE: Duration = Duration::from_secs(1);

/// How often a node checks that it still reaches a majority of the nodes. Small
/// beside the seconds after which a silent peer counts as gone.
pub const MAJORITY_INTERVAL: Duration = Duration::from_millis(250);

/// How long a client may stay silent after connecting. Then its connection is closed, so that
/// unauthenticated clients cannot occupy all connections.
pub const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP/2 flow-control window of a call: how many bytes may arrive before they are read.
pub const WINDOW_BYTES: u32 = 1 << 20;

/// The bytes of a response that may wait for the socket; h2's default.
const SEND_BUFFER_BYTES: usize = 400 << 10;

/// How long a connection may be idle before the node sends an HTTP/2 ping.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);

/// How long the node waits for the reply to a ping before it closes the connection.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The shortest interval of a call's heartbeats, so that thousands of idle followers stay cheap.
pub const HEARTBEAT_MS_MIN: u32 = 1000;

/// How long a stopping node waits for running calls. It equals the default request timeout; calls
/// that take longer only wait for clients that do not read.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a health watch checks the node's readiness.
pub const HEALTH_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn of_connection() -> http2::Limits {
    http2::Limits {
        requests_max: CALLS_MAX,
        header_bytes_max: HEADER_BYTES_MAX,
        window_bytes: WINDOW_BYTES,
        send_buffer_bytes: SEND_BUFFER_BYTES,
        keepalive: Some(Keepalive { interval: KEEPALIVE_INTERVAL, timeout: KEEPALIVE_TIMEOUT }),
        // A follower's program may take any time for a page of entries.
        unread_time_max: None,
    }
}

/// Backups that a node serves at once. Each reads the disk as fast as its client receives.
pub const BACKUPS_MAX: usize = 4;

/// How long a backup waits for a client that receives nothing. The backup's checkpoint stays on disk
/// during that time.
pub const BACKUP_STALL: Duration = Duration::from_secs(600);

/// The most fingerprints in a request for an incremental backup. They fit into [`RESTORE_ROOM_BYTES`],
/// and cover about 500 GB of a shard.
pub const KNOWN_SPANS_MAX: usize = 1_000_000;

/// The most pieces in one restore request. Each piece becomes a command.
pub const RESTORE_PIECES_MAX: usize = 1000;

/// The bytes that a restore request may have in addition to the largest entry: room for the entry's
/// block, or for all users.
pub const RESTORE_ROOM_BYTES: usize = 16 << 20;
