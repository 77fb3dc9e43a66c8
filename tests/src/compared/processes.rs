//! Three processes of a server, each with ports and a directory of its own.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use tempfile::TempDir;

use crate::cluster::Ports;

/// How long the processes may take to form their cluster.
pub(crate) const READY_WAIT: Duration = Duration::from_secs(30);

/// The ids of the processes.
pub(crate) const IDS: [u64; 3] = [1, 2, 3];

/// Running processes, which end when this is dropped.
pub(crate) struct Processes {
    children: Vec<Child>,
    ports: Ports,
    dir: TempDir,
}

impl Processes {
    /// Starts `program` three times. `configure` adds the arguments of the process with an id and a data
    /// directory.
    pub(crate) fn start(
        program: impl AsRef<Path>,
        configure: impl Fn(&mut Command, u64, &Ports, &Path),
    ) -> anyhow::Result<Self> {
        let program = program.as_ref();
        let dir = tempfile::Builder::new().prefix("weir-compared-").tempdir()?;
        let mut all = Self { children: Vec::new(), ports: Ports::take(3)?, dir };
        for id in IDS {
            let data = all.dir.path().join(id.to_string());
            std::fs::create_dir_all(&data)?;
            let mut command = Command::new(program);
            configure(&mut command, id, &all.ports, &data);
            let child =
                command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
            let missing =
                || format!("{} cannot be started; scripts/bench installs it", program.display());
            all.children.push(child.with_context(missing)?);
        }
        Ok(all)
    }

    /// `HOST:PORT` of each process, for clients.
    pub(crate) fn addresses(&self) -> Vec<String> {
        IDS.iter().map(|id| format!("127.0.0.1:{}", self.ports.first_of(*id))).collect()
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.children {
            drop(child.kill());
            drop(child.wait());
        }
    }
}
