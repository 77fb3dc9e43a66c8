//! Runs openraft for one shard, and for all shards of a node. No other crate knows openraft.
//!
//! This crate knows neither RESP nor the command line. It reaches sled only through `store`, and
//! peers only through [`transport::Link`]. Its callers provide time and randomness.
//!
//! A folder may use itself and the folders above it in this list:
//!
//! ```text
//! api        interface for the rest of the program: requests, replies, status, settings
//! runtime    openraft's runtime and types
//! peers      calls and Raft's messages between nodes
//! replica    one replica's log, applied state and checkpoints
//! group      one shard's Raft group
//! requests   routes a request to the shard's leader
//! node       all shards of this node
//! offline    reads the data of stopped nodes
//! ```

mod api;
#[cfg(test)]
mod fuzz;
mod group;
mod node;
mod offline;
mod peers;
mod replica;
mod requests;
#[cfg(test)]
mod rig;
mod runtime;

pub use api::answer::{AdminError, Observer, Outcome, Pending, ProposeError};
pub use api::bus::Notice;
pub use api::bus::{Bus, BusListener};
pub use api::node_error::NodeError;
pub use api::options::{Member, Options, Reads, Unset, timeout_scale};
pub use api::pipeline::Pipeline;
pub use api::reach::Unreached;
pub use api::shards::{ClusterView, ReplicaCount, Shards};
pub use api::status::{
    DiskUsage, NodeStatus, PeerStatus, ShardPlacement, ShardStatus, SplitStatus, reaches_majority,
};
pub use api::subscription::{Subscriber, Subscription, SubscriptionChange, Wait, Wake};
pub use api::users::KnownUsers;
pub use api::{defaults, problem, settings};
pub use archive::{Options as ArchiveOptions, Status as ArchiveStatus};
pub use node::backup::{BackupError, ShardBackup};
pub use node::environment::{DiskTime, Driver, Environment};
pub use node::is_archivable;
pub use node::membership::enrolment::{EnrolError, Enrolled};
pub use node::replicas::scrub::{ScrubCursor, Scrubbed};
pub use node::service::{SIMULATED_PANIC, ShardService};
pub use offline::{ArchiveReport, Finding, StoppedNodes, open_archive, verify_archive};
pub use replica::fork::is_unfinished_fork;
pub use replica::repair::archived::archived_key_of;
pub use replica::repair::{is_placed_elsewhere, lost_checkpoint};
pub use requests::unavailable::Unavailable;
pub use runtime::spawn;
pub use topology::{InvalidZone, MemberChange, NodeState, SplitStage, Zone};

/// Parts for simulations of whole nodes: gates around nodes, and seeded randomness.
pub mod simulation {
    pub use crate::runtime::gate::Gate;
    pub use crate::runtime::seed;
}
