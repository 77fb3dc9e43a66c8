//! Lets a released program store a crashed cluster. `WEIR_TEST_UPDATE=1` keeps it, as `crashed.tar.xz`.
//! `WEIR_TEST_COMMIT` chooses an older release, whose program `tests/data/released/build` must have built.

use std::fs;
use std::path::Path;

use base::{Entropy, SeededEntropy};
use serde_json::Value as Json;
use tests::client::{Client, texts};
use tests::cluster::Cluster;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{ARCHIVE, LAGGING, TAIL, assert_opens_whole, has_tail};
use crate::versions::released::{PREVIOUS, RELEASES, Release, Replies, Stored, reply_to, run_tar};
use crate::versions::upgrade::StoreState;

/// The policies of the streams `q0`, `q1` and so on. A release refuses those that it lacks.
const POLICIES: [&str; 6] = [
    "",
    "ACKWAIT 20 BACKOFF 10 MAXDELIVER 2",
    "ACKWAIT 20 MAXDELIVER 3 ORDERBY k",
    "ACKWAIT 20 BACKOFF 10 MAXDELIVER 3 MAXPENDING 4",
    "ACKWAIT 20 MAXDELIVER 3 FAIRBY k",
    "ACKWAIT 20 MAXDELIVER 3 PRIORITYBY k KEEPOUTCOMES 86400000",
];

fn streams() -> impl Iterator<Item = (String, String, &'static str)> {
    let stream = |(index, policy)| (format!("q{index}"), format!("{{q{index}}}:dead"), policy);
    POLICIES.into_iter().enumerate().map(stream)
}

/// A request whose effect differs between the rules of the releases.
fn random_request(random: &SeededEntropy, key: &str, pending_id: &str) -> String {
    let read = format!("XREADGROUP GROUP g c{} COUNT 3", random.below(2));
    let fields = format!("k {}", random.below(3));
    match random.below(24) {
        0..6 => format!("XADD {key} * {fields}"),
        6 => format!("XADD {key} IDMP producer {} * {fields}", random.below(20)),
        7 => format!("XADD {key} MAXLEN 30 * {fields}"),
        8..12 => format!("{read} STREAMS {key} >"),
        12 => format!("{read} STREAMS {key} 0"),
        13 => format!("{read} CLAIM 2 STREAMS {key} >"),
        14 => format!("XAUTOCLAIM {key} g c0 2 0 COUNT 3"),
        15 => format!("XNACK {key} g FAIL IDS 1 {pending_id}"),
        16 => format!("XNACK {key} g FATAL IDS 1 {pending_id}"),
        17 => format!("XNACK {key} g SILENT IDS 1 {pending_id}"),
        18 => format!("XDEL {key} {pending_id}"),
        19 => format!("XGROUP SETID {key} g {pending_id}"),
        20 => format!("XGROUP REDRIVE {key} ADDMISSING RANGE - +"),
        21 => format!("EVAL return(redis.call('xadd',KEYS[1],'*','k','1')) 1 {key}"),
        _ => format!("XACK {key} g {pending_id}"),
    }
}

/// Uses each stream at random. Afterwards no policy or retention changes it by itself.
fn use_streams(client: &mut Client, seed: u64) {
    let random = SeededEntropy::new(seed);
    client.text(&format!("CONFIG SET stream-node-max-entries {}", 5 + seed));
    for (key, dead, policy) in streams() {
        client.text(&format!("XGROUP CREATE {key} g 0 MKSTREAM"));
        client.text(&format!("XGROUP CREATE {dead} g 0 MKSTREAM"));
        client.text(&format!("XCFGSET {key} IDMP-DURATION 86400"));
        client.text(&format!("XCFGSET {key} KEEP-LEN 20"));
        if !policy.is_empty() {
            client.text(&format!("XGROUP SETPOLICY {key} g {policy} DEADLETTER {dead}"));
        }
        for _ in 0..150 {
            let key = if random.below(8) == 0 { &dead } else { &key };
            let pending = client.ask(&format!("XPENDING {key} g"));
            let id = pending.as_items().unwrap()[1].as_text().unwrap_or("1-1");
            client.text(&random_request(&random, key, id));
        }
        // Only the leader knows the time of a read that has found nothing. A claim puts a later time into the log.
        for (key, consumer) in [&key, &dead].into_iter().flat_map(|key| [(key, 0), (key, 1)]) {
            client.text(&format!("XAUTOCLAIM {key} g c{consumer} 86400000 0"));
        }
        client.text(&format!("XCFGSET {key} KEEP-LEN 0"));
        client.text(&format!("XGROUP SETPOLICY {key} g"));
    }
}

