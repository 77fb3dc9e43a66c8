//! Time in tests: the clock, pauses, and bounded waits that report what they waited for.

use std::process::{Child, ExitStatus};
use std::time::Duration;

use anyhow::Context;
use base::Clock;

/// The pause between two checks of a condition is this many times as long as the last check, within
/// these bounds. A check that starts a program thus leaves the processors to what it waits for.
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(300);

/// Time since a fixed moment, which is the same for all threads.
pub fn now() -> Duration {
    base::SystemClock.monotonic()
}

/// Sleeps. Meant for faults that last for a while; use [`until`] to wait for a condition.
pub fn pause(length: Duration) {
    std::thread::sleep(length);
}

/// Calls `check` until it succeeds, and returns its result.
///
/// # Errors
/// After `limit`: names `what` was waited for, and the reason of the last failed check.
pub fn until<T>(
    what: &str,
    limit: Duration,
    check: impl FnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    repeat(|took| (took * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX), what, limit, check)
}

/// As [`until`], for a condition that needs no explanation.
///
/// # Errors
/// As [`until`].
pub fn until_true(
    what: &str,
    limit: Duration,
    mut holds: impl FnMut() -> bool,
) -> anyhow::Result<()> {
    until(what, limit, || holds().then_some(()).context("not yet"))
}

/// Waits for the end of a child process. `name` stands for the process in the error.
///
/// # Errors
/// It still runs after `limit`.
pub fn until_exit(name: &str, limit: Duration, child: &mut Child) -> anyhow::Result<ExitStatus> {
    until(&format!("{name} to end"), limit, || child.try_wait()?.context("it still runs"))
}

/// As [`until`], with another pause between two checks.
///
/// # Errors
/// As [`until`].
pub fn until_with_pause<T>(
    between: Duration,
    what: &str,
    limit: Duration,
    check: impl FnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    repeat(|_| between, what, limit, check)
}

/// `pause_after` gets the length of the failed check.
fn repeat<T>(
    pause_after: impl Fn(Duration) -> Duration,
    what: &str,
    limit: Duration,
    mut check: impl FnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let end = now() + limit;
    loop {
        let began = now();
        match check() {
            Ok(found) => return Ok(found),
            Err(why) if now() >= end => {
                anyhow::bail!("waited {} s for {what}: {why:#}", limit.as_secs());
            }
            Err(_) => pause(pause_after(now() - began)),
        }
    }
}
