//! A real S3 server on loopback: SeaweedFS. Commands get its endpoint and its keys, and none of the machine's `AWS_*`
//! variables, so they never ask a cloud for anything.

pub mod cost;
pub mod proxy;

use std::io::{ErrorKind, Write};
use std::net::TcpStream;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use crate::cluster::Ports;
use crate::program::Program;
use crate::skips::skip;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// A repository in the server's one bucket.
pub const URL: &str = "s3://backups/weir";

const KEY: &str = "test-key";
const SECRET: &str = "test-secret";

/// The parts of the server, in the order of their ports. Each has one for HTTP, then one for gRPC.
const PARTS: [&str; 4] = ["master", "volume", "filer", "s3"];

/// A running server. Dropping it ends the server, and deletes its data.
pub struct Bucket {
    server: Program,
    ports: Ports,
    _dir: TempDir,
}

impl Bucket {
    /// Starts the server; `None` if it is not installed.
    pub fn start() -> Result<Option<Self>> {
        if Command::new("weed").arg("-h").output().is_err_and(|it| it.kind() == ErrorKind::NotFound)
        {
            skip("backups in a bucket: SeaweedFS (`weed`) is missing");
            return Ok(None);
        }
        let dir = tempfile::Builder::new().prefix("weir-test-").tempdir()?;
        let ports = Ports::take(1)?;
        let identity = serde_json::json!({
            "name": "test",
            "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
            "actions": ["Read", "Write", "List"],
        });
        std::fs::write(
            dir.path().join("s3.json"),
            serde_json::json!({"identities": [identity]}).to_string(),
        )?;
        let mut command = Command::new("weed");
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .current_dir(dir.path());
        command.args([
            "server",
            "-dir=.",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-master.telemetry=false",
        ]);
        command.args(["-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=100"]);
        command.args(["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]);
        command.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        for (part, port) in PARTS.iter().zip((ports.first_of(1)..).step_by(2)) {
            command
                .args([format!("-{part}.port={port}"), format!("-{part}.port.grpc={}", port + 1)]);
        }
        let bucket =
            Self { server: Program::start(command, dir.path().join("log")), ports, _dir: dir };
        // The port of the S3 API opens last.
        let listens = || Ok(TcpStream::connect(bucket.address())?);
        let started = wait::until("SeaweedFS", HANG_LIMIT, listens).and_then(|_| bucket.create());
        started.with_context(|| bucket.server.output())?;
        Ok(Some(bucket))
    }

    /// A bucket is a directory of the filer, which asks for no signature.
    fn create(&self) -> Result<()> {
        let mut filer = TcpStream::connect(("127.0.0.1", self.ports.first_of(1) + 4))?;
        filer.set_read_timeout(Some(HANG_LIMIT))?;
        filer.write_all(
            b"POST /buckets/backups/ HTTP/1.1\r\nHost: filer\r\nContent-Length: 0\r\n\r\n",
        )?;
        let (status, _) = proxy::read_message(&filer, true)?;
        ensure!(status == "HTTP/1.1 201 Created", "{status}");
        Ok(())
    }

    /// `HOST:PORT` of the S3 API.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports.first_of(1) + 6)
    }
}

impl Drop for Bucket {
    /// No option moves these sockets into the server's directory.
    fn drop(&mut self) {
        for (part, port) in PARTS.iter().zip((self.ports.first_of(1) + 1..).step_by(2)) {
            drop(std::fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{port}.sock")));
        }
    }
}

/// Lets a command reach the server at `address`, directly, and nothing else.
pub fn point_at(command: &mut Command, address: &str) {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy().to_uppercase();
        if text.starts_with("AWS_") || text.ends_with("_PROXY") {
            command.env_remove(name);
        }
    }
    command.env("AWS_ENDPOINT_URL", format!("http://{address}"));
    command.env("AWS_ACCESS_KEY_ID", KEY).env("AWS_SECRET_ACCESS_KEY", SECRET);
}
