//! A process that runs only a fifth of the time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};

use crate::wait;
use crate::workers::Workers;

/// The process is paused and runs in turn for these times.
const STOPPED: Duration = Duration::from_millis(80);
const GOING: Duration = Duration::from_millis(20);

/// Pauses a process most of the time, until the result is dropped.
///
/// # Errors
/// The number is no process id.
pub fn slow_down(pid: u32) -> anyhow::Result<Workers<()>> {
    let pid = Pid::from_raw(i32::try_from(pid)?).context("a process")?;
    Ok(Workers::spawn([move |stop: &AtomicBool| {
        while !stop.load(Ordering::Relaxed) {
            for (signal, length) in [(Signal::STOP, STOPPED), (Signal::CONT, GOING)] {
                let _ = kill_process(pid, signal);
                wait::pause(length);
            }
        }
    }]))
}
