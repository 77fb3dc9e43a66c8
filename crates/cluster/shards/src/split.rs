//! Carries out the split that the meta group has recorded. The leader of the old shard takes each
//! step from what the shard and the meta group have applied, so a new leader simply continues.
//!
//! ```text
//! Begin      every replica copies the departing keys in its store: see `fork`
//! Cut        once little is left to copy; each replica finishes its copy, and starts the new shard
//! meta: Cut  the map gets the new shard, and the nodes route by it
//! End        once the new shard runs, the old one deletes the departed keys
//! meta: Ended
//! ```
//!
//! ```text
//! state   how far a split is, in the meta group and in a replica
//! fork    makes this node's replica of the new shard
//! leader  the steps of the old shard's leader
//! runner  begins and cancels splits, and takes this node's part in them
//! ```

pub(super) mod fork;
mod leader;
pub(super) mod runner;
pub(super) mod state;
