//! Upgrades from a released version: its data can be opened, and both versions run in one cluster until the upgrade is
//! finished. `scripts/test --all` builds the released version and names it in `WEIR_TEST_RELEASED`.

use std::path::{Path, PathBuf};
use std::process::Command;

use base::Clock;
use resp::Value;
use rpc::v1::FetchRequest;
use rpc::v1::groups_client::GroupsClient;
use serde_json::Value as Json;
use tests::client::Client;
use tests::cluster::{Cluster, Login, Options, Ports, READY_WAIT, run, weir};
use tests::grpc::{self, block_on};
use tests::machine::clock::Clocks;
use tests::shell::printed;
use tests::skips::skip;
use tests::traffic::Traffic;
use tests::writers::{Plan, Writers};

/// The first port of the stored cluster, whose addresses are part of its data.
const STORED_PORT: u16 = 26_000;

/// The Unix time an hour after the stored cluster was written.
const STORED_AT_SECONDS: i64 = 1_797_899_400;

/// The commit of the released version.
const RELEASED: &str = "0deac5c";

/// A reply as the recording has it: each byte of a string is a character.
fn json(value: &Value) -> Json {
    if let Some(items) = value.as_items() {
        return items.iter().map(json).collect();
    }
    match (value.as_integer(), value.as_bytes()) {
        (Some(number), _) => number.into(),
        (_, Some(bytes)) => bytes.iter().map(|byte| char::from(*byte)).collect::<String>().into(),
        _ => Json::Null,
    }
}

/// Sends the request that a recorded reply's name stands for, such as `range KEY`.
fn reply_to(client: &mut Client, name: &str) -> Json {
    let bytes = |text: &str| text.chars().map(|one| one as u8).collect::<Vec<u8>>();
    let words: Vec<Vec<u8>> = name.split(' ').map(bytes).collect();
    let key = words.get(1).cloned().unwrap_or_default();
    let call = |client: &mut Client, words: &[&[u8]]| json(&client.call(words).unwrap());
    match words[0].as_slice() {
        b"keys" => {
            let mut keys = call(client, &[b"KEYS", b"*"]);
            keys.as_array_mut().unwrap().sort_by_key(ToString::to_string);
            keys
        }
        b"range" => call(client, &[b"XRANGE", &key, b"-", b"+"]),
        b"ttl" => call(client, &[b"PEXPIRETIME", &key]),
        b"config" => call(client, &[b"CONFIG", b"GET", &key]),
        b"full" => {
            let all = call(client, &[b"XINFO", b"STREAM", &key, b"FULL", b"COUNT", b"0"]);
            let lasts = |pair: &&[Json]| !pair[0].as_str().unwrap().starts_with("radix-tree");
            all.as_array().unwrap().chunks(2).filter(lasts).flatten().cloned().collect()
        }
        b"pending" => {
            let all = call(client, &[b"XPENDING", &key, &words[2], b"-", b"+", b"1000000"]);
            // All but the idle time.
            let lasting = |one: &Json| Json::from([0, 1, 3].map(|at| one[at].clone()).to_vec());
            all.as_array().unwrap().iter().map(lasting).collect()
        }
        other => panic!("a recorded reply of unknown kind: {other:?}"),
    }
}

/// Sets the nodes' clocks to the time of the stored cluster, whose request ids expire after a day.
fn set_clocks_back(cluster: &mut Cluster, clocks: &Clocks) {
    let variables = clocks.variables(0).unwrap().into_iter();
    let variables: Vec<_> = variables.map(|(name, value)| format!("{name}={value}")).collect();
    let program: Vec<_> = ["env"].into_iter().chain(variables.iter().map(String::as_str)).collect();
    cluster.nodes.iter_mut().for_each(|node| node.run_under(&program));
    clocks.set(0, STORED_AT_SECONDS - base::SystemClock.wall_ms().cast_signed() / 1000).unwrap();
}

/// The data directories that the released version has stored, and what it answered.
struct Stored {
    dir: tempfile::TempDir,
    want: serde_json::Map<String, Json>,
    clocks: Clocks,
    _ports: Ports,
}

impl Stored {
    fn unpack() -> Self {
        let ports = Ports::take_at(STORED_PORT).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(RELEASED);
        let python = std::env::var("WEIR_TEST_PYTHON").unwrap_or_else(|_| "python3".into());
        let unpack = ["-m", "tarfile", "-e"].map(str::to_owned);
        let unpacked = Command::new(python)
            .args(unpack)
            .args([&archive.join("data.tar.xz"), dir.path()])
            .output()
            .unwrap();
        assert!(unpacked.status.success(), "{unpacked:?}");
        let want = std::fs::read_to_string(dir.path().join("want.json")).unwrap();
        let want: serde_json::Map<String, Json> = serde_json::from_str(&want).unwrap();
        let clocks = Clocks::find().expect("scripts/fault-tools installs it");
        Self { dir, want, clocks, _ports: ports }
    }

    fn cluster(&self) -> Cluster {
        let mut cluster = Cluster::of_files(self.dir.path(), STORED_PORT, 3);
        set_clocks_back(&mut cluster, &self.clocks);
        cluster
    }

