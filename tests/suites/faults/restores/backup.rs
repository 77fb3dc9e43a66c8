//! `weir backup` and `weir restore` on real nodes. `production.rs` does both under load.

mod buckets;
mod mistakes;
mod random;

use std::io::Read;
use std::path::Path;
use std::process::Stdio;

use tests::client::Client;
use tests::cluster::{Cluster, Deployment, Ports, edit};
use tests::test_size;

/// One of everything that a backup has. The ids and times are fixed, for the stored backup.
const CONTENTS: [&str; 15] = [
    "CONFIG SET stream-node-max-entries 2",
    "ACL SETUSER u on >secret ~s +@read",
    "XADD s 1-1 f a",
    "XADD s 1-2 f b",
    "XADD s 1-3 f c",
    "XDEL s 1-2",
    "XGROUP CREATE s g 0",
    "XREADGROUP GROUP g c COUNT 1 STREAMS s >",
    "XGROUP CREATE s jobs $",
    "XGROUP SETPOLICY s jobs MAXDELIVER 3 DEADLETTER {s}dead",
    "XADD {s}dead 1-1 f d",
    "PEXPIREAT s 99999999999999",
    "SET text value",
    "ZADD delayed 2 a 1.5 b",
    "XGROUP CREATE empty g $ MKSTREAM",
];

const QUESTIONS: [&str; 11] = [
    "CONFIG GET stream-node-max-entries",
    "ACL LIST",
    "XRANGE s - +",
    "XINFO GROUPS s",
    "XPENDING s g",
    "XGROUP GETPOLICY s jobs",
    "XRANGE {s}dead - +",
    "PEXPIRETIME s",
    "GET text",
    "ZRANGE delayed 0 -1 WITHSCORES",
    "XINFO GROUPS empty",
];

fn client(deployment: &Deployment) -> Client {
    deployment.client(&deployment.nodes[0].resp()).unwrap()
}

fn filled(nodes: u64) -> Deployment {
    let deployment = Deployment::start(nodes, "--shards 3").unwrap();
    client(&deployment).ask_all(CONTENTS.map(String::from)).unwrap();
    deployment
}

fn answers(deployment: &Deployment) -> [String; 11] {
    QUESTIONS.map(|line| client(deployment).text(line))
}

/// More than pipes, sockets and the windows of gRPC hold together.
fn add_large(deployment: &Deployment) -> usize {
    let count = test_size::of(300, 5_000);
    client(deployment)
        .ask_all((0..count).map(|_| format!("XADD large * f {}", "x".repeat(100_000))))
        .unwrap();
    count
}

#[test]
fn everything_goes_through_a_pipe_into_a_cluster_of_another_shape() {
    let deployment = filled(4);
    let other = Deployment::start(1, "--shards 2").unwrap();
    let count = add_large(&deployment);
    let once = "XADD once IDMP producer 1 * f v";
    let id = client(&deployment).text(once);
    let mut backup = deployment
        .command("backup -")
        .unwrap()
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let restored =
        other.command("restore -").unwrap().stdin(backup.stdout.take().unwrap()).output().unwrap();
    assert!(restored.status.success() && backup.wait().unwrap().success(), "{restored:?}");
    assert_eq!(answers(&other), answers(&deployment));
    assert_eq!(client(&other).text(once), id, "the ids of producers come along");
    assert_eq!(client(&other).text("XLEN large"), format!(":{count}"));
}

#[test]
fn a_backup_of_the_first_version_is_restored() {
    let deployment = filled(1);
    // That version had no collections.
    client(&deployment).ask("DEL delayed");
    let other = Deployment::start(1, "").unwrap();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("data/released/backup-1.weir");
    std::fs::copy(stored, other.path("stored")).unwrap();
    other.run("restore stored").unwrap();
    assert_eq!(answers(&other), answers(&deployment));
}

#[test]
fn a_restore_replaces_nothing() {
    let deployment = filled(1);
    let before = answers(&deployment);
    let mut client = client(&deployment);
    deployment.run("backup all").unwrap();
    deployment.assert_refused("backup some -s missing", "no key missing");
    assert!(deployment.run("backup some -s s -s text").unwrap().starts_with("backed up 2 keys"));

    deployment.assert_refused("restore all", "the cluster has keys");
    deployment.assert_refused("restore all -s s", "the key s exists");
    deployment.assert_refused("restore all --data-dir node-1", "node-1 is not empty");
    deployment.run("restore all -s s --as earlier").unwrap();
    assert_eq!(client.text("XPENDING earlier g"), client.text("XPENDING s g"));
    assert_eq!(client.text("TTL earlier"), ":-1");
    client.ask("DEL s text empty delayed");
    deployment.run("restore some").unwrap();
    assert!(deployment.run("restore all --resume").unwrap().contains("3 of these keys existed"));
    assert_eq!(answers(&deployment), before);
}

