//! One node's process: starting, killing, pausing it, and waiting for it.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::anyhow;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::binary::weir;
use super::{Environment, PEER, supervised};
use crate::client::{Client, http_probe};
use crate::timeouts::{self, Elections, HANG_LIMIT};
use crate::wait;

/// A node, running or not.
pub struct Node {
    pub id: u64,
    /// Its configuration file.
    pub file: PathBuf,
    port: u16,
    environment: Environment,
    child: Option<Child>,
    /// `weir dev --restart` runs this node: it can be killed and paused, but is never started or stopped from here.
    pub(super) is_supervised: bool,
    /// A program, with its arguments, that runs the node as its child.
    under: Vec<String>,
    /// A program that is started in place of the `weir` under test.
    program: Option<PathBuf>,
    /// A change applies from its next start on.
    pub elections: Elections,
}

impl Node {
    pub(super) fn new(id: u64, file: PathBuf, port: u16, environment: Environment) -> Self {
        Self {
            id,
            file,
            port,
            environment,
            child: None,
            is_supervised: false,
            under: Vec::new(),
            program: None,
            elections: Elections::of_this_run(),
        }
    }

    /// A node that `weir dev --restart` runs.
    pub(super) fn supervised(id: u64, file: PathBuf, port: u16) -> Self {
        let mut node = Self::new(id, file, port, Environment::default());
        node.is_supervised = true;
        node
    }

    /// Takes another id and an empty data directory, on the same ports: a node that is to replace this one.
    ///
    /// # Errors
    /// Its configuration file cannot be written.
    pub fn become_node(&mut self, id: u64) -> std::io::Result<()> {
        let old = self.id;
        let text = std::fs::read_to_string(&self.file)?
            .replace(&format!("id = {old}\n"), &format!("id = {id}\n"))
            .replace(&format!("\"node-{old}\""), &format!("\"node-{id}\""));
        self.id = id;
        self.file.set_file_name(format!("node-{id}.toml"));
        std::fs::write(&self.file, text)
    }

    /// Says where the node is from its next start on. Its files are not changed.
    pub fn set_host(&mut self, host: &str) {
        host.clone_into(&mut self.environment.host);
    }

    /// From the next start on, the node runs as a child of this program, such as strace.
    pub fn run_under(&mut self, program: &[&str]) {
        self.under = program.iter().map(|&word| word.to_owned()).collect();
    }

    /// From the next start on, the node runs this program, such as another version of Weir.
    pub fn set_program(&mut self, program: PathBuf) {
        self.program = Some(program);
    }

    /// Starts the process; its stderr is appended to the node's log file.
    ///
    /// # Errors
    /// The program cannot be built or started.
    pub fn start(&mut self) -> anyhow::Result<()> {
        if self.is_supervised {
            return Ok(());
        }
        let log = File::options().create(true).append(true).open(self.log())?;
        let weir = self.program.clone().map_or_else(weir, Ok)?;
        let mut command = match self.under.split_first() {
            None => self.environment.command(&weir),
            Some((program, arguments)) => {
                let mut command = Command::new(program);
                // A process group of their own, so that signals reach the node as well.
                command.process_group(0).args(arguments).arg(weir);
                command
            }
        };
        command.envs(timeouts::variables(self.elections));
        // A variable would override the test's own choice.
        if std::fs::read_to_string(&self.file)?.contains("\nrequest_timeout_ms") {
            command.env_remove(timeouts::REQUEST_TIMEOUT);
        }
        let child = command
            .args(["server", "--config"])
            .arg(&self.file)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()?;
        self.child = Some(child);
        Ok(())
    }

    /// `HOST:PORT` for RESP.
    pub fn resp(&self) -> String {
        self.address(0)
    }

    /// `HOST:PORT` for cluster-aware clients of RESP.
    pub fn resp_cluster(&self) -> String {
        self.address(1)
    }

    /// `HOST:PORT` for gRPC.
    pub fn grpc(&self) -> String {
        self.address(2)
    }

