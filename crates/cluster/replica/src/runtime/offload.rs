//! Runs work that blocks on the disk away from the threads of shards and connections. It never
//! orders that work: a caller that needs an order awaits one piece before it starts the next.

use std::panic::resume_unwind;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// The most pieces of work that run at once on a node. Enough to keep a fast disk busy with small
/// reads; each takes a thread.
const RUNNING_MAX: usize = 16;

/// The most pieces of work for transfers that run at once, in addition to `RUNNING_MAX`. Their writes wait
/// for each other, so more would gain nothing.
const BULK_RUNNING_MAX: usize = 4;

/// Where a node's blocking work runs. Clones share the limit.
#[derive(Clone, Debug)]
pub struct Offload(Executor);

#[derive(Clone, Debug)]
enum Executor {
    /// The blocking threads of the caller's runtime, with a permit for each running piece.
    Threads {
        permits: Arc<Semaphore>,
        bulk_permits: Arc<Semaphore>,
    },
    Inline,
}

impl Offload {
    /// Runs work on other threads: production.
    pub fn threads() -> Self {
        let permits = Arc::new(Semaphore::new(RUNNING_MAX));
        let bulk_permits = Arc::new(Semaphore::new(BULK_RUNNING_MAX));
        Self(Executor::Threads { permits, bulk_permits })
    }

    /// Runs work in the caller's task, so that a seed determines a simulation. Other tasks get a
    /// turn before and after it, as they would beside a thread.
    pub fn inline() -> Self {
        Self(Executor::Inline)
    }

    /// The `Offload` for snapshots and refills. It has a concurrency limit of its own, so that no query
    /// waits for their long pieces of work.
    pub fn bulk(&self) -> Self {
        match &self.0 {
            Executor::Threads { bulk_permits, .. } => {
                let bulk_permits = bulk_permits.clone();
                Self(Executor::Threads { permits: bulk_permits.clone(), bulk_permits })
            }
            Executor::Inline => Self::inline(),
        }
    }

    /// Starts work that nobody awaits, such as that of a `Drop`. In a simulation, and outside a
    /// runtime, it is done at once.
    pub fn spawn(&self, work: impl FnOnce() + Send + 'static) {
        match &self.0 {
            Executor::Threads { permits, .. } if Handle::try_current().is_ok() => {
                drop(shard_api::tasks::spawn(run_on_thread(permits.clone(), work)));
            }
            Executor::Threads { .. } | Executor::Inline => work(),
        }
    }

    /// Runs `work` and returns its result. Callers beyond the limit wait in order of arrival. Work
    /// that has begun runs to its end even if the future is dropped. Its panic continues in the
    /// caller.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match &self.0 {
            Executor::Threads { permits, .. } => run_on_thread(permits.clone(), work).await,
            Executor::Inline => {
                tokio::task::yield_now().await;
                let done = work();
                tokio::task::yield_now().await;
                done
            }
        }
    }
}

async fn run_on_thread<T: Send + 'static>(
    permits: Arc<Semaphore>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let permit = permits.acquire_owned().await.expect("the semaphore is never closed");
    let running = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    match running.await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(done) => done,
        Err(Ok(panic)) => resume_unwind(panic),
        // The runtime is shutting down, and will drop the caller.
        Err(Err(_)) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use futures::FutureExt;
    use futures::future::join_all;

    use super::*;

    fn thread_id() -> std::thread::ThreadId {
        std::thread::current().id()
    }

    #[tokio::test]
    async fn work_leaves_the_callers_thread_only_in_production() {
        assert_ne!(Offload::threads().run(thread_id).await, thread_id());
        assert_eq!(Offload::inline().run(thread_id).await, thread_id());
    }

    #[tokio::test]
    async fn work_beyond_the_limit_waits_for_a_running_piece() {
        let offload = Offload::threads();
        let barrier = Arc::new(Barrier::new(RUNNING_MAX + 1));
        let blocked = |_| {
            let barrier = barrier.clone();
            offload.run(move || barrier.wait())
        };
        let mut running = Box::pin(join_all((0..RUNNING_MAX).map(blocked)));
        assert!(running.as_mut().now_or_never().is_none());
        let Executor::Threads { permits, .. } = &offload.0 else { unreachable!() };
        assert_eq!(permits.available_permits(), 0);
        assert_eq!(offload.bulk().run(|| 5).await, 5, "transfers have a limit of their own");
        barrier.wait();
        running.await;
        assert_eq!(offload.run(|| 7).await, 7);
    }

    #[tokio::test]
    #[should_panic(expected = "in the work")]
    async fn a_panic_continues_in_the_caller() {
        Offload::threads().run(|| panic!("in the work")).await
    }
}
