//! `weir shards` on real nodes. `timed/split.rs` has the limit for the pause.
//!
//! The hash tags `{b}`, `{c}` and `{a}` have the slots 3300, 7365 and 15495: one in each third.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::process::Stdio;
use std::time::Duration;

use anyhow::ensure;
use futures::TryStreamExt;
use resp::Value;
use serde_json::json;
use tests::blocked::until_blocked;
use tests::client::{Client, texts};
use tests::cluster::{Cluster, Deployment, Login, Node, Options, edit, run, weir_command};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::traffic::Traffic;
use tests::workers::{Work, Workers};
use tests::writers::{self, Plan, Writers};
use tests::{grpc, wait};

const TAGS: [&str; 3] = ["{b}", "{c}", "{a}"];

/// One of everything that a shard has, for the hash tag in place of `#`.
const CONTENTS: [&str; 14] = [
    "XADD #s 1-1 f a",
    "XADD #s 1-2 f b",
    "XADD #s 1-3 f c",
    "XDEL #s 1-2",
    "XGROUP CREATE #s g 0",
    "XREADGROUP GROUP g c COUNT 1 STREAMS #s >",
    "XGROUP CREATE #s jobs $",
    "XGROUP SETPOLICY #s jobs MAXDELIVER 3 DEADLETTER #dead",
    "XADD #once IDMP producer 1 * f v",
    "SET #text value PXAT 99999999999999",
    "HSET #hash b 1 a 2",
    "ZADD #sorted 2 a 1.5 b",
    "XGROUP CREATE #empty g $ MKSTREAM",
    "XGROUP CREATECONSUMER #empty g c",
];

const QUESTIONS: [&str; 11] = [
    "XRANGE #s - +",
    "XINFO GROUPS #s",
    "XPENDING #s g",
    "XGROUP GETPOLICY #s jobs",
    "XADD #once IDMP producer 1 * f v",
    "XLEN #once",
    "GET #text",
    "PEXPIRETIME #text",
    "HGETALL #hash",
    "ZRANGE #sorted 0 -1 WITHSCORES",
    "XINFO GROUPS #empty",
];

fn tagged(lines: &[&str]) -> Vec<String> {
    TAGS.iter().flat_map(|tag| lines.iter().map(move |line| line.replace('#', tag))).collect()
}

fn answers(client: &mut Client) -> Vec<String> {
    tagged(&QUESTIONS).iter().map(|line| client.ask(line).to_string()).collect()
}

/// Stores [`CONTENTS`], and returns the answers to [`QUESTIONS`].
fn fill(client: &mut Client) -> Vec<String> {
    client.ask_all(tagged(&CONTENTS)).unwrap();
    answers(client)
}

fn client(deployment: &Deployment, index: usize) -> Client {
    deployment.client(&deployment.nodes[index].resp()).unwrap()
}

/// Appends each entry twice with the same request id, and consumes it through a group.
struct Consumer {
    key: String,
    count: u64,
}

impl Work for Consumer {
    fn turn(&mut self, client: &mut Client) -> io::Result<Duration> {
        self.count += 1;
        let Self { key, count } = self;
        let append = format!("XADD {key} IDMP producer {count} * n {count}");
        let id = client.ask(&append);
        assert_eq!(client.ask(&append), id);
        let read = client.text(&format!("XREADGROUP GROUP g c STREAMS {key} >"));
        assert_eq!(read, format!("*1[*2['{key}', *1[*2[{id}, *2['n', '{count}']]]]]"));
        assert_eq!(client.text(&format!("XACK {key} g {}", id.as_text().unwrap())), ":1");
        Ok(Duration::from_millis(5))
    }
}

/// Blocked reads, each with the key whose new entry must wake it. The last two read both sides.
const READS: [(&str, &str); 6] = [
    ("XREAD BLOCK 0 STREAMS {b}one $", "{b}one"),
    ("XREAD BLOCK 0 STREAMS {a}one $", "{a}one"),
    ("XREADGROUP GROUP g c BLOCK 0 STREAMS {b}empty >", "{b}empty"),
    ("XREADGROUP GROUP g c BLOCK 0 STREAMS {a}empty >", "{a}empty"),
    ("XREAD BLOCK 0 STREAMS {b}two {a}two $ $", "{a}two"),
    ("XREAD BLOCK 0 STREAMS {a}three {b}three $ $", "{b}three"),
];

fn block_readers(cluster: &Cluster) -> Vec<Client> {
    let block = |(at, (line, _)): (usize, &(&str, &str))| {
        let mut reader = cluster.client(at % 3);
        reader.send_line(line).unwrap();
        reader
    };
    let readers = READS.iter().enumerate().map(block).collect();
    (0..3).for_each(|index| until_blocked(&mut cluster.client(index), 2).unwrap());
    readers
}

