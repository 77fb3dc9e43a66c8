//! Nodes under a memory limit refuse growth in time, restart, and let workers drain them.

mod long;

use anyhow::ensure;
use resp::Value;
use tests::client::{Client, texts};
use tests::cluster::{Cluster, Options, edit};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;

/// The most rounds of [`fill`]. The limits of the tests are reached far sooner.
const ROUNDS_MAX: u64 = 20_000;

/// Sends the requests of one round after the other, until one is refused. Returns the refusal.
fn fill(client: &mut Client, round: impl Fn(u64) -> Vec<String>) -> String {
    let refusal = (0..ROUNDS_MAX).find_map(|number| {
        client
            .pipeline(&round(number))
            .unwrap()
            .into_iter()
            .find(|reply| reply.as_error().is_some())
    });
    let refusal = refusal.expect("nothing was refused").to_string();
    assert!(refusal.starts_with("-OOM node "), "{refusal}");
    refusal
}

/// Appends jobs with keys of their own, and reads them without acknowledging any.
fn hoard(round: u64) -> Vec<String> {
    let appends = (0..500).map(|job| format!("XADD jobs * k {round}-{job}"));
    appends.chain(["XREADGROUP GROUP g hoarder COUNT 500 STREAMS jobs >".to_owned()]).collect()
}

fn items(value: &Value) -> &[Value] {
    value.as_items().unwrap_or_default()
}

/// A worker that has restarted under a new name. It claims and reads all jobs, and appends the result of each
/// before it acknowledges.
fn drain(client: &mut Client) {
    assert!(client.text("XGROUP CREATE jobs g 0 MKSTREAM").starts_with("-BUSYGROUP"));
    loop {
        let claimed = client.ask("XAUTOCLAIM jobs g restarted 0 0 COUNT 500 JUSTID");
        let mut ids = texts(&items(&claimed)[1]);
        if ids.is_empty() {
            let read = client.ask("XREADGROUP GROUP g restarted COUNT 400 STREAMS jobs >");
            let entries = items(&read).iter().flat_map(|stream| items(&items(stream)[1]));
            ids.extend(
                entries.map(|entry| items(entry)[0].as_bytes().unwrap().escape_ascii().to_string()),
            );
        }
        if ids.is_empty() {
            break;
        }
        client
            .ask_all(ids.iter().map(|id| format!("XADD results IDMP workers {id} * job {id}")))
            .unwrap();
        client.ask(&format!("XACK jobs g {}", ids.join(" ")));
    }
    assert_eq!(client.ask("XLEN results"), client.ask("XLEN jobs"));
}

fn create_queue(client: &mut Client) {
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask("XADD results MAXLEN 0 * f v");
}

/// A number from `INFO memory`.
fn info(client: &mut Client, field: &str) -> u64 {
    let text = client.ask("INFO memory");
    let mut lines = std::str::from_utf8(text.as_bytes().unwrap()).unwrap().lines();
    lines.find_map(|line| line.strip_prefix(field)?.strip_prefix(':')?.parse().ok()).unwrap()
}

fn wait_for_problem(cluster: &Cluster, words: &[&str]) {
    tests::wait::until("the status to name the problem", HANG_LIMIT, || {
        let problems = cluster.status()?["problems"].to_string();
        ensure!(words.iter().all(|it| problems.contains(it)), problems);
        Ok(())
    })
    .unwrap();
}

#[test]
#[ignore = "slow"]
fn a_full_follower_is_named_stops_growth_while_it_is_connected_and_is_drained() {
    let mut cluster = Cluster::prepare(&Options::one_shard()).unwrap();
    // The last node is the last to be given a leadership.
    let small = 2;
    edit(&cluster.nodes[small].file, |text| {
        format!("{text}\n[limits]\nprocess_memory = \"128MiB\"\n")
    })
    .unwrap();
    cluster.start_all().unwrap();
    let mut client = cluster.client(0);
    client.ask("XADD saved * f v");
    let backup = cluster.dir().join("backup").display().to_string();
    printed(&cluster, &["backup", &backup], "");
    client.ask("DEL saved");
    create_queue(&mut client);

    let refusal = fill(&mut client, hoard);
    assert!(refusal.contains(&format!("node {} ", small + 1)), "{refusal}");
    wait_for_problem(&cluster, &["memory_", "'jobs'", "mostly pending entries"]);
    assert_eq!(info(&mut cluster.client(small), "state_memory_limit"), 16 << 20);

    cluster.nodes[small].stop().unwrap();
    let is_accepted = || !client.text("XADD jobs * k v").starts_with('-');
    tests::wait::until_true("appends to be accepted", HANG_LIMIT, is_accepted).unwrap();
    client.ask_all((0..20).flat_map(hoard)).unwrap();
    cluster.start_all().unwrap();
    wait_for_problem(&cluster, &["memory_full"]);
    fill(&mut client, |round| vec![format!("SET new-{round} v")]);
    std::thread::scope(|scope| {
        scope.spawn(|| printed(&cluster, &["restore", &backup, "--stream", "saved"], ""));
        drain(&mut client);
    });
    assert_eq!(client.text("XLEN saved"), ":1");
    cluster.wait_equal(HANG_LIMIT).unwrap();
}
