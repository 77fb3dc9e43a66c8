//! Replicates each shard with openraft, and brings requests to its leader. It reaches peers only through
//! [`transport::Link`]. Which node has which replica is decided in the crate `shards`.
//!
//! A folder may use itself and the folders above it in this list:
//!
//! ```text
//! limits     the limits of messages
//! peers      calls and Raft's messages between nodes
//! group      one shard's Raft group
//! requests   routes a request to the shard's leader, and serves it there
//! ```

#[cfg(test)]
mod fuzz;
pub mod group;
pub mod limits;
pub mod peers;
pub mod requests;
#[cfg(test)]
mod rig;
