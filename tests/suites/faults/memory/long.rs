//! Fills each kind of state on three nodes with 512 MiB. The kernel's record of each node's peak shows whether a
//! container with that limit would have killed it.

use std::ops::Range;

use tests::cluster::{Cluster, Options};
use tests::patience::HANG_LIMIT;

use super::{create_queue, drain, fill, hoard, info, wait_for_problem};

const LIMIT_BYTES: u64 = 512 << 20;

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

fn fill_restart_and_drain(setup: &[&str], kind: &str, round: impl Fn(u64) -> Vec<String>) {
    let options = Options::one_shard().with(format!("[limits]\nprocess_memory = {LIMIT_BYTES}\n"));
    let mut cluster = Cluster::start(&options).unwrap();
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
fn idle_queues_end_no_node() {
    with_items(&[], "groups", |it| match it % 2 {
        0 => format!("XGROUP CREATE queue:{it} g 0 MKSTREAM"),
        _ => format!("XGROUP SETPOLICY queue:{} g ACKWAIT 30000", it - 1),
    });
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
