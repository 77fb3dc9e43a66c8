//! What all connections of a node share, on whichever of its RESP ports they are.

pub(crate) mod census;
pub(crate) mod channels;
pub(crate) mod clients;
pub(crate) mod compatibility;
pub(crate) mod counters;
mod debezium;
pub(crate) mod inbox;
pub(crate) mod keyspace;
pub(crate) mod latency;
pub(crate) mod options;
pub(crate) mod pause;
pub(crate) mod port;
pub(crate) mod redact;
pub(crate) mod refusals;
pub(crate) mod request_memory;
pub(crate) mod scripts;
pub(crate) mod sentinel;
pub(crate) mod settings;
pub(crate) mod shedding;
pub(crate) mod slow_log;
pub(crate) mod statistics;
pub(crate) mod subscriptions;
