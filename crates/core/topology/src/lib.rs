//! The cluster's layout: slots to shards, and the state machine of the meta group,
//! which records the nodes, the shard map and the cluster's settings. Also judges the health of nodes and links.
//!
//! The crate is deterministic, like the crate `streams`: it uses no clock, no socket, no thread and no
//! map whose order differs between nodes.

mod defaults;
pub mod health;
pub mod lineage;
mod map;
pub mod meta;
mod plan;
mod users;
mod write_off;
mod zone;

pub use base::{SLOTS_COUNT, SlotId, slot_of};
pub use defaults::{
    ClusterDefaults, DEFAULTS_PREFIX_BYTES_MAX, DEFAULTS_PREFIXES_MAX, PrefixLimits,
};
pub use map::{SHARDS_MAX, ShardMap};
pub use meta::enrolment::Arrival;
pub use meta::members::{MemberChange, Nodes, Placement};
pub use meta::promotion::Survivor;
pub use meta::refusal::NoMajority;
pub use meta::splits::{Split, SplitChange, SplitStage};
pub use meta::{Addresses, ClusterSettings, Meta, MetaCommand, MetaReply, NodeState};
pub use plan::{is_at_rest, plan};
pub use users::{StoredUser, TokenKey, TokenSecret, UserChanges, Users};
pub use write_off::{BlockRange, WRITE_OFF_RANGES_MAX, WriteOff};
pub use zone::{InvalidZone, Zone};
