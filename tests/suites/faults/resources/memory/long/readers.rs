//! Runs every kind of read on every port against nodes whose state is at 70 % of its limit.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use futures::TryStreamExt;
use tests::client::{Client, http_get};
use tests::cluster::{Cluster, Node};
use tests::machine::descriptors;
use tests::timeouts::HANG_LIMIT;
use tests::{grpc, wait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use weir_client::{ConsumerOptions, Entry, EntryId, Range};
use weir_proto::v1::FetchRequest;
use weir_proto::v1::groups_client::GroupsClient;

use super::{LIMIT_BYTES, check_peaks, hoard_up_to, limited_to};

const CROWD: usize = 1000;

/// How long a crowd reads at least.
const CROWD_TIME: Duration = Duration::from_secs(3);

/// More than the refusals of a whole crowd amount to.
const PROGRESS_BYTES: usize = 150_000;

/// The time for a byte, at full speed and at 5 Mbit/s.
const PACES: [Duration; 2] = [Duration::ZERO, Duration::from_nanos(1600)];

/// A way to read the stream `s`. In a request, `OWN` stands for the reader's group.
#[derive(Clone, Copy, Debug)]
enum Read {
    Resp(&'static str),
    Http { request: &'static str, body: &'static str },
    Range,
    Tail,
    Fetch,
    Consume,
}

const READS: [Read; 17] = [
    Read::Http { request: "GET /v1/streams/s/entries?after=0&limit=1000", body: "" },
    Read::Http { request: "GET /v1/streams/s/events?after=0", body: "" },
    Read::Http { request: "GET /export?key=s", body: "" },
    Read::Http {
        request: "POST /v1/streams/s/groups/OWN/fetch",
        body: r#"{"consumer": "c", "count": 1000}"#,
    },
    Read::Range,
    Read::Tail,
    Read::Fetch,
    Read::Consume,
    Read::Resp("MULTI\r\nXREVRANGE s + - COUNT 5\r\nHGETALL hash\r\nEXEC"),
    Read::Resp("EVAL \"return redis.call('HGETALL', KEYS[1])\" 1 hash"),
    Read::Resp("HGETALL hash\r\nGET string"),
    Read::Resp("XRANGE s - +"),
    Read::Resp("XREAD BLOCK 0 STREAMS s 0"),
    Read::Resp("XINFO STREAM s FULL COUNT 1000\r\nXINFO STREAM s FULL COUNT 5"),
    Read::Resp("XREADGROUP GROUP OWN c NOACK STREAMS s >"),
    Read::Resp("XREADGROUP GROUP held c STREAMS s 0"),
    Read::Resp("XAUTOCLAIM s held c 0 0 COUNT 1000"),
];

impl Read {
    fn address(self, node: &Node) -> String {
        match self {
            Self::Resp(_) => node.resp(),
            Self::Http { .. } => node.http(),
            Self::Range | Self::Tail | Self::Fetch | Self::Consume => node.grpc(),
        }
    }
}

/// A client with a connection of its own.
struct Reader {
    address: String,
    group: String,
    pace: Duration,
    /// Shared by all readers of a run.
    received_bytes: Arc<AtomicUsize>,
}

impl Reader {
    /// An error is no fault: a node may refuse a reader.
    async fn run(self, read: Read) -> anyhow::Result<()> {
        let client = || grpc::connect([&self.address]);
        let take = async |entry: Entry| {
            self.take(entry.fields[0].1.len()).await;
            Ok(())
        };
        match read {
            Read::Resp(lines) => self.exchange(&format!("{lines}\r\n")).await?,
            Read::Http { request, body } => {
                let headers = format!("Host: {}\r\nContent-Length: {}", self.address, body.len());
                self.exchange(&format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n{body}")).await?;
            }
            Read::Range => client().range(Range::of("s")).try_for_each(take).await?,
            Read::Tail => client().tail("s", Some(EntryId::MIN)).try_for_each(take).await?,
            Read::Fetch => self.fetch().await?,
            Read::Consume => {
                let options = ConsumerOptions::default().credit(1000);
                let mut consumer = client().group("s", self.group.clone()).consume(options);
                while let Some(delivery) = consumer.try_next().await? {
                    self.take(delivery.entry.fields[0].1.len()).await;
                }
            }
        }
        Ok(())
    }

    async fn exchange(&self, request: &str) -> anyhow::Result<()> {
        let socket = TcpSocket::new_v4()?;
        // Otherwise the kernel would take megabytes from the node for a slow reader.
        socket.set_recv_buffer_size(128 << 10)?;
        let mut connection = socket.connect(self.address.parse()?).await?;
        connection.write_all(request.replace("OWN", &self.group).as_bytes()).await?;
        let mut buffer = vec![0; 64 << 10];
        while let count @ 1.. = connection.read(&mut buffer).await? {
            self.take(count).await;
        }
        Ok(())
    }

    async fn fetch(&self) -> anyhow::Result<()> {
        let mut client = GroupsClient::connect(format!("http://{}", self.address)).await?;
        let request = FetchRequest {
            stream: "s".into(),
            group: self.group.clone(),
            consumer: "c".into(),
            entries_max: 1000,
            wait_ms: 60_000,
            ..Default::default()
        };
        loop {
            let deliveries = client.fetch(request.clone()).await?.into_inner().deliveries;
            let entries = deliveries.iter().flat_map(|it| &it.entry);
            self.take(entries.map(|it| it.fields[0].value.len()).sum()).await;
        }
    }

    async fn take(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes, SeqCst);
        if !self.pace.is_zero() {
            tokio::time::sleep(self.pace * bytes as u32).await;
        }
    }
}

/// The entries of the stream.
struct Shape {
    entries_count: usize,
    entry_bytes: usize,
    /// As many as there is memory for if all their entries are pending.
    groups_count: usize,
}

fn fill(client: &mut Client, shape: &Shape) {
    let value = "x".repeat(shape.entry_bytes);
    client.ask_all((0..shape.entries_count).map(|_| format!("XADD s * f {value}"))).unwrap();
    client.ask("XGROUP CREATE s held 0");
    client.ask("XREADGROUP GROUP held c COUNT 5000 STREAMS s >");
    client.ask_all((0..100).map(|field| format!("HSET hash {field} {field:010000}"))).unwrap();
    client.ask(&format!("SET string {}", "x".repeat(1_000_000)));
}

fn assert_that_small_requests_are_served(node: &Node) {
    let small = ["XADD results MAXLEN 1 * f v", "XRANGE results - +"];
    node.client().unwrap().ask_all(small.map(str::to_owned)).unwrap();
    assert_eq!(http_get(&node.http(), "/v1/streams/results/entries").unwrap().0, 200);
    grpc::block_on(async { grpc::connect([node.grpc()]).last_entry("results").await.unwrap() });
}

/// Names that no earlier group had. A node still runs the requests of readers that have left, and those would take
/// the entries of a new group with the same name.
fn new_group_names(count: usize) -> Vec<String> {
    static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(0);
    (0..count).map(|_| NEXT_NUMBER.fetch_add(1, SeqCst).to_string()).collect()
}

fn run_readers(cluster: &Cluster, shape: &Shape, read: Read, count: usize, pace: Duration) {
    let groups = new_group_names(shape.groups_count.min(count));
    let mut client = cluster.client(0);
    client.ask_all(groups.iter().map(|it| format!("XGROUP CREATE s {it} 0"))).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let received_bytes = Arc::new(AtomicUsize::new(0));
    for (node, group) in cluster.nodes.iter().rev().cycle().zip(groups.iter().cycle()).take(count) {
        let reader = Reader {
            address: read.address(node),
            group: group.clone(),
            pace,
            received_bytes: received_bytes.clone(),
        };
        runtime.spawn(reader.run(read));
    }
    let began = wait::now();
    let has_read_enough = || {
        cluster.nodes.iter().for_each(assert_that_small_requests_are_served);
        received_bytes.load(SeqCst) >= PROGRESS_BYTES
            && (count < CROWD || wait::now() - began >= CROWD_TIME)
    };
    wait::until_true(&format!("replies to {read:?}"), HANG_LIMIT, has_read_enough).unwrap();
    drop(runtime);
    check_peaks(
        cluster,
        &format!(
            "{count} x {read:?} at {pace:?} a byte, {} MiB read in {:.1?}",
            received_bytes.load(SeqCst) >> 20,
            wait::now() - began
        ),
    );
    client.ask_all(groups.iter().map(|it| format!("XGROUP DESTROY s {it}"))).unwrap();
}

fn read_in_every_way(shape: &Shape) {
    descriptors::allow(4 * CROWD as u64).unwrap();
    let cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    fill(&mut cluster.client(0), shape);
    hoard_up_to(&cluster, 70);
    for read in READS {
        for pace in PACES {
            run_readers(&cluster, shape, read, 1, pace);
            run_readers(&cluster, shape, read, CROWD, pace);
        }
    }
}

#[test]
#[ignore = "only in the long form"]
fn readers_of_a_few_large_entries_end_no_node() {
    read_in_every_way(&Shape { entries_count: 40, entry_bytes: 1_000_000, groups_count: CROWD });
}

#[test]
#[ignore = "only in the long form"]
fn readers_of_many_small_entries_end_no_node() {
    read_in_every_way(&Shape { entries_count: 30_000, entry_bytes: 200, groups_count: 1 });
}
