//! Runs the committer and the checkpointer: on threads of their own, or as tasks in a simulation.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use journal::{Committer, Journal};
use replica::checkpoint;
use replica::checkpoint::Checkpointer;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use crate::environment::{DiskTime, Driver};
use crate::fatal::{FatalCause, FatalSignal};
use crate::tasks::Tasks;

/// How often a simulated checkpointer looks for work.
const STEP_EVERY: Duration = Duration::from_millis(50);

/// Time between two checks whether the checkpointer's thread has ended.
const CHECK_EVERY: Duration = Duration::from_millis(10);

/// The threads or tasks that write to the disk.
pub(super) struct Workers {
    driver: Driver,
    fatal: Arc<FatalSignal>,
    checkpointer_thread: Option<std::thread::JoinHandle<()>>,
    tasks: Tasks,
    /// While this is true, a simulated checkpointer does nothing.
    hold_checkpoints: watch::Sender<bool>,
}

impl Workers {
    pub(super) fn new(driver: Driver, fatal: Arc<FatalSignal>) -> Self {
        Self {
            driver,
            fatal,
            checkpointer_thread: None,
            tasks: Tasks::default(),
            hold_checkpoints: watch::Sender::new(false),
        }
    }

    pub(super) fn start_committer(&self, mut committer: Committer, journal: &Journal) {
        let raise = self.fatal.raiser();
        let Driver::Task(disk_time) = self.driver.clone() else {
            self.spawn_thread("journal", move || {
                if let Err(error) = committer.run() {
                    raise(FatalCause::of_journal(error));
                }
            });
            return;
        };
        let work = Arc::new(Notify::new());
        let waker = work.clone();
        journal.set_waker(Arc::new(move || waker.notify_one()));
        self.tasks.spawn(async move {
            loop {
                tokio::task::yield_now().await;
                // As with a real disk, what arrives during a sync needs the next one.
                let sync_time = if committer.take_queued() { disk_time() } else { Duration::ZERO };
                if !sync_time.is_zero() {
                    sleep(sync_time).await;
                }
                match committer.step() {
                    Ok(true) => {}
                    Ok(false) => work.notified().await,
                    Err(error) => return raise(FatalCause::of_journal(error)),
                }
            }
        });
    }

    pub(super) fn start_checkpointer(&mut self, mut checkpointer: Checkpointer) {
        let Driver::Task(disk_time) = self.driver.clone() else {
            self.checkpointer_thread = Some(self.spawn_thread("store", move || checkpointer.run()));
            return;
        };
        let mut hold = self.hold_checkpoints.subscribe();
        self.tasks.spawn(async move {
            while hold.wait_for(|hold| !hold).await.is_ok() {
                match checkpointer.step() {
                    Ok(checkpoint::Step::Worked) => wait_for_disk(&disk_time).await,
                    Ok(checkpoint::Step::Waiting | checkpoint::Step::Idle) => {
                        sleep(STEP_EVERY).await
                    }
                    Err(_) => return,
                }
            }
        });
    }

    /// Starts the thread that corrects the measured disk space. Simulations have none.
    pub(super) fn start_corrector(&self, corrector: impl FnOnce() + Send + 'static) {
        if matches!(self.driver, Driver::Thread) {
            self.spawn_thread("room", corrector);
        }
    }

    /// Starts a thread whose panic ends the node.
    fn spawn_thread(
        &self,
        name: &str,
        run: impl FnOnce() + Send + 'static,
    ) -> std::thread::JoinHandle<()> {
        let raise = self.fatal.raiser();
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || {
            if let Err(panic) = std::panic::catch_unwind(AssertUnwindSafe(run)) {
                raise(FatalCause::of_panic(shard_api::tasks::panic_message(&*panic)));
            }
        });
        thread.expect("a process may start a few threads")
    }

    pub(super) fn hold_checkpoints(&self, hold: bool) {
        self.hold_checkpoints.send_replace(hold);
    }

    /// Waits until the checkpointer's thread has ended. It is not joined: joining a thread that
    /// hangs would hang as well.
    pub(super) async fn checkpointer_ended(&self) {
        while self.checkpointer_thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            sleep(CHECK_EVERY).await;
        }
    }

    pub(super) fn abort_tasks(&self) {
        self.tasks.abort_all();
    }
}

/// Waits as long as the simulated disk takes, and yields to the runtime at least once.
async fn wait_for_disk(disk_time: &DiskTime) {
    match disk_time() {
        Duration::ZERO => tokio::task::yield_now().await,
        time => sleep(time).await,
    }
}
