//! The commands, one file for each command or family.
//!
//! A command for the shards has a parser: from arguments to a
//! [`Command`](streams::command::Command) or a [`Query`](streams::query::Query). Parsers have no
//! access to any state, so a malformed request is refused even where Redis would check the key
//! first. Other commands are answered by the connection, with a
//! [`HandlerContext`](super::session::HandlerContext).

pub(crate) mod acl;
pub(crate) mod client;
pub(crate) mod cluster;
mod collection;
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod expire;
pub(crate) mod hash;
pub(crate) mod help;
pub(crate) mod info;
pub(crate) mod keys;
pub(crate) mod latency;
pub(crate) mod members;
pub(crate) mod multi;
pub(crate) mod object;
pub(crate) mod pubsub;
pub(crate) mod rename;
pub(crate) mod scan;
pub(crate) mod script;
pub(crate) mod sentinel;
pub(crate) mod server;
pub(crate) mod set;
pub(crate) mod slowlog;
pub(crate) mod sorted;
pub(crate) mod string;
mod string_options;
pub(crate) mod wait;
pub(crate) mod xack;
pub(crate) mod xadd;
pub(crate) mod xaddall;
pub(crate) mod xautoclaim;
pub(crate) mod xcfgset;
pub(crate) mod xclaim;
pub(crate) mod xdefaults;
pub(crate) mod xdel;
pub(crate) mod xdelex;
pub(crate) mod xextend;
pub(crate) mod xgroup;
pub(crate) mod xgroup_pause;
pub(crate) mod xgroup_policy;
pub(crate) mod xinfo;
pub(crate) mod xlen;
pub(crate) mod xnack;
pub(crate) mod xpending;
pub(crate) mod xrange;
pub(crate) mod xread;
pub(crate) mod xschedule;
pub(crate) mod xsetid;
pub(crate) mod xtrim;
pub(crate) mod zrange;
