//! The main promises, each on real nodes. Most tests make a cluster lose a leader, a node or a file. The short check has only
//! these faults.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod blocking;
mod failover;
mod jobs;
mod known_bugs;
mod policies;
mod repair;
mod transactions;
