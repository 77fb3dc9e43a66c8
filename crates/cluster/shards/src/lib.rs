//! Manages all shards of this node: opens the data directory, forms or joins the cluster, runs a Raft
//! group for each replica, and moves, splits and repairs them. [`ShardService`] implements the traits of
//! [`shard_api`]. It has no sockets for clients, and its callers provide time and randomness.
//!
//! Each part has one job, and holds the parts that it needs. A folder or file may use those above
//! it in this list:
//!
//! ```text
//! options      the configuration of a node
//! environment  what a node needs from its machine
//! fatal        the error that ends the node
//! tasks        tasks that end with their owner
//! disk         the data directory and its free space
//! common       the parts that exist before any group runs
//! local        this node's replicas: their storage, their groups, and the way to them
//! standby      what a node does only as a standby
//! lineage      fences, and the clusters before and after this one
//! leadership   transferring leaderships
//! repair       copying, repairing and deleting replicas
//! users        keeping the users the same on all nodes
//! settings     the cluster's settings and format
//! defaults     the defaults by key prefix
//! backup       reading a shard for a backup
//! membership   forming the cluster; adding, replacing and removing nodes; moving shards
//! split        splitting a shard
//! vacuum       removing freed bytes from the files
//! status       status and diagnosis
//! monitor      measures the health of this node and its links
//! supervisor   the regular round of checks
//! host         the requests of peers
//! service      builds all parts, and is their interface to the rest of the program
//! offline      reads the data of stopped nodes, and promotes one
//! ```

mod backup;
mod common;
mod defaults;
mod disk;
mod environment;
mod fatal;
mod host;
mod leadership;
mod lineage;
mod local;
mod membership;
mod monitor;
mod offline;
mod options;
mod repair;
mod service;
mod settings;
mod split;
mod standby;
mod status;
mod supervisor;
mod tasks;
mod transfer_record;
mod upgrade;
mod users;
mod vacuum;

pub use archive::Options as ArchiveOptions;
pub use environment::{DiskTime, Driver, Environment};
pub use membership::enrolment::{EnrolError, Enrolled};
pub use offline::{
    ArchiveReport, Finding, OfflineEnvironment, Promotion, PromotionSurvey, StoppedNodes, Unfenced,
    lift_fence, open_archive, verify_archive,
};
pub use options::{Options, Unset, timeout_scale};
pub use replica::fork::is_unfinished_fork;
pub use replica::parts::is_archivable;
pub use replica::repair::archived::archived_key_of;
pub use replica::repair::{is_placed_elsewhere, lost_checkpoint};
pub use replica::runtime::seed;
pub use replication::requests::barrier::Reads;
pub use service::{SIMULATED_PANIC, ShardService};
