//! Wake-ups for blocked readers. One state machine without I/O decides them. It has two halves:
//! `node` on each node with blocked clients, and `leader` at the shard's leader.
//!
//! ```text
//! client ── subscriptions ── node ══ message ══ leader ── server ── proposer
//!           task, timers     read sessions      registry  replica, timers
//! ```
//!
//! A wait, as its node sees it:
//!
//! ```text
//!            add          the leader gets its read
//!  Awake ◄────────► Waiting ──────────────────────► Standing ─────────► Withdrawing
//!    ▲       hint                                      │     timeout         │
//!    └─────────────────────────────────────────────────┴─────────────────────┘
//!              the leader reports on the read, or the node has voided it
//! ```
//!
//! Readers of a group are woken in the order in which they arrived, and no more of them than there
//! are stream entries for. A wake-up has one of two forms:
//!
//! * A *hint* says that a read is worth repeating. The client then reads like any other, so a lost or
//!   repeated hint neither loses nor duplicates stream entries.
//! * A *standing read* is a group read that the node has handed to the leader in advance, under a
//!   sequence number of a read session (`read_sessions`). The leader proposes it, if possible in the log entry of the
//!   append. The number makes it take effect at most once, and keeps its reply for a node that has
//!   missed it.
//!
//! A read without a group changes nothing, so it waits at the node's own replica (`own_replica`) while that keeps up.
//! So does a wait for the end of a job. The leader never gets such a wait: without a replica, its client polls.
//!
//! Waits are not in the log. The leader keeps those of a node under an *epoch*. When it is lost or has
//! forgotten them, the node sends them again under the next epoch, and voids its standing reads.

mod by_job;
mod leader;
pub mod message;
mod node;
mod own_replica;
mod read_sessions;
mod registry;
pub mod server;
pub mod subscriptions;
