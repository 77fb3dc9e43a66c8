//! A RESP port on loopback in front of in-process shards, which a test can delay or make fail.

use std::net::SocketAddr;
use std::sync::Arc;

use base::{ManualClock, NodeId};
use fake_shards::FakeShards;
use node_config::Password;
use port_common::access::Access;
use port_common::shards::PortShards;
use resp_port::{Handle, Options, PortMode, Service};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::client::Client;

/// Enough for keys of different shards.
const SHARDS_COUNT: u16 = 4;

/// `limits.entry_bytes_max` in these tests.
pub(crate) const ENTRY_BYTES_MAX: usize = 64 << 10;

/// The wall clock at the start of a test.
pub(crate) const START_MS: u64 = 1_700_000_000_000;

pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    pub(crate) shards: Arc<FakeShards>,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) handle: Handle,
    pub(crate) stop: CancellationToken,
    pub(crate) running: JoinHandle<()>,
}

impl TestServer {
    pub(crate) fn open() -> Self {
        Self::open_with(|_| {})
    }

    pub(crate) fn open_with_password(password: &str) -> Self {
        Self::open_with(|options| options.access = access(password))
    }

    pub(crate) fn open_with(change: impl FnOnce(&mut Options)) -> Self {
        let options = options(change);
        let clock = Arc::new(ManualClock::at(START_MS));
        let shards = Arc::new(
            FakeShards::new(SHARDS_COUNT, Arc::clone(&clock)).with_memory(options.memory_bytes),
        );
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let service = Service::new(
            listener,
            options,
            PortShards::new(shards.clone(), Default::default()),
            Arc::clone(&clock) as Arc<dyn base::Clock>,
        )
        .unwrap();
        let handle = service.handle();
        let stop = CancellationToken::new();
        let running = tokio::spawn(service.run(stop.clone()));
        Self { address: handle.address(), shards, clock, handle, stop, running }
    }

    /// Opens another port of the same node, and returns its address.
    pub(crate) fn open_beside(&self, change: impl FnOnce(&mut Options)) -> SocketAddr {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let service = Service::beside(&self.handle, listener, options(change)).unwrap();
        let address = service.handle().address();
        tokio::spawn(service.run(self.stop.clone()));
        address
    }

    pub(crate) async fn client(&self) -> Client {
        Client::connect(self.address).await
    }

    /// Waits until the port's statistics fulfil a condition.
    pub(crate) async fn wait_until(&self, holds: impl Fn(&resp_port::Stats) -> bool) {
        let checks = async {
            while !holds(&self.handle.stats()) {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(crate::client::TIMEOUT, checks)
            .await
            .expect("the condition must hold in time");
    }

    /// Waits until exactly this many reads are blocked at the shards.
    pub(crate) async fn wait_for_blocked(&self, count: usize) {
        let checks = async {
            while self.shards.blocked_count() != count {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(crate::client::TIMEOUT, checks)
            .await
            .expect("the condition must hold in time");
    }

    /// Waits until the shards hold back the answers to at least this many requests.
    pub(crate) async fn wait_for_held(&self, count: usize) {
        let checks = async {
            while self.shards.held_count() < count {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(crate::client::TIMEOUT, checks)
            .await
            .expect("the condition must hold in time");
    }
}

fn options(change: impl FnOnce(&mut Options)) -> Options {
    let mut options = Options {
        mode: PortMode::Standalone,
        node: NodeId(1),
        access: Arc::default(),
        tls: Default::default(),
        entry_bytes_max: ENTRY_BYTES_MAX,
        connections_max: 100,
        memory_bytes: 1 << 30,
        output_bytes_max: 64 << 20,
        sentinel_names: Vec::new(),
        shares_database: false,
        unsupported: Default::default(),
    };
    change(&mut options);
    options
}

pub(crate) fn access(password: &str) -> Arc<Access> {
    Arc::new(Access::new(Some(Password::new(password)), Arc::new(base::SystemClock)))
}
