//! Tests with clusters of their own, side by side: faults, restarts, damage, bad input, and everything else that other
//! tests on the same cluster would notice.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod authority;
mod backup;
mod bad_config;
mod bad_data;
mod bad_input;
mod behind;
mod bench;
mod blocking;
mod certificates;
mod chaos;
mod clients;
mod conformance;
mod damage;
mod demo;
mod dev;
mod disk_full;
mod distance;
mod encryption;
mod failover;
mod grpc;
mod history;
mod keys;
mod known_bugs;
mod locked_out;
mod members;
mod outside;
mod policies;
mod power_cut;
mod production;
mod released;
mod repair;
mod replace;
mod scripts;
mod settings;
mod splits;
mod status;
mod stopped_nodes;
mod stopping;
mod threads;
mod transactions;
mod upgrade;
mod users;
mod verify;
mod web;
