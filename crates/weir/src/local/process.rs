//! `Process`: a node as a child process.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use node_config::Config;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::time::Instant;

use crate::command_error::CommandError;

/// A node's process. Dropping it kills the process.
pub(crate) struct Process {
    pub(crate) file: PathBuf,
    pub(crate) config: Config,
    log: PathBuf,
    child: Child,
    pid: u32,
    started: Instant,
}

impl Process {
    /// Starts a node. Its log goes to `node-N.log` beside its configuration file.
    pub(crate) fn start(file: &Path, config: &Config) -> Result<Self, CommandError> {
        let log = file.with_extension("log");
        let cannot = |what: &Path, error: std::io::Error| {
            CommandError::machine(format!("{}: {error}", what.display()))
        };
        let opened = File::options().create(true).append(true).open(&log);
        let output = opened.map_err(|error| cannot(&log, error))?;
        let program = std::env::current_exe()
            .map_err(|error| CommandError::machine(format!("cannot find this program: {error}")))?;
        let child = Command::new(&program)
            .arg("server")
            .arg("--config")
            .arg(file)
            .args(["--parent", &std::process::id().to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(output)
            // In a process group of its own the node does not get Ctrl-C. `Cluster::stop` stops it.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| cannot(&program, error))?;
        let pid = child.id().expect("the child has not been waited for");
        let file = file.to_owned();
        let config = config.clone();
        Ok(Self { file, config, log, child, pid, started: Instant::now() })
    }

    /// The time since the start.
    pub(crate) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.pid
    }

    /// Sends SIGTERM, on which the node stops cleanly.
    pub(crate) fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends SIGKILL.
    pub(crate) fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Waits until the process has ended, and describes how. Cancel safe.
    pub(crate) async fn ended(&mut self) -> String {
        match self.child.wait().await {
            Ok(status) => how(status),
            Err(error) => error.to_string(),
        }
    }

    /// The exit code; `None` if the process is running or was killed.
    pub(crate) fn exit_code(&mut self) -> Option<u8> {
        let status = self.child.try_wait().ok()??;
        status.code().and_then(|code| u8::try_from(code).ok())
    }

    /// The last line of the log, which has the reason if the node failed.
    pub(crate) fn last_log_line(&self) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        let last = text.lines().rev().find(|line| !line.trim().is_empty());
        last.map_or_else(
            || format!("see {}", self.log.display()),
            |line| line.trim().trim_start_matches("weir: ").to_owned(),
        )
    }

    fn signal(&self, signal: Signal) {
        // After the process has been waited for, its id may belong to another process.
        if self.child.id().is_some()
            && let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw)
        {
            let _ = kill_process(pid, signal);
        }
    }
}

fn how(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "an unknown end".to_owned(),
    }
}
