//! The commands that need more than their arguments, one file for each command or family. Most are answered
//! by the connection, with a [`HandlerContext`](super::session::HandlerContext). [`dialect::commands`] has
//! the commands on keys.

pub(crate) mod acl;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod help;
pub(crate) mod info;
pub(crate) mod latency;
pub(crate) mod multi;
pub(crate) mod object;
pub(crate) mod pubsub;
pub(crate) mod script;
pub(crate) mod sentinel;
pub(crate) mod server;
pub(crate) mod slowlog;
pub(crate) mod wait;
pub(crate) mod xdefaults;
