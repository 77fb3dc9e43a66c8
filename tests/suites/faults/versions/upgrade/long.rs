//! The program of the previous release in one cluster with this one, until the upgrade is finished.

mod elections;

use std::path::Path;

use anyhow::anyhow;
use base::{Entropy, Format, SeededEntropy, ShardId};
use tests::cluster::{Cluster, Login, Options, run, weir};
use tests::grpc::{self, block_on};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::traffic::Traffic;
use tests::writers::{Plan, Writers};

use super::{
    StoreState, assert_newer_requests_are_refused, finish, restart_as, use_newer_requests,
    wait_for_old_format, with_newest,
};
use crate::versions::released::{PREVIOUS, RELEASES, Stored};

/// Sends random requests whose effect differs between the rules, and waits until all replicas agree.
fn use_policies(cluster: &Cluster, seed: u64) {
    let random = SeededEntropy::new(seed);
    let mut client = cluster.client(seed as usize % 3);
    let key = format!("q{seed}");
    let dead = format!("{{{key}}}:dead");
    for (from, to) in [(&key, &dead), (&dead, &key)] {
        client.ask(&format!("XGROUP CREATE {from} g 0 MKSTREAM"));
        let limit = format!("MAXDELIVER 2 DEADLETTER {to}");
        client.ask(&format!("XGROUP SETPOLICY {from} g ACKWAIT 20 BACKOFF 10 {limit}"));
    }
    client.ask(&format!("XCFGSET {key} KEEP-MS 300"));
    for _ in 0..400 {
        let key = if random.below(4) == 0 { &dead } else { &key };
        let pending = client.ask(&format!("XPENDING {key} g"));
        let id = pending.as_items().unwrap()[1].as_text().unwrap_or("1-1");
        let read = format!("XREADGROUP GROUP g c{} COUNT 3", random.below(2));
        client.ask(&match random.below(16) {
            0..4 => format!("XADD {key} * f v"),
            4 | 5 => format!("{read} STREAMS {key} >"),
            6 => format!("{read} STREAMS {key} 0"),
            7 => format!("{read} CLAIM 2 STREAMS {key} >"),
            8 => format!("XAUTOCLAIM {key} g c0 2 0 COUNT 3"),
            9 => format!("XNACK {key} g FAIL IDS 1 {id}"),
            10 => format!("XNACK {key} g FATAL IDS 1 {id}"),
            11 => format!("XDEL {key} {id}"),
            12 => format!("XADD {key} MAXLEN 8 * f v"),
            13 => format!("XGROUP SETID {key} g 0"),
            14 => format!("XGROUP REDRIVE {key} ADDMISSING RANGE - +"),
            _ => format!("XACK {key} g {id}"),
        });
    }
    // Without policies and retention the streams come to rest, with all that they have.
    client.ask(&format!("XCFGSET {key} KEEP-MS 0"));
    client.ask_all([key, dead].map(|key| format!("XGROUP SETPOLICY {key} g"))).unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "only in the long form"]
fn replicas_of_both_programs_agree_on_groups_with_policies() {
    let old = PREVIOUS.program();
    let new = weir().unwrap();
    let mut cluster = Cluster::prepare(&Options { shards: 2, ..Options::default() }).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_program(old.clone()));
    cluster.start_all().unwrap();
    let steps = [(0, &new), (1, &new), (2, &new), (1, &old), (1, &new)];
    for (seed, (index, program)) in (0..).zip(steps) {
        restart_as(&mut cluster, index, program);
        use_policies(&cluster, seed);
    }
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    with_newest(&cluster, || use_newer_requests(&cluster));
    use_policies(&cluster, 5);
    // A restart replays the log entries of both kinds, each by its own rules.
    cluster.nodes[0].kill();
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

