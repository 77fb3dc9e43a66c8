//! Tests of the gRPC server over loopback sockets, on top of [`FakeShards`].

mod append_all;
mod authority;
mod calls;
mod cluster_rig;
mod codes;
mod controls;
mod credit;
mod deadlines;
mod groups;
mod known_bugs;
mod limits;
mod many;
mod nodes;
mod range;
mod reads;
mod remove;
mod scheduled;

use std::sync::Arc;
use std::time::Duration;

use port_common::shards::PortShards;
use streams::policy::Policy;
use streams::reply::{Entry, GroupInfo, GroupStatus, Page, Reply};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use tonic_types::{ErrorInfo, StatusExt};
use weir_proto::v1;
use weir_proto::v1::cluster_client::ClusterClient;
use weir_proto::v1::streams_client::StreamsClient;

use super::{Error, Options, serve};
use fake_shards::FakeShards;

/// A test that waits longer for one step has hung.
const STEP_MAX: Duration = Duration::from_secs(300);

/// A gRPC server on a free loopback port.
struct TestServer {
    shards: Arc<FakeShards>,
    /// How the port reaches those shards.
    handle: Arc<PortShards>,
    address: String,
    stopping: CancellationToken,
    served: JoinHandle<Result<(), Error>>,
}

fn options() -> Options {
    Options {
        entry_bytes_max: 1 << 20,
        connections_max: 100,
        access: Arc::default(),
        tls: Default::default(),
        node: None,
    }
}

impl TestServer {
    async fn start() -> Self {
        Self::with(options()).await
    }

    async fn with(options: Options) -> Self {
        Self::on(vec![tokio::runtime::Handle::current()], options).await
    }

    async fn on(threads: Vec<tokio::runtime::Handle>, options: Options) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let fake = cluster_rig::shards();
        let stopping = CancellationToken::new();
        let members = fake.clone();
        let handle = PortShards::new(fake.clone(), Default::default());
        let shards = handle.clone();
        let served =
            tokio::spawn(serve(listener, threads, shards, members, options, stopping.clone()));
        Self { shards: fake, handle, address, stopping, served }
    }

    async fn channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address)).unwrap();
        endpoint.connect().await.unwrap()
    }

    async fn streams(&self) -> StreamsClient<Channel> {
        StreamsClient::new(self.channel().await).max_decoding_message_size(64 << 20)
    }

    async fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel().await)
    }
}

fn append(stream: &'static str, value: impl Into<bytes::Bytes>) -> v1::AppendRequest {
    v1::AppendRequest {
        stream: stream.into(),
        fields: vec![v1::Field { name: "n".into(), value: value.into() }],
        ..v1::AppendRequest::default()
    }
}

/// The reply about the idle group `g`.
fn group_page(policy: Option<Policy>) -> Reply<Entry> {
    let info = GroupInfo {
        name: "g".into(),
        consumers_count: 0,
        pending_count: 0,
        last_delivered_id: base::EntryId::MIN,
        entries_read: None,
        lag: None,
        unread: None,
        nacked_count: None,
    };
    let status = GroupStatus {
        info,
        policy,
        dead_letters_count: 0,
        is_dead_letter_blocked: false,
        lost_count: 0,
    };
    Reply::GroupPage(Page { items: vec![status], next: None })
}

fn info(status: &Status) -> ErrorInfo {
    let info =
        status.get_details_error_info().unwrap_or_else(|| panic!("no ErrorInfo: {status:?}"));
    assert_eq!(info.domain, "weir");
    assert!(info.metadata.contains_key("outcome"), "{status:?}");
    info
}

/// Fails instead of waiting without end.
async fn in_time<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(STEP_MAX, work).await.expect("the step hangs")
}

#[tokio::test]
async fn each_thread_serves_one_of_as_many_connections() {
    let (threads, _running) = port_common::threads::Threads::start(3).unwrap();
    let server = TestServer::on(threads.workers().to_vec(), options()).await;
    let mut clients = Vec::new();
    for thread in threads.workers() {
        let tasks_count = || thread.metrics().num_alive_tasks();
        assert_eq!(tasks_count(), 0, "the thread has no connection yet");
        let mut client = server.streams().await;
        client.append(append("orders", "1")).await.unwrap();
        assert!(tasks_count() > 0, "the thread has the connection");
        clients.push(client);
    }
}
