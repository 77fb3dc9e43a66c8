//! Keeps this node's replicas as the meta group has placed them. The placements and the groups'
//! voters are changed in `membership`.
//!
//! ```text
//! refill   copies a peer's checkpoint
//! inboxes  deletes the blocks of interrupted copies that are no longer needed
//! mender   gets the parts that the archive has lost from peers
//! keeper   decides which replica to copy, start or delete
//! reports  tells the peers which replicas this node has
//! ```

mod inboxes;
pub(super) mod keeper;
pub(super) mod mender;
mod refill;
pub(super) mod reports;