fn record(client: &mut Client) -> Replies {
    let keys = texts(&client.ask("KEYS *"));
    let names = |key| [format!("range {key}"), format!("full {key}"), format!("pending {key} g")];
    let reply = |name: String| (name.clone(), reply_to(client, &name));
    keys.iter().flat_map(names).map(reply).collect()
}

/// Kills the lagging node, and later the two others, while the leader waits for its follower.
fn crash(cluster: &mut Cluster) {
    use_streams(&mut cluster.client(0), 0);
    let are_saved = || (0..3).all(|index| StoreState::of(cluster, index).checkpoints.len() == 2);
    wait::until_true("checkpoints of the shard and the meta group", HANG_LIMIT, are_saved).unwrap();
    use_streams(&mut cluster.client(0), 1);
    cluster.nodes[LAGGING].kill();
    let is_served = || cluster.client(0).text("XADD served * f v").contains('-');
    wait::until_true("a leader", HANG_LIMIT, is_served).unwrap();
    let mut client = cluster.client(0);
    client.ask("DEL served");
    use_streams(&mut client, 2);
    fs::write(cluster.dir().join("want.json"), Json::from(record(&mut client)).to_string())
        .unwrap();

    let leader = cluster.leader_of_most().unwrap();
    let mut client = cluster.client(leader);
    cluster.nodes[1 - leader].freeze();
    client.send_line(&format!("XADD {TAIL} * f v")).unwrap();
    wait::until_true("the leader's journal", HANG_LIMIT, || has_tail(cluster, leader)).unwrap();
    cluster.nodes.iter_mut().for_each(tests::cluster::Node::kill);
}

/// Forms a new cluster with the configuration of the release's stored cluster, crashes it, and packs it.
fn store(release: Release, archive: &Path) {
    let stored = Stored::unpack(release);
    let mut cluster = stored.nodes();
    let dirs = [0, 1, 2].map(|index| cluster.data_dir(index));
    dirs.iter().for_each(|dir| fs::remove_dir_all(dir).unwrap());
    cluster.nodes.iter_mut().for_each(|node| node.set_program(release.program()));
    cluster.start_all().unwrap();
    crash(&mut cluster);
    // A node makes this large file again.
    dirs.iter().for_each(|dir| fs::remove_file(dir.join("ballast")).unwrap());
    let names = "want.json cluster.toml node-1 node-1.toml node-2 node-2.toml node-3 node-3.toml";
    run_tar(cluster.dir(), "-c", archive, &Vec::from_iter(names.split(' ')));
}

#[test]
#[ignore = "only in the long form"]
fn a_cluster_that_has_just_crashed_under_the_previous_release_opens_whole() {
    let commit = std::env::var("WEIR_TEST_COMMIT").unwrap_or(PREVIOUS.commit.into());
    let release = RELEASES.into_iter().find(|it| it.commit == commit).unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let is_kept = std::env::var_os("WEIR_TEST_UPDATE").is_some();
    let archive = if is_kept { release.files() } else { scratch.path().into() }.join(ARCHIVE);
    store(release, &archive);
    assert_opens_whole(&archive, &[true, false]);
}
