//! Keeps the users the same on all nodes that serve clients. Each node holds a lease from the meta
//! group's leader. The leader answers a change once every node has it or has lost its lease.
//!
//! ```text
//! UsersLease    call: the caller's revision u64; reply: the users if they differ, or nothing
//! UsersChanged  call: the users; reply: nothing
//! ```

mod leases;
pub(super) mod sync;
