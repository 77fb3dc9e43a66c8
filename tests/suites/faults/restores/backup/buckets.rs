//! Backups in a repository, with real nodes: in a directory, and in SeaweedFS behind a proxy that spoils requests.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use rustix::process::{Pid, Signal, kill_process};
use tests::bucket::cost::{append, measure};
use tests::bucket::proxy::{Fate, Proxy};
use tests::bucket::{Bucket, URL, point_at};
use tests::client::{Client, texts};
use tests::cluster::Deployment;
use tests::program::Program;
use tests::test_size;
use tests::timeouts::HANG_LIMIT;

use super::client;

fn command(deployment: &Deployment, address: &str, line: &str) -> Command {
    let mut command = deployment.command(line).unwrap();
    point_at(&mut command, address);
    command
}

/// All that a command prints, which must end with this exit code.
#[track_caller]
pub(super) fn printed(command: &mut Command, code: i32) -> String {
    let (exit_code, text) = outcome(command);
    assert_eq!(exit_code, code, "{command:?}: {text}");
    text
}

/// A command's exit code, and all that it prints.
pub(super) fn outcome(command: &mut Command) -> (i32, String) {
    let Output { status, stdout, stderr } = command.output().unwrap();
    (status.code().unwrap(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

pub(super) fn directory(deployment: &Deployment) -> String {
    format!("file://{}", deployment.path("repository").display())
}

/// When the node's metrics say that the last backup was made.
fn last_backup(deployment: &Deployment) -> u64 {
    let password = deployment.login().password.unwrap();
    let mut stream = TcpStream::connect(deployment.nodes[0].http()).unwrap();
    write!(stream, "GET /metrics HTTP/1.0\r\nauthorization: Bearer {password}\r\n\r\n").unwrap();
    let page = std::io::read_to_string(stream).unwrap();
    let value =
        page.lines().find_map(|line| line.strip_prefix("weir_backup_success_timestamp_seconds "));
    value.unwrap_or_else(|| panic!("{page}")).parse().unwrap()
}

/// The name in what `weir backup` prints.
pub(super) fn name_in(printed: &str) -> String {
    printed.split_once(" as ").and_then(|(_, rest)| rest.split_once(';')).unwrap().0.to_owned()
}

/// Every key with its entries, groups and pending entries.
fn state(deployment: &Deployment) -> Vec<String> {
    let mut client = client(deployment);
    let mut keys = texts(&client.ask("KEYS *"));
    keys.sort();
    let questions = |key| {
        [
            format!("XRANGE {key} - +"),
            format!("XINFO GROUPS {key}"),
            format!("XPENDING {key} g"),
            format!("GET {key}"),
        ]
    };
    keys.iter().flat_map(questions).map(|line| format!("{line}: {}", client.text(&line))).collect()
}

#[test]
#[ignore = "needs SeaweedFS"]
fn a_second_backup_reads_and_sends_what_is_new() {
    const APPENDED: u64 = 300_000;
    /// The page of blocks that the appends may complete, and the rest of the stream.
    const ROOM: u64 = 1_200_000;
    let Some(bucket) = Bucket::start().unwrap() else { return };
    let deployment = Deployment::start(1, "--shards 2").unwrap();
    let history = test_size::of(12_000_000, 1_000_000_000);
    let back_up =
        |options| measure(&deployment, &bucket, &format!("backup {URL} {options}")).unwrap();
    append(&deployment, 1, history).unwrap();
    let first = back_up("");
    // The entries are hexadecimal digits, which compress to about half.
    let compressed_history = history / 4..history * 2 / 3;
    assert!(first.from_node > history, "{first:?}");
    assert!(compressed_history.contains(&first.to_bucket_distinct), "{first:?}");
    append(&deployment, 1, APPENDED).unwrap();
    let second = back_up("--keep-last 1");
    let bytes_max = APPENDED + ROOM + history / 2000;
    assert!((APPENDED..bytes_max).contains(&(second.from_node + second.to_node)), "{second:?}");
    let compressed = second.to_bucket + second.from_bucket;
    assert!((APPENDED / 4..bytes_max).contains(&compressed), "{second:?}");
    // A restored cluster has another id and other shards, and the same blocks.
    let other = Deployment::start(1, "--shards 3").unwrap();
    measure(&other, &bucket, &format!("restore {URL}")).unwrap();
    assert_eq!(client(&other).text("XLEN s0"), client(&deployment).text("XLEN s0"));
    let third = measure(&other, &bucket, &format!("backup {URL}")).unwrap();
    assert!(third.from_node + third.to_bucket < 200_000 + history / 2000, "{third:?}");
    let full = back_up("--full");
    assert!(compressed_history.contains(&full.to_bucket_distinct), "{full:?}");
}

#[test]
#[ignore = "needs SeaweedFS"]
fn errors_and_delays_of_the_bucket_are_outlasted_and_refusals_are_not_repeated() {
    let Some(bucket) = Bucket::start().unwrap() else { return };
    let deployment = Deployment::start(1, "--shards 2").unwrap();
    let other = Deployment::start(1, "").unwrap();
    let fates = [
        Fate::Status(503),
        Fate::ReplyCut,
        Fate::Passed,
        Fate::Lost,
        Fate::Delayed(Duration::from_millis(100)),
        Fate::ReplyLost,
        Fate::Passed,
        Fate::Passed,
        Fate::Status(500),
        Fate::Passed,
        Fate::Passed,
    ];
    let count = AtomicUsize::new(0);
    let fate = move |_: &str| fates[count.fetch_add(1, Ordering::SeqCst) % fates.len()];
    let proxy = Proxy::of_http(bucket.address(), fate).unwrap();
    let run = |deployment, line: &str| printed(&mut command(deployment, &proxy.address(), line), 0);
    let mut all = String::new();
    for _ in 0..2 {
        append(&deployment, 3, 300_000).unwrap();
        all += &run(&deployment, &format!("backup {URL} --keep-last 1"));
    }
    assert!(all.contains("; attempt 2 of 13") && all.contains("kept 1 backup; freed"), "{all}");
    run(&other, &format!("restore {URL}"));
    assert!(state(&other) == state(&deployment));
    assert!(run(&other, &format!("backups check {URL}")).contains("1 backup intact"));

    let direct = |line: &str| command(&deployment, &bucket.address(), line);
    let denied = printed(direct(&format!("backup {URL}")).env("AWS_SECRET_ACCESS_KEY", "wrong"), 1);
    assert!(denied.contains("SignatureDoesNotMatch") && !denied.contains("attempt"), "{denied}");
    assert!(printed(&mut direct("backup s3://missing/weir"), 1).contains("NoSuchBucket"));
    let named = "restore s3://missing/weir 2026-01-01T000000Z-00000000";
    assert!(printed(&mut direct(named), 1).contains("NoSuchBucket"));
    let elsewhere = Proxy::of_http(String::new(), |_| Fate::Status(301)).unwrap();
    let mut far = command(&deployment, &elsewhere.address(), &format!("backup {URL}"));
    assert!(printed(&mut far, 1).contains("set AWS_REGION"));
    assert!(printed(&mut direct("restore s3://backups/wei"), 1).contains("has no backups"));
}

/// A command that has got as far as a request, which the proxy holds back.
struct Held {
    program: Program,
    release: mpsc::Sender<Fate>,
    _proxy: Proxy,
}

impl Held {
    /// Holds the request whose first line begins with `request`, after `passed` such requests.
    fn at(
        deployment: &Deployment,
        bucket: &Bucket,
        line: &str,
        request: &'static str,
        passed: usize,
    ) -> Self {
        let (reached, is_reached) = mpsc::channel();
        let (release, released) = mpsc::channel();
        let released = Mutex::new(released);
        let count = AtomicUsize::new(0);
        let fate = move |line: &str| {
            if !line.starts_with(request) || count.fetch_add(1, Ordering::SeqCst) != passed {
                return Fate::Passed;
            }
            reached.send(()).unwrap();
            released.lock().unwrap().recv().unwrap_or(Fate::Lost)
        };
        let proxy = Proxy::of_http(bucket.address(), fate).unwrap();
        let program =
            Program::start(command(deployment, &proxy.address(), line), deployment.path("output"));
        assert!(is_reached.recv_timeout(HANG_LIMIT).is_ok(), "{}", program.output());
        Self { program, release, _proxy: proxy }
    }

    fn finish(mut self) {
        self.release.send(Fate::Passed).unwrap();
        assert!(
            self.program.wait_for_exit(HANG_LIMIT).unwrap().success(),
            "{}",
            self.program.output()
        );
    }
}

#[test]
#[ignore = "needs SeaweedFS"]
fn a_backup_or_a_prune_that_stalls_or_is_killed_harms_no_backup() {
    const MANIFEST: &str = "PUT /backups/weir/backups/";
    const DELETE: &str = "POST /backups?delete";
    let Some(bucket) = Bucket::start().unwrap() else { return };
    let deployment = Deployment::start(1, "").unwrap();
    let run = |line: &str| printed(&mut command(&deployment, &bucket.address(), line), 0);
    let backup = &format!("backup {URL}");
    let prune = &format!("backups prune {URL} --keep-last 1");
    let assert_intact =
        |what: &str| assert!(run(&format!("backups check {URL}")).starts_with(what));
    let rename = |line: &str| client(&deployment).ask(line);
    append(&deployment, 1, 200_000).unwrap();
    run(backup);

    // The running backup relies on chunks whose only backup is pruned.
    let running = Held::at(&deployment, &bucket, backup, MANIFEST, 0);
    rename("RENAME s0 {s0}first");
    run(&format!("{backup} --full"));
    assert!(run(prune).contains("a later prune frees the space"));
    running.finish();
    assert_intact("2 backups intact");

    // The prune has deleted the manifests, and is about to delete chunks that the next backup could use.
    run(&format!("{backup} --full"));
    let pruning = Held::at(&deployment, &bucket, prune, DELETE, 1);
    rename("RENAME {s0}first s0");
    run(backup);
    pruning.finish();
    assert_intact("2 backups intact");

    drop(Held::at(&deployment, &bucket, prune, DELETE, 1));
    assert!(!run(prune).contains("freed 0 B"), "the next prune finishes the work");
    let before = state(&deployment);
    append(&deployment, 1, 100_000).unwrap();
    drop(Held::at(&deployment, &bucket, backup, MANIFEST, 0));
    assert_intact("1 backup intact");
    client(&deployment).ask("FLUSHALL");
    run(&format!("restore {URL}"));
    assert!(state(&deployment) == before);
    run(backup);
    assert_intact("2 backups intact");
}

/// Changes streams whose blocks have one entry each. All have the same ids, and values of one length.
fn change(client: &mut Client, random: &SeededEntropy) {
    let tag = random.below(3);
    let [key, other] =
        [["a", "b"], ["b", "a"]][random.below(2) as usize].map(|it| format!("{{{tag}}}{it}"));
    let id = 1 + random.below(400);
    let value = random.below(2);
    let adds = |count| (0..count).map(|_| format!("XADD {key} 0-* f {value}")).collect();
    let lines: Vec<String> = match random.below(10) {
        0 | 1 => adds(300),
        2 => adds(random.below(20)),
        3 => [vec![format!("DEL {key}")], adds(300)].concat(),
        4 => vec![format!("XDEL {key} 0-{id}")],
        5 => vec![format!("XTRIM {key} MINID 0-{id}")],
        6 => [adds(1), vec![format!("RENAME {key} {other}")]].concat(),
        7 => vec![format!("COPY {key} {other} REPLACE")],
        8 => vec![format!("SET text{id} {value}")],
        _ => {
            client.text(&format!("XGROUP CREATE {key} g 0 MKSTREAM"));
            vec![format!("XREADGROUP GROUP g c COUNT 3 STREAMS {key} >")]
        }
    };
    client.ask_all(lines).unwrap();
}

#[test]
fn each_backup_of_two_clusters_in_one_repository_restores_the_state_of_its_time() {
    let seed = test_size::seed();
    let random = SeededEntropy::new(seed);
    let clusters =
        [1, 2].map(|shards| Deployment::start(1, &format!("--shards {shards}")).unwrap());
    let url = directory(&clusters[0]);
    let mut saved = Vec::new();
    for round in 0..test_size::of(8, 200) {
        let cluster = &clusters[round % 2];
        let mut client = client(cluster);
        client.ask("CONFIG SET stream-node-max-entries 1");
        (0..6).for_each(|_| change(&mut client, &random));
        if round == 4 {
            cluster.run("shards split --into 3").unwrap();
        }
        saved.push((name_in(&cluster.run(&format!("backup {url}")).unwrap()), state(cluster)));
        // Each cluster sometimes goes on from a backup of either.
        if round % 3 == 2 {
            client.ask("FLUSHALL");
            let (name, _) = &saved[random.below(saved.len() as u64) as usize];
            cluster.run(&format!("restore {url} {name}")).unwrap();
        }
    }
    let target = &clusters[1];
    let assert_restored = |(name, expected): &(String, Vec<String>)| {
        client(target).ask("FLUSHALL");
        target.run(&format!("restore {url} {name}")).unwrap();
        assert!(state(target) == *expected, "seed {seed}: {name}");
    };
    saved.iter().for_each(assert_restored);
    assert!(
        target
            .run(&format!("backups prune {url} --keep-last 1"))
            .unwrap()
            .contains("kept 2 backups")
    );
    saved[saved.len() - 2..].iter().for_each(assert_restored);
}

#[test]
fn a_slip_with_a_repository_is_refused_and_loses_nothing() {
    let mut deployment = Deployment::start(1, "").unwrap();
    let url = directory(&deployment);
    append(&deployment, 2, 100_000).unwrap();
    let before = state(&deployment);
    let first = name_in(&deployment.run(&format!("backup {url}")).unwrap());
    deployment.run("backup plain").unwrap();
    for (line, words) in [
        (format!("backups prune {url}"), "--keep-last"),
        (format!("backups prune {url} --keep-last 0"), "is not in 1.."),
        (format!("backups prune {url} --keep-within 30"), "a number with a unit"),
        (format!("backups prune {url}-other --keep-last 1"), "cannot open the directory"),
        (format!("backups rm {url} {first}"), "is the only backup"),
        (format!("backup {url} -s missing --keep-last 1"), "no key missing; no backup was added"),
        (format!("restore {url} latest"), "there is no backup latest"),
        (
            format!("restore file://{}", deployment.path("plain").display()),
            "name it without file://",
        ),
        ("restore repository".to_owned(), "name it as file://"),
        ("backup repository".to_owned(), "name it as file://"),
        ("backups list repository".to_owned(), "file:///DIRECTORY"),
        ("backup file://repository".to_owned(), "three slashes"),
        ("backup gs://bucket".to_owned(), "s3://BUCKET/PATH"),
        ("backup other --keep-last 1".to_owned(), "only a repository is pruned"),
    ] {
        deployment.assert_refused(&line, words);
    }
    // Neither a backup of one key nor one of a new, empty cluster replaces the whole backup.
    deployment.run(&format!("backup {url} -s s0 --keep-within 0s")).unwrap();
    let other = Deployment::start(1, "").unwrap();
    other.run(&format!("backup {url} --keep-last 1")).unwrap();
    assert!(
        other
            .run(&format!("backups prune {url} --keep-within 0s"))
            .unwrap()
            .starts_with("kept 3 backups; freed")
    );
    other.assert_refused(
        &format!("restore {url}"),
        &format!("{first} is the newest of another cluster"),
    );
    other.run(&format!("restore {url} {first} -s s1 --as copy")).unwrap();
    assert_eq!(texts(&client(&other).ask("KEYS *")), ["copy"]);

    // A write that is later than the first backup.
    client(&deployment).ask_all(["SET later 1".to_owned(), "DEL later".to_owned()]).unwrap();
    deployment.nodes[0].stop().unwrap();
    deployment.run(&format!("backup {url} --data-dir node-1/data")).unwrap();
    client(&other).ask("FLUSHALL");
    other.run(&format!("restore {url}")).unwrap();
    assert!(state(&other) == before);
    let expired = other.run(&format!("backups prune {url} --keep-last 1 --dry-run")).unwrap();
    assert!(expired.contains(&first), "{expired}");
    assert_eq!(other.run(&format!("backups list {url} --json")).unwrap().lines().count(), 4);

    for chunk in deployment.path("repository/chunks").read_dir().unwrap() {
        std::fs::write(chunk.unwrap().path(), "spoiled").unwrap();
    }
    let checked = printed(&mut other.command(&format!("backups check {url}")).unwrap(), 2);
    assert!(checked.contains(&format!("{first}: chunks/")), "{checked}");
}

#[test]
fn a_backup_of_an_old_directory_neither_displaces_a_later_one_nor_is_restored_unasked() {
    let mut deployment = Deployment::start(1, "").unwrap();
    let url = directory(&deployment);
    client(&deployment).ask("XADD s * written early");
    deployment.nodes[0].stop().unwrap();
    let mut copy = Command::new("cp");
    printed(copy.arg("-r").arg(deployment.path("node-1/data")).arg(deployment.path("old")), 0);
    deployment.nodes[0].start().unwrap();
    deployment.wait_ready().unwrap();
    client(&deployment).ask("XADD s * written late");
    let later = name_in(&deployment.run(&format!("backup {url}")).unwrap());

    let pruned = deployment.run(&format!("backup {url} --data-dir old --keep-last 1")).unwrap();
    assert!(pruned.contains("kept 2 backups"), "{pruned}");
    deployment
        .assert_refused(&format!("restore {url}"), &format!("may lack data that {later} has"));
}

#[test]
fn a_restore_names_the_streams_of_a_missing_chunk_and_restores_the_others() {
    let deployment = Deployment::start(1, "").unwrap();
    let url = directory(&deployment);
    let chunks = || -> BTreeSet<_> {
        deployment
            .path("repository/chunks")
            .read_dir()
            .unwrap()
            .map(|it| it.unwrap().path())
            .collect()
    };
    append(&deployment, 1, 200_000).unwrap();
    client(&deployment).ask("RENAME s0 old");
    let first = name_in(&deployment.run(&format!("backup {url}")).unwrap());
    let earlier = chunks();
    append(&deployment, 1, 300_000).unwrap();
    client(&deployment).ask("RENAME s0 new");
    deployment.run(&format!("backup {url}")).unwrap();
    let added = &chunks() - &earlier;
    std::fs::remove_file(added.iter().max_by_key(|it| it.metadata().unwrap().len()).unwrap())
        .unwrap();

    let old = client(&deployment).text("XRANGE old - +");
    client(&deployment).ask("FLUSHALL");
    let run = |line: String, code| printed(&mut deployment.command(&line).unwrap(), code);
    for line in
        [format!("backups check {url}"), format!("restore {url} -s new"), format!("restore {url}")]
    {
        let said = run(line, 2);
        assert!(said.contains("is missing, and affects new\n"), "{said}");
    }
    assert_eq!(texts(&client(&deployment).ask("KEYS *")), ["old"]);
    assert!(client(&deployment).text("XRANGE old - +") == old);
    run(format!("restore {url} --check -s old"), 0);
    run(format!("restore {url} {first} --check"), 0);
}

#[test]
#[ignore = "needs SeaweedFS"]
fn only_a_backup_that_is_stored_counts_in_the_metrics_and_an_interrupted_one_leaves_no_marker() {
    let Some(bucket) = Bucket::start().unwrap() else { return };
    let mut deployment = Deployment::start(1, "").unwrap();
    let has_backup = || last_backup(&deployment) > 0;
    let run = |line: &str| printed(&mut command(&deployment, &bucket.address(), line), 0);
    let backup = &format!("backup {URL}");
    append(&deployment, 1, 200_000).unwrap();

    let refuse_manifest = |line: &str| {
        if line.starts_with("PUT /backups/weir/backups/") {
            Fate::Status(403)
        } else {
            Fate::Passed
        }
    };
    let proxy = Proxy::of_http(bucket.address(), refuse_manifest).unwrap();
    printed(&mut command(&deployment, &proxy.address(), backup), 1);
    run(&format!("{backup} -s s0"));
    assert!(!has_backup());

    append(&deployment, 1, 200_000).unwrap();
    let mut held = Held::at(&deployment, &bucket, backup, "PUT /backups/weir/chunks/", 0);
    kill_process(Pid::from_child(&held.program.child), Signal::INT).unwrap();
    assert!(
        !held.program.wait_for_exit(HANG_LIMIT).unwrap().success(),
        "{}",
        held.program.output()
    );
    assert!(!has_backup());
    assert!(run(&format!("{backup} --keep-last 1")).contains("; freed"));
    assert!(has_backup());

    let recorded = last_backup(&deployment);
    deployment.restart_with(0, "").unwrap();
    assert_eq!(last_backup(&deployment), recorded, "after a restart");
}

#[test]
#[ignore = "needs SeaweedFS"]
fn a_bucket_may_demand_checksums_or_refuse_them() {
    let Some(bucket) = Bucket::start().unwrap() else { return };
    let deployment = Deployment::start(1, "").unwrap();
    for has_checksum in [true, false] {
        let proxy = Proxy::of_http(bucket.address(), move |_| Fate::PutOnlyIf { has_checksum });
        let proxy = proxy.unwrap();
        append(&deployment, 1, 100_000).unwrap();
        for line in [format!("backup {URL}"), format!("backups check {URL}")] {
            printed(&mut command(&deployment, &proxy.address(), &line), 0);
        }
    }
}

/// The endpoint and the metadata service are a proxy that counts, and passes nothing on.
#[test]
fn without_keys_no_request_is_sent() {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = count.clone();
    let refuse = move |_: &str| {
        counted.fetch_add(1, Ordering::SeqCst);
        Fate::Status(403)
    };
    let proxy = Proxy::of_http(String::new(), refuse).unwrap();
    let deployment = Deployment::empty().unwrap();
    for line in ["backup", "restore", "backups list"] {
        let mut command = command(&deployment, &proxy.address(), &format!("{line} {URL}"));
        command.env("WEIR_NODE", proxy.address());
        command.env("AWS_METADATA_ENDPOINT", format!("http://{}", proxy.address()));
        command.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY");
        assert!(printed(&mut command, 1).contains("no credentials: set AWS_ACCESS_KEY_ID"));
    }
    assert_eq!(count.load(Ordering::SeqCst), 0);
}

#[test]
fn a_backup_has_the_same_size_when_it_is_made_checked_and_restored() {
    let deployment = Deployment::start(1, "").unwrap();
    let url = directory(&deployment);
    client(&deployment).ask("XADD s * field value");
    let made = deployment.run(&format!("backup {url}")).unwrap();
    let totals = made.strip_prefix("backed up ").unwrap().split_once(" as ").unwrap().0;
    client(&deployment).ask("DEL s");
    for line in [format!("restore {url} --check"), format!("restore {url}")] {
        let read = deployment.run(&line).unwrap();
        assert!(read.contains(totals), "{made}{read}");
    }
}

#[test]
fn backup_list_is_refused_with_the_command_that_was_meant() {
    let deployment = Deployment::empty().unwrap();
    let line = format!("backup list {}", directory(&deployment));
    deployment.assert_refused(&line, "did you mean `weir backups list URL`?");
}
