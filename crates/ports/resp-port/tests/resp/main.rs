//! Tests of the RESP port over real sockets on loopback, in front of shards in this process.

#![expect(clippy::unwrap_used, reason = "a test that meets an error fails")]

mod blocking;
mod client;
mod clients;
mod cluster;
mod commands;
mod connection;
mod hostile;
mod info;
mod known_bugs;
mod limits;
mod order;
mod ports;
mod pubsub;
mod script;
mod scripting;
mod sentinel;
mod statistics;
mod test_server;
mod tools;
mod whole;
