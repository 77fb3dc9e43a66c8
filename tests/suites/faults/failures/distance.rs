//! Slow and narrow links between nodes, nodes that hang, and a node that is alone.

use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use tests::client::{Client, http_get};
use tests::cluster::{Cluster, Environment, Options};
use tests::machine::namespaces::Namespaces;
use tests::machine::proxy::{Proxy, Rule};
use tests::skips::skip;
use tests::timeouts::{self, Elections, HANG_LIMIT};
use tests::wait;

/// One-way latency between two nodes.
const FAR: Duration = Duration::from_millis(60);

/// The time in which a node notices that it has lost its majority, or a peer.
fn noticed_within() -> Duration {
    timeouts::bound(Duration::from_secs(20))
}

fn append(client: &mut Client, stream: usize) {
    client.ask(&format!("XADD s{stream} * v 1"));
}

#[test]
fn a_cluster_with_120_ms_of_round_trip_accepts_writes_at_rest_and_under_load() {
    let options = Options::default().with_configured_elections();
    let (mut cluster, proxies) = Cluster::prepare_proxied(&options).unwrap();
    proxies.iter().for_each(|proxy| proxy.set(Rule { latency: FAR, ..Rule::default() }));
    cluster.start_all().unwrap();
    let mut clients: Vec<Client> = (0..3).map(|index| cluster.client(index)).collect();
    for turn in 0..8 {
        wait::pause(Duration::from_secs(1));
        append(&mut clients[turn % 3], turn);
        clients[turn % 3].ask(&format!("XLEN s{turn}"));
    }
    let began = wait::now();
    for turn in 0.. {
        append(&mut clients[turn % 3], turn % 8);
        if wait::now() - began > Duration::from_secs(4) {
            break;
        }
    }

    // More latency than the default election timeout allows.
    let latency = Duration::from_secs(1);
    proxies.iter().for_each(|proxy| proxy.set(Rule { latency, ..Rule::default() }));
    wait::until("a leader to log why it accepts no writes", noticed_within(), || {
        let says = |text: &str| text.contains("ran out") && text.contains("that node");
        let logged = cluster.nodes.iter().any(|node| says(&node.log_text()));
        ensure!(logged, "none does");
        Ok(())
    })
    .unwrap();
}

#[test]
fn a_node_that_is_alone_names_no_leader_and_says_which_nodes_it_waits_for() {
    let options = Options::default().with("[limits]\nrequest_timeout_ms = 1500\n");
    let mut cluster = Cluster::prepare(&options).unwrap();
    cluster.nodes[0].start().unwrap();
    let mut client =
        wait::until("node 1 to listen", HANG_LIMIT, || Ok(cluster.nodes[0].client()?)).unwrap();
    let began = wait::now();
    let refused = client.text("XADD s * v 1");
    assert!(refused.starts_with("-CLUSTERDOWN "), "{refused}");
    assert!(refused.ends_with(": this node waits for nodes 2, 3"), "{refused}");
    assert!(wait::now() - began >= Duration::from_secs(1), "it refused before its timeout");
    let why = cluster.nodes[0].ready().unwrap_err().to_string();
    assert_eq!(why, "the cluster is forming: waiting for nodes 2, 3");
    let status = cluster.status().unwrap();
    assert_eq!(status["nodes"][0]["waits_for"], "nodes 2, 3", "{status}");
    assert!(cluster.nodes[0].log_text().contains("once nodes 2, 3 can be reached"));

    cluster.start_all().unwrap();
    // On a busy machine an append can take longer than this test's short timeout.
    wait::until("an append", noticed_within(), || match client.text("XADD s * v 1") {
        error if error.starts_with('-') => Err(anyhow!(error)),
        _ => Ok(()),
    })
    .unwrap();
    wait::until("every leader to be known", noticed_within(), || match cluster.leaders() {
        leaders if leaders.len() == 9 && !leaders.contains(&0) => Ok(()),
        leaders => Err(anyhow!("{leaders:?}")),
    })
    .unwrap();

    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    wait::until("no leader to be known", noticed_within(), || {
        let leaders = cluster.leaders();
        let nobody = vec![0; 9];
        ensure!(leaders == nobody, "{leaders:?}");
        Ok(())
    })
    .unwrap();
    let status = cluster.status().unwrap();
    for shard in status["shards"].as_array().unwrap() {
        assert!(shard["leader"].is_null() && shard["leaderless_ms"].is_u64(), "{shard}");
    }
    let (_, why) = http_get(&cluster.nodes[0].http(), "/readyz").unwrap();
    assert!(why.ends_with("waiting for 1 of the nodes 2, 3\n"), "{why}");
}

#[test]
fn both_peers_notice_a_node_that_hangs() {
    let took = time_to_notice_a_hang(Elections::AsConfigured);
    assert!(took < noticed_within(), "{took:?}");
}

/// By default it takes 6 s at most.
#[test]
fn peers_with_longer_election_timeouts_wait_longer_for_a_node_that_hangs() {
    let took = time_to_notice_a_hang(Elections::Patient);
    assert!(took > Duration::from_secs(10), "{took:?}");
}

