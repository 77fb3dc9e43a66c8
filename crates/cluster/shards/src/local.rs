//! This node's replicas: their storage, their Raft groups, and the routing of requests to them. Which
//! replicas the node should have is decided in `repair`.
//!
//! ```text
//! open            opens the journal and the store
//! workers         runs the committer and the checkpointer
//! storage         journal, store and caches, which all replicas share
//! starters        start the tasks of one shard
//! shards          the state of each shard on this node; starts and stops its group
//! groups          access to the groups, which exist only once the node belongs to a cluster
//! memory          adds up the memory of their states
//! early_requests  requests that wait for the shard map
//! intake          accepts requests, and passes them to the gateways
//! ```

mod early_requests;
pub(super) mod groups;
pub(super) mod intake;
pub(super) mod memory;
pub(super) mod open;
pub(super) mod shards;
mod starters;
pub(super) mod storage;
mod workers;
