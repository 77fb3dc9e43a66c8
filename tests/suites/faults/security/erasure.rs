//! After an erasure and a vacuum, no file of a node and no new backup has the erased data.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use base::{Entropy, SeededEntropy};
use checker::remains::{contains, decompressed};
use serde_json::{Value, json};
use tests::cluster::{Cluster, Options, run};
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

const SETTINGS: &str =
    "\n[archive]\nafter_bytes = \"1MiB\"\n[checkpoint]\ndirty_bytes = \"256KiB\"\n";

/// Every text that is to vanish begins with this. So does the value by which the erasure selects.
const MARKER: &str = "SECRET";
const TENANT: &str = "tenant SECRET-acme";

/// The places that can hold a user's data, each with the commands that put the text `$` there. `$$` is a long text.
const PLACES: [(&str, &[&str]); 16] = [
    ("bundle", &["XADD docs 2000 TENANT body $"]),
    ("name-of-field", &["XADD docs 2001 TENANT $ 1"]),
    ("own-block", &["XADD docs 2002 TENANT body $$"]),
    ("result", &["XADD docs 2003 TENANT", "READ", "XGROUP COMPLETE docs g 2003 $"]),
    ("long-result", &["XADD docs 2004 TENANT", "READ", "XGROUP COMPLETE docs g 2004 $$"]),
    ("reason", &["XADD docs 2005 TENANT", "READ", "XNACK docs g FAIL IDS 1 2005 REASON $"]),
    (
        "dead-letter",
        &["XADD docs 2006 TENANT body $", "READ", "XNACK docs g FATAL IDS 1 2006 REASON $"],
    ),
    ("cancellation", &["XADD docs 2007 TENANT", "XGROUP CANCEL docs g 2007 REASON $"]),
    ("orphan", &["XADD docs 2008 f v", "READ", "XGROUP COMPLETE docs g 2008 $", "XDEL docs 2008"]),
    ("open-block", &["XADD docs 2009 TENANT body $", "XADD docs 2010 tenant other"]),
    ("scheduled", &["XSCHEDULE docs IN 3600000 NAME $ TENANT body $"]),
    ("long-scheduled", &["XSCHEDULE docs IN 3600000 TENANT body $$"]),
    ("trimmed", &["XADD log 1 f $", "XADD log 2 f kept", "XTRIM log MAXLEN 1"]),
    ("copied", &["XADD first 1 f $", "XADD first 2 f kept", "XDEL first 1", "COPY first second"]),
    ("deleted-key", &["XADD gone 1 f $$", "HSET hash f $", "DEL gone hash"]),
    ("kept-reply", &["SET text $", "GETDEL text"]),
];

/// The older entries of `docs`. Every seventh is secret, and so are whole blocks.
const HISTORY: u64 = 1500;

fn is_secret(id: u64) -> bool {
    id.is_multiple_of(7) || (1400..1450).contains(&id)
}

fn fill(cluster: &Cluster) {
    let entropy = SeededEntropy::new(1);
    let noise =
        |count| String::from_iter((0..count).map(|_| format!("{:016x}", entropy.next_u64())));
    let entry = |id| {
        if is_secret(id) {
            format!("XADD docs {id} {TENANT} body {MARKER}-history {} 1", noise(60))
        } else {
            format!("XADD docs {id} tenant other body {}", noise(60))
        }
    };
    let mut client = cluster.client(1);
    client.ask_all((1..=HISTORY).map(entry)).unwrap();
    client.ask("XGROUP CREATE docs g $");
    client.ask("XGROUP CREATE docs behind 0");
    client.ask("XGROUP SETPOLICY docs g ACKWAIT 600000 BACKOFF 600000 KEEPOUTCOMES 3600000 DEADLETTER {docs}:dead");
    client.ask("XGROUP SETPOLICY docs behind ACKWAIT 600000");
    client.ask("XSCHEDULE docs IN 3600000 NAME kept tenant other");
    for (place, lines) in PLACES {
        let text = format!("{MARKER}-{place}.");
        for line in lines {
            let line =
                line.replace("$$", &text.repeat(300)).replace('$', &text).replace("TENANT", TENANT);
            let reply = client.text(if line == "READ" {
                "XREADGROUP GROUP g c STREAMS docs >"
            } else {
                &line
            });
            assert!(!reply.starts_with('-'), "{line:.80}: {reply}");
        }
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The files below a directory that contain a text. A running node may delete some meanwhile.
fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    let has_text =
        |file: &PathBuf| fs::read(file).is_ok_and(|bytes| contains(&decompressed(&bytes), text));
    files(dir).into_iter().filter(has_text).collect()
}

/// The option that names all nodes, since any of them may be down.
fn all_nodes(cluster: &Cluster) -> String {
    format!("--node={}", Vec::from_iter(cluster.nodes.iter().map(|node| node.grpc())).join(","))
}

/// The counts of `weir stream erase` for the secret tenant.
fn erase(cluster: &Cluster, options: &[&str]) -> Value {
    let command = ["stream", "erase", "-s", "docs", "--having", "tenant=SECRET-acme", "--json"];
    let nodes = all_nodes(cluster);
    serde_json::from_str(&printed(cluster, &[&command, options, &[&nodes]].concat(), "")).unwrap()
}

/// All that must outlast the erasure.
fn others(cluster: &Cluster) -> Vec<String> {
    let read = |args: &[&str]| printed(cluster, args, "");
    let streams = [&["docs", "--having", "tenant=other"][..], &["log"], &["first"], &["second"]];
    let mut all = Vec::from(streams.map(|args| read(&[&["read", "-s"], args].concat())));
    all.extend(
        read(&["stream", "scheduled", "-s", "docs"])
            .lines()
            .filter(|it| !it.contains(MARKER))
            .map(String::from),
    );
    all
}

/// Runs `weir vacuum`, and kills the leader once that has begun its turn.
fn vacuum_through_killed_leader(cluster: &mut Cluster) {
    let leader = cluster.leader_of_most().unwrap();
    let nodes = all_nodes(cluster);
    let vacuum = thread::spawn(move || run(&["vacuum", "--wait", "5m", &nodes]).unwrap());
    cluster.nodes[leader].wait_logged("a vacuum begins").unwrap();
    cluster.nodes[leader].kill();
    cluster.nodes[leader].start().unwrap();
    let output = vacuum.join().unwrap();
    let progress = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && progress.contains("node 3: done"), "{progress}");
}

