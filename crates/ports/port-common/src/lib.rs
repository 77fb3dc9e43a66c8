//! What the ports of a node share.
//!
//! gRPC, the HTTP API and the console share a protocol-independent view of the cluster: a [`backend`]
//! takes their requests, and handles permissions, audit lines and failures. The RESP port has Redis's
//! own errors instead. It shares the [`rights`] and the [`limits`], and like the other ports the users
//! in [`access`], the [`shards`], the [`metrics`] and the [`threads`].

pub mod access;
pub mod append;
mod audit_line;
pub mod backend;
pub mod checks;
pub mod dead_letters;
pub mod deadline;
mod defaults;
pub mod descriptors;
pub mod entry_json;
pub mod erase;
pub mod failure;
pub mod follower;
pub mod group;
#[cfg(feature = "grpc")]
mod grpc;
pub mod heartbeat;
pub mod http2;
mod lifetime;
pub mod limits;
pub mod linger;
pub mod members;
pub mod metrics;
pub mod number;
pub mod permit;
pub mod policy;
mod queries;
pub mod range;
pub mod rights;
pub mod search;
pub mod sending;
pub mod shards;
pub mod threads;
pub mod times;
pub mod token;
