//! Removes all freed bytes from the files of the nodes, one node at a time.
//!
//! ```text
//! progress   what a node reports, and when it gives up waiting
//! stages     the work of one node
//! message    the calls between nodes
//! turns      asks all nodes, and starts the next one
//! ```

mod message;
mod progress;
mod stages;
pub(crate) mod turns;
