//! Upgrades from the released versions: their data can be opened, and each runs in one cluster with this one until the
//! upgrade is finished.

use std::path::Path;

use anyhow::{anyhow, ensure};
use base::{Entropy, SeededEntropy};
use tests::cluster::{Cluster, Login, Options, READY_WAIT, edit, run, weir};
use tests::grpc::{self, block_on};
use tests::shell::printed;
use tests::traffic::Traffic;
use tests::writers::{Plan, Writers};
use weir_proto::v1::FetchRequest;
use weir_proto::v1::groups_client::GroupsClient;

use crate::released::{FIRST, Release, SECOND, Stored};

#[test]
fn data_of_the_first_release_is_read_completely() {
    let stored = Stored::unpack(FIRST);
    stored.check_backup_of_stopped_nodes();
    let mut cluster = stored.cluster();
    cluster.start_all().unwrap();
    stored.check(&cluster);
    let backup = cluster.dir().join("backup");
    printed(&cluster, &["backup", backup.to_str().unwrap()], "");
    stored.check(&stored.restore(&backup, &Options::default()));
    cluster.client(1).ask("XADD orders * f v");
    assert_newer_requests_are_refused(&cluster, 0);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    use_newer_requests(&cluster);
    cluster.stop().unwrap();
}

#[test]
fn data_and_backup_of_the_second_release_are_read_completely() {
    let stored = Stored::unpack(SECOND);
    stored.check(&stored.restore(&stored.backup(), &Options::one_node()));
    stored.check_backup_of_stopped_nodes();
    let mut cluster = stored.cluster();
    cluster.start_all().unwrap();
    stored.check(&cluster);
    assert!(!has_strict_rules(&cluster));
    assert!(printed(&cluster, &["group", "ls"], "").contains("workers"));
    // The lenient rules keep this entry, because its block has a young one.
    let mut client = cluster.client(0);
    client.ask("XADD idle 1700000000000-0 f old");
    client.ask("XADD idle * f young");
    client.ask("XCFGSET idle KEEP-MS 3600000");
    assert_refused_until_finished(&cluster, 0, &NEWEST);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    tests::wait::until("an idle shard to switch its rules", READY_WAIT, || {
        let length = client.text("XLEN idle");
        ensure!(length == ":1", length);
        Ok(())
    })
    .unwrap();
    client.ask("DEL idle");
    use_newest_requests(&cluster);
    wait_for_strict_rules(&cluster);
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(READY_WAIT).unwrap();
}

/// Whether an entry that fails at its last delivery becomes a dead letter at once.
fn has_strict_rules(cluster: &Cluster) -> bool {
    let mut client = cluster.client(1);
    client.ask("XGROUP CREATE rules g 0 MKSTREAM");
    client.ask("XGROUP SETPOLICY rules g BACKOFF 60000 MAXDELIVER 1 DEADLETTER {rules}:dead");
    client.ask("XADD rules 1 f v");
    client.ask("XREADGROUP GROUP g ann STREAMS rules >");
    client.ask("XNACK rules g FAIL IDS 1 1");
    client.text("DEL rules {rules}:dead") == ":2"
}

fn wait_for_strict_rules(cluster: &Cluster) {
    let are_strict = || has_strict_rules(cluster);
    tests::wait::until_true("the strict rules", READY_WAIT, are_strict).unwrap();
}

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
    cluster.wait_equal(READY_WAIT).unwrap();
}

#[test]
fn the_rules_of_policies_change_only_once_the_upgrade_is_finished() {
    let Some(old) = SECOND.program() else { return };
    let new = weir().unwrap();
    let mut cluster = Cluster::prepare(&Options { shards: 2, ..Options::default() }).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_program(old.clone()));
    cluster.start_all().unwrap();
    let steps = [(0, &new), (1, &new), (2, &new), (1, &old), (1, &new)];
    for (seed, (index, program)) in (0..).zip(steps) {
        restart_as(&mut cluster, index, program);
        use_policies(&cluster, seed);
        assert!(!has_strict_rules(&cluster));
    }
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    wait_for_strict_rules(&cluster);
    use_policies(&cluster, 5);
    // A restart replays the log entries of both kinds, each by its own rules.
    cluster.nodes[0].kill();
    cluster.start_all().unwrap();
    cluster.wait_equal(READY_WAIT).unwrap();
}

/// Requests that nodes of the first release couldn't apply, in an order in which they succeed.
const NEWER: [&str; 5] = [
    "ACL SETUSER someone",
    "XGROUP SETPOLICY jobs g ACKWAIT 1000",
    "XGROUP REDRIVE jobs RANGE - +",
    "SET value 1",
    "GET value",
];

