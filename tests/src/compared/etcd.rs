//! etcd: three members, and a client of its gRPC API that puts values under new keys.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use resp::Value;
use resp_load::{Link, Step};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use super::processes::{IDS, Processes, READY_WAIT};
use crate::grpc::block_on;
use crate::wait;

/// Three processes, which end when this is dropped.
pub struct Etcd(Processes);

impl Etcd {
    /// Starts Debian's `etcd` three times and waits until each member accepts a value.
    ///
    /// # Errors
    /// It is not installed, or doesn't start.
    pub fn start() -> anyhow::Result<Self> {
        let processes = Processes::start("etcd", |command, id, ports, dir| {
            let url = |id, offset| format!("http://127.0.0.1:{}", ports.first_of(id) + offset);
            let members = IDS.map(|id| format!("node-{id}={}", url(id, 1))).join(",");
            command.args(["--name", &format!("node-{id}"), "--initial-cluster", &members]);
            command.args([
                "--listen-client-urls",
                &url(id, 0),
                "--advertise-client-urls",
                &url(id, 0),
            ]);
            command.args([
                "--listen-peer-urls",
                &url(id, 1),
                "--initial-advertise-peer-urls",
                &url(id, 1),
            ]);
            command.arg("--data-dir").arg(dir);
        });
        let etcd = Self(processes?);
        for address in etcd.addresses() {
            let put = async || Producer::open(&address, "first", 1).await?.put().await;
            let accepts = || Ok(block_on(put())?);
            wait::until("etcd to accept values", READY_WAIT, accepts)?;
        }
        Ok(etcd)
    }

    /// `HOST:PORT` of each member.
    pub fn addresses(&self) -> Vec<String> {
        self.0.addresses()
    }

    /// All three processes.
    pub fn pids(&self) -> Vec<u32> {
        self.0.pids()
    }
}

#[derive(prost::Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(prost::Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

#[derive(prost::Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

/// Ascending keys are what a log in etcd would have.
static NEXT_KEY: AtomicU64 = AtomicU64::new(0);

/// A connection on which every step of a load is one `Put`, or one `Txn` of several.
pub struct Producer {
    channel: Channel,
    value: Bytes,
    batch: usize,
    puts: FuturesOrdered<LocalBoxFuture<'static, io::Result<()>>>,
    is_answered: bool,
}

impl Producer {
    /// # Errors
    /// The connection attempt failed.
    pub async fn open(address: &str, value: &str, batch: usize) -> io::Result<Self> {
        let endpoint =
            Endpoint::from_shared(format!("http://{address}")).map_err(io::Error::other)?;
        let channel = endpoint.connect().await.map_err(io::Error::other)?;
        let value = Bytes::copy_from_slice(value.as_bytes());
        Ok(Self { channel, value, batch, puts: FuturesOrdered::new(), is_answered: false })
    }

    fn put(&self) -> LocalBoxFuture<'static, io::Result<()>> {
        let next = || {
            let key = format!("bench/{:012}", NEXT_KEY.fetch_add(1, Ordering::Relaxed)).into();
            PutRequest { key, value: self.value.clone() }
        };
        let channel = self.channel.clone();
        if self.batch == 1 {
            return call(channel, "/etcdserverpb.KV/Put", next()).boxed_local();
        }
        let success = (0..self.batch).map(|_| RequestOp { put: Some(next()) }).collect();
        call(channel, "/etcdserverpb.KV/Txn", TxnRequest { success }).boxed_local()
    }
}

async fn call(
    channel: Channel,
    path: &'static str,
    request: impl prost::Message + 'static,
) -> io::Result<()> {
    let mut grpc = Grpc::new(channel);
    grpc.ready().await.map_err(io::Error::other)?;
    let path = PathAndQuery::from_static(path);
    let response = grpc.unary(tonic::Request::new(request), path, ProstCodec::<_, ()>::default());
    response.await.map(drop).map_err(io::Error::other)
}

impl Link for Producer {
    fn queue(&mut self, _: &Step) {
        self.puts.push_back(self.put());
    }

    async fn exchange(&mut self) -> io::Result<()> {
        self.is_answered = self.puts.next().await.transpose()?.is_some();
        Ok(())
    }

    fn buffered_reply(&mut self) -> io::Result<Option<Value>> {
        Ok(std::mem::take(&mut self.is_answered).then_some(Value::Null))
    }
}
