//! A reference server: one process that keeps nothing on disk. Dropping it ends the process.

use std::fmt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::Context;
use tempfile::TempDir;

use crate::client::Client;
use crate::cluster::Ports;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// Kind of reference server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Debian's package, version 7.0.15.
    Redis,
    /// Version 9.1.2; `WEIR_TEST_VALKEY` names its program.
    Valkey,
}

impl Kind {
    /// The path of its program; none if it is not installed.
    pub fn program(self) -> Option<PathBuf> {
        match self {
            Self::Redis => Some("redis-server".into()),
            Self::Valkey => {
                let path = std::env::var_os("WEIR_TEST_VALKEY").map(PathBuf::from);
                path.filter(|path| path.exists())
            }
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Redis => "Redis 7.0.15",
            Self::Valkey => "Valkey 9.1.2",
        })
    }
}

/// A running server.
pub struct Server {
    pub kind: Kind,
    child: Child,
    ports: Ports,
    _dir: TempDir,
}

impl Server {
    /// Starts the server and waits until it replies.
    ///
    /// # Errors
    /// It is not installed, or doesn't start.
    pub fn start(kind: Kind) -> anyhow::Result<Self> {
        let program = kind.program().with_context(|| format!("no program for {kind}"))?;
        let dir = tempfile::Builder::new().prefix("weir-reference-").tempdir()?;
        let ports = Ports::take(1)?;
        let child = Command::new(&program)
            .args(["--port", &ports.first_of(1).to_string(), "--bind", "127.0.0.1"])
            .args(["--save", "", "--appendonly", "no"])
            .arg("--dir")
            .arg(dir.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .with_context(|| {
                format!("{} cannot be started: scripts/test tools", program.display())
            })?;
        let server = Self { kind, child, ports, _dir: dir };
        wait::until(&kind.to_string(), HANG_LIMIT, || {
            let mut client = Client::open(&server.address())?;
            client.call(&["PING"]).map_err(anyhow::Error::from)
        })?;
        Ok(server)
    }

    /// `HOST:PORT`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.first_of(1))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
