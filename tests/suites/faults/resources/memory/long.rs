//! Fills each kind of state on three nodes with 512 MiB. The kernel's record of each node's peak shows whether a
//! container with that limit would have killed it.

mod queues;
mod readers;
mod unknown_sizes;

use std::ops::Range;

use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;

use super::{create_queue, drain, fill, hoard, info, wait_for_problem};

const LIMIT_BYTES: u64 = 512 << 20;

fn limited_to(bytes: u64) -> Options {
    Options::one_shard()
        .with(format!("[limits]\nprocess_memory = {bytes}\n[web]\nenabled = true\n"))
}

/// The numbers of the items of a round.
fn numbers(round: u64) -> Range<u64> {
    round * 500..(round + 1) * 500
}

#[expect(clippy::print_stdout, reason = "the figures of the test")]
fn check_peaks(cluster: &Cluster, when: &str) {
    let peaks =
        Vec::from_iter(cluster.nodes.iter().map(|node| node.resident_peak_bytes().unwrap() >> 20));
    println!(
        "{when}: {} MiB counted, peaks of {peaks:?} MiB",
        info(&mut cluster.client(0), "state_memory") >> 20
    );
    assert!(peaks.iter().all(|mib| *mib < LIMIT_BYTES >> 20));
}

/// Adds pending entries to a new queue until the state of the fullest node takes this percentage of its limit.
fn hoard_up_to(cluster: &Cluster, percent: u64) {
    let mut clients = Vec::from_iter((0..cluster.nodes.len()).map(|index| cluster.client(index)));
    create_queue(&mut clients[0]);
    let wanted_bytes = info(&mut clients[0], "state_memory_limit") * percent / 100;
    let mut round = 0;
    while clients.iter_mut().all(|client| info(client, "state_memory") < wanted_bytes) {
        clients[0].ask_all(hoard(round)).unwrap();
        round += 1;
    }
}

fn fill_restart_and_drain(setup: &[&str], kind: &str, round: impl Fn(u64) -> Vec<String>) {
    let mut cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    let mut client = cluster.client(0);
    create_queue(&mut client);
    client.ask_all(setup.iter().map(|line| (*line).to_owned()).chain(hoard(0))).unwrap();
    fill(&mut client, round);
    wait_for_problem(&cluster, &[&format!("most of it for {kind}")]);
    check_peaks(&cluster, "full");

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all().unwrap();
    let mut client = cluster.client(1);
    drain(&mut client);
    cluster.wait_equal(HANG_LIMIT).unwrap();
    client.ask("FLUSHDB");
    let is_empty = || (0..3).all(|index| info(&mut cluster.client(index), "state_memory") == 0);
    tests::wait::until_true("empty accounts", HANG_LIMIT, is_empty).unwrap();
    check_peaks(&cluster, "restarted and drained");
}

/// Fills the nodes with one request for each item.
fn with_items(setup: &[&str], kind: &str, request: impl Fn(u64) -> String) {
    fill_restart_and_drain(setup, kind, |round| numbers(round).map(&request).collect());
}

#[test]
#[ignore = "only in the long form"]
fn pending_entries_end_no_node() {
    fill_restart_and_drain(&[], "pending entries", hoard);
}

#[test]
#[ignore = "only in the long form"]
fn blocked_entries_end_no_node() {
    fill_restart_and_drain(&["XGROUP SETPOLICY jobs g FAIRBY k"], "blocked entries", |round| {
        let appends = numbers(round).map(|it| format!("XADD jobs * k {it}"));
        appends.chain(["XREADGROUP GROUP g slow COUNT 1 STREAMS jobs >".to_owned()]).collect()
    });
}

#[test]
#[ignore = "only in the long form"]
fn request_ids_stop_only_the_appends_that_add_more_of_them() {
    let cluster = Cluster::start(&limited_to(LIMIT_BYTES / 2)).unwrap();
    let mut client = cluster.client(0);
    let append = |it| format!("XADD events IDMP producer {it} MAXLEN ~ 1000 * f v");
    let first_id = client.ask(&append(0));
    let refusal = fill(&mut client, |round| numbers(round).map(append).collect());
    assert!(refusal.contains("IDMP-MAXSIZE"), "{refusal}");
    assert_eq!(client.ask(&append(0)), first_id);
    client.ask("XADD events * f v");
    create_queue(&mut client);
    client.ask_all(hoard(0)).unwrap();
    drain(&mut client);
    check_peaks(&cluster, "full of ids");
}

#[test]
#[ignore = "only in the long form"]
fn request_ids_end_no_node() {
    with_items(&[], "request ids", |it| {
        format!("XADD events:{} IDMP client-{it} {it} * f v", it % 20)
    });
}

#[test]
#[ignore = "only in the long form"]
fn consumers_end_no_node() {
    with_items(&[], "consumers", |it| format!("XGROUP CREATECONSUMER jobs g worker-{it}"));
}

#[test]
#[ignore = "only in the long form"]
fn paused_queues_end_no_node() {
    with_items(&[], "groups", |it| match it % 2 {
        0 => format!("XGROUP CREATE queue:{it} g 0 MKSTREAM"),
        _ => format!("XGROUP PAUSE queue:{} g", it - 1),
    });
}

#[test]
#[ignore = "only in the long form"]
fn finished_jobs_leave_memory() {
    let mut cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    let job = "x".repeat(200_000);
    for customers in [0..1500, 1500..3000] {
        let mut client = cluster.client(0);
        for queue in customers {
            let requests = [
                format!("XGROUP CREATE {queue} g 0 MKSTREAM"),
                format!("XGROUP SETPOLICY {queue} g ACKWAIT 30000"),
                format!("XADD {queue} 1 f {job}"),
                format!("XREADGROUP GROUP g c STREAMS {queue} >"),
                format!("XACK {queue} g 1"),
            ];
            client.ask_all(requests).unwrap();
        }
        check_peaks(&cluster, "finished");
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        cluster.start_all().unwrap();
    }
}

#[test]
#[ignore = "only in the long form"]
fn schedules_end_no_node() {
    with_items(&[], "keys", |it| {
        format!("XSCHEDULE later:{it:0200} IN 86400000 NAME {it:0200} f v")
    });
}

#[test]
#[ignore = "only in the long form"]
fn streams_end_no_node() {
    with_items(&[], "keys", |it| format!("XADD chat:{it:036} * f v"));
}

#[test]
#[ignore = "only in the long form"]
fn strings_end_no_node() {
    with_items(&["CONFIG SET shard-strings-max-bytes 1gb"], "strings", |it| {
        format!("SET lock:{it} {it:036}")
    });
}

#[test]
#[ignore = "only in the long form"]
fn collections_end_no_node() {
    with_items(&["CONFIG SET shard-collections-max-bytes 1gb"], "collections", |it| match it % 2 {
        0 => format!("HSET channel:{it} e {it} s 1"),
        _ => format!("ZADD delayed {it} job-{it}"),
    });
}
