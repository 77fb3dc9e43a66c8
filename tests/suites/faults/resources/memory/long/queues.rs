//! Commands on large queues that take much memory or time without looking large, and what a node keeps at rest.

use std::thread;
use std::time::Duration;

use resp::Value;
use tests::client::Client;
use tests::cluster::Cluster;
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::super::{info, items};
use super::{LIMIT_BYTES, check_peaks, hoard_up_to, limited_to};

const MILLION: u64 = 1_000_000;

/// The ids of the entries in the reply to a group read.
fn ids_in(reply: &Value) -> Vec<String> {
    assert!(reply.as_error().is_none(), "{reply}");
    let entries = items(reply).iter().flat_map(|stream| items(&items(stream)[1]));
    entries.map(|entry| items(entry)[0].as_text().unwrap().to_owned()).collect()
}

/// Creates the group `g` with a policy, and appends the jobs from 1 to `count`. Each has a user of its own.
fn queue(client: &mut Client, key: &str, policy: &str, count: u64) {
    client.ask(&format!("XGROUP CREATE {key} g 0 MKSTREAM"));
    client.ask(&format!("XGROUP SETPOLICY {key} g {policy}"));
    client
        .ask_all((1..=count).map(|it| format!("XADD {key} {it} user {it} p {}", it % 5 + 1)))
        .unwrap();
}

fn read(client: &mut Client, key: &str, count: u64) -> Vec<String> {
    ids_in(&client.ask(&format!("XREADGROUP GROUP g c COUNT {count} STREAMS {key} >")))
}

