//! A node without peers whose archive has a flipped bit: that costs the entries of one block, and every
//! tool says which.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use base::{Entropy, SeededEntropy};
use tests::cluster::{Cluster, Options, run};
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

const ENTRIES: u64 = 400;
const SETTINGS: &str =
    "\n[archive]\nafter_bytes = \"1MiB\"\n[checkpoint]\ndirty_bytes = \"256KiB\"\n";

/// A stopped node with most of the stream `history` in its archive, and the damaged file.
fn damaged() -> (Cluster, PathBuf) {
    let cluster = Cluster::start(&Options::one_node().with(SETTINGS)).unwrap();
    let entropy = SeededEntropy::new(1);
    let value = || (0..512).map(|_| format!("{:016x}", entropy.next_u64())).collect::<String>();
    let appends = (1..=ENTRIES).map(|number| format!("XADD history {number}-1 f {}", value()));
    let mut client = cluster.client(0);
    client.ask("XADD other 1-1 f v");
    // Several entries in each block, so that a trim can cut one.
    client.ask("CONFIG SET stream-node-max-bytes 40000");
    client.ask_all(appends).unwrap();
    with_flipped_bit(cluster)
}

/// Waits until the first node has archived something, stops all nodes, and damages that node's largest file.
fn with_flipped_bit(mut cluster: Cluster) -> (Cluster, PathBuf) {
    let archive = cluster.data_dir(0).join("archive");
    let has_history = || files(&archive).iter().map(|it| size(it)).sum::<u64>() > 500_000;
    wait::until_true("history in the archive", HANG_LIMIT, has_history).unwrap();
    cluster.stop().unwrap();

    let file = files(&archive).into_iter().max_by_key(|file| size(file)).unwrap();
    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).unwrap();
    (cluster, file)
}

