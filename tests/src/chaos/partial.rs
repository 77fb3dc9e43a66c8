//! Partial failures that don't heal, each on a cluster of its own. The healthy nodes must serve, no reader may
//! be left waiting, and `weir status` must name the sick node.

use std::any::Any;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::client::{Client, http_get};
use crate::cluster::{Cluster, Environment, Node, Options};
use crate::machine::namespaces::Namespaces;
use crate::machine::slow::slow_down;
use crate::machine::syscalls::Injected;
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// How long a fault may interrupt the service.
const OUTAGE_MAX: Duration = Duration::from_secs(10);

/// Long enough for broken connections to open again, and for balancing to act twice.
const WATCHED_FOR: Duration = Duration::from_secs(35);

const APPEND_EVERY: Duration = Duration::from_millis(100);
const VALUE_BYTES: usize = 3000;

/// They fall on all shards.
const STREAMS_COUNT: usize = 8;

/// The first node of a new cluster leads the meta group and a shard. Each fault hits this node.
const SICK: usize = 0;

/// Keeps a fault going until it is dropped.
type Fault = Box<dyn Any>;

struct Case {
    name: &'static str,
    nodes: usize,
    inject: fn(&mut Cluster, &Namespaces) -> Result<Fault>,
    /// The nodes that must serve every shard.
    serving: &'static [usize],
    /// The kind of problem with which `weir status` must name the sick node.
    problem: &'static str,
    /// Whether the cluster now needs each other node.
    needs_all: bool,
}

const CASES: [Case; 6] = [
    Case {
        name: "one of five nodes is down, and the leader reaches only one follower",
        nodes: 5,
        inject: |cluster, network| {
            cluster.nodes[4].kill();
            cut(network, &[2, 3])
        },
        serving: &[1, 2, 3],
        problem: "unreachable",
        needs_all: true,
    },
    Case {
        name: "the leader's links lose large packets",
        nodes: 3,
        inject: |_, network| {
            network.block_large(SICK, 1)?;
            network.block_large(SICK, 2)?;
            Ok(Box::new(()))
        },
        serving: &[1, 2],
        problem: "link_stalled",
        needs_all: true,
    },
    Case {
        name: "one link is cut",
        nodes: 3,
        inject: |_, network| cut(network, &[1]),
        serving: &[0, 1, 2],
        problem: "unreachable",
        needs_all: false,
    },
    Case {
        name: "a node is cut off",
        nodes: 3,
        inject: |_, network| cut(network, &[1, 2]),
        serving: &[1, 2],
        problem: "unreachable",
        needs_all: true,
    },
    Case {
        name: "a node's syncs hang",
        nodes: 3,
        inject: |cluster, _| Ok(Box::new(Injected::delay_syncs(sick_pid(cluster)?, HANG_LIMIT)?)),
        serving: &[1, 2],
        problem: "disk_hung",
        needs_all: true,
    },
    Case {
        name: "a node runs a fifth of the time",
        nodes: 3,
        inject: |cluster, _| Ok(Box::new(slow_down(sick_pid(cluster)?)?)),
        serving: &[0, 1, 2],
        problem: "node_slow",
        needs_all: false,
    },
];

fn cut(network: &Namespaces, peers: &[usize]) -> Result<Fault> {
    for peer in peers {
        network.block(SICK, *peer, false)?;
        network.block(*peer, SICK, false)?;
    }
    Ok(Box::new(()))
}

fn sick_pid(cluster: &Cluster) -> Result<u32> {
    cluster.nodes[SICK].pid().context("the node has ended")
}

/// Runs each case without users and with them, and tells a line about each run. Returns the numbers of runs and
/// of failed ones.
pub fn run(tell: impl Fn(&str)) -> (u64, u64) {
    let mut runs_count = 0;
    let mut failed_count = 0;
    for (case, has_users) in CASES.iter().flat_map(|case| [(case, false), (case, true)]) {
        let users = if has_users { ", with users" } else { "" };
        let result = run_case(case, has_users);
        runs_count += 1;
        failed_count += u64::from(result.is_err());
        tell(&match result {
            Ok(pause) => format!("{}{users}: the longest pause is {pause:.1?}", case.name),
            Err(error) => format!("{}{users}: FAILED: {error:#}", case.name),
        });
    }
    (runs_count, failed_count)
}