/// Requests that nodes of the second release couldn't apply either, in an order in which they succeed.
const NEWEST: [&str; 13] = [
    "XSCHEDULE newest IN 60000 NAME n f v",
    "XSCHEDULED newest",
    "XUNSCHEDULE newest n",
    "XADDALL newest FIELDS 1 f v",
    "XGROUP SETPOLICY newest g ORDERBY f",
    "XGROUP SETPOLICY newest g MAXPENDING 1",
    "XGROUP PAUSE newest g",
    "XGROUP HOLDS newest g",
    "XGROUP RESUME newest g",
    "XEXTEND newest g ann IDS 1 1-0",
    "XDEFAULTS SET newest KEEP-LEN 10",
    "XDEFAULTS DEL newest",
    "EVAL return(1) 1 newest",
];

fn assert_refused_until_finished(cluster: &Cluster, index: usize, requests: &[&str]) {
    let mut client = cluster.client(index);
    for request in requests {
        let refused = client.text(request);
        assert!(refused.contains("weir upgrade finish"), "{request}: {refused}");
    }
}

/// Leaves nothing behind.
fn use_newest_requests(cluster: &Cluster) {
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE newest g 0 MKSTREAM");
    let is_accepted = || !client.text("XSCHEDULED newest").contains("weir upgrade finish");
    tests::wait::until_true("the node to learn the format", READY_WAIT, is_accepted).unwrap();
    client.ask_all(NEWEST.map(String::from)).unwrap();
    client.ask("DEL newest");
}

/// Checks a node of the new version before the upgrade is finished.
fn assert_newer_requests_are_refused(cluster: &Cluster, index: usize) {
    assert_refused_until_finished(cluster, index, &NEWER);
    let mut client = cluster.client(index);
    // The released version had these, although it had no types.
    assert_eq!(client.ask("SCAN 0 TYPE stream"), client.ask("SCAN 0"));
    assert!(client.ask("SCAN 0 TYPE string").to_string().ends_with("*0[]]"));
    block_on(async {
        let mut groups =
            GroupsClient::connect(format!("http://{}", cluster.nodes[index].grpc())).await.unwrap();
        let fetch = FetchRequest { stream: "jobs".into(), group: "g".into(), ..Default::default() };
        assert!(groups.fetch(fetch).await.unwrap_err().message().contains("weir upgrade finish"));
        // The last node is the last to be upgraded. Until then it would ignore the request id.
        let once =
            grpc::client(cluster, 2).append_once(grpc::numbered("jobs", 1), "test", "1").await;
        assert!(once.unwrap_err().to_string().contains("weir upgrade finish"));
    });
}

fn use_newer_requests(cluster: &Cluster) {
    let mut client = cluster.client(1);
    tests::wait::until("the node to learn the format", READY_WAIT, || {
        match client.text("GET value") {
            reply if reply == "nil" => Ok(()),
            reply => Err(anyhow!(reply)),
        }
    })
    .unwrap();
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask_all(NEWER.map(String::from)).unwrap();
}

/// Restarts a node with another program while the writers go on.
fn switch(cluster: &mut Cluster, index: usize, program: &Path, writers: &Writers) {
    restart_as(cluster, index, program);
    writers.wait_more(200, READY_WAIT).unwrap();
}

pub(crate) fn restart_as(cluster: &mut Cluster, index: usize, program: &Path) {
    let node = &mut cluster.nodes[index];
    node.stop().unwrap();
    node.set_program(program.to_owned());
    node.start().unwrap();
    cluster.wait_ready(READY_WAIT).unwrap();
}

/// Runs `weir upgrade finish` for all nodes. Returns whether it succeeded, and its output.
pub(crate) fn finish(cluster: &Cluster) -> (bool, String) {
    let nodes = cluster.nodes.iter().flat_map(|node| ["--node".to_owned(), node.grpc()]);
    let args: Vec<String> =
        ["upgrade", "finish"].map(str::to_owned).into_iter().chain(nodes).collect();
    let ended = run(&args.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    let said = [ended.stdout, ended.stderr].concat();
    (ended.status.success(), String::from_utf8_lossy(&said).into_owned())
}

#[test]
fn nodes_are_upgraded_and_downgraded_one_by_one_under_load() {
    [FIRST, SECOND].into_iter().for_each(upgrade_and_downgrade);
}

fn upgrade_and_downgrade(release: Release) {
    let Some(old) = release.program() else { return };
    let new = weir().unwrap();
    let mut cluster = Cluster::prepare(&Options { shards: 2, ..Options::default() }).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_program(old.clone()));
    cluster.start_all().unwrap();
    let addresses = cluster.nodes.iter().map(|node| node.resp()).collect();
    let plan = Plan { addresses, sizes: 100_000.into(), ..Plan::default() };
    let writers = Writers::start(&plan);
    writers.wait_more(200, READY_WAIT).unwrap();
    for index in 0..3 {
        let (done, said) = if index > 0 { finish(&cluster) } else { (false, "upgrade it".into()) };
        assert!(!done && said.contains("upgrade it"), "{said}");
        switch(&mut cluster, index, &new, &writers);
        assert_refused_until_finished(&cluster, index, &NEWEST);
        if release == FIRST {
            assert_newer_requests_are_refused(&cluster, index);
        }
    }
    for index in [2, 0, 1] {
        switch(&mut cluster, index, &old, &writers);
    }
    for index in [1, 2, 0] {
        switch(&mut cluster, index, &new, &writers);
    }
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    use_newer_requests(&cluster);
    writers.wait_more(200, READY_WAIT).unwrap();
    cluster.restart(1).unwrap();
    writers.wait_more(200, READY_WAIT).unwrap();
    writers.finish_and_check(&mut cluster, READY_WAIT).unwrap();
    // After that a downgrade is refused: the old program meets an unknown entry in its log and ends, or its peers refuse it.
    // With the new program the node works again.
    let back = &mut cluster.nodes[2];
    back.stop().unwrap();
    back.set_program(old);
    back.start().unwrap();
    let is_refused = || match back.log_text().contains("start the version that the other nodes run")
    {
        false if back.is_running() => Err(anyhow!(back.log_end())),
        _ => Ok(()),
    };
    tests::wait::until("the old program to be refused", READY_WAIT, is_refused).unwrap();
    back.kill();
    back.set_program(new);
    cluster.start_all().unwrap();
    cluster.wait_equal(READY_WAIT).unwrap();
}

