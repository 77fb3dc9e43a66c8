//! The parsers, one file for each command or family: from arguments to a
//! [`Command`](streams::command::Command) or a [`Query`](streams::query::Query). They have no access to
//! any state, so a malformed request is refused even where Redis would check the key first.

pub mod collection;
pub mod expire;
pub mod hash;
pub mod keys;
pub(crate) mod list;
pub mod members;
pub mod publish;
pub(crate) mod rename;
pub mod scan;
pub mod set;
pub mod sorted;
pub mod string;
pub mod string_options;
pub(crate) mod xack;
pub mod xadd;
pub(crate) mod xaddall;
pub(crate) mod xautoclaim;
pub mod xcfgset;
pub(crate) mod xclaim;
pub mod xdel;
pub(crate) mod xdelex;
pub(crate) mod xextend;
pub mod xgroup;
pub(crate) mod xgroup_jobs;
pub(crate) mod xgroup_pause;
pub mod xgroup_policy;
pub mod xgroup_selections;
pub mod xinfo;
pub mod xlen;
pub(crate) mod xnack;
pub(crate) mod xpending;
pub(crate) mod xrange;
pub mod xread;
pub(crate) mod xschedule;
pub mod xsetid;
pub mod xtrim;
pub(crate) mod zrange;
