//! Counted costs of real nodes. The simulation counts syncs, frames and allocations.

use std::iter::repeat_n;

use tests::client::Client;
use tests::cluster::{Cluster, Node, Options};
use tests::grpc::{self, block_on};
use tests::machine::syscalls;
use tests::{skips, wait};

const REQUESTS: usize = 300;
const APPEND: &str = "XADD s * f v";

fn pipeline(client: &mut Client, line: &str) {
    client.ask_all(repeat_n(line.to_owned(), REQUESTS)).unwrap();
}

/// Many client libraries use one connection for all consumers. A read that waited for the one before would have a log
/// entry of its own.
#[test]
fn pipelined_group_reads_share_log_entries() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let applied = || -> u64 {
        let status = block_on(async { grpc::client(&cluster, 0).status().await }).unwrap();
        status.shards.iter().map(|shard| shard.applied_index).sum()
    };
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g 0 MKSTREAM");
    pipeline(&mut client, APPEND);
    let before = applied();
    pipeline(&mut client, "XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    let entries = applied() - before;
    assert!(client.text("XPENDING s g").starts_with(&format!("*4[:{REQUESTS},")));
    assert!(entries < REQUESTS as u64 / 10, "{entries} log entries");
}

/// The system calls of all nodes for `work`, without those that their timers make in as much time.
fn calls_for(cluster: &Cluster, work: impl FnOnce()) -> f64 {
    let pids: Vec<u32> = cluster.nodes.iter().filter_map(Node::pid).collect();
    let began = wait::now();
    let busy = syscalls::count(&pids, work).unwrap();
    let took = wait::now() - began;
    let idle = syscalls::count(&pids, || wait::pause(took)).unwrap();
    busy.saturating_sub(idle) as f64
}

#[test]
#[ignore = "needs strace"]
fn appends_take_no_more_system_calls_than_they_did() {
    const PIPELINES: usize = 20;
    if let Err(why) = syscalls::check() {
        return skips::skip(&format!("counting system calls: {why:#}"));
    }
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let check = |leader| {
        let mut client = cluster.client(leader);
        let one_by_one = || (0..REQUESTS).for_each(|_| drop(client.ask(APPEND)));
        let alone = calls_for(&cluster, one_by_one) / REQUESTS as f64;
        let pipelines = || (0..PIPELINES).for_each(|_| pipeline(&mut client, APPEND));
        let together = calls_for(&cluster, pipelines) / (PIPELINES * REQUESTS) as f64;
        println!("system calls for an append: {alone:.1} alone, {together:.2} in pipelines");
        anyhow::ensure!(alone < 60.0 && together < 0.5, "too many");
        Ok(())
    };
    cluster.under_one_leader(check).unwrap();
}
