//! Quick elections among real processes: a killed leader is replaced at once, and a healthy node is
//! not taken for gone. Nodes decide that within 40 ms, so these tests need a quiet machine.

use std::time::Duration;

use futures::StreamExt;
use tests::client::Client as RespClient;
use tests::cluster::{Cluster, Options, edit};
use tests::grpc::{block_on, client, numbered};
use tests::machine::proxy::Rule;
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use tokio::time::timeout;
use weir_client::{Client, ConsumerOptions, EntryId, Policy, Position};

/// So long that only a quick election takes less than half of it, even with slow syncs.
const LONG_LEASE: Duration = Duration::from_secs(4);

/// By then, new connections count as steady, and the leaders of a new cluster have announced how
/// they read. No status shows either.
const ANNOUNCED_AFTER: Duration = Duration::from_secs(1);

/// Logged by a node that campaigns before a lease has ended.
const QUICK_ELECTION: &str = "a majority says that the leader is gone";

fn start_with_long_lease() -> Cluster {
    let mut cluster = Cluster::prepare(&Options::one_shard().with_configured_elections()).unwrap();
    let raft = format!("\n[raft]\nelection_ms = [1000, {}]\n", LONG_LEASE.as_millis());
    edit(&cluster.dir().join("cluster.toml"), |text| format!("{text}{raft}")).unwrap();
    cluster.start_all().unwrap();
    wait::pause(ANNOUNCED_AFTER);
    cluster
}

#[test]
fn a_killed_leader_is_replaced_before_its_lease_ends() {
    let mut cluster = start_with_long_lease();
    let victim = cluster.leader_of_most().unwrap();
    let living = [(victim + 1) % 3, (victim + 2) % 3];
    let mut producer = RespClient::open(&cluster.nodes[living[0]].resp()).unwrap();
    producer.ask("XADD s * when before");

    let began = wait::now();
    cluster.nodes[victim].kill();
    producer.ask("XADD s * when after");
    let pause = wait::now() - began;

    assert_eq!(producer.text("XLEN s"), ":2");
    assert!(pause < LONG_LEASE / 2, "{pause:?}");
    assert!(living.iter().any(|index| cluster.nodes[*index].log_text().contains(QUICK_ELECTION)));
}

/// The readers of one client are at the node that dies, those of the other at a follower.
#[test]
fn consume_and_tail_resume_as_soon_as_a_killed_leader_is_replaced() {
    let mut cluster = start_with_long_lease();
    let victim = cluster.leader_of_most().unwrap();
    let bound = Duration::from_secs(1);
    block_on(async {
        let producer = client(&cluster, (victim + 1) % 3);
        let mut readers = Vec::new();
        for first in [victim, victim + 2] {
            let nodes = (0..3).map(|at| cluster.nodes[(first + at) % 3].grpc());
            let client = Client::connect(nodes).unwrap();
            let group = client.group("jobs", format!("at-{first}"));
            group.create(Policy::default().ack_wait(HANG_LIMIT), Position::Start).await.unwrap();
            readers.push((
                group.consume(ConsumerOptions::default()),
                client.tail("jobs", Some(EntryId::default())),
            ));
        }
        let mut pass_one = async |number| {
            let id = producer.append(numbered("jobs", number)).await.unwrap();
            for (consumer, tail) in &mut readers {
                let delivery = consumer.next().await.unwrap().unwrap();
                assert_eq!(delivery.entry.id, id);
                delivery.ack().await.unwrap();
                assert_eq!(tail.next().await.unwrap().unwrap().id, id);
            }
        };
        timeout(HANG_LIMIT, pass_one(1)).await.unwrap();
        cluster.nodes[victim].kill();
        timeout(bound, pass_one(2)).await.expect("the readers resume at once");
    });
}

/// Node 1 is dialled by both of its peers, so its proxy carries all its connections.
#[test]
fn a_node_behind_a_proxy_that_is_down_is_not_taken_for_gone() {
    let (mut cluster, proxies) =
        Cluster::prepare_proxied(&Options::one_shard().with_configured_elections()).unwrap();
    cluster.start_all().unwrap();
    let verdicts = |cluster: &Cluster| {
        [1, 2].map(|index| cluster.nodes[index].log_text().matches("a peer is gone").count())
    };
    wait::pause(ANNOUNCED_AFTER);
    proxies[0].set(Rule { shut: true, ..Rule::default() });
    wait::pause(Duration::from_millis(700));
    proxies[0].set(Rule::default());
    cluster.wait_ready(HANG_LIMIT).unwrap();
    assert_eq!(verdicts(&cluster), [0, 0], "{}", cluster.nodes[1].log_end());

    wait::pause(ANNOUNCED_AFTER);
    cluster.nodes[0].kill();
    let have_noticed = || !verdicts(&cluster).contains(&0);
    wait::until_true("both peers to notice the kill", HANG_LIMIT, have_noticed).unwrap();
}

#[test]
fn a_script_that_uses_its_whole_budget_and_is_undone_causes_no_election() {
    let cluster = Cluster::start(&Options::one_shard().with_configured_elections()).unwrap();
    let mut client = cluster.client(0);
    for thousands in 0..400 {
        let members: String =
            (0..1000).map(|it| format!(" {it} m{}", thousands * 1000 + it)).collect();
        client.ask(&format!("ZADD z{members}"));
    }
    let settled = || wait::until("a leader", HANG_LIMIT, || cluster.leader_and_term()).unwrap();
    // The leaders of a new cluster are still spread over its nodes.
    let is_balanced = || {
        let leaders = cluster.leaders();
        leaders.first() != leaders.last()
    };
    wait::until_true("balanced leaders", HANG_LIMIT, is_balanced).unwrap();
    let before = settled();
    for work in [
        "t[i .. ''] = {}",
        "cjson.decode(cjson.encode({i + 0.5}))",
        "redis.call('XADD', KEYS[2], '*', 'f', i)",
        "redis.call('XSCHEDULE', KEYS[2], 'IN', 1e8, 'NAME', i, 'f', 'v')",
        "redis.call('ZADD', KEYS[1], i % 999, 'm' .. i * 7919 % 400000)",
        "redis.call('ZREM', KEYS[1], 'm' .. i * 7919 % 400000)",
        "redis.call('ZRANGE', KEYS[1], i * 7919 % 390000, i * 7919 % 390000 + 100)",
        "redis.call('ZREMRANGEBYRANK', KEYS[1], 0, 999)",
    ] {
        let script = format!(
            "local t = redis.call('ZRANGE', KEYS[1], 0, 2000) for i = 1, 1e9 do {work} end"
        );
        let began = wait::now();
        let reply = client.call(&["EVAL", &script, "2", "z", "s"]).unwrap().to_string();
        println!("{:?}: {work}", wait::now() - began);
        assert!(reply.starts_with("-ERR the script"), "{work}: {reply}");
        assert_eq!(settled(), before, "{work}");
    }
}
