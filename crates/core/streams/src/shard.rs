//! The state of one shard: its streams by key, and the sessions of gateways.

pub(crate) mod account;
pub(crate) mod agenda;
pub(crate) mod aging;
pub(crate) mod clock;
pub(crate) mod defaults;
pub(crate) mod dirty;
pub(crate) mod early_drops;
pub(crate) mod evictable;
pub(crate) mod evicted;
pub(crate) mod folding;
pub(crate) mod id_timers;
mod key_values;
pub(crate) mod listed;
mod memory;
mod request_ids;
mod resting;
pub(crate) mod restoring;
mod rollback;
pub(crate) mod savepoint;
pub(crate) mod scan_index;
pub(crate) mod session;
pub(crate) mod slots;
pub(crate) mod state;
pub(crate) mod stub;
pub(crate) mod stubs;
pub(crate) mod timers;
pub(crate) mod view;