/// Checks that DBSIZE, KEYS and SCAN have each of these keys once.
fn assert_keys(client: &mut Client, expected: &BTreeSet<String>) {
    assert_eq!(client.text("DBSIZE"), format!(":{}", expected.len()));
    let mut cursor = "0".to_owned();
    let mut scanned = Vec::new();
    loop {
        let reply = client.ask(&format!("SCAN {cursor} COUNT 50"));
        let [next, keys] = reply.as_items().unwrap() else { panic!("{reply}") };
        scanned.extend(texts(keys));
        cursor = next.as_text().unwrap().to_owned();
        if cursor == "0" {
            break;
        }
    }
    for mut found in [scanned, texts(&client.ask("KEYS *"))] {
        found.sort();
        assert_eq!(found, Vec::from_iter(expected.iter().cloned()));
    }
}

/// Waits until CLUSTER SLOTS has these ranges.
fn wait_ranges(client: &mut Client, expected: &[(i64, i64)]) {
    let range = |it: &Value| {
        let [first, last, ..] = it.as_items().unwrap() else { panic!("{it}") };
        (first.as_integer().unwrap(), last.as_integer().unwrap())
    };
    wait::until("the new slots", HANG_LIMIT, || {
        let reply = client.ask("CLUSTER SLOTS");
        let mut ranges: Vec<_> = reply.as_items().unwrap().iter().map(range).collect();
        ranges.sort_unstable();
        ensure!(ranges == expected, "{reply}");
        Ok(())
    })
    .unwrap();
}

/// Checks that each node's data is intact, and has the shard that a first split adds.
fn verify_all(cluster: &Cluster) {
    for index in 0..cluster.nodes.len() {
        let report = printed(cluster, &["verify", cluster.data_dir(index).to_str().unwrap()], "");
        assert!(report.contains("store: shard 1: checkpoint"), "{report}");
    }
}

#[test]
fn a_split_under_load_loses_nothing_and_gives_no_client_an_error() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    let before = fill(&mut client);
    client.ask_all((0..500).map(|number| format!("XADD many-{number} * f v"))).unwrap();
    client.ask_all(tagged(&["XGROUP CREATE #work g 0 MKSTREAM"])).unwrap();
    let addresses: Vec<_> = cluster.nodes.iter().map(Node::resp).collect();
    let consumer = |tag| Consumer { key: format!("{tag}work"), count: 0 };
    let consumers = Workers::start(&addresses, TAGS.map(consumer));
    let writers = Writers::start(&Plan { addresses, pipeline_max: 16, ..Plan::default() });
    let traffic = Traffic::start(&cluster.nodes, &Login::default(), "s");
    let readers = block_readers(&cluster);
    writers.wait_more(1_000, HANG_LIMIT).unwrap();
    traffic.wait_more().unwrap();
    let mut keys = BTreeSet::from_iter(texts(&client.ask("KEYS *")));

    let began = wait::now();
    let slots = printed(&cluster, &["shards", "split"], "");
    assert_eq!(slots, "shard 0 has slots 0-8191\nshard 1 has slots 8192-16383\n");
    writers.wait_more(1_000, HANG_LIMIT).unwrap();
    assert!(consumers.finish().unwrap().iter().all(|it| it.count > 0));
    let written = traffic.finish().unwrap();
    let ops = writers.finish_and_check(&mut cluster, HANG_LIMIT).unwrap();
    let pauses = ops.iter().filter(|op| op.ret >= began).map(|op| op.ret - op.call);
    println!("longest pause: {:.2?}", pauses.max().unwrap());
    writers::check_no_errors(&ops).unwrap();
    assert_eq!(answers(&mut client), before);
    for (mut reader, (line, key)) in readers.into_iter().zip(READS) {
        client.ask(&format!("XADD {key} 5-1 f v"));
        let expected = format!("*1[*2['{key}', *1[*2['5-1', *2['f', 'v']]]]]");
        assert_eq!(reader.reply().unwrap().to_string(), expected, "{line}");
        keys.insert(key.to_owned());
    }
    for index in 0..3 {
        assert_keys(&mut cluster.client(index), &keys);
        let mut aware = Client::open(&cluster.nodes[index].resp_cluster()).unwrap();
        wait_ranges(&mut aware, &[(0, 8191), (8192, 16_383)]);
    }

    let before = answers(&mut client);
    cluster.stop().unwrap();
    verify_all(&cluster);
    let file = std::fs::read_to_string(cluster.dir().join("cluster.toml")).unwrap();
    assert!(file.contains("shards = 1\n"));
    cluster.start_all().unwrap();
    let mut client = cluster.client(1);
    assert_eq!(answers(&mut client), before);
    written.check(&cluster.nodes[2], &Login::default()).unwrap();
    assert_keys(&mut client, &keys);
    client.ask("FLUSHALL");
    assert_keys(&mut cluster.client(2), &BTreeSet::new());
}