fn restart_all(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
#[ignore = "only in the long form"]
fn a_policy_that_would_give_a_million_jobs_queues_of_their_own_ends_no_node() {
    let mut cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    let mut client = cluster.client(0);
    for key in ["first", "second"] {
        queue(&mut client, key, "PRIORITYBY p", MILLION);
        // Each read looks at 10,000 further jobs.
        (0..100).for_each(|_| drop(read(&mut client, key, 1)));
    }
    check_peaks(&cluster, "waiting");
    for key in ["first", "second"] {
        let refusal = client.text(&format!("XGROUP SETPOLICY {key} g FAIRBY user PRIORITYBY p"));
        assert!(refusal.starts_with("-OOM"), "{refusal}");
    }
    restart_all(&mut cluster);
    assert_eq!(read(&mut cluster.client(1), "first", 10).len(), 10);
    check_peaks(&cluster, "restarted");
}

#[test]
#[ignore = "only in the long form"]
fn a_transaction_that_cancels_many_finished_jobs_ends_no_node_and_no_start_reads_their_results() {
    const JOBS: u64 = 60_000;
    let options = limited_to(LIMIT_BYTES).with(format!(
        "[limits]\nprocess_memory = {LIMIT_BYTES}\n[archive]\nafter_bytes = \"64MiB\"\n"
    ));
    let mut cluster = Cluster::start(&options).unwrap();
    let mut client = cluster.client(0);
    queue(&mut client, "jobs", "KEEPOUTCOMES 3600000", JOBS);
    let result = "r".repeat(8000);
    while let ids @ [_, ..] = &read(&mut client, "jobs", 1000)[..] {
        client
            .ask_all(ids.iter().map(|id| format!("XGROUP COMPLETE jobs g {id} {result}")))
            .unwrap();
    }
    client.ask("MULTI");
    client.ask_all((1..=JOBS).map(|id| format!("XGROUP CANCEL jobs g {id}"))).unwrap();
    let refusal = client.text("EXEC");
    assert!(refusal.starts_with('-'), "{refusal:.200}");
    check_peaks(&cluster, "refused");

    let stored_bytes = || -> u64 {
        let files = std::fs::read_dir(cluster.data_dir(0).join("store")).unwrap();
        files.filter_map(|file| file.ok()?.metadata().ok()).map(|it| it.len()).sum()
    };
    let is_small = || stored_bytes() < JOBS * 8000 / 2;
    wait::until_true("a store without the results", HANG_LIMIT, is_small).unwrap();
    restart_all(&mut cluster);
    assert!(cluster.client(0).text("XGROUP STATE jobs g 7").contains(&result));
}

#[test]
#[ignore = "only in the long form"]
fn late_acknowledgements_among_a_million_outcomes_let_other_streams_through() {
    let cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    let mut client = cluster.client(0);
    let mut late_acks = Vec::new();
    for key in ["first", "second"] {
        queue(&mut client, key, "KEEPOUTCOMES 3600000", MILLION);
        let mut late = Vec::new();
        while let ids @ [_, ..] = &read(&mut client, key, 8000)[..] {
            late.extend(ids.iter().step_by(80).cloned());
            let prompt = Vec::from_iter(ids.chunks(80).map(|it| it[1..].join(" ")));
            client.ask(&format!("XACK {key} g {}", prompt.join(" ")));
        }
        late_acks.extend(late.chunks(1000).map(|ids| format!("XACK {key} g {}", ids.join(" "))));
    }
    let mut other = cluster.client(1);
    let mut longest = Duration::ZERO;
    let mut appends_count = 0;
    thread::scope(|scope| {
        let acknowledging = scope.spawn(|| client.ask_all(late_acks).unwrap());
        while !acknowledging.is_finished() {
            let began = wait::now();
            other.ask("XADD other * f v");
            longest = longest.max(wait::now() - began);
            appends_count += 1;
        }
    });
    println!("another stream has made {appends_count} appends, and waited for {longest:?} at most");
    // The longest wait is that for a checkpoint, so it depends on the disk. But no log entry has more than a few of the 26 requests.
    assert!(appends_count >= 10);
    check_peaks(&cluster, "acknowledged");
}

#[test]
#[ignore = "only in the long form"]
fn a_small_queue_keeps_its_outcomes_beside_a_stream_that_fills_the_node() {
    let cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    let mut client = cluster.client(0);
    queue(&mut client, "small", "KEEPOUTCOMES 3600000", 300);
    hoard_up_to(&cluster, 80);
    for _ in 0..300 {
        let id = read(&mut client, "small", 1).remove(0);
        client.ask(&format!("XACK small g {id}"));
    }
    for id in 1..=300 {
        let state = client.text(&format!("XGROUP STATE small g {id}"));
        assert!(state.contains("done"), "{id}: {state}");
    }
}

#[test]
#[ignore = "only in the long form"]
fn a_split_of_a_nearly_full_shard_refuses_no_append_and_ends_no_node() {
    let cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    // The key of that queue is in the upper half of the slots, so all its memory departs.
    assert!(base::slot_of(b"jobs").0 >= 8192);
    hoard_up_to(&cluster, 73);
    let mut client = cluster.client(0);
    thread::scope(|scope| {
        let splitting = scope.spawn(|| printed(&cluster, &["shards", "split"], ""));
        while !splitting.is_finished() {
            let reply = client.text("XADD small MAXLEN 10 * f v");
            assert!(!reply.starts_with('-'), "{reply}");
        }
    });
    assert!(info(&mut client, "state_memory") < info(&mut client, "state_memory_limit") * 80 / 100);
    check_peaks(&cluster, "split");
}

#[test]
#[ignore = "only in the long form"]
fn a_small_node_returns_below_its_limit_when_its_clients_are_done() {
    const SMALL_BYTES: u64 = 256 << 20;
    let cluster = Cluster::start(&limited_to(SMALL_BYTES)).unwrap();
    let value = "x".repeat(50_000);
    thread::scope(|scope| {
        for number in 0..150 {
            let mut client = cluster.client(number % 3);
            let requests = [
                format!("XADD s{number} MAXLEN 20 * f {value}"),
                format!("XREVRANGE s{number} + - COUNT 20"),
            ];
            scope.spawn(move || {
                requests.iter().cycle().take(120).for_each(|line| drop(client.text(line)))
            });
        }
    });
    let resident =
        || Vec::from_iter(cluster.nodes.iter().map(|node| node.resident_bytes().unwrap()));
    let is_below = || resident().iter().all(|bytes| *bytes < SMALL_BYTES);
    wait::until_true("all nodes to be below their limit", HANG_LIMIT, is_below).unwrap();
    println!("at rest: {:?} MiB", Vec::from_iter(resident().iter().map(|bytes| bytes >> 20)));
}
