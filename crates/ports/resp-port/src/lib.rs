//! The RESP port: Redis's protocol on a socket, so that clients of Redis Streams work unchanged.
//!
//! It accesses the shards only through [`shard_api::Shards`] and doesn't know gRPC. Redis's command
//! names and error texts are only here and in [`dialect`].
//!
//! A file uses only its own folder and those above it in this list:
//!
//! | folder | what it holds |
//! |---|---|
//! | `limits` | every limit that isn't configured, with its reason |
//! | `address`, `no_reply` | addresses as Redis writes them; the errors of requests without an answer |
//! | `dispatch` | sending a request to its shards, and merging their answers into one |
//! | `shared` | what all connections of a node share: clients, channels, statistics, settings |
//! | `session` | the state of one client, its transaction included |
//! | `commands` | the commands that need the state of the port or of a client |
//! | `table` | every command with the function that handles it |
//! | `manual` | generation of docs/reference/commands.md from the table |
//! | `connection` | sockets, and the loop that serves one client |

mod address;
mod commands;
mod connection;
mod dispatch;
mod limits;
mod manual;
mod no_reply;
mod session;
mod shared;
mod table;

pub use connection::listener::{Handle, Service};
pub use connection::socket::Socket;
pub use manual::manual;
pub use shared::counters::Stats;
pub use shared::options::{Options, PortMode};
pub use table::why_unsupported;