#[test]
fn erased_data_is_in_no_file_of_any_node_and_in_no_new_backup_after_a_vacuum() {
    let mut cluster = Cluster::start(&Options::one_shard().with(SETTINGS)).unwrap();
    fill(&cluster);
    let repository = format!("file://{}", cluster.dir().join("repository").display());
    printed(&cluster, &["backup", &repository], "");
    let is_in = |dir: &str| {
        (0..3).all(|node| !files_with(&cluster.data_dir(node).join(dir), MARKER).is_empty())
    };
    wait::until_true("secrets in the archives", HANG_LIMIT, || {
        ["archive", "store", "journal"].into_iter().all(is_in)
    })
    .unwrap();
    let stored = Vec::from_iter(files(&cluster.data_dir(0)).iter().flat_map(fs::read)).concat();
    assert!(PLACES.iter().all(|(place, _)| contains(&stored, &format!("{MARKER}-{place}."))));
    let slips: [(&[&str], &str); 3] = [
        (&["-s", "dosc", "--having", "tenant=SECRET-acme"], "not exist"),
        (&["-s", "docs", "--from", "0-1"], "delete the stream"),
        (&["-s", "docs", "--from", "5", "--having", ""], "a value is required"),
    ];
    for (args, words) in slips {
        let (_, error) = refused(&cluster, &[&["stream", "erase", "--yes"], args].concat(), b"");
        assert!(error.contains(words), "{error}");
    }
    let kept = others(&cluster);

    let leader = cluster.leader_of_most().unwrap();
    cluster.nodes[leader].kill();
    let entries = (1..=HISTORY).filter(|id| is_secret(*id)).count() + 9;
    let counts = json!({ "entries": entries, "dead_letters": 1, "scheduled": 2, "results": 5, "unmatched_results": 1 });
    assert_eq!(erase(&cluster, &["--dry-run"]), counts);
    assert_eq!(erase(&cluster, &["--yes"]), counts);
    let is_audited = || cluster.nodes.iter().any(|it| it.log_text().contains("entries erase docs"));
    wait::until_true("the audit line", HANG_LIMIT, is_audited).unwrap();
    let rest = json!({ "entries": 0, "dead_letters": 0, "scheduled": 0, "results": 1, "unmatched_results": 0 });
    assert_eq!(erase(&cluster, &["--yes", "--remove-unmatched-results"]), rest);
    let (code, error) = refused(&cluster, &["vacuum", "--wait", "0s", &all_nodes(&cluster)], b"");
    assert!(code == 3 && error.contains(&format!("node {} is away", leader + 1)), "{error}");
    cluster.nodes[leader].start().unwrap();
    vacuum_through_killed_leader(&mut cluster);

    cluster.wait_equal(HANG_LIMIT).unwrap();
    let backup = cluster.dir().join("backup").display().to_string();
    printed(&cluster, &["backup", &backup], "");
    printed(&cluster, &["backup", &repository, "--full"], "");
    printed(&cluster, &["backup", &repository], "");
    assert!(!files_with(&cluster.dir().join("repository"), MARKER).is_empty());
    printed(&cluster, &["backups", "prune", &repository, "--keep-last", "2"], "");
    assert_eq!(files_with(cluster.dir(), MARKER), Vec::<PathBuf>::new());

    assert!(others(&cluster) == kept);
    let groups: Vec<Value> =
        printed(&cluster, &["group", "ls", "--json"], "").lines().flat_map(str::parse).collect();
    assert_eq!(
        Vec::from_iter(groups.iter().map(|it| &it["lost_count"])),
        [1, 0],
        "only XDEL has lost an entry"
    );
    assert!(cluster.client(0).text("XGROUP STATE docs g 2005").contains("cancelled"));
    for source in [backup, repository] {
        let restored = Cluster::start(&Options::one_node()).unwrap();
        printed(&restored, &["restore", &source], "");
        assert!(others(&restored) == kept);
    }
}
