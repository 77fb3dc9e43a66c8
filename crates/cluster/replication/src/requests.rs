//! The path of a request: from the node that the client is connected to, to the shard's leader, and
//! back.

pub mod answer;
pub mod barrier;
pub mod block_check;
pub mod empty_reads;
pub mod gateway;
mod memory_check;
pub mod meta;
pub mod newcomer;
pub mod outages;
pub(crate) mod pace;
pub mod peer_replies;
pub mod propose;
pub mod queued;
pub mod read;
pub mod replica_acks;
pub mod route;
pub mod routing;
pub mod scheduled;
pub mod shard;
pub mod upkeep;
pub mod waits;
