//! The node's state at rest: streams, groups and sessions of all its shards as of their last
//! checkpoints. Kept in sled behind a small trait, or in memory, with injected faults, for
//! simulation.
//!
//! The contents of parts are opaque bytes. No other crate uses sled.

mod api;
mod aside;
#[cfg(any(test, feature = "doubles"))]
pub mod conformance;
mod durable;
mod layout;
pub mod limits;
#[cfg(any(test, feature = "doubles"))]
mod memory;
mod on_sled;
mod shrinking;
mod undamaged;
mod verify;

pub use api::{
    CheckpointNumber, Error, Part, PartsPage, Pin, Root, Store, Stores, Switch, Unwanted,
};
pub use aside::OnDisk;
pub use durable::{call_after_each_write, is_in_effect as sync_fence_in_effect};
pub use limits::{PART_KEY_BYTES_MAX, PARTS_PER_SWEEP, PUT_PARTS_MAX};
#[cfg(any(test, feature = "doubles"))]
pub use memory::{Memory, SwitchFault};
pub use on_sled::{Options, Sled, foreign_copy, install_logger, locate};
pub use shrinking::{Demand, Obstacle, ShrinkStep, ShrinkTerms, Shrinking};
pub use undamaged::copy_undamaged;
pub use verify::{Report, ShardReport, open_copy, verify};
