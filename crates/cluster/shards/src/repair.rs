//! Keeps this node's replicas as the meta group has placed them. The placements and the groups'
//! voters are changed in `membership`.
//!
//! ```text
//! refill      copies a peer's checkpoint
//! inboxes     deletes the blocks of interrupted copies that are no longer needed
//! unrepaired  what no peer has supplied
//! repairer    gets the parts that the archive has lost from peers
//! keeper      decides which replica to copy, start or delete
//! write_off   removes the blocks that every replica has lost
//! scrub       checks the archive at an operator's request
//! reports     tells the peers which replicas this node has
//! ```

mod inboxes;
pub(super) mod keeper;
mod refill;
pub(super) mod repairer;
pub(super) mod reports;
pub(crate) mod scrub;
pub(super) mod unrepaired;
pub(super) mod write_off;