    /// `HOST:PORT` for HTTP.
    pub fn http(&self) -> String {
        self.address(4)
    }

    /// `HOST:PORT` that other nodes connect to.
    pub fn peer(&self) -> String {
        self.environment.peer_address.clone().unwrap_or_else(|| self.address(PEER))
    }

    /// A port for a server of the test's own. Each node has ten ports, and leaves the last one unused.
    pub fn spare_port(&self) -> u16 {
        self.port + 9
    }

    /// Connects to its RESP port.
    ///
    /// # Errors
    /// It does not listen.
    pub fn client(&self) -> std::io::Result<Client> {
        Client::open(&self.resp())
    }

    /// Checks that it is ready.
    ///
    /// # Errors
    /// It isn't; says why.
    pub fn ready(&mut self) -> anyhow::Result<()> {
        if !self.is_running() {
            return Err(anyhow!("it has ended"));
        }
        match http_probe(&self.http(), "/readyz") {
            Ok((200, _)) => Ok(()),
            Ok((_, body)) => Err(anyhow!(body.trim().to_owned())),
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until it is ready.
    ///
    /// # Errors
    /// It has ended, or is not ready in time; contains the end of its log.
    pub fn wait_ready(&mut self, limit: Duration) -> anyhow::Result<()> {
        let what = format!("node {} to be ready", self.id);
        let waited = wait::until(&what, limit, || match self.ready() {
            Err(_) if !self.is_running() => Ok(false),
            Err(why) => Err(why),
            Ok(()) => Ok(true),
        });
        match waited {
            Ok(true) => Ok(()),
            Ok(false) => anyhow::bail!("node {} has ended; {}", self.id, self.log_end()),
            Err(error) => Err(error.context(self.log_end())),
        }
    }

    /// Whether its process exists, paused or not.
    pub fn is_running(&mut self) -> bool {
        self.is_supervised
            || self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Whether it was started and not killed from here; it may have ended by itself.
    pub(super) fn is_meant_to_run(&self) -> bool {
        self.is_supervised || self.child.is_some()
    }

    /// Its process id.
    pub fn pid(&self) -> Option<u32> {
        if self.is_supervised {
            supervised::pid(&self.file)
        } else {
            self.child.as_ref().map(Child::id)
        }
    }

    /// Sends SIGKILL and waits for the end of the process.
    pub fn kill(&mut self) {
        if self.is_supervised {
            return self.kill_supervised();
        }
        if !self.under.is_empty() && self.is_running() {
            self.signal(Signal::KILL);
        }
        self.reap();
    }

    /// Kills a node that is restarted at once: the next process may be there before this returns.
    fn kill_supervised(&self) {
        let Some(pid) = self.pid() else { return };
        self.signal(Signal::KILL);
        let gone = || self.pid() != Some(pid);
        drop(wait::until_true("a killed node to be gone", HANG_LIMIT, gone));
    }

    /// Kills the process if it still runs, and collects its exit status.
    pub fn reap(&mut self) {
        if let Some(mut child) = self.child.take() {
            drop(child.kill());
            drop(child.wait());
        }
    }

    /// Sends SIGKILL from another thread after a delay. [`Node::reap`] must follow.
    pub fn kill_later(&self, after: Duration) -> JoinHandle<()> {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        std::thread::spawn(move || {
            wait::pause(after);
            if let Some(pid) = pid {
                // The process id can't be reused before `reap` collects the exit status.
                let _ = kill_process(pid, Signal::KILL);
            }
        })
    }

    /// Pauses the process with SIGSTOP. One thread takes the signal, and the others run until it has
    /// stopped them, so this waits for that.
    ///
    /// # Panics
    /// If some thread does not stop.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
        let stopped = wait::until("all threads to stop", HANG_LIMIT, || {
            let threads = self.threads();
            if threads.contains(" R ") || threads.contains(" S ") {
                Err(anyhow!(threads))
            } else {
                Ok(())
            }
        });
        stopped.expect("SIGSTOP can't be ignored");
    }

    /// Continues a paused process with SIGCONT.
    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    /// Sends SIGHUP.
    pub fn hang_up(&self) {
        self.signal(Signal::HUP);
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Waits for the end of the process. Returns its exit code, or none if a signal ended it.
    ///
    /// # Errors
    /// It still runs.
    pub fn wait_end(&mut self, limit: Duration) -> anyhow::Result<Option<i32>> {
        let id = self.id;
        let child = self.child.as_mut().ok_or_else(|| anyhow!("node {id} never ran"))?;
        let status = wait::until_exit(&format!("node {id}"), limit, child)?;
        self.child = None;
        Ok(status.code())
    }

    /// Waits for the end of the process with exit code 0.
    ///
    /// # Errors
    /// It still runs, or ended with another exit code.
    pub fn wait_stopped(&mut self) -> anyhow::Result<()> {
        let code = self.wait_end(HANG_LIMIT)?;
        anyhow::ensure!(code == Some(0), "node {}: {code:?}; {}", self.id, self.log_end());
        Ok(())
    }

    /// Stops the node with SIGTERM and waits for exit code 0.
    ///
    /// # Errors
    /// As [`Node::wait_stopped`].
    pub fn stop(&mut self) -> anyhow::Result<()> {
        self.terminate();
        self.wait_stopped()
    }

    /// Waits until it has logged a text.
    ///
    /// # Errors
    /// It hangs; contains the end of its log.
    pub fn wait_logged(&self, text: &str) -> anyhow::Result<()> {
        wait::until(text, HANG_LIMIT, || {
            if self.log_text().contains(text) { Ok(()) } else { Err(anyhow!(self.log_end())) }
        })
    }

    /// Its whole log, over all starts.
    pub fn log_text(&self) -> String {
        std::fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// The last line of its log that is not empty.
    pub fn last_line(&self) -> String {
        let text = self.log_text();
        text.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().to_owned()
    }

    /// The last error message of the program itself, which begins with `weir: `; log lines may follow it.
    pub fn own_line(&self) -> String {
        let text = self.log_text();
        let own = text.lines().rev().find(|line| line.starts_with("weir: "));
        own.unwrap_or_default().to_owned()
    }

    /// The last lines of its log, for error messages.
    pub fn log_end(&self) -> String {
        let text = self.log_text();
        let lines: Vec<&str> = text.lines().collect();
        let end = lines[lines.len().saturating_sub(15)..].join("\n");
        format!("log of node {}:\n{end}", self.id)
    }

    /// Resident memory in bytes.
    pub fn resident_bytes(&self) -> Option<u64> {
        resident_bytes(self.pid()?)
    }

    /// The peak of its resident memory since its start, in bytes.
    pub fn resident_peak_bytes(&self) -> Option<u64> {
        memory_bytes(self.pid()?, "VmHWM:")
    }

    /// Each thread of the process: name, state, and where in the kernel it waits.
    pub fn threads(&self) -> String {
        self.pid().map(|pid| base::threads_of(&pid.to_string())).unwrap_or_default()
    }

    fn address(&self, offset: u16) -> String {
        format!("{}:{}", self.environment.host, self.port + offset)
    }

    fn log(&self) -> PathBuf {
        self.file.with_extension("log")
    }

    fn signal(&self, signal: Signal) {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        let Some(pid) = pid else { return };
        let _ = match self.under.as_slice() {
            [] => kill_process(pid, signal),
            _ => kill_process_group(pid, signal),
        };
    }
}

/// Resident memory of a process in bytes.
pub fn resident_bytes(pid: u32) -> Option<u64> {
    memory_bytes(pid, "VmRSS:")
}

fn memory_bytes(pid: u32, name: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib * 1024)
}

impl Drop for Node {
    fn drop(&mut self) {
        if !self.is_supervised {
            self.kill();
        }
    }
}