#[test]
fn a_node_that_was_down_during_a_split_gets_the_new_shard() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let before = fill(&mut cluster.client(0));
    cluster.nodes[2].kill();
    cluster.wait_ready(HANG_LIMIT).unwrap();
    printed(&cluster, &["shards", "split"], "");
    cluster.client(0).ask("XADD {a}later 1-1 f v");
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
    assert_eq!(cluster.wait_level(HANG_LIMIT).unwrap().len(), 3, "two shards and the meta group");
    // From here on, no majority is without the node that was down.
    cluster.nodes[0].stop().unwrap();
    let mut client = cluster.client(2);
    assert_eq!(answers(&mut client), before);
    assert_eq!(client.text("XLEN {a}later"), ":1");
    cluster.stop().unwrap();
    verify_all(&cluster);
}

#[test]
fn a_shard_is_split_into_three_that_spread_over_the_nodes() {
    let deployment = Deployment::start(4, "").unwrap();
    // The shard forms on all four nodes, and cannot be split before it has left one.
    deployment.wait_logged(3, "deleted a shard that has moved").unwrap();
    let before = fill(&mut client(&deployment, 0));
    let traffic = Traffic::start(&deployment.nodes, &deployment.login(), "s");
    traffic.wait_more().unwrap();
    assert_eq!(
        deployment.run("shards split --into 3").unwrap(),
        "shard 0 has slots 0-5461\nshard 2 has slots 5462-10922\nshard 1 has slots 10923-16383\n"
    );
    deployment
        .wait_status("every node to have a replica", |status| {
            let shards = status["shards"].as_array().unwrap();
            let has_one = |id: u64| {
                let mut data = shards.iter().filter(|it| it["shard"] != "meta");
                data.any(|it| it["voters"].as_array().unwrap().contains(&json!(id)))
            };
            (1..=4).all(has_one) && shards.iter().all(|it| it["moving_to"] == json!([]))
        })
        .unwrap();
    traffic.finish().unwrap().check(&deployment.nodes[3], &deployment.login()).unwrap();
    for index in 0..4 {
        assert_eq!(answers(&mut client(&deployment, index)), before);
        let mut aware = deployment.client(&deployment.nodes[index].resp_cluster()).unwrap();
        wait_ranges(&mut aware, &[(0, 5461), (5462, 10_922), (10_923, 16_383)]);
    }
    let list = deployment.run("shards list --json").unwrap();
    let rows: Vec<serde_json::Value> =
        list.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(rows[2]["first_slot"], 5462, "{list}");
    let keys: u64 = rows.iter().map(|row| row["keys"].as_u64().unwrap()).sum();
    assert_eq!(client(&deployment, 0).text("DBSIZE"), format!(":{keys}"), "{list}");
    assert!(deployment.run("shards list").unwrap().contains("10923-16383"));
}

#[test]
fn a_split_needs_a_shard_one_of_its_slots_and_a_permission() {
    let deployment = Deployment::start(1, "--shards 2").unwrap();
    let user = deployment.add_user("u", "--monitoring").unwrap();
    std::fs::write(deployment.path("secret"), user.password.unwrap()).unwrap();
    for (options, words) in [
        ("", "name one of the 2 shards"),
        ("7", "there is no shard 7"),
        ("0 --at 0", "slot"),
        ("0 --at 9000", "slot"),
        ("1 --at 16384", "there is no slot 16384"),
        ("0 --into 1", "invalid value"),
        ("--cancel", "no split is under way"),
        ("0 --user u --password-file secret", "no permissions"),
    ] {
        let output =
            deployment.command(&format!("shards split {options}")).unwrap().output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        println!("{options}: {error}");
        assert!(output.status.code() == Some(1) && error.contains(words), "{options}: {output:?}");
    }
    for _ in 0..2 {
        let slots = deployment.run("shards split 0 --at 8191").unwrap();
        assert_eq!(slots, "shard 0 has slots 0-8190\nshard 2 has slots 8191-8191\n");
    }
    deployment.assert_refused("shards split 2", "too few for 2 shards");
    assert!(
        deployment.nodes[0].log_text().contains("action=\"shards split 0 at 8191\" result=\"OK\"")
    );
}

