//! All shards of this node: it opens the data directory, forms or joins the cluster, runs a Raft
//! group for each replica, and answers requests for any shard. It has no sockets for clients.
//!
//! Each part has one job, and holds the parts that it needs. A folder or file may use those above
//! it in this list:
//!
//! ```text
//! environment  what a node needs from its machine
//! fatal        the error that ends the node
//! tasks        tasks that end with their owner
//! disk         the data directory and its free space
//! common       the parts that exist before any group runs
//! local        this node's replicas: their storage, their groups, and the way to them
//! leadership   transferring leaderships
//! replicas     copying, repairing and deleting replicas
//! users        keeping the users the same on all nodes
//! settings     the cluster's settings and format
//! defaults     the defaults by key prefix
//! backup       reading a shard for a backup
//! membership   forming the cluster; adding, replacing and removing nodes; moving shards
//! split        splitting a shard
//! status       status and diagnosis
//! supervisor   the regular round of checks
//! host         the requests of peers
//! service      builds all parts, and is their interface to the rest of the program
//! ```

pub(crate) mod backup;
mod common;
mod defaults;
mod disk;
pub(crate) mod environment;
mod fatal;
mod host;
mod leadership;
mod local;
pub(crate) mod membership;
pub(crate) mod replicas;
pub(crate) mod service;
mod settings;
mod split;
mod status;
mod supervisor;
mod tasks;
mod users;

pub use local::open::is_archivable;
