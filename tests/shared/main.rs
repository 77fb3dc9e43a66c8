//! Ordinary use of a cluster. Under `cargo test` the tests share three nodes: each has keys of its own, and leaves nodes
//! and settings as they are. Whatever other tests would notice is in `faults`. Under nextest each test starts the nodes.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod clients;
mod commands;
mod group_commands;
mod groups;
mod grpc;
mod import;
mod pubsub;
mod queue_commands;
mod queues;

use std::sync::{Arc, Mutex, PoisonError, Weak};

use tests::cluster::{Cluster, Options};

/// The cluster. The first test starts it, and the last one that still uses it ends it.
fn cluster() -> Arc<Cluster> {
    static SHARED: Mutex<Weak<Cluster>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    shared.upgrade().unwrap_or_else(|| {
        let cluster = Arc::new(Cluster::start(&Options::default()).unwrap());
        *shared = Arc::downgrade(&cluster);
        cluster
    })
}
