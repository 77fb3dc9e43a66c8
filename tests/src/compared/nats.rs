//! NATS JetStream: three servers with one stream in files on all of them, and as much of its text protocol as a producer
//! needs.

use std::io;

use anyhow::anyhow;
use bytes::{Buf, Bytes, BytesMut};
use resp::Value;
use resp_load::{Link, Step};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::processes::{IDS, Processes, READY_WAIT};
use crate::grpc::block_on;
use crate::wait;

/// The stream. Its subjects stand for the streams of the other systems, which share one log too.
const STREAM: &str = r#"{"name":"bench","subjects":["bench.*"],"storage":"file","num_replicas":3}"#;

/// Without a leader, a request gets no reply at all.
const REPLY_WAIT: std::time::Duration = std::time::Duration::from_secs(2);

/// Three processes, which end when this is dropped.
pub struct Nats(Processes);

impl Nats {
    /// Starts Debian's `nats-server` three times and waits until the stream accepts messages.
    ///
    /// # Errors
    /// It is not installed, or doesn't start.
    pub fn start() -> anyhow::Result<Self> {
        let processes = Processes::start("nats-server", |command, id, ports, dir| {
            let route = |id| format!("nats://127.0.0.1:{}", ports.first_of(id) + 1);
            command.args(["--addr", "127.0.0.1", "--port", &ports.first_of(id).to_string()]);
            command.args(["--server_name", &format!("node-{id}"), "--cluster_name", "bench"]);
            command.args(["--cluster", &route(id), "--routes", &IDS.map(route).join(",")]);
            command.args(["--jetstream", "--store_dir"]).arg(dir);
        });
        let nats = Self(processes?);
        let address = &nats.addresses()[0];
        wait::until("JetStream to accept messages", READY_WAIT, || {
            request(address, "$JS.API.STREAM.CREATE.bench", STREAM)?;
            request(address, "bench.0", "first")
        })?;
        Ok(nats)
    }

    /// `HOST:PORT` of each server.
    pub fn addresses(&self) -> Vec<String> {
        self.0.addresses()
    }

    /// All three processes.
    pub fn pids(&self) -> Vec<u32> {
        self.0.pids()
    }
}

/// Deletes all messages of the stream.
///
/// # Errors
/// There is no reply, or it is an error.
pub fn purge(address: &str) -> anyhow::Result<()> {
    request(address, "$JS.API.STREAM.PURGE.bench", "")
}

fn request(address: &str, subject: &str, payload: &str) -> anyhow::Result<()> {
    let reply = async {
        let mut producer = Producer::open(address, "control", subject, payload).await?;
        producer.queue(&Step::default());
        loop {
            producer.exchange().await?;
            if let Some(reply) = producer.buffered_reply()? {
                return io::Result::Ok(reply);
            }
        }
    };
    let reply = block_on(async { tokio::time::timeout(REPLY_WAIT, reply).await? });
    let reply = reply?;
    reply.as_error().map_or(Ok(()), |error| Err(anyhow!("{error}")))
}

/// A connection on which every step of a load publishes the same message and gets its acknowledgement.
pub struct Producer {
    stream: TcpStream,
    message: Bytes,
    input: BytesMut,
    output: BytesMut,
}

impl Producer {
    /// Connects, and subscribes to the replies. No other connection may have the same `name`.
    ///
    /// # Errors
    /// The connection attempt failed.
    pub async fn open(address: &str, name: &str, subject: &str, payload: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let greeting = format!("CONNECT {{\"verbose\":false}}\r\nSUB reply.{name} 1\r\n");
        let message = format!("PUB {subject} reply.{name} {}\r\n{payload}\r\n", payload.len());
        let output = BytesMut::from(greeting.as_bytes());
        Ok(Self { stream, message: message.into(), input: BytesMut::new(), output })
    }
}

impl Link for Producer {
    fn queue(&mut self, _: &Step) {
        self.output.extend_from_slice(&self.message);
    }

    async fn exchange(&mut self) -> io::Result<()> {
        if !self.output.is_empty() {
            return self.stream.write_buf(&mut self.output).await.map(drop);
        }
        self.input.reserve(16 << 10);
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// A reply is the line `MSG subject subscription bytes`, and a line of JSON.
    fn buffered_reply(&mut self) -> io::Result<Option<Value>> {
        loop {
            let mut lines = self.input.split_inclusive(|byte| *byte == b'\n');
            let mut next_line = || lines.next().filter(|line| line.ends_with(b"\n"));
            let Some(line) = next_line() else { return Ok(None) };
            if line.starts_with(b"MSG ") {
                let Some(json) = next_line() else { return Ok(None) };
                let is_error = String::from_utf8_lossy(json).contains("\"error\"");
                let reply = if is_error { Value::Error(json.to_vec().into()) } else { Value::Null };
                self.input.advance(line.len() + json.len());
                return Ok(Some(reply));
            }
            if line.starts_with(b"-ERR") {
                return Err(io::Error::other(String::from_utf8_lossy(line).into_owned()));
            }
            if line.starts_with(b"PING") {
                self.output.extend_from_slice(b"PONG\r\n");
            }
            self.input.advance(line.len());
        }
    }
}