/// An old program must not take an unknown entry for damage: otherwise, after all nodes have started it once, each shard
/// waits for a checkpoint of another node.
#[test]
fn a_released_version_started_by_mistake_on_all_nodes_does_no_harm() {
    [FIRST, SECOND].into_iter().for_each(start_by_mistake_on_all_nodes);
}

fn start_by_mistake_on_all_nodes(release: Release) {
    let Some(old) = release.program() else { return };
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
            assert_eq!(node.wait_end(READY_WAIT).unwrap(), Some(2), "{}", node.log_end());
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
    let version = |index| std::fs::read(cluster.data_dir(index).join("store/format")).unwrap()[0];
    let are_raised = || (0..3).all(|index| version(index) == 5);
    tests::wait::until_true("a checkpoint in every store", READY_WAIT, are_raised).unwrap();
    start_by_mistake(&mut cluster);
    assert_eq!(cluster.client(1).text("XRANGE long - + COUNT 100"), first);
}

/// Clients look at the format before they use newer requests, and give up if it is too old.
#[test]
fn a_ready_node_of_a_new_cluster_reports_the_format_that_it_accepts() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    for index in 0..3 {
        let status = block_on(async { grpc::client(&cluster, index).status().await }).unwrap();
        assert_eq!(status.format, status.format_known);
    }
}

#[test]
fn released_data_is_upgraded_and_downgraded_under_clients_of_every_port() {
    [FIRST, SECOND].into_iter().for_each(upgrade_and_downgrade_stored);
}

fn upgrade_and_downgrade_stored(release: Release) {
    let Some(old) = release.program() else { return };
    let stored = Stored::unpack(release);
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
fn a_lost_node_is_replaced_before_the_upgrade_is_finished() {
    let stored = Stored::unpack(FIRST);
    let mut cluster = stored.cluster();
    cluster.start_all().unwrap();
    cluster.nodes[2].stop().unwrap();
    cluster.nodes[2].become_node(4).unwrap();
    cluster.nodes[2].start().unwrap();
    printed(
        &cluster,
        &["node", "replace", "3", "--config", cluster.nodes[2].file.to_str().unwrap()],
        "",
    );
    cluster.wait_ready(READY_WAIT).unwrap();
    assert_eq!(cluster.status().unwrap()["format"], 1);
    stored.check(&cluster);
}

#[test]
fn zones_and_new_addresses_are_recorded_only_once_the_upgrade_is_finished() {
    let stored = Stored::unpack(SECOND);
    let mut cluster = stored.cluster();
    let old = cluster.nodes[0].resp();
    let new = old.replace("127.0.0.1", "localhost");
    edit(&cluster.dir().join("cluster.toml"), |text| text.replace(&old, &new)).unwrap();
    edit(&cluster.nodes[0].file, |text| text.replace("[node]\n", "[node]\nzone = 'a'\n")).unwrap();
    cluster.start_all().unwrap();
    let wait_for = |holds: &dyn Fn(&serde_json::Value) -> bool| {
        tests::wait::until("the status", READY_WAIT, || {
            let status = cluster.status()?;
            ensure!(holds(&status), status);
            Ok(status["nodes"][0].clone())
        })
        .unwrap()
    };
    let node = wait_for(&|status| status["problems"].to_string().contains("weir upgrade finish"));
    assert!(node["resp"] == old && node["zone"].is_null(), "{node}");
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    wait_for(&|status| status["nodes"][0]["resp"] == new && status["nodes"][0]["zone"] == "a");
}
