//! Tests that configure, kill or damage their nodes: faults, restarts, damage and bad input.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod deployment;
mod failures;
mod membership;
mod ports;
mod resources;
mod restores;
mod security;
mod storage;
mod versions;
