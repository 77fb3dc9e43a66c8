//! The fixed limits of the protocol, each with its reason. Limits that depend on the configuration
//! are in [`crate::Limits`].

/// The longest inline request, and the longest line that announces an array or a bulk string.
/// Redis's `PROTO_INLINE_MAX_SIZE`: a client that sends this much without a line end doesn't speak
/// RESP.
pub const LINE_BYTES_MAX: usize = 64 << 10;

/// The most arguments of a request; Redis's historical maximum.
pub const ARGS_MAX: usize = 1 << 20;

/// A request that exceeds its limits is still read to its end if it is no larger than this, so that
/// the client gets an error and keeps its connection. Redis's `proto-max-bulk-len`: clients send no
/// more to Redis. The request is discarded as it arrives, so it takes no memory.
pub const REFUSED_BYTES_MAX: usize = 512 << 20;

/// The most arguments of a request before authentication, as in Redis. `HELLO` and `AUTH` need
/// fewer.
pub const UNAUTHENTICATED_ARGS_MAX: usize = 10;

/// The longest argument before authentication, as in Redis.
pub const UNAUTHENTICATED_BULK_BYTES_MAX: usize = 16 << 10;

/// The largest request before authentication: an unauthenticated client can't make the server
/// buffer more.
pub const UNAUTHENTICATED_REQUEST_BYTES_MAX: usize = 64 << 10;

/// The longest error reply; longer ones are truncated. The longest fixed text has 250 bytes.
pub const ERROR_BYTES_MAX: usize = 512;

/// The deepest nesting of arrays in a reply. Weir's replies have 6 levels at most.
pub const REPLY_DEPTH_MAX: usize = 32;

/// The most items of an announced aggregate for which memory is reserved at once. The rest is
/// allocated when they arrive.
pub const REPLY_ITEMS_AHEAD_MAX: usize = 1024;

const _: () = assert!(UNAUTHENTICATED_BULK_BYTES_MAX < UNAUTHENTICATED_REQUEST_BYTES_MAX);