#[test]
fn a_backup_is_continued_by_whole_shards_and_a_spoiled_one_changes_nothing() {
    let deployment = filled(1);
    let other = Deployment::start(1, "").unwrap();
    deployment.run("backup all").unwrap();
    deployment.assert_refused("backup all", "has a complete backup");
    let last = deployment.path("all/shard-0002.weir");
    let restore = format!("restore {}", deployment.path("all").display());
    let mut bytes = std::fs::read(&last).unwrap();
    bytes[20] ^= 1;
    std::fs::write(&last, bytes).unwrap();
    other.assert_refused(&restore, "damaged in shard 2");
    std::fs::remove_file(last).unwrap();
    other.assert_refused(&restore, "incomplete: it ends in shard 2");
    let before = answers(&deployment);
    // `s` is in the first shard, which is not copied again.
    client(&deployment).ask("DEL s");
    deployment.run("backup all").unwrap();
    other.run(&restore).unwrap();
    assert_eq!(answers(&other), before);
}

#[test]
fn a_shard_is_saved_as_of_one_moment_however_slowly_it_is_read() {
    let deployment = Deployment::start(1, "").unwrap();
    let count = add_large(&deployment);
    let mut backup = deployment
        .command("backup -")
        .unwrap()
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut output = backup.stdout.take().unwrap();
    let mut bytes = vec![0; 10_000];
    output.read_exact(&mut bytes).unwrap();
    client(&deployment).ask("XTRIM large MAXLEN 1");
    add_large(&deployment);
    output.read_to_end(&mut bytes).unwrap();
    assert!(backup.wait().unwrap().success());
    std::fs::write(deployment.path("file"), bytes).unwrap();
    let ports = Ports::take(1).unwrap();
    deployment
        .run(&format!(
            "restore file --data-dir new --nodes 1 --shards 4 --base-port {}",
            ports.first_of(1)
        ))
        .unwrap();
    let mut restored = Cluster::of_files(&deployment.path("new"), ports.first_of(1), 1);
    restored.start_all().unwrap();
    assert_eq!(restored.client(0).text("XLEN large"), format!(":{count}"));
    assert_eq!(tests::client::http_get(&restored.nodes[0].http(), "/v1/status").unwrap().0, 200);
}

#[test]
fn a_cluster_that_refuses_appends_for_lack_of_space_is_backed_up() {
    let mut deployment = filled(1);
    let before = deployment.run("backup before").unwrap();
    let node = &mut deployment.nodes[0];
    node.stop().unwrap();
    edit(&node.file, |text| format!("{text}[limits]\ndisk_free_min = \"64TiB\"\n")).unwrap();
    node.start().unwrap();
    let is_full = |status: &serde_json::Value| status["problems"][1]["kind"] == "appends_refused";
    deployment.wait_status("appends to be refused", is_full).unwrap();
    assert_eq!(deployment.run("backup full").unwrap(), before.replace("before", "full"));
    deployment.run("restore full --check").unwrap();
}

#[test]
fn a_restore_adds_the_defaults_of_prefixes_that_have_none() {
    let deployment = Deployment::start(1, "").unwrap();
    let other = Deployment::start(1, "").unwrap();
    let saved = ["XDEFAULTS SET a: KEEP-LEN 5 IDLE-MS 600000", "XDEFAULTS SET b: KEEP-LEN 6"];
    client(&deployment).ask_all(saved.map(String::from)).unwrap();
    assert_eq!(client(&other).text("XDEFAULTS SET b:"), "+OK");
    deployment.run("backup all").unwrap();
    other.run(&format!("restore {}", deployment.path("all").display())).unwrap();
    let both = "*2[*5['a:', 'KEEP-LEN', :5, 'IDLE-MS', :600000], *1['b:']]";
    assert_eq!(client(&other).ask("XDEFAULTS LIST").to_string(), both);
}

#[test]
fn a_copy_under_another_name_is_not_restored_into_the_limits_of_a_prefix() {
    let deployment = filled(1);
    let mut client = client(&deployment);
    deployment.run("backup all").unwrap();
    client.ask("XDEFAULTS SET s. KEEP-LEN 1");
    deployment.assert_refused("restore all -s s --as s.monday", ": XDEFAULTS SET s.monday");
    assert_eq!(client.text("EXISTS s.monday"), ":0");
    client.ask("XDEFAULTS SET s.monday");
    deployment.run("restore all -s s --as s.monday").unwrap();
}

