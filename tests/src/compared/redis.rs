//! Redis: one primary and two replicas, which sync every write.

use anyhow::{Context, anyhow};

use super::processes::{Processes, READY_WAIT};
use crate::client::Client;
use crate::wait;

/// Three processes, which end when this is dropped.
pub struct Redis(Processes);

impl Redis {
    /// Starts Redis three times and waits until both replicas follow. `WEIR_TEST_NEWEST_REDIS` names the program.
    ///
    /// # Errors
    /// It is not installed, or doesn't start.
    pub fn start() -> anyhow::Result<Self> {
        let program = std::env::var("WEIR_TEST_NEWEST_REDIS");
        let processes = Processes::start(
            program.as_deref().unwrap_or("redis-server"),
            |command, id, ports, dir| {
                command.args(["--port", &ports.first_of(id).to_string(), "--bind", "127.0.0.1"]);
                command.args(["--appendonly", "yes", "--appendfsync", "always", "--save", ""]);
                command.arg("--dir").arg(dir);
                if id > 1 {
                    command.args(["--replicaof", "127.0.0.1", &ports.first_of(1).to_string()]);
                }
            },
        );
        let redis = Self(processes?);
        wait::until("the replicas to follow", READY_WAIT, || redis.replicas_follow())?;
        Ok(redis)
    }

    /// `HOST:PORT` of the primary.
    pub fn primary(&self) -> String {
        self.0.addresses().swap_remove(0)
    }

    /// # Errors
    /// The primary doesn't answer.
    pub fn version(&self) -> anyhow::Result<String> {
        let info = Client::open(&self.primary())?.call(&["INFO", "server"])?;
        let mut lines = info.as_text().unwrap_or_default().lines();
        let version = lines.find_map(|line| line.strip_prefix("redis_version:"));
        version.map(str::to_owned).context("INFO has no redis_version")
    }

    /// All three processes, the primary first.
    pub fn pids(&self) -> Vec<u32> {
        self.0.pids()
    }

    fn replicas_follow(&self) -> anyhow::Result<()> {
        let mut client = Client::open(&self.primary())?;
        client.call(&["SET", "follow", "1"])?;
        let reply = client.call(&["WAIT", "2", "200"])?;
        match reply.as_integer() {
            Some(2) => Ok(()),
            other => Err(anyhow!("{other:?} replicas")),
        }
    }
}
