//! The RESP port: Redis's protocol on a socket, so that clients of Redis Streams work unchanged.
//!
//! It accesses the shards only through [`shard_api::Shards`] and doesn't know gRPC. Redis's command
//! names and error texts are only here.
//!
//! A file uses only its own folder and those above it in this list:
//!
//! | folder | what it holds |
//! |---|---|
//! | `limits` | every limit that isn't configured, with its reason |
//! | `spec` | the description of a command: name, arity, keys, flags |
//! | `protocol` | Redis's conventions: parsing of arguments, texts of errors, shapes of replies |
//! | `dispatch` | sending a request to its shards, and merging their answers into one |
//! | `shared` | what all connections of a node share: clients, channels, statistics, settings |
//! | `session` | the state of one client, its transaction included |
//! | `commands` | one file for each command or family: from arguments to a request |
//! | `table` | every command with the function that handles it; the calls of scripts |
//! | `manual` | generation of docs/commands.md from the table |
//! | `connection` | sockets, and the loop that serves one client |

mod commands;
mod connection;
mod dispatch;
mod limits;
mod manual;
mod protocol;
mod session;
mod shared;
mod spec;
mod table;

pub use connection::listener::{Handle, Service};
pub use connection::socket::Socket;
pub use manual::manual;
pub use shared::counters::Stats;
pub use shared::options::{Options, PortMode};
pub use table::dialect::RedisDialect;
