//! Ordinary use of a cluster, as any client has it. Each test has nodes of its own.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod clients;
mod commands;
mod declarations;
mod group_commands;
mod groups;
mod grpc;
mod import;
mod jobs;
mod log;
mod payloads;
mod pubsub;
mod queue_commands;
mod queues;
mod traces;

use tests::cluster::{Cluster, Options};

/// One node with several shards, for what does not depend on the number of nodes.
fn one_node() -> Cluster {
    Cluster::start(&Options { shards: 3, ..Options::one_node() }).unwrap()
}

/// Three nodes with a shard for each, so that every node forwards some requests.
fn three_nodes() -> Cluster {
    Cluster::start(&Options { shards: 3, ..Options::default() }).unwrap()
}