#[test]
fn a_split_waits_for_disk_space_refuses_backups_and_is_cancelled() {
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    let before = fill(&mut cluster.client(0));
    let node = cluster.nodes[0].grpc();
    let short = "[limits]\ndisk_free_min = \"64TiB\"\n";
    edit(&cluster.nodes[0].file, |text| format!("{text}{short}")).unwrap();
    cluster.restart(0).unwrap();
    let mut split = weir_command().unwrap();
    let split = split.args(["shards", "split", "--node", &node]).stderr(Stdio::piped()).spawn();
    wait::until("the split to begin", HANG_LIMIT, || {
        let status = printed(&cluster, &["status"], "");
        ensure!(status.contains("shard 0 is being split at slot 8192"), status);
        Ok(())
    })
    .unwrap();
    assert_eq!(cluster.status().unwrap()["split"]["stage"], "copying");
    let dir = cluster.dir().join("backup");
    let backup = run(&["backup", dir.to_str().unwrap(), "--node", &node]).unwrap();
    assert!(String::from_utf8_lossy(&backup.stderr).contains("is being split"), "{backup:?}");
    assert!(!backup.status.success() && !dir.exists());

    let cancelled = printed(&cluster, &["shards", "split", "--cancel"], "");
    assert_eq!(cancelled, "the split of shard 0 is cancelled\n");
    let split = split.unwrap().wait_with_output().unwrap();
    assert!(String::from_utf8_lossy(&split.stderr).contains("was cancelled"), "{split:?}");
    assert_eq!(split.status.code(), Some(1));
    cluster.stop().unwrap();
    printed(&cluster, &["verify", cluster.data_dir(0).to_str().unwrap()], "");
    edit(&cluster.nodes[0].file, |text| text.replace(short, "")).unwrap();
    cluster.start_all().unwrap();
    assert!(printed(&cluster, &["shards", "split"], "").contains("shard 1 has slots 8192-"));
    assert_eq!(answers(&mut cluster.client(0)), before);
}

#[test]
fn a_backup_after_a_split_has_every_key_once() {
    let deployment = Deployment::start(3, "").unwrap();
    let other = Deployment::start(1, "").unwrap();
    let before = fill(&mut client(&deployment, 0));
    deployment.run("shards split --at 5000").unwrap();
    let keys = BTreeSet::from_iter(texts(&client(&deployment, 0).ask("KEYS *")));
    let backed_up = deployment.run("backup all").unwrap();
    assert!(backed_up.starts_with(&format!("backed up {} keys", keys.len())), "{backed_up}");
    other.run(&format!("restore {}", deployment.path("all").display())).unwrap();
    assert_eq!(answers(&mut client(&other, 0)), before);
    assert_keys(&mut client(&other, 0), &keys);

    client(&deployment, 0).ask("FLUSHALL");
    deployment.run("restore all").unwrap();
    assert_eq!(answers(&mut client(&deployment, 1)), before);
}

#[test]
fn a_backup_that_a_split_overtakes_fails_and_is_not_continued() {
    let deployment = Deployment::start(1, "--shards 2").unwrap();
    fill(&mut client(&deployment, 0));
    // More than pipes, sockets and the windows of gRPC hold together.
    let large = (0..300).map(|_| format!("XADD {{b}}large * f {}", "x".repeat(100_000)));
    client(&deployment, 0).ask_all(large).unwrap();
    deployment.run("backup interrupted").unwrap();
    std::fs::remove_file(deployment.path("interrupted/shard-0001.weir")).unwrap();
    let mut backup = deployment.command("backup -").unwrap();
    let mut backup = backup.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut bytes = vec![0; 10_000];
    backup.stdout.as_mut().unwrap().read_exact(&mut bytes).unwrap();

    deployment.run("shards split 1").unwrap();
    let output = backup.wait_with_output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("begin a new backup"), "{error}");
    std::fs::write(deployment.path("piped"), [bytes, output.stdout].concat()).unwrap();
    deployment.assert_refused("restore piped --check", "the backup is incomplete");
    deployment.assert_refused("backup interrupted", "from before a shard was split");
    deployment.assert_refused("restore interrupted --check", "the backup is incomplete");

    // A program of an earlier version does not say how many shards it has listed.
    let error = grpc::block_on(async {
        let client = deployment.login().grpc(&[deployment.nodes[0].grpc()]);
        client.back_up(1, Vec::new()).await.unwrap().try_next().await.unwrap_err()
    });
    assert!(matches!(error, weir_client::Error::Refused(_)), "{error}");
}
