//! Wake-ups for blocked readers: which ones to wake, in which order, and how a node's waits follow
//! a shard's leader.
//!
//! ```text
//! subscriptions   on each node, for each shard: sends the waits of its clients to the leader
//! seats           the numbers of that node's standing reads; pure
//! serve           at the leader: keeps the waits, and checks them when commands are applied
//! registry        the order of the waits; pure
//! message         the messages between a node and the leader, and their encoding
//! ```
//!
//! Readers of a group are woken in the order in which they arrived, and no more of them than there
//! are stream entries for. A wake-up has one of two forms:
//!
//! * A *hint* says that a read is worth repeating. The client then reads like any other, so a lost or
//!   repeated hint neither loses nor duplicates stream entries.
//! * A *standing read* is a group read that the node has handed to the leader in advance, under a
//!   sequence number. The leader proposes it, if possible in the log entry of the append. The number
//!   makes it take effect at most once, and keeps its reply for a node that has missed it.

pub mod message;
mod registry;
mod seats;
pub mod serve;
pub mod subscriptions;
