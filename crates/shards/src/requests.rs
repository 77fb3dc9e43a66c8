//! The path of a request: from the node that the client is connected to, to the shard's leader, and
//! back.

pub(crate) mod answer;
pub(crate) mod barrier;
pub(crate) mod block_check;
pub(crate) mod empty_reads;
pub(crate) mod gateway;
pub(crate) mod meta;
pub(crate) mod newcomer;
pub(crate) mod pace;
pub(crate) mod propose;
pub(crate) mod queued;
pub(crate) mod read;
pub(crate) mod replica_acks;
pub(crate) mod route;
pub(crate) mod routing;
pub(crate) mod scheduled;
pub(crate) mod shard;
pub(crate) mod unavailable;
pub(crate) mod upkeep;
pub(crate) mod waits;
