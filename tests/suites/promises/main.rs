//! The main promises, each on a real cluster that loses a leader, a node or a file. The short check has only these faults.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod blocking;
mod failover;
mod known_bugs;
mod policies;
mod repair;
mod transactions;
