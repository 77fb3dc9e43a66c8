//! `Watchdog`: ends a node if its main thread, a worker or a thread of its links is blocked, by a disk that hangs or a bug.
//! Its peers cannot help it, and a supervisor still sees a living process.
//!
//! It does not run while the node opens its data. Time in which the whole process was stopped does
//! not count.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use base::threads_of;
use tokio::runtime::Handle;

/// How often the watchdog checks that the thread has made progress.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of checks without progress after which a warning is logged.
const CHECKS_UNTIL_WARNING: u32 = 10;

/// The number of checks without progress after which the process ends. Installing a large snapshot
/// may block the thread for almost as long.
const CHECKS_MAX: u32 = 120;

/// The exit code that shells report for a process ended by SIGABRT.
const ABORTED: i32 = 128 + 6;

/// Aborts the process. The kernel ignores SIGABRT for process 1 of a container, whose abort would
/// end in a misleading SIGSEGV. That process exits with the same code instead.
fn abort() -> ! {
    crate::logging::drain();
    match std::process::id() {
        1 => std::process::exit(ABORTED),
        _ => std::process::abort(),
    }
}

/// Watches the thread that started it and some others, until it is dropped.
pub(crate) struct Watchdog {
    stop: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
    heartbeat: tokio::task::JoinHandle<()>,
}

impl Watchdog {
    /// Watches this thread's runtime and those of the `workers`, which include the links' threads. After 120 s without progress of one
    /// of them, the process is aborted.
    pub(crate) fn start(workers: &[Handle]) -> std::io::Result<Self> {
        Self::start_with(workers.to_vec(), CHECK_INTERVAL, |checks| match checks {
            CHECKS_UNTIL_WARNING => {
                tracing::warn!(
                    threads = %threads_of("self"),
                    "a thread has been blocked for {CHECKS_UNTIL_WARNING} s"
                );
            }
            CHECKS_MAX => {
                tracing::error!(
                    threads = %threads_of("self"),
                    "a thread has been blocked for {CHECKS_MAX} s: the node ends so that \
                     its supervisor restarts it; if this happens again, check the disk"
                );
                abort();
            }
            _ => {}
        })
    }

    /// Calls `report` at each check with the number of checks in a row without progress.
    fn start_with(
        workers: Vec<Handle>,
        every: Duration,
        report: impl Fn(u32) + Send + 'static,
    ) -> std::io::Result<Self> {
        let beats = Arc::new(AtomicU64::new(0));
        let (stop, stopped) = mpsc::channel();
        let seen = Arc::clone(&beats);
        let check = move || {
            let mut last = seen.load(Ordering::Relaxed);
            let mut checks = 0;
            while stopped.recv_timeout(every) == Err(RecvTimeoutError::Timeout) {
                let now = seen.load(Ordering::Relaxed);
                checks = if now == last { checks + 1 } else { 0 };
                last = now;
                report(checks);
            }
        };
        let thread = std::thread::Builder::new().name("watchdog".to_owned()).spawn(check)?;
        let heartbeat = tokio::spawn(async move {
            loop {
                for worker in &workers {
                    drop(worker.spawn(async {}).await);
                }
                beats.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(every / 2).await;
            }
        });
        Ok(Self { stop: Some(stop), thread: Some(thread), heartbeat })
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.heartbeat.abort();
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVERY: Duration = Duration::from_millis(20);

    /// Set in the child process that must abort.
    const ABORTS: &str = "WEIR_TEST_ABORTS";

    /// Runs this test in a child process, started by `program`, and returns how it ended.
    fn end_of(program: &str, arguments: &[&str]) -> std::process::ExitStatus {
        let mut command = std::process::Command::new(program);
        command.args(arguments).arg(std::env::current_exe().unwrap());
        command.args(["--exact", "watchdog::tests::an_abort_has_its_exit_code_in_a_container_too"]);
        command.env(ABORTS, "1").output().unwrap().status
    }

    #[test]
    fn an_abort_has_its_exit_code_in_a_container_too() {
        use std::os::unix::process::ExitStatusExt;
        if std::env::var_os(ABORTS).is_some() {
            abort();
        }
        assert_eq!(end_of("env", &[]).signal(), Some(6));
        let container = ["--user", "--map-root-user", "--pid", "--fork"];
        let allowed = std::process::Command::new("unshare").args(container).arg("true").output();
        if allowed.is_ok_and(|output| output.status.success()) {
            assert_eq!(end_of("unshare", &container).code(), Some(ABORTED));
        }
    }

    fn runtime() -> tokio::runtime::Runtime {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
    }

    #[test]
    fn a_blocked_thread_is_reported_until_it_makes_progress() {
        let (sender, reports) = mpsc::channel();
        runtime().block_on(async {
            let watchdog = Watchdog::start_with(Vec::new(), EVERY, move |checks| {
                let _ = sender.send(checks);
            });
            let watchdog = watchdog.unwrap();
            // This blocks the thread until three checks in a row found no progress.
            while reports.recv_timeout(Duration::from_secs(60)).expect("it reports") < 3 {}
            let alive = async {
                while !reports.try_iter().any(|checks| checks == 0) {
                    tokio::time::sleep(EVERY).await;
                }
            };
            let alive = tokio::time::timeout(Duration::from_secs(60), alive).await;
            alive.expect("progress is reported");
            drop(watchdog);
        });
    }
}
