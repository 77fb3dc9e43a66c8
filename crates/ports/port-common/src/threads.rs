//! The threads that carry a node's shards and its connections to clients and peers. Each runs a
//! single-threaded runtime, and a task stays on its thread: no work is stolen, and the tasks of one shard never run
//! at once.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Up to this many workers, the main thread is one of them.
const WITH_MAIN_MAX: usize = 2;

/// The links to peers take about half as much processor time as the shards, so they get one thread for
/// every two workers. With fewer than four workers, they stay on the main thread.
const WORKERS_PER_LINK_THREAD: usize = 2;

/// The name of the threads for blocking calls: reads of old entries, snapshots and DNS lookups.
pub const BLOCKING: &str = "blocking";

/// The blocking threads' nice value is higher by this much. They may far outnumber the cores, and
/// appends must not wait for reads of old entries. On a busy core, such a thread still gets a third
/// as much time as an ordinary one.
const BLOCKING_NICENESS: i32 = 5;

/// The most blocking threads of a runtime: twice what the shards use at once. tokio starts another
/// whenever none is idle, so without a limit overload starts hundreds, and each keeps memory.
const BLOCKING_THREADS_MAX: usize = 40;

/// The runtime for one thread.
pub fn runtime() -> io::Result<Runtime> {
    let give_way = || {
        // Only Linux has a nice value for each thread. A refusal costs some latency, and no more.
        if cfg!(target_os = "linux") {
            rustix::process::nice(BLOCKING_NICENESS).ok();
        }
    };
    Builder::new_current_thread()
        .enable_all()
        .thread_name(BLOCKING)
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .on_thread_start(give_way)
        .build()
}

/// The runtimes of the threads. The default has none: everything stays on the caller's thread.
#[derive(Clone, Debug, Default)]
pub struct Threads {
    workers: Arc<[Handle]>,
    for_links: Arc<[Handle]>,
    turn: Arc<AtomicUsize>,
}

impl Threads {
    /// Starts the threads, which end when the guard is dropped. Must be called within the main
    /// thread's runtime.
    pub fn start(count: usize) -> io::Result<(Self, DropGuard)> {
        let stop = CancellationToken::new();
        let guard = stop.clone().drop_guard();
        let mut workers = Vec::from_iter((count <= WITH_MAIN_MAX).then(Handle::current));
        while workers.len() < count {
            workers.push(start_thread(format!("worker-{}", workers.len() + 1), &stop)?);
        }
        let links_count = count / WORKERS_PER_LINK_THREAD;
        let mut for_links = Vec::new();
        if links_count > 1 {
            for number in 1..=links_count {
                for_links.push(start_thread(format!("link-{number}"), &stop)?);
            }
        }
        let threads =
            Self { workers: workers.into(), for_links: for_links.into(), turn: Arc::default() };
        Ok((threads, guard))
    }

    /// The threads of shards and clients.
    pub fn workers(&self) -> &[Handle] {
        &self.workers
    }

    /// The threads of the links to peers; none if the main thread has the links.
    pub fn for_links(&self) -> &[Handle] {
        &self.for_links
    }

    /// The workers in the order in which they take connections: backwards, because the first ones get
    /// shards first.
    pub fn in_turn(&self) -> impl Iterator<Item = Handle> {
        self.workers.iter().rev().cloned()
    }

    /// The runtime of the thread that takes the next connection, chosen round-robin.
    pub fn next(&self) -> Handle {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed).checked_rem(self.workers.len());
        turn.and_then(|turn| self.in_turn().nth(turn)).unwrap_or_else(Handle::current)
    }
}

/// Starts a thread whose runtime runs until `stop` is cancelled.
fn start_thread(name: String, stop: &CancellationToken) -> io::Result<Handle> {
    let runtime = runtime()?;
    let handle = runtime.handle().clone();
    let stopped = stop.clone().cancelled_owned();
    std::thread::Builder::new().name(name).spawn(move || {
        runtime.block_on(stopped);
        runtime.shutdown_background();
    })?;
    Ok(handle)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn blocking_calls_give_way_to_the_thread_that_started_them() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let before = niceness();
        let runtime = runtime().unwrap();
        let blocking = runtime.block_on(runtime.spawn_blocking(niceness)).unwrap();
        assert_eq!((niceness(), blocking), (before, (before + BLOCKING_NICENESS).min(19)));
    }

    #[test]
    fn blocking_calls_beyond_the_limit_wait_for_a_thread() {
        let runtime = runtime().unwrap();
        let gate = Arc::new(std::sync::RwLock::new(()));
        let closed = gate.write().unwrap();
        let call = |_| {
            let gate = gate.clone();
            runtime.spawn_blocking(move || gate.read().map(|_| std::thread::current().id()).ok())
        };
        let calls: Vec<_> = (0..3 * BLOCKING_THREADS_MAX).map(call).collect();
        drop(closed);
        let ids = calls.into_iter().map(|call| format!("{:?}", runtime.block_on(call).unwrap()));
        assert!(ids.collect::<BTreeSet<_>>().len() <= BLOCKING_THREADS_MAX);
    }

    #[tokio::test]
    async fn connections_are_spread_over_all_threads_and_spare_the_main_one_among_many() {
        for (count, uses_main) in [(1, true), (2, true), (3, false)] {
            let (threads, _guard) = Threads::start(count).unwrap();
            let name = || std::thread::current().name().map(str::to_owned);
            let mut names = BTreeSet::new();
            for _ in 0..count {
                names.insert(threads.next().spawn(async move { name() }).await.unwrap());
            }
            assert_eq!((names.len(), names.contains(&name())), (count, uses_main));
        }
    }
}