/// The kernel still accepts bytes for a process that hangs, so its peers must notice its silence. Node 2 has connected to
/// one of them, and the other one has connected to node 2.
fn time_to_notice_a_hang(elections: Elections) -> Duration {
    let cluster = Cluster::start(&Options { elections, ..Options::one_shard() }).unwrap();
    let reached = |node: usize| -> anyhow::Result<u64> {
        let (_, page) = http_get(&cluster.nodes[node].http(), "/metrics")?;
        let line = page.lines().find_map(|line| line.strip_prefix("weir_peers_connected_count "));
        line.and_then(|count| count.parse().ok()).context("no such metric")
    };
    let others_reach = |count: u64| {
        let found = [reached(0)?, reached(2)?];
        ensure!(found == [count, count], "{found:?}");
        Ok(())
    };
    wait::until("all to be connected", noticed_within(), || others_reach(3)).unwrap();
    let began = wait::now();
    cluster.nodes[1].freeze();
    wait::until("the others to notice", HANG_LIMIT, || others_reach(2)).unwrap();
    let took = wait::now() - began;
    cluster.nodes[1].thaw();
    wait::until("it to be back", noticed_within(), || others_reach(3)).unwrap();
    took
}

/// Three nodes, each in a network namespace of its own and behind a proxy, since machines with Docker drop packets from one
/// namespace to another. Requests time out after a minute.
fn separated(namespaces: &Namespaces, elections: Elections) -> (Cluster, Vec<Proxy>) {
    let extra = "[limits]\nrequest_timeout_ms = 60000\n[security]\ninsecure = true\n";
    let options = Options { elections, ..Options::one_shard() }.with(extra);
    let mut proxies = Vec::new();
    let mut cluster = Cluster::prepare_with(&options, |index, port| {
        let host = namespaces.host(index);
        let wrapper = namespaces.wrapper(index);
        let proxy = Proxy::start(&namespaces.gate(index), format!("{host}:{port}"))?;
        let peer_address = Some(proxy.address());
        proxies.push(proxy);
        Ok(Environment { host, wrapper, peer_address, ..Environment::default() })
    })
    .unwrap();
    cluster.start_all().unwrap();
    (cluster, proxies)
}

/// Bits per second that a node can send: half a megabyte.
const NARROW: u64 = 4_000_000;

/// An entry of 3 MB takes 6 s: meanwhile heartbeats must get through, the leadership must not move for lack of progress,
/// and a follower must not repeat a forwarded request, nor a read whose reply is still on its way.
#[test]
#[ignore = "needs root"]
fn large_entries_are_replicated_and_read_over_narrow_links() {
    let namespaces = match Namespaces::make(3) {
        Ok(namespaces) => namespaces,
        Err(why) => return skip(&format!("narrow links: {why:#}")),
    };
    let (cluster, _proxies) = separated(&namespaces, Elections::of_this_run());
    let index = cluster.leader_of_most().unwrap();
    let [mut client, mut other] = [index, (index + 1) % 3].map(|node| cluster.client(node));
    append(&mut client, 0);
    if let Err(why) = (0..3).try_for_each(|node| namespaces.narrow(node, NARROW)) {
        return skip(&format!("narrow links: {why:#}"));
    }
    for (through, bytes) in [(&mut client, 3_000_000), (&mut other, 900_000)] {
        let value = vec![b'v'; bytes];
        let reply = through.call(&[b"XADD", &b"s0"[..], b"*", b"v", &value]).unwrap();
        assert!(reply.as_error().is_none(), "{reply}: {}", cluster.describe());
    }
    other.ask("XGROUP CREATE s0 g 0");
    for read in ["XRANGE s0 - + COUNT 2", "XREADGROUP GROUP g c COUNT 2 STREAMS s0 >"] {
        assert!(other.text(read).len() > 3_000_000, "{read}: {}", cluster.describe());
    }
    for node in cluster.nodes.iter().filter(|_| timeouts::is_strict()) {
        let log = node.log_text();
        assert!(!log.contains("up=false") && !log.contains("commits stall"), "{log}");
    }
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

/// Firewalls forget a connection that is idle for long, and then drop its packets.
#[test]
#[ignore = "needs root"]
fn a_single_dead_connection_between_two_nodes_is_replaced_within_seconds() {
    let namespaces = match Namespaces::make(3) {
        Ok(namespaces) => namespaces,
        Err(why) => return skip(&format!("dead connections: {why:#}")),
    };
    let (cluster, _proxies) = separated(&namespaces, Elections::AsConfigured);
    let leader = cluster.leader_of_most().unwrap();
    let follower = (leader + 1) % 3;
    let low = leader.min(follower);
    let high = leader.max(follower);
    let mut client = cluster.client(follower);
    for which in 0..2 {
        append(&mut client, 0);
        let ports = wait::until("a connection for heartbeats, one for entries", HANG_LIMIT, || {
            let ports = namespaces.ports_to_gate(high, low)?;
            ensure!(ports.len() == 2, "{ports:?}");
            Ok(ports)
        });
        let ports = ports.unwrap();
        namespaces.block_port(high, &ports[which]).unwrap();
        let began = wait::now();
        append(&mut client, 0);
        let took = wait::now() - began;
        assert!(took < noticed_within(), "{took:?}: {}", cluster.describe());
        wait::until("both connections to be new", noticed_within(), || {
            let now = namespaces.ports_to_gate(high, low)?;
            let is_new = now.len() == 2 && now.iter().all(|port| !ports.contains(port));
            ensure!(is_new, "{ports:?}, now {now:?}");
            Ok(())
        })
        .unwrap();
    }
}
