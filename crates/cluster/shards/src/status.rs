//! What this node reports about itself and the cluster. It only observes.
//!
//! ```text
//! reader     gathers the status
//! delays     notices moves and splits that make no progress
//! storage    finds the problems of archive and store
//! memory     finds those of memory and of request ids
//! sickness   finds stalled links, hung disks and slow nodes
//! zones      finds the shards that depend on one zone
//! diagnosis  lists the problems that an operator should act on
//! ```

mod clusters;
mod delays;
pub(super) mod diagnosis;
pub(super) mod figures;
mod memory;
pub(super) mod reader;
pub(super) mod sickness;
mod storage;
mod zones;