#[test]
fn a_resumed_restore_names_what_differs_and_fails_if_entries_are_missing() {
    let deployment = filled(1);
    let mut client = client(&deployment);
    deployment.run("backup all").unwrap();
    assert_eq!(deployment.run("restore all --resume").unwrap().lines().count(), 2);

    let deleted = client.ask("XADD s * f deleted").as_text().unwrap().to_owned();
    let changes =
        ["XADD s * f later", "SET text other", "ZREM delayed a", &format!("XDEL s {deleted}")];
    client.ask_all(changes.map(String::from)).unwrap();
    let said = deployment.run("restore all --resume").unwrap();
    assert!(said.contains("text has another value") && said.contains("s has "), "{said}");
    assert!(said.contains("delayed has another value"), "{said}");

    client.ask_all(["DEL s text", "XADD s * f early"].map(String::from)).unwrap();
    deployment.assert_refused("restore all --resume", "--stream s --as s.restored");
    assert_eq!(client.text("EXISTS text"), ":1", "the other keys are restored all the same");
    client.ask("DEL s");
    deployment.run("restore all --resume").unwrap();
}

#[test]
fn a_resumed_restore_fails_if_it_leaves_scheduled_entries_out_also_after_a_split() {
    let deployment = Deployment::start(1, "").unwrap();
    let mut client = client(&deployment);
    client.ask_all((0..100).map(|at| format!("XSCHEDULE s IN 3600000 n {at}"))).unwrap();
    deployment.run("backup all").unwrap();
    deployment.run("shards split 0").unwrap();
    assert_eq!(deployment.run("restore all --resume").unwrap().lines().count(), 2);
    client.ask_all(["FLUSHALL", "XSCHEDULE s IN 3600000 n new"].map(String::from)).unwrap();
    let output = deployment.command("restore all --resume").unwrap().output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(!output.status.success() && said.contains("s lacks 100 scheduled entries"), "{said}");
}

#[test]
fn a_restore_does_not_undo_changes_of_users() {
    let deployment = filled(1);
    let other = Deployment::start(1, "").unwrap();
    deployment.run("backup all").unwrap();
    deployment.run("user rm u").unwrap();
    other.add_user("u", "--monitoring").unwrap();
    for target in [&deployment, &other] {
        let before = target.run("user ls").unwrap();
        target.run(&format!("restore {} --resume", deployment.path("all").display())).unwrap();
        assert_eq!(target.run("user ls").unwrap(), before);
    }
}

#[test]
fn a_stream_that_was_renamed_to_its_dead_letter_key_is_restored() {
    let deployment = filled(1);
    let other = Deployment::start(1, "").unwrap();
    assert_eq!(client(&deployment).text("RENAME s {s}dead"), "+OK");
    deployment.run("backup all").unwrap();
    other.run(&format!("restore {}", deployment.path("all").display())).unwrap();
    let range = |deployment| client(deployment).text("XRANGE {s}dead - +");
    assert_eq!(range(&other), range(&deployment));
    assert!(!client(&other).text("XGROUP GETPOLICY {s}dead jobs").contains("{s}dead"));
}

#[test]
fn backups_and_restores_need_permissions_and_are_audited() {
    let deployment = filled(1);
    deployment.run("backup all").unwrap();
    let mut admin = client(&deployment);
    admin.ask("DEL s text");
    std::fs::write(deployment.path("secret"), "secret").unwrap();
    let as_user = |line: &str| format!("{line} --user u --password-file secret");
    deployment.assert_refused(&as_user("backup first -s s"), "no permissions");
    admin.ask("ACL SETUSER u +@all");
    for line in ["backup none", "backup none -s empty", "restore all -s text"] {
        deployment.assert_refused(&as_user(line), "no permissions");
        drop(std::fs::remove_dir_all(deployment.path("none")));
    }
    // Its dead letters would go to a key that the user may not write.
    deployment.assert_refused(&as_user("restore all -s s"), "no permissions");
    deployment.run("restore all -s s").unwrap();
    deployment.run("node replicas 3").unwrap();
    let log = deployment.nodes[0].log_text();
    for action in ["backup shard 0", "restore s", "node replicas 3"] {
        assert!(log.contains(&format!("action=\"{action}\" result=\"OK\"")), "{action}: {log}");
    }
}

#[test]
fn a_node_of_the_old_cluster_cannot_join_the_restored_one() {
    let mut deployment = filled(3);
    let before = answers(&deployment);
    deployment.run("backup all").unwrap();
    deployment.nodes.iter_mut().for_each(|node| node.kill());
    for id in 1..=3 {
        std::fs::rename(
            deployment.path(&format!("node-{id}/data")),
            deployment.path(&format!("old-{id}")),
        )
        .unwrap();
    }
    deployment.nodes.iter_mut().for_each(|node| node.start().unwrap());
    deployment.wait_ready().unwrap();
    deployment.run("restore all").unwrap();
    deployment.nodes[2].stop().unwrap();
    std::fs::remove_dir_all(deployment.path("node-3/data")).unwrap();
    std::fs::rename(deployment.path("old-3"), deployment.path("node-3/data")).unwrap();
    deployment.nodes[2].start().unwrap();
    deployment.wait_logged(2, "belongs to cluster").unwrap();
    assert_eq!(answers(&deployment), before);
}