/// Returns the longest time for which a healthy node has not served.
fn run_case(case: &Case, has_users: bool) -> Result<Duration> {
    let network = Namespaces::make(case.nodes)?;
    let mut cluster = start(case, &network)?;
    if has_users {
        cluster.client(0).ask("ACL SETUSER worker on >secret ~* +@all");
    }
    let readers: Vec<Client> = cluster.nodes.iter().map(blocked_reader).collect::<Result<_>>()?;
    let _fault = (case.inject)(&mut cluster, &network)?;
    let serving = || case.serving.iter().map(|index| &cluster.nodes[*index]);
    let pauses = std::thread::scope(|scope| {
        let writers: Vec<_> =
            serving().map(Node::resp).map(|at| scope.spawn(move || longest_pause(&at))).collect();
        writers
            .into_iter()
            .map(|it| it.join().expect("a writer doesn't panic"))
            .collect::<Result<Vec<_>>>()
    })?;

    for node in serving() {
        ensure!(http_get(&node.http(), "/readyz/node")?.0 == 200, "node {} is not ready", node.id);
        let may_stop = || http_get(&node.http(), "/readyz/stop").is_ok_and(|(code, _)| code == 200);
        ensure!(!(case.needs_all && may_stop()), "node {} is called safe to stop", node.id);
    }
    wait::until("the status", OUTAGE_MAX, || check_status(&cluster, case))?;
    cluster.client(1).ask("XADD awaited * field value");
    for (mut reader, node) in readers.into_iter().zip(&cluster.nodes) {
        let mut has_ended = || match reader.reply() {
            Ok(reply) => reply.as_items().is_some() || reader.send_line(&read_at(node)).is_err(),
            Err(error) => error.kind() != std::io::ErrorKind::WouldBlock,
        };
        // The read ends when the node's lease on the users does. Its repeat gets an error, and then the connection ends.
        ensure!(
            (0..3).any(|_| has_ended()),
            "a blocked reader is left waiting at node {}",
            node.id
        );
    }
    Ok(pauses.into_iter().max().unwrap_or_default())
}

fn start(case: &Case, network: &Namespaces) -> Result<Cluster> {
    let nodes = case.nodes as u64;
    let options = Options { nodes, forming: nodes, shards: 3, ..Options::default() };
    let mut cluster =
        Cluster::prepare_with(&options.with("[security]\ninsecure = true\n"), |index, _| {
            Ok(Environment {
                host: network.host(index),
                wrapper: network.wrapper(index),
                ..Environment::default()
            })
        })?;
    cluster.start_all()?;
    cluster.wait_ready(HANG_LIMIT)?;
    Ok(cluster)
}

fn blocked_reader(node: &Node) -> Result<Client> {
    let mut client = node.client()?;
    client.ask(&format!("XGROUP CREATE awaited {} $ MKSTREAM", node.id));
    client.send_line(&read_at(node))?;
    Ok(client)
}

fn read_at(node: &Node) -> String {
    format!("XREADGROUP GROUP {} reader BLOCK 0 STREAMS awaited >", node.id)
}

/// Appends to all streams in turn. Returns the longest time that one turn has taken.
fn longest_pause(address: &str) -> Result<Duration> {
    let value = "v".repeat(VALUE_BYTES);
    let appends: Vec<String> =
        (0..STREAMS_COUNT).map(|it| format!("XADD written:{it} * field {value}")).collect();
    let end = wait::now() + WATCHED_FOR;
    let mut longest = Duration::ZERO;
    while wait::now() < end {
        let began = wait::now();
        wait::until("appends", OUTAGE_MAX, || Client::open(address)?.ask_all(appends.clone()))?;
        longest = longest.max(wait::now() - began);
        ensure!(longest <= OUTAGE_MAX, "{address} has not served for {longest:?}");
        wait::pause(APPEND_EVERY);
    }
    Ok(longest)
}

fn check_status(cluster: &Cluster, case: &Case) -> Result<()> {
    let status = cluster.status()?;
    let all = |name: &str| status[name].as_array().cloned().unwrap_or_default();
    let sick = cluster.nodes[SICK].id;
    let is_named =
        all("problems").iter().any(|it| it["kind"] == case.problem && it["node"] == sick);
    ensure!(is_named, "the sick node is not named: {}", status["problems"]);
    ensure!(all("shards").iter().all(|it| it["leader"] != sick), "the sick node leads");
    Ok(())
}
