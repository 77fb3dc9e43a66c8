//! One shard's Raft group on this node: openraft, its network, and the transfer of snapshots.

pub(crate) mod append;
pub(crate) mod commit_notice;
pub(crate) mod copies;
pub(crate) mod elections;
pub(crate) mod error;
pub(crate) mod feed;
pub(crate) mod history;
pub(crate) mod leadership;
pub(crate) mod loss;
pub(crate) mod network;
pub(crate) mod refills;
pub(crate) mod serve;
pub(crate) mod sessions;
pub(crate) mod shard;
pub(crate) mod slots;
pub(crate) mod snapshot_receive;
pub(crate) mod snapshot_send;
pub(crate) mod spares;
pub(crate) mod transfer;
