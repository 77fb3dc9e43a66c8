//! System calls of a running process that fail, take long or are counted, by strace.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, anyhow};
use rustix::process::{Pid, Signal, kill_process};

use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// The system calls that make data durable.
const SYNCS: &str = "fsync,fdatasync";

/// A fault in the system calls of a process, until the value is dropped.
pub struct Injected(Child);

/// Checks that a process that already runs can be traced, which not every machine allows.
///
/// # Errors
/// It can't; says why.
pub fn check() -> anyhow::Result<()> {
    let started = Command::new("sleep").arg("60").stdin(Stdio::null()).spawn();
    let mut process = started.context("sleep")?;
    let traced = Injected::delay_syncs(process.id(), Duration::from_millis(1)).map(drop);
    drop(process.kill());
    drop(process.wait());
    traced
}

/// The system calls that these processes make while `work` runs.
///
/// # Errors
/// A process can't be traced.
pub fn count(pids: &[u32], work: impl FnOnce()) -> anyhow::Result<u64> {
    let dir = tempfile::tempdir()?;
    let file = |pid: &u32| dir.path().join(pid.to_string()).display().to_string();
    let attach =
        |pid: &u32| Injected::attach(*pid, &["-c", "-U", "calls,name", "-o", &file(pid)], false);
    let tracers = pids.iter().map(attach).collect::<Result<Vec<_>, _>>()?;
    work();
    drop(tracers);
    let total = |pid| {
        let table = std::fs::read_to_string(file(pid))?;
        let last = table.lines().find_map(|line| line.strip_suffix(" total"));
        last.and_then(|calls| calls.trim().parse::<u64>().ok())
            .with_context(|| format!("no total: {table}"))
    };
    pids.iter().map(total).sum()
}

impl Injected {
    /// Lets the next sync of each thread fail once with EIO. The process may have met the error and ended before this
    /// returns.
    ///
    /// # Errors
    /// It can't be traced.
    pub fn fail_sync(pid: u32) -> anyhow::Result<Self> {
        Self::inject(pid, &format!("{SYNCS}:error=EIO:when=1"), true)
    }

    /// Delays every sync of a process.
    ///
    /// # Errors
    /// It can't be traced.
    pub fn delay_syncs(pid: u32, delay: Duration) -> anyhow::Result<Self> {
        Self::inject(pid, &format!("{SYNCS}:delay_enter={}", delay.as_micros()), false)
    }

    fn inject(pid: u32, fault: &str, may_end: bool) -> anyhow::Result<Self> {
        let trace = format!("trace={SYNCS}");
        let inject = format!("inject={fault}");
        Self::attach(pid, &["-o", "/dev/null", "-e", &trace, "-e", &inject], may_end)
    }

    fn attach(pid: u32, options: &[&str], may_end: bool) -> anyhow::Result<Self> {
        let mut strace = Command::new("strace");
        strace.args(["-f", "-qqq", "-p", &pid.to_string()]).args(options);
        strace.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let child = strace.spawn().context("strace")?;
        let mut injected = Self(child);
        let traced = wait::until("a process to be traced", HANG_LIMIT, || {
            // Checked before the process: if strace ended with it, the process is gone by the next check.
            let ended = !matches!(injected.0.try_wait(), Ok(None));
            match (ended, is_gone(pid)) {
                (_, true) => Ok(may_end.then_some(()).with_context(|| format!("{pid} has ended"))),
                (true, false) => Ok(Err(anyhow!("strace ended: {}", injected.errors()))),
                (false, false) if is_traced(pid, injected.0.id()) => Ok(Ok(())),
                (false, false) => Err(anyhow!("it is not")),
            }
        });
        traced??;
        Ok(injected)
    }

    /// The error output of an strace that has ended.
    fn errors(&mut self) -> String {
        let mut errors = String::new();
        let read = self.0.stderr.take().map(|mut stderr| stderr.read_to_string(&mut errors));
        drop(read);
        errors.trim().to_owned()
    }
}

impl Drop for Injected {
    /// With SIGTERM, strace detaches from the process. SIGKILL would leave its threads stopped.
    fn drop(&mut self) {
        let pid = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw);
        if let (Some(pid), Ok(None)) = (pid, self.0.try_wait()) {
            let _ = kill_process(pid, Signal::TERM);
        }
        drop(self.0.wait());
    }
}

/// Whether process `by` traces all threads of process `pid`.
fn is_traced(pid: u32, by: u32) -> bool {
    let Ok(tasks) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    let traced = |path: &Path| field(path, "TracerPid:") == Some(by.to_string());
    tasks.flatten().all(|task| traced(&task.path().join("status")))
}

/// Whether a process has ended, even if nobody has collected its exit status.
fn is_gone(pid: u32) -> bool {
    let state = field(Path::new(&format!("/proc/{pid}/status")), "State:");
    state.is_none_or(|state| state.starts_with(['Z', 'X']))
}

fn field(status: &Path, name: &str) -> Option<String> {
    let text = std::fs::read_to_string(status).ok()?;
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::skips;

    const DELAY: Duration = Duration::from_millis(1);

    #[test]
    #[ignore = "needs strace"]
    fn a_fault_is_refused_if_strace_can_not_attach() {
        if let Err(why) = check() {
            return skips::skip(&format!("calls of a process that fail: {why:#}"));
        }
        let mut process = Command::new("sleep").arg("600").spawn().unwrap();
        let first = Injected::delay_syncs(process.id(), DELAY).unwrap();
        // A process can have only one tracer.
        let second = Injected::delay_syncs(process.id(), DELAY).map(drop).unwrap_err().to_string();
        assert!(second.contains("strace ended"), "{second}");
        drop(first);

        process.kill().unwrap();
        process.wait().unwrap();
        let ended = Injected::delay_syncs(process.id(), DELAY).map(drop).unwrap_err().to_string();
        assert!(ended.contains("has ended"), "{ended}");
        // Allowed, since the failed sync may have ended the process.
        drop(Injected::fail_sync(process.id()).unwrap());
    }
}