fn files(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

fn size(file: &Path) -> u64 {
    fs::metadata(file).map_or(0, |it| it.len())
}

/// The exit code of a command, and all that it has printed.
fn said(args: &[&str]) -> (Option<i32>, String) {
    let output = run(args).unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// The numbers of the first and the last entry that a text names as lost.
fn lost_range(text: &str) -> anyhow::Result<(u64, u64)> {
    let named = text.split_once("history").and_then(|(_, rest)| rest.split_once(", from "));
    let Some((_, rest)) = named else { anyhow::bail!("no entries are named: {text}") };
    let words: Vec<&str> = rest.split([' ', '-']).collect();
    Ok((words[0].parse()?, words[3].parse()?))
}

fn wait_until_named(cluster: &Cluster) -> (u64, u64) {
    let named = || lost_range(&cluster.status()?["problems"].to_string());
    wait::until("the status to name the lost entries", HANG_LIMIT, named).unwrap()
}

fn assert_lacks_only(cluster: &Cluster, (first, last): (u64, u64)) {
    let kept = (1..=ENTRIES).filter(|number| !(first..=last).contains(number));
    let expected: Vec<String> = kept.map(|number| format!("{number}-1")).collect();
    let lines = printed(cluster, &["read", "-s", "history"], "");
    let ids: Vec<&str> = lines.lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(ids, expected);
    assert!(ids.len() > 300, "{first} to {last} is more than a few blocks");
    assert_eq!(cluster.client(0).text("XLEN other"), ":1");
}

#[test]
fn a_scrub_finds_a_lost_block_writes_are_refused_for_it_and_a_write_off_removes_it() {
    let (mut cluster, file) = damaged();
    cluster.start_all().unwrap();
    let (code, report) = said(&["archive", "scrub", "--node", &cluster.nodes[0].grpc()]);
    assert!(code == Some(2) && report.contains(file.to_str().unwrap()), "{report}");
    let (first, last) = wait_until_named(&cluster);

    let mut client = cluster.client(0);
    let length = ENTRIES - first;
    for line in [
        format!("XTRIM history MINID {last}"),
        format!("XTRIM history MAXLEN {length}"),
        format!("XADD history MAXLEN {length} * f v"),
        format!("XDEL history {first}-1"),
    ] {
        assert!(client.text(&line).starts_with("-DAMAGED"), "{line}");
    }
    assert_eq!(client.text("SET works 1"), "+OK");
    let joined = format!(
        "XADD beside * f v\r\nXADD history MAXLEN {length} * f v\r\nXADD beside MAXLEN 9 * f v\r\n"
    );
    client.send(joined.as_bytes()).unwrap();
    let replies = [(); 3].map(|()| client.reply().unwrap().to_string());
    assert!(replies[1].starts_with("-DAMAGED"), "{replies:?}");
    assert_eq!(client.text("XLEN beside"), ":2", "each of joined appends is judged alone");

    let (_, question) = refused(&cluster, &["archive", "write-off"], b"");
    assert!(question.contains("add --yes"), "{question}");
    assert_eq!(lost_range(&question).unwrap(), (first, last));
    let done = printed(&cluster, &["archive", "write-off", "--yes"], "");
    assert_eq!(lost_range(&done).unwrap(), (first, last));
    assert_lacks_only(&cluster, (first, last));
    wait::until("a status without problems", HANG_LIMIT, || {
        let problems = &cluster.status()?["problems"];
        ensure!(problems.as_array().is_some_and(Vec::is_empty), "{problems}");
        Ok(())
    })
    .unwrap();
    assert!(printed(&cluster, &["archive", "scrub"], "").contains("no damage"));
    cluster.restart(0).unwrap();
    assert_lacks_only(&cluster, (first, last));
}

#[test]
fn an_offline_backup_saves_all_that_is_intact_and_a_start_acts_on_what_verify_has_found() {
    let (mut cluster, _) = damaged();
    let dir = cluster.data_dir(0);
    let backup = cluster.dir().join("backup");
    let command = ["backup", backup.to_str().unwrap(), "--data-dir", dir.to_str().unwrap()];
    let (code, refusal) = said(&command);
    assert!(code == Some(2) && refusal.contains("--partial"), "{refusal}");
    let (code, report) = said(&[&command[..], &["--partial"]].concat());
    assert_eq!(code, Some(0), "{report}");
    let lost = lost_range(&report).unwrap();
    let restored = Cluster::start(&Options::one_node()).unwrap();
    printed(&restored, &["restore", backup.to_str().unwrap()], "");
    assert_lacks_only(&restored, lost);
    drop(restored);

    assert_eq!(said(&["verify", dir.to_str().unwrap()]).0, Some(2));
    cluster.start_all().unwrap();
    assert_eq!(wait_until_named(&cluster), lost);
}

/// A stopped cluster whose first node has damaged a file with the results of jobs, and those results.
fn with_damaged_results(options: Options) -> (Cluster, Vec<String>) {
    let cluster = Cluster::start(&options.with(SETTINGS)).unwrap();
    let entropy = SeededEntropy::new(1);
    let result = || (0..500).map(|_| format!("{:016x}", entropy.next_u64())).collect::<String>();
    let results = Vec::from_iter((0..ENTRIES).map(|_| result()));
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask("XGROUP SETPOLICY jobs g KEEPOUTCOMES 3600000");
    client.ask_all((1..=ENTRIES).map(|id| format!("XADD jobs {id} f v"))).unwrap();
    client.ask("XREADGROUP GROUP g c STREAMS jobs >");
    let completions =
        (1..).zip(&results).map(|(id, it)| format!("XGROUP COMPLETE jobs g {id} {it}"));
    client.ask_all(completions).unwrap();
    (with_flipped_bit(cluster).0, results)
}

/// The jobs whose states don't have their results.
fn without_results(cluster: &Cluster, results: &[String]) -> Vec<u64> {
    let mut client = cluster.client(0);
    let jobs = (1..).zip(results);
    let lacking =
        jobs.filter(|(id, it)| !client.text(&format!("XGROUP STATE jobs g {id}")).contains(*it));
    lacking.map(|(id, _)| id).collect()
}

#[test]
#[ignore = "slow"]
fn archived_results_are_repaired_from_peers_and_are_in_backups() {
    let (mut cluster, results) = with_damaged_results(Options::one_shard());
    cluster.start_all().unwrap();
    let is_whole = || said(&["archive", "scrub", "--node", &cluster.nodes[0].grpc()]).0 == Some(0);
    wait::until_true("a whole archive", HANG_LIMIT, is_whole).unwrap();
    let backup = cluster.dir().join("backup").display().to_string();
    printed(&cluster, &["backup", &backup], "");
    cluster.client(0).ask("DEL jobs");
    printed(&cluster, &["restore", &backup, "--stream", "jobs"], "");
    assert_eq!(without_results(&cluster, &results), [0; 0]);
}

#[test]
#[ignore = "slow"]
fn a_lost_result_costs_only_the_requests_for_it_until_the_group_drops_its_outcomes() {
    let (mut cluster, results) = with_damaged_results(Options::one_node());
    cluster.start_all().unwrap();
    let lost = without_results(&cluster, &results);
    assert!((1..20).contains(&lost.len()), "{lost:?}");
    let mut client = cluster.client(0);
    for verb in ["STATE", "CANCEL"] {
        let reply = client.text(&format!("XGROUP {verb} jobs g {}", lost[0]));
        assert!(reply.starts_with("-DAMAGED"), "{verb}: {reply:.100}");
    }
    let has_problems =
        || cluster.status().unwrap()["problems"].to_string().contains("KEEPOUTCOMES");
    wait::until_true("the status to give advice", HANG_LIMIT, has_problems).unwrap();
    client.ask("XGROUP SETPOLICY jobs g");
    wait::until_true("a status without the problem", HANG_LIMIT, || !has_problems()).unwrap();
}
