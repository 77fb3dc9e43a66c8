//! Upgrades from the released versions: their data opens whole, and what is new waits until the upgrade is finished.

mod long;

use std::path::Path;

use anyhow::{anyhow, ensure};
use futures::StreamExt;
use tests::cluster::{Cluster, Options, edit, run};
use tests::grpc::{self, block_on};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use weir_client::{ConsumerOptions, Declaration, Verdict};
use weir_proto::v1::FetchRequest;
use weir_proto::v1::groups_client::GroupsClient;

use crate::versions::released::{
    EIGHTH, FIFTH, FIRST, FOURTH, NINTH, SECOND, SEVENTH, SIXTH, Stored, THIRD,
};

#[test]
#[ignore = "needs Python and libfaketime"]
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
#[ignore = "needs Python and libfaketime"]
fn data_and_backup_of_the_second_release_are_read_completely() {
    let stored = Stored::unpack(SECOND);
    stored.check(&stored.restore(&stored.backup(), &Options::one_node()));
    stored.check_backup_of_stopped_nodes();
    let mut cluster = stored.cluster();
    cluster.start_all().unwrap();
    stored.check(&cluster);
    assert!(!has_strict_rules(&cluster));
    assert!(printed(&cluster, &["group", "ls"], "").contains("workers"));
    // Rules V1 keep this entry, because its block has a young one.
    let mut client = cluster.client(0);
    client.ask("XADD idle 1700000000000-0 f old");
    client.ask("XADD idle * f young");
    client.ask("XCFGSET idle KEEP-MS 3600000");
    assert_refused_until_finished(&cluster, 0, &NEWEST);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    tests::wait::until("an idle shard to switch its rules", HANG_LIMIT, || {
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
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_and_backup_of_the_third_release_are_read_completely() {
    let stored = Stored::unpack(THIRD);
    stored.check(&stored.restore(&stored.backup(), &Options::one_node()));
    stored.check_backup_of_stopped_nodes();
    let mut cluster = stored.cluster();
    cluster.start_all().unwrap();
    stored.check(&cluster);
    assert_eq!(cluster.status().unwrap()["format"], 11);
    assert_refused_until_finished(&cluster, 0, &OF_FORMAT_12);
    let mut client = cluster.client(0);
    assert!(client.text("SCAN 0 TYPE hash").ends_with(", *0[]]"));
    assert_eq!(
        client.call(&["EVAL", "while true do return 1 end", "0"]).unwrap().to_string(),
        ":1"
    );
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    let is_accepted = || !client.text("HLEN newest").contains("weir upgrade finish");
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    client.ask_all(OF_FORMAT_12.map(String::from)).unwrap();
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn a_node_of_any_release_is_promoted_whole_and_keeps_its_format() {
    for (release, format) in [
        (FIRST, 1),
        (SECOND, 7),
        (THIRD, 11),
        (FOURTH, 12),
        (FIFTH, 13),
        (SIXTH, 14),
        (SEVENTH, 15),
        (EIGHTH, 16),
        (NINTH, 17),
    ] {
        let stored = Stored::unpack(release);
        let mut cluster = stored.cluster();
        cluster.nodes.truncate(1);
        let file = cluster.nodes[0].file.to_str().unwrap();
        let mut promote = vec!["promote", "--yes", "--config", file];
        promote.extend((format >= base::Feature::Fences.since().number()).then_some("--drill"));
        let promoted = run(&promote).unwrap();
        assert!(promoted.status.success(), "{promoted:?}");
        cluster.start_all().unwrap();
        stored.check(&cluster);
        assert_eq!(cluster.status().unwrap()["format"], format);
        cluster.client(0).ask("XADD orders * f v");
    }
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_backup_and_repository_of_the_fourth_release_are_read_completely() {
    let stored = Stored::unpack(FOURTH);
    let mut cluster = stored.check_backups_and_start();
    assert_eq!(cluster.status().unwrap()["format"], 12);
    let mut client = cluster.client(0);
    let long_script = ["EVAL", "for i = 1, 200000 do end return 1", "0"];
    let mut has_rules_13 = || client.call(&long_script).unwrap().to_string() == ":1";
    assert!(!has_rules_13());
    assert_refused_until_finished(&cluster, 0, &OF_FORMAT_13);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    tests::wait::until_true("rules V13", HANG_LIMIT, has_rules_13).unwrap();
    client.ask("XGROUP CREATE newest g 0 MKSTREAM");
    let is_accepted = || !client.text("XGROUP REASONS newest g").contains("weir upgrade finish");
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    client.ask_all(OF_FORMAT_13.map(String::from)).unwrap();
    client.ask("DEL newest");
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_backup_and_repository_of_the_fifth_release_are_read_completely() {
    let stored = Stored::unpack(FIFTH);
    let mut cluster = stored.check_backups_and_start();
    assert_eq!(cluster.status().unwrap()["format"], 13);
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    assert_refused_until_finished(&cluster, 0, &OF_FORMAT_14);
    assert_groups_are_declared_in_an_older_format(&cluster);
    assert_a_call_has_one_last_delivery_at_a_time(&cluster);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    let mut client = cluster.client(0);
    let is_accepted = || client.text(OF_FORMAT_14[0]) == "+OK";
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    client.ask_all(OF_FORMAT_14.map(String::from)).unwrap();
    client.ask("DEL newest {newest}:dead {newest}:other");
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_backup_and_repository_of_the_sixth_release_are_read_completely() {
    let stored = Stored::unpack(SIXTH);
    let mut cluster = stored.check_backups_and_start();
    assert_eq!(cluster.status().unwrap()["format"], 14);
    assert_refused_until_finished(&cluster, 0, &[OF_FORMAT_15, OF_FORMAT_16]);
    let mut client = cluster.client(1);
    let append = "XADD newest IDMP producer 1 * f v";
    let id = client.ask(append);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    let is_accepted = || client.text(OF_FORMAT_15) == "+OK";
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    assert_eq!(client.ask(append), id);
    client.ask(OF_FORMAT_16);
    client.ask("DEL newest");
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_backup_and_repository_of_the_seventh_release_are_read_completely() {
    let stored = Stored::unpack(SEVENTH);
    let mut cluster = stored.check_backups_and_start();
    assert_eq!(cluster.status().unwrap()["format"], 15);
    let mut client = cluster.client(1);
    let computed = "EVAL return(redis.call(unpack(ARGV))) 1 newest XLEN newest";
    assert!(client.text(computed).contains("must be a string literal"));
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    let is_accepted = || client.text(computed) == ":0";
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_backup_and_repository_of_the_eighth_release_are_read_completely() {
    let stored = Stored::unpack(EIGHTH);
    let mut cluster = stored.check_backups_and_start();
    assert_eq!(cluster.status().unwrap()["format"], 16);
    let mut client = cluster.client(1);
    client.ask("XGROUP CREATE newest g 0 MKSTREAM");
    assert_refused_until_finished(&cluster, 1, &OF_FORMAT_17);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    let is_accepted = || client.text(OF_FORMAT_17[0]) == "+OK";
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    client.ask_all(OF_FORMAT_17.map(String::from)).unwrap();
    client.ask("DEL newest");
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_backup_and_repository_of_the_ninth_release_are_read_completely() {
    let stored = Stored::unpack(NINTH);
    let mut cluster = stored.check_backups_and_start();
    assert_eq!(cluster.status().unwrap()["format"], 17);
    let mut client = cluster.client(1);
    client.ask("XGROUP CREATE newest g 0 MKSTREAM");
    assert_refused_until_finished(&cluster, 1, &[OF_FORMAT_18]);
    let append = || {
        let entries = weir_client::AppendAll::to("newest").entry([("f", "1")]).entry([("f", "2")]);
        let once = weir_client::Conditions::default().once("shop", "order-7");
        block_on(async { grpc::client(&cluster, 1).append_all(entries, once).await }).unwrap()
    };
    let ids = append();
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    let is_accepted = || client.text(OF_FORMAT_18) == "+OK";
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    assert_eq!(append(), ids);
    client.ask("DEL newest");
    cluster.restart(0).unwrap();
    stored.check(&cluster);
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

fn assert_groups_are_declared_in_an_older_format(cluster: &Cluster) {
    block_on(async {
        let group = grpc::client(cluster, 0).group("newest", "g");
        let declared = group.declare(Declaration::default().protect(true)).await.unwrap();
        assert!(declared.warnings[0].contains("weir upgrade finish"), "{declared:?}");
        drop(group.declare(Declaration::default().deliveries_max(2)).await.unwrap());
        let policy = group.status().await.unwrap().policy.unwrap();
        assert_eq!((policy.protect, policy.dead_letter), (true, Some((2, "{newest}:dead".into()))));
    });
}

/// Before format 14, the call itself sees to this.
fn assert_a_call_has_one_last_delivery_at_a_time(cluster: &Cluster) {
    let mut redis = cluster.client(1);
    redis.ask_all((1..=3).map(|ms| format!("XADD newest {ms} f v"))).unwrap();
    block_on(async {
        let group = grpc::client(cluster, 0).group("newest", "g");
        let mut consumer = group.consume(ConsumerOptions::default());
        let mut next = async || consumer.next().await.unwrap().unwrap();
        for delivery in [next().await, next().await, next().await] {
            delivery.settle(Verdict::Retry).await.unwrap();
        }
        let first = next().await;
        // New entries pass those that wait for their last delivery.
        redis.ask("XADD newest 4 f v");
        let new = next().await;
        assert_eq!([first.entry.id.ms, new.entry.id.ms], [1, 4]);
        first.ack().await.unwrap();
        let second = next().await;
        // The call also notices a settlement that went past it.
        redis.ask("XACK newest g 2-0");
        assert_eq!([second.entry.id.ms, next().await.entry.id.ms], [2, 3]);
    });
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
    tests::wait::until_true("rules V10", HANG_LIMIT, are_strict).unwrap();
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

/// Requests that nodes of the third release couldn't apply. Together they leave nothing behind.
const OF_FORMAT_12: [&str; 6] = [
    "HSET newest f v",
    "HGET newest f",
    "EVAL redis.call('hdel',KEYS[1],'f') 1 newest",
    "EVAL redis.call('publish','news','text') 0",
    "EVAL return(cjson.encode(ARGV)) 0",
    "EVAL return(ARGV[1]:len()) 0 text",
];

/// Requests that nodes of the fourth release couldn't apply.
const OF_FORMAT_13: [&str; 7] = [
    "XGROUP SETPOLICY newest g FAIRBY f",
    "XGROUP SETPOLICY newest g RATE 1 1000",
    "XGROUP SETPOLICY newest g MAXBACKLOG 1",
    "XNACK newest g FAIL IDS 1 1-0 REASON why",
    "XGROUP REASONS newest g",
    "XSCHEDULE newest EVERY 60000 NAME often f v",
    "XSCHEDULE newest CRON @daily NAME daily f v",
];

/// Requests that nodes of the fifth release couldn't apply.
const OF_FORMAT_14: [&str; 8] = [
    "XGROUP SETPOLICY newest g DEADLETTER {newest}:dead",
    "XSCHEDULE newest EVERY 60000 NAME often NOOVERLAP f v",
    "RPUSH {newest}:other a",
    "LLEN {newest}:other",
    "EVAL redis.call('lpop',KEYS[1]) 1 {newest}:other",
    "HINCRBYFLOAT {newest}:other f 0.5",
    "EVAL redis.call(ARGV[1],'news','text') 0 PUBLISH",
    "EVAL if(ARGV[1])then(ARGV).n=redis.call('hexpire')end 0",
];

/// A request that nodes of the sixth release couldn't apply.
const OF_FORMAT_15: &str = "CONFIG SET shard-collections-max-bytes 256mb";

/// A request that nodes of the seventh release couldn't apply.
const OF_FORMAT_16: &str = "XADDMULTI 1 newest TO newest FIELDS 1 f v";

/// A request that nodes of the ninth release couldn't apply.
const OF_FORMAT_18: &str = "XGROUP SETPOLICY newest g NOPROTECT";

/// Requests that nodes of the eighth release couldn't apply.
const OF_FORMAT_17: [&str; 5] = [
    "XGROUP SETPOLICY newest g PRIORITYBY f",
    "XGROUP SETPOLICY newest g KEEPOUTCOMES 1000",
    "XGROUP STATE newest g 1-0",
    "XGROUP COMPLETE newest g 1-0 result",
    "XGROUP CANCEL newest g 1-0",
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
    tests::wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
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
    tests::wait::until("the node to learn the format", HANG_LIMIT, || {
        match client.text("GET value") {
            reply if reply == "nil" => Ok(()),
            reply => Err(anyhow!(reply)),
        }
    })
    .unwrap();
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask_all(NEWER.map(String::from)).unwrap();
}

pub(crate) fn restart_as(cluster: &mut Cluster, index: usize, program: &Path) {
    let node = &mut cluster.nodes[index];
    node.stop().unwrap();
    node.set_program(program.to_owned());
    node.start().unwrap();
    cluster.wait_ready(HANG_LIMIT).unwrap();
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
#[ignore = "needs Python and libfaketime"]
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
    cluster.wait_ready(HANG_LIMIT).unwrap();
    assert_eq!(cluster.status().unwrap()["format"], 1);
    stored.check(&cluster);
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn zones_and_new_addresses_are_recorded_only_once_the_upgrade_is_finished() {
    let stored = Stored::unpack(SECOND);
    let mut cluster = stored.cluster();
    let old = cluster.nodes[0].resp();
    let new = old.replace("127.0.0.1", "localhost");
    edit(&cluster.dir().join("cluster.toml"), |text| text.replace(&old, &new)).unwrap();
    edit(&cluster.nodes[0].file, |text| text.replace("[node]\n", "[node]\nzone = 'a'\n")).unwrap();
    cluster.start_all().unwrap();
    let wait_for = |holds: &dyn Fn(&serde_json::Value) -> bool| {
        tests::wait::until("the status", HANG_LIMIT, || {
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
