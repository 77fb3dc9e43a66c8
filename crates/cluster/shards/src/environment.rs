//! What a node needs from its machine: disk, clock, randomness, link, stores and threads.

use std::sync::Arc;
use std::time::Duration;

use base::{Clock, Disk, Entropy, ShardId};
use replica::runtime::offload::Offload;
use shard_api::tasks::Thread;
use store::Stores;
use streams::Dialect;
use transport::Link;

/// The environment of a node. Simulations replace it.
#[derive(Clone)]
pub struct Environment {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn Entropy>,
    pub link: Arc<dyn Link>,
    pub stores: Arc<dyn Stores>,
    /// The syntax in which scripts call commands. `None` only in tests without scripts.
    pub dialect: Option<&'static dyn Dialect>,
    pub driver: Driver,
    /// The single-threaded runtimes among which the data shards are divided. Without any, they run
    /// in the runtime that starts the node, as the meta group always does.
    pub threads: Vec<tokio::runtime::Handle>,
}

/// What runs the journal's committer and the checkpointer.
#[derive(Clone)]
pub enum Driver {
    /// A thread for each: production.
    Thread,
    /// A task of the runtime for each, with the duration of one write and sync: simulation.
    Task(DiskTime),
}

impl Driver {
    /// Where other work that blocks on the disk runs: on separate threads for `Driver::Thread`, and in
    /// the caller's task for `Driver::Task`.
    pub(crate) fn offload(&self) -> Offload {
        match self {
            Self::Thread => Offload::threads(),
            Self::Task(_) => Offload::inline(),
        }
    }
}

/// Returns how long the disk takes for the next write and sync.
pub type DiskTime = Arc<dyn Fn() -> Duration + Send + Sync>;

/// Assigns each shard to a thread.
#[derive(Clone)]
pub(crate) struct ShardThreads {
    /// The thread that has started the node.
    pub(crate) main: Thread,
    for_data: Vec<tokio::runtime::Handle>,
}

impl ShardThreads {
    /// Assigns the data shards to the runtimes in `for_data`. Must be called in the runtime that is to
    /// run the meta group.
    pub(crate) fn new(for_data: Vec<tokio::runtime::Handle>) -> Self {
        Self { main: Thread(tokio::runtime::Handle::current()), for_data }
    }

    /// The thread of a shard's group, gateway and subscriptions.
    pub(crate) fn of(&self, shard: ShardId) -> Thread {
        if shard.is_meta() || self.for_data.is_empty() {
            return self.main.clone();
        }
        let position = usize::from(shard.0) % self.for_data.len();
        Thread(self.for_data[position].clone())
    }

    /// Waits until the thread of every data shard has run a task.
    pub(crate) async fn round_trip(&self) {
        futures::future::join_all(self.for_data.iter().map(|thread| thread.spawn(async {}))).await;
    }

    /// Calls `hook` whenever a task of any shard panics. Must be called on the main thread.
    pub(crate) fn on_panic(&self, hook: impl Fn(&str) + Clone + Send + Sync + 'static) {
        for thread in &self.for_data {
            let hook = hook.clone();
            thread.spawn(async move { shard_api::tasks::on_panic(hook) });
        }
        shard_api::tasks::on_panic(hook);
    }
}