/// Restarts a node with another program while the writers go on.
fn switch(cluster: &mut Cluster, index: usize, program: &Path, writers: &Writers) {
    restart_as(cluster, index, program);
    writers.wait_more(200, HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "only in the long form"]
fn nodes_are_upgraded_and_downgraded_one_by_one_under_load() {
    let old = PREVIOUS.program();
    let new = weir().unwrap();
    let mut cluster = Cluster::prepare(&Options { shards: 2, ..Options::default() }).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_program(old.clone()));
    cluster.start_all().unwrap();
    let addresses = cluster.nodes.iter().map(|node| node.resp()).collect();
    let plan = Plan { addresses, sizes: 100_000.into(), ..Plan::default() };
    let writers = Writers::start(&plan);
    writers.wait_more(200, HANG_LIMIT).unwrap();
    for index in 0..3 {
        let (done, said) = finish(&cluster);
        assert!(!done && said.contains("upgrade it"), "{said}");
        switch(&mut cluster, index, &new, &writers);
        with_newest(&cluster, || assert_newer_requests_are_refused(&cluster, index));
    }
    for index in [2, 0, 1] {
        switch(&mut cluster, index, &old, &writers);
    }
    for index in [1, 2, 0] {
        switch(&mut cluster, index, &new, &writers);
    }
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    with_newest(&cluster, || use_newer_requests(&cluster));
    writers.wait_more(200, HANG_LIMIT).unwrap();
    cluster.restart(1).unwrap();
    writers.wait_more(200, HANG_LIMIT).unwrap();
    writers.finish_and_check(&mut cluster, HANG_LIMIT).unwrap();
    // After that a downgrade is refused: the old program meets an unknown entry in its log and ends, or its peers refuse it.
    // With the new program the node works again.
    let back = &mut cluster.nodes[2];
    back.stop().unwrap();
    back.set_program(old);
    back.start().unwrap();
    let is_refused = || {
        let has_said = back.log_text().contains("start the version that the other nodes run");
        if has_said || !back.is_running() { Ok(()) } else { Err(anyhow!(back.log_end())) }
    };
    tests::wait::until("the old program to be refused", HANG_LIMIT, is_refused).unwrap();
    back.kill();
    back.set_program(new);
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

/// An old program must not take an unknown entry for damage: otherwise, after all nodes have started it once, each shard
/// waits for a checkpoint of another node.
#[test]
#[ignore = "only in the long form"]
fn a_released_version_started_by_mistake_on_all_nodes_does_no_harm() {
    let old = PREVIOUS.program();
    let new = weir().unwrap();
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g $ MKSTREAM");
    client.ask("XGROUP CREATECONSUMER s g c");
    // The switch of the rules, and the first command after an empty group read, are logged in forms that are newer.
    for _ in 0..20 {
        client.ask("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
        client.ask("XADD s * f v");
        client.ask("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    }
    let start_by_mistake = |cluster: &mut Cluster| {
        cluster.stop().unwrap();
        for node in &mut cluster.nodes {
            node.set_program(old.clone());
            node.start().unwrap();
        }
        for node in &mut cluster.nodes {
            assert_eq!(node.wait_end(HANG_LIMIT).unwrap(), Some(2), "{}", node.log_end());
            node.set_program(new.clone());
        }
        cluster.start_all().unwrap();
    };
    start_by_mistake(&mut cluster);
    assert_eq!(cluster.client(1).text("XLEN s"), ":20");
    // Nor does the old program know all that checkpoints write.
    let value = "x".repeat(1000);
    let mut client = cluster.client(0);
    client.ask_all((0..20_000).map(|_| format!("XADD long * f {value}"))).unwrap();
    let first = client.text("XRANGE long - + COUNT 100");
    let has_checkpoint =
        |index| StoreState::of(&cluster, index).checkpoints.contains_key(&ShardId(0));
    let are_raised = || (0..3).all(has_checkpoint);
    tests::wait::until_true("a checkpoint in every store", HANG_LIMIT, are_raised).unwrap();
    start_by_mistake(&mut cluster);
    assert_eq!(cluster.client(1).text("XRANGE long - + COUNT 100"), first);
}

#[test]
#[ignore = "only in the long form"]
fn released_data_is_upgraded_and_downgraded_under_clients_of_every_port() {
    let old = PREVIOUS.program();
    let stored = Stored::unpack(PREVIOUS);
    let login = Login::default();
    let mut cluster = stored.cluster();
    cluster.nodes.iter_mut().for_each(|node| node.set_program(old.clone()));
    cluster.start_all().unwrap();
    let traffic = Traffic::start(&cluster.nodes, &login, "traffic");
    for program in [weir().unwrap(), old, weir().unwrap()] {
        for index in 0..3 {
            restart_as(&mut cluster, index, &program);
            traffic.wait_more().unwrap();
        }
    }
    assert!(finish(&cluster).0);
    printed(&cluster, &["node", "drain", "1", "--wait"], "");
    let written = traffic.finish().unwrap();
    written.check(&cluster.nodes[0], &login).unwrap();
    cluster.client(0).ask_all(written.0.iter().map(|(stream, _)| format!("DEL {stream}"))).unwrap();
    stored.check(&cluster);
}

#[test]
#[ignore = "only in the long form"]
fn beside_nodes_whose_last_upgrade_was_never_finished_a_node_waits_until_it_is() {
    // The command goes to a node of either program.
    for (release, asked) in [(RELEASES[1], 0), (RELEASES[RELEASES.len() - 2], 1)] {
        let stored = Stored::unpack(release);
        let mut cluster = stored.cluster();
        cluster.nodes[1..].iter_mut().for_each(|node| node.set_program(PREVIOUS.program()));
        let before = StoreState::of(&cluster, 0);
        cluster.nodes.iter_mut().for_each(|node| node.start().unwrap());
        cluster.nodes[1..].iter_mut().for_each(|node| node.wait_ready(HANG_LIMIT).unwrap());
        // The others serve, and a change of the users asks every node for a checkpoint.
        let requests =
            ["XADD meanwhile * f v", "ACL SETUSER ann", "ACL DELUSER ann", "DEL meanwhile"];
        cluster.client(1).ask_all(requests.map(String::from)).unwrap();
        let append = async { grpc::client(&cluster, 1).append(grpc::numbered("refused", 1)).await };
        let refused = block_on(append).unwrap_err().to_string();
        assert!(refused.contains("weir upgrade finish"), "{refused}");
        wait_for_old_format(&cluster, 0);
        cluster.nodes[0].stop().unwrap();
        assert_eq!(StoreState::of(&cluster, 0), before);

        cluster.nodes[0].start().unwrap();
        let is_finished = || {
            run(&["upgrade", "finish", "--node", &cluster.nodes[asked].grpc()])
                .unwrap()
                .status
                .success()
        };
        tests::wait::until_true("all nodes to answer", HANG_LIMIT, is_finished).unwrap();
        cluster.wait_ready(HANG_LIMIT).unwrap();
        assert_eq!(cluster.status().unwrap()["format"], Format::OLDEST.number());
        stored.check(&cluster);
        cluster.wait_equal(HANG_LIMIT).unwrap();
    }
}
