//! The links between nodes: messages to and from a node id, on connections that open and close.
//! This crate never reads a message, and knows nothing of Raft.
//!
//! ```text
//! Link         called by the node: send, cut, set peers. GrpcLink implements it on sockets
//! LinkHandler  called by the link: greet, up, frame, down. The node implements it
//! ```
//!
//! Each pair of nodes shares one connection for all shards, dialled by the node with the higher id.
//! It has three independent lanes: votes and heartbeats must not wait behind megabytes of log
//! entries. Within a lane messages arrive in order, or the connection closes; after that no message
//! of the old connection arrives.

pub mod enrolment;
mod error;
pub mod frames;
mod grpc;
mod link;

pub use error::{DialError, LookupError, ProbeError, Rejection, SendError};
pub use grpc::{GrpcLink, affiliation_at};
pub use link::{Affiliation, Envelope, Frame, Greeting, Lane, Link, LinkHandler, Message};