    fn check(&self, cluster: &Cluster) {
        let mut checked = 0;
        for index in 0..cluster.nodes.len() {
            let mut client = cluster.client(index);
            for (name, want) in self.want.iter().filter(|(name, _)| *name != "version") {
                let got = reply_to(&mut client, name);
                assert!(got == *want, "node {}: {name}: {got}\nis not\n{want}", index + 1);
                checked += 1;
            }
        }
        assert!(checked > 30 * cluster.nodes.len(), "{checked}");
    }

    /// Restores a backup of two directories, which no newer program has opened yet.
    fn check_backup_of_stopped_nodes(&self) {
        let path = |name| self.dir.path().join(name).display().to_string();
        let [backup, one, other] = ["rescued", "node-1", "node-3"].map(path);
        let made = run(&["backup", &backup, "--data-dir", &one, "--data-dir", &other]).unwrap();
        assert!(made.stdout.ends_with(b"no acknowledged write is missing\n"), "{made:?}");
        let mut restored = Cluster::prepare(&Options::one_node()).unwrap();
        set_clocks_back(&mut restored, &self.clocks);
        restored.start_all().unwrap();
        printed(&restored, &["restore", &backup], "");
        self.check(&restored);
    }
}

#[test]
fn data_of_a_released_version_is_read_completely() {
    let stored = Stored::unpack();
    stored.check_backup_of_stopped_nodes();
    let mut cluster = stored.cluster();
    cluster.start_all().unwrap();
    stored.check(&cluster);
    let (backup, mut restored) = (
        cluster.dir().join("backup").display().to_string(),
        Cluster::prepare(&Options::default()).unwrap(),
    );
    printed(&cluster, &["backup", &backup], "");
    set_clocks_back(&mut restored, &stored.clocks);
    restored.start_all().unwrap();
    printed(&restored, &["restore", &backup], "");
    stored.check(&restored);
    cluster.client(1).ask("XADD orders * f v");
    assert_newer_requests_are_refused(&cluster, 0);
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    use_newer_requests(&cluster);
    cluster.stop().unwrap();
}

/// Requests that nodes of the released version couldn't apply, in an order in which they succeed.
const NEWER: [&str; 5] = [
    "ACL SETUSER someone",
    "XGROUP SETPOLICY jobs g ACKWAIT 1000",
    "XGROUP REDRIVE jobs RANGE - +",
    "SET value 1",
    "GET value",
];

/// Checks a node of the new version before the upgrade is finished.
fn assert_newer_requests_are_refused(cluster: &Cluster, index: usize) {
    let mut client = cluster.client(index);
    for request in NEWER {
        let refused = client.text(request);
        assert!(refused.contains("weir upgrade finish"), "{request}: {refused}");
    }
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
            reply => Err(reply),
        }
    })
    .unwrap();
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask_all(NEWER.map(String::from)).unwrap();
}

/// The released program, if it was built.
fn released() -> Option<PathBuf> {
    let named = std::env::var_os("WEIR_TEST_RELEASED").map(PathBuf::from);
    if named.is_none() {
        skip(
            "released and new nodes in one cluster: `scripts/test --all` builds the released version",
        );
    }
    named
}

/// Restarts a node with another program while the writers go on.
fn switch(cluster: &mut Cluster, index: usize, program: &Path, writers: &Writers) {
    restart_as(cluster, index, program);
    writers.wait_more(200, READY_WAIT).unwrap();
}

fn restart_as(cluster: &mut Cluster, index: usize, program: &Path) {
    let node = &mut cluster.nodes[index];
    node.stop().unwrap();
    node.set_program(program.to_owned());
    node.start().unwrap();
    cluster.wait_ready(READY_WAIT).unwrap();
}

/// Runs `weir upgrade finish` for all nodes. Returns whether it succeeded, and its output.
fn finish(cluster: &Cluster) -> (bool, String) {
    let nodes = cluster.nodes.iter().flat_map(|node| ["--node".to_owned(), node.grpc()]);
    let args: Vec<String> =
        ["upgrade", "finish"].map(str::to_owned).into_iter().chain(nodes).collect();
    let ended = run(&args.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    let said = [ended.stdout, ended.stderr].concat();
    (ended.status.success(), String::from_utf8_lossy(&said).into_owned())
}

#[test]
fn nodes_are_upgraded_and_downgraded_one_by_one_under_load() {
    let Some(old) = released() else { return };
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
        assert_newer_requests_are_refused(&cluster, index);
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
        false if back.is_running() => Err(back.log_end()),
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
    let Some(old) = released() else { return };
    let new = weir().unwrap();
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g $ MKSTREAM");
    client.ask("XGROUP CREATECONSUMER s g c");
    // The first command after a group read that found nothing is logged in a form that the old program doesn't know.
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
    // Nor does it know the bundles of blocks that checkpoints write.
    let (value, mut client) = ("x".repeat(1000), cluster.client(0));
    client.ask_all((0..20_000).map(|_| format!("XADD long * f {value}"))).unwrap();
    let first = client.text("XRANGE long - + COUNT 100");
    let version = |index| std::fs::read(cluster.data_dir(index).join("store/format")).unwrap()[0];
    let have_bundles =
        || (0..3).all(|index| version(index) == 2).then_some(()).ok_or(String::new());
    tests::wait::until("bundles in every store", READY_WAIT, have_bundles).unwrap();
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
    let Some(old) = released() else { return };
    let (stored, login) = (Stored::unpack(), Login::default());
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
    let stored = Stored::unpack();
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
