//! Which nodes belong to the cluster, and which of them vote in each group. The data of a replica that
//! moves is copied in `repair`.
//!
//! ```text
//! addresses  where this node's peers are reached
//! forming    forms a cluster, or joins a formed one with an empty data directory
//! admission  lets a new node in once it and the members reach each other
//! changes    records an operator's changes of the nodes
//! relocation has the cluster follow a change of this node's addresses
//! enrolment  gives an id to an empty node that is configured by name
//! moves      changes the voters of a group to those that the meta group wants
//! rounds     carries out the recorded changes
//! ```

pub(super) mod addresses;
pub(super) mod admission;
pub(super) mod changes;
pub(crate) mod enrolment;
pub(crate) mod forming;
mod moves;
pub(super) mod relocation;
pub(super) mod rounds;
