//! `weir backup --data-dir`: backups from the directories of stopped nodes, and their restores.
//! `weir promote`, which makes a cluster of one such directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use base::RealDisk;
use journal::guard::load_witness;
use tests::client::{Client, http_get};
use tests::cluster::{Deployment, Node};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

const KEYS: usize = 40;

fn client(deployment: &Deployment, index: usize) -> Client {
    deployment.client(&deployment.nodes[index].resp()).unwrap()
}

/// Appends an entry to each of some keys in all shards.
fn append(deployment: &Deployment, id: u64) {
    client(deployment, 0).ask_all((0..KEYS).map(|key| format!("XADD k{key} {id}-1 f v"))).unwrap();
}

fn answers(deployment: &Deployment) -> Vec<String> {
    let ranges = (0..KEYS).map(|key| format!("XRANGE k{key} - +"));
    let others = [
        "XPENDING k0 g",
        "ACL LIST",
        "CONFIG GET stream-node-max-entries",
        "XDEFAULTS LIST",
        "XSCHEDULED k3",
    ];
    let mut client = client(deployment, 0);
    ranges.chain(others.map(String::from)).map(|line| client.text(&line)).collect()
}

/// Runs a backup that succeeds, and returns its report and its last line.
fn back_up(deployment: &Deployment, line: &str) -> String {
    let output = deployment.command(&format!("backup {line}")).unwrap().output().unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

fn restored(deployment: &Deployment, backup: &str) -> Deployment {
    let other = Deployment::start(1, "").unwrap();
    other.run(&format!("restore {}", deployment.path(backup).display())).unwrap();
    other
}

/// Waits until node 1 has a checkpoint of this many shards, the meta group included.
fn wait_for_checkpoints(deployment: &Deployment, count: usize) {
    wait::until("checkpoints in the witness", HANG_LIMIT, || {
        let witness = load_witness(&RealDisk, &deployment.path("node-1/data")).unwrap();
        let checkpoints = witness.unwrap_or_default().checkpoints;
        ensure!(checkpoints.len() == count, "{checkpoints:?}");
        Ok(())
    })
    .unwrap();
}

/// The files of a directory with their checksums, except the large and constant ballast.
fn contents(dir: &Path) -> BTreeMap<PathBuf, u32> {
    let mut all = BTreeMap::new();
    for path in dir.read_dir().unwrap().map(|it| it.unwrap().path()) {
        if path.is_dir() {
            all.extend(contents(&path));
        } else if !path.ends_with("ballast") {
            all.insert(path.clone(), base::sum::crc32c(&std::fs::read(path).unwrap()));
        }
    }
    all
}

#[test]
fn a_survivors_directory_gives_a_backup_with_its_log_and_says_what_it_may_lack() {
    let mut deployment = Deployment::start(3, "--shards 2").unwrap();
    let first = [
        "CONFIG SET stream-node-max-entries 2",
        "ACL SETUSER u on >secret ~k* +@read",
        "XDEFAULTS SET chat: KEEP-LEN 9",
    ];
    client(&deployment, 0).ask_all(first.map(String::from)).unwrap();
    (1..=3).for_each(|id| append(&deployment, id));
    // A backup of the running cluster leaves checkpoints, so the rest is only in the logs.
    deployment.run("backup running").unwrap();
    wait_for_checkpoints(&deployment, 3);
    deployment.assert_refused("backup early --data-dir node-1/data", "another process uses");
    deployment.nodes[2].stop().unwrap();
    append(&deployment, 4);
    let last = [
        "XGROUP CREATE k0 g 0",
        "XREADGROUP GROUP g c STREAMS k0 >",
        "XDEL k1 1-1",
        "EVAL return(redis.call('XDEL',KEYS[1],'1-1')) 1 k2",
        "XSCHEDULE k3 IN 3600000 f v",
    ];
    client(&deployment, 0).ask_all(last.map(String::from)).unwrap();
    let want = answers(&deployment);
    deployment.nodes.iter_mut().for_each(|node| node.kill());

    let before = contents(&deployment.path("node-1/data"));
    let report = back_up(&deployment, "one --data-dir node-1/data");
    assert!(report.contains("shard 1: later writes may be missing, if nodes 2, 3"), "{report}");
    assert!(report.ends_with("the last acknowledged writes may be missing\n"), "{report}");
    assert_eq!(contents(&deployment.path("node-1/data")), before);
    assert_eq!(answers(&restored(&deployment, "one")), want);

    // The outdated node comes first, and must not be chosen.
    let report = back_up(&deployment, "two --data-dir node-3/data --data-dir node-2/data");
    assert!(report.ends_with("no acknowledged write is missing\n"), "{report}");
    assert_eq!(answers(&restored(&deployment, "two")), want);

    deployment.assert_refused("backup one --data-dir node-1/data", "name a new directory");
    deployment.assert_refused("backup new --data-dir node-1", "node-1/data is one");
    deployment
        .assert_refused("backup new --data-dir node-1/data --data-dir node-1/data", "both are");
    deployment.assert_refused("backup new --data-dir node-1/data -s nothing", "no key nothing");

    // Without its journal a node has only its checkpoints; without its store, only its log. The
    // meta group's log may be purged by now, which is reported as a loss.
    std::fs::remove_dir_all(deployment.path("node-1/data/journal")).unwrap();
    std::fs::write(deployment.path("node-2/data/store/db"), "damaged").unwrap();
    let report =
        back_up(&deployment, "new --data-dir node-1/data --data-dir node-2/data --partial");
    assert!(report.contains("the store is not used"), "{report}");
    assert_eq!(answers(&restored(&deployment, "new")), want);
}

#[test]
fn a_lost_journal_counts_as_lost_writes_though_the_witness_knows_of_none() {
    let mut deployment = Deployment::start(1, "").unwrap();
    let data = deployment.path("node-1/data");
    // The change of users gives the meta group a checkpoint, and the backup gives the shard one.
    client(&deployment, 0).ask_all(["ACL SETUSER u on >secret".to_owned()]).unwrap();
    append(&deployment, 1);
    deployment.run("backup running").unwrap();
    wait_for_checkpoints(&deployment, 2);
    let lagging_witness = std::fs::read(data.join("witness")).unwrap();
    append(&deployment, 2);
    deployment.nodes[0].kill();
    std::fs::remove_dir_all(data.join("journal")).unwrap();
    std::fs::write(data.join("witness"), lagging_witness).unwrap();
    deployment
        .assert_refused("backup new --data-dir node-1/data", "shard 0: the end of its log is");
}

#[test]
fn a_write_that_only_the_leader_has_is_included_and_reported() {
    let mut deployment = Deployment::start(3, "").unwrap();
    // After a large batch, a single write would wait behind any log entry that is in flight, such as
    // the one with which a new shard gets its settings. That one can't commit once the peers are frozen.
    assert_eq!(client(&deployment, 0).text("XADD acknowledged 1-1 f v"), "'1-1'");
    let attempt = |number| write_at_lone_leader(&deployment, &format!("lonely-{number}"));
    let (leader, key) = (0..10).find_map(attempt).unwrap();
    deployment.nodes.iter_mut().for_each(|node| node.kill());
    let report = back_up(&deployment, &format!("saved --data-dir node-{leader}/data"));
    assert!(report.contains("may never have been acknowledged; among the keys:"), "{report}");
    assert!(report.contains(&format!(" {key}")), "{report}");
    assert_eq!(client(&restored(&deployment, "saved"), 0).text(&format!("XLEN {key}")), ":1");
}

/// Freezes the followers, and appends to `key` at the leader. Returns its id and the key once its journal has the
/// write. If it has lost its office before that, the followers are thawed.
fn write_at_lone_leader(deployment: &Deployment, key: &str) -> Option<(u64, String)> {
    // The meta group comes first in the list.
    let status =
        deployment.wait_status("a leader", |it| it["shards"][1]["leader"].is_u64()).unwrap();
    let id = status["shards"][1]["leader"].as_u64().unwrap();
    let (leaders, followers): (Vec<&Node>, _) = deployment.nodes.iter().partition(|it| it.id == id);
    let mut writer = deployment.client(&leaders[0].resp()).unwrap();
    followers.iter().for_each(|node| node.freeze());
    writer.send_line(&format!("XADD {key} 1-1 f v")).unwrap();
    let journal = deployment.path(&format!("node-{id}/data/journal"));
    let is_written = wait::until("the write in the journal", HANG_LIMIT, || {
        let (_, metrics) = http_get(&leaders[0].http(), "/metrics")?;
        let leads = metrics.contains(&format!("weir_shard_leader{{shard=\"0\"}} {id}\n"));
        let mut files = journal.read_dir()?.map(|it| std::fs::read(it?.path()));
        let has_it = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(key);
        let is_written = files.any(|it| it.is_ok_and(has_it));
        ensure!(is_written || !leads, "no file has it");
        Ok(is_written)
    });
    if is_written.unwrap() {
        return Some((id, key.to_owned()));
    }
    followers.iter().for_each(|node| node.thaw());
    None
}

#[test]
fn shards_that_the_directories_lack_are_named_and_left_out_only_on_request() {
    let mut deployment = Deployment::start(2, "--shards 2 --replicas 1").unwrap();
    deployment
        .wait_status("one replica of each shard", |status| {
            let shards = status["shards"].as_array().unwrap();
            shards[1..].iter().all(|it| it["replicas"].as_array().unwrap().len() == 1)
        })
        .unwrap();
    // Until then, node 1 still has an outdated replica of that shard.
    deployment.wait_logged(0, "deleted a shard that has moved to other nodes").unwrap();
    append(&deployment, 1);
    let want = answers(&deployment);
    deployment.nodes.iter_mut().for_each(|node| node.kill());
    deployment.assert_refused(
        "backup half --data-dir node-1/data",
        "missing; its replicas were on node 2",
    );
    assert!(!deployment.path("half").exists());
    assert!(
        back_up(&deployment, "half --data-dir node-1/data --partial")
            .ends_with("data is missing\n")
    );
    let half = client(&restored(&deployment, "half"), 0).ask("DBSIZE").as_integer().unwrap();
    assert!((1..KEYS as i64).contains(&half), "{half}");
    back_up(&deployment, "all --data-dir node-1/data --data-dir node-2/data");
    assert_eq!(answers(&restored(&deployment, "all")), want);
    let other = Deployment::start(1, "").unwrap();
    let foreign = other.path("node-1/data");
    let line = format!("backup mixed --data-dir node-1/data --data-dir {}", foreign.display());
    deployment.assert_refused(&line, "different clusters");
}

#[test]
fn replicas_from_before_and_after_a_split_give_each_key_once() {
    let mut deployment = Deployment::start(3, "").unwrap();
    append(&deployment, 1);
    client(&deployment, 0).ask("WAIT 2 0");
    let before = answers(&deployment);
    deployment.nodes[2].stop().unwrap();
    deployment.run("shards split 0").unwrap();
    append(&deployment, 2);
    let want = answers(&deployment);
    deployment.nodes.iter_mut().for_each(|node| node.kill());
    back_up(&deployment, "old --data-dir node-3/data");
    assert_eq!(answers(&restored(&deployment, "old")), before);
    back_up(&deployment, "new --data-dir node-3/data --data-dir node-1/data");
    assert_eq!(answers(&restored(&deployment, "new")), want);
}

#[test]
fn a_promoted_survivor_keeps_all_that_it_had_admits_no_old_node_and_grows_again() {
    let mut deployment = Deployment::start(3, "--shards 2").unwrap();
    // From here on, every write needs node 1.
    deployment.nodes[2].stop().unwrap();
    append(&deployment, 1);
    let lines = [
        "ACL SETUSER u on >secret ~k* +@read",
        "XDEFAULTS SET chat: KEEP-LEN 9",
        "XGROUP CREATE k0 g 0",
        "XREADGROUP GROUP g ann STREAMS k0 >",
        "XSCHEDULE k3 IN 3600000 NAME later f v",
    ];
    client(&deployment, 0).ask_all(lines.map(String::from)).unwrap();
    let before = answers(&deployment);
    let promote = "promote --drill --config node-1/node.toml";
    deployment.assert_refused(promote, "stop it first");
    deployment.nodes[..2].iter_mut().for_each(Node::kill);

    let unchanged = contents(&deployment.path("node-1/data"));
    deployment.assert_refused(promote, "nodes 2, 3 must stay stopped");
    assert_eq!(contents(&deployment.path("node-1/data")), unchanged);
    deployment.run(&format!("{promote} --yes")).unwrap();
    deployment.nodes.iter_mut().for_each(|node| node.start().unwrap());
    deployment.nodes.iter_mut().for_each(|node| node.wait_ready(HANG_LIMIT).unwrap());
    client(&deployment, 1).ask("XADD k0 9-9 in the-old-cluster");
    assert_eq!(answers(&deployment), before);
    deployment.nodes[1..].iter_mut().for_each(Node::kill);

    deployment.start_nodes(2, "add").unwrap();
    deployment.run("node add --config node-4/node.toml --config node-5/node.toml").unwrap();
    append(&deployment, 2);
    let grown = answers(&deployment);
    deployment.nodes[0].stop().unwrap();
    deployment.nodes.swap(0, 3);
    assert_eq!(answers(&deployment), grown);
}
