//! Transfers of this node's leaderships. Nothing here decides who leads: it only requests transfers,
//! and Raft elects.
//!
//! ```text
//! successors  which voters may get a leadership
//! sickness    transfers to a healthier voter
//! stalls      transfers of groups that make no progress
//! transfers   transfers for balance, a wrong clock, a full disk and a shutdown
//! ```

pub(super) mod sickness;
pub(super) mod stalls;
pub(super) mod successors;
pub(super) mod transfers;
