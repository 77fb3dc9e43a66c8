//! The libraries send their calls to the leaders, and let small reads share calls. The nodes' metrics count both.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use futures::future::try_join_all;
use tests::client::http_get;
use tests::cluster::{Cluster, Options};
use tests::grpc::{block_on, connect};
use tests::machine::proxy::Proxy;
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_client::{AppendAll, AppendMulti};

use super::{CONCURRENCY, GROUPS, Scene, said};
use crate::{installed, nodes_from, value};

/// With three shards, these are in the second, the first and the last. The second one's slot is that of its tag.
const STREAMS: [&str; 3] = ["jobs", "more:{b}", "a"];

/// The sum of a counter over the nodes that run.
pub(super) fn total(cluster: &Cluster, series: &str) -> u64 {
    let pages = cluster.nodes.iter().filter_map(|node| http_get(&node.http(), "/metrics").ok());
    let count_in =
        |page: &str| page.lines().find_map(|it| it.strip_prefix(series)?.trim().parse().ok());
    pages.map(|(_, page)| -> u64 { count_in(&page).unwrap() }).sum()
}

/// Adds more jobs than the workers can hold. Returns how many writes are forwarded while they work them off.
fn forwarded_in_a_round(scene: &mut Scene) -> u64 {
    drop(fs::remove_file(scene.dir.path().join("gate")));
    for stream in STREAMS {
        for n in scene.jobs_count..scene.jobs_count + 3 * CONCURRENCY {
            let line = format!("XADD {stream} IDMP test {n} * n {n} padding 0");
            wait::until("an append", HANG_LIMIT, || scene.ask(&line)).unwrap();
        }
    }
    scene.jobs_count += 3 * CONCURRENCY;
    let before = total(&scene.cluster, "weir_writes_forwarded_total");
    scene.open_gate();
    for stream in STREAMS {
        let is_done = |row: &resp::Value| {
            ["pending", "lag"].map(|it| value(row, it).as_integer()) == [Some(0); 2]
        };
        let groups = || scene.ask(&format!("XINFO GROUPS {stream}"));
        let are_done = || groups().is_ok_and(|it| it.as_items().unwrap().iter().all(is_done));
        wait::until_true("the jobs", HANG_LIMIT, are_done).unwrap();
    }
    total(&scene.cluster, "weir_writes_forwarded_total") - before
}

fn until_nothing_is_forwarded(scene: &mut Scene, when: &str) {
    wait::until_true(when, HANG_LIMIT, || forwarded_in_a_round(scene) == 0).unwrap();
}

#[test]
#[ignore = "needs client libraries"]
fn nothing_is_forwarded_after_warming_up_a_split_or_a_failover_and_no_move_charges_a_job() {
    let Some(mut scene) = Scene::empty(&Options { shards: 3, ..Options::default() }) else {
        return;
    };
    // A delivery that a move has stranded would never come again.
    STREAMS.iter().for_each(|stream| scene.create_groups(stream, "ACKWAIT 3600000"));
    scene.start_workers(&[("STREAMS", &STREAMS.join(" "))]);
    until_nothing_is_forwarded(&mut scene, "warming up");
    printed(&scene.cluster, &["shards", "split", "1"], "");
    until_nothing_is_forwarded(&mut scene, "the split");
    for (group, worker) in &scene.workers {
        assert_eq!(said(worker, "began").len(), STREAMS.len() * scene.jobs_count, "{group}");
        assert!(!worker.output().contains("cannot receive"), "{}", worker.output());
    }
    scene.cluster.nodes[scene.leader].kill();
    until_nothing_is_forwarded(&mut scene, "the failover");
    for group in GROUPS {
        assert_eq!(scene.results(group), vec![STREAMS.len(); scene.jobs_count], "{group}");
    }
}

/// For each line of its input, each appends to the stream `s`, and prints the id.
const PYTHON_APPENDS: &str = "
import sys, weir
client = weir.Client(timeout=120)
for _ in sys.stdin: print(client.append_multi([weir.StreamAppend('s', [{'n': 1}])]), flush=True)";

const NODE_APPENDS: &str = "
const client = new (require('weir-client').Client)({ timeoutMs: 120_000 });
const append = () => client.appendMulti([{ stream: 's', entries: [{ n: 1 }] }]).then((ids) => console.log(String(ids)));
require('node:readline').createInterface(process.stdin).on('line', append);";

#[test]
#[ignore = "needs client libraries"]
fn no_append_goes_to_another_cluster_that_has_taken_over_the_address_of_the_leader() {
    let Some(Scene { cluster, leader, .. }) = Scene::empty(&Options::one_shard()) else { return };
    let stranger = Cluster::start(&Options::one_node()).unwrap();
    let proxy = Proxy::start("127.0.0.1", String::new()).unwrap();
    let addresses = [cluster.nodes[(leader + 1) % 3].grpc(), proxy.address()];
    let take_over = |append: &mut dyn FnMut()| {
        proxy.redirect(cluster.nodes[leader].grpc());
        let forwarded = || total(&cluster, "weir_writes_forwarded_total");
        let goes_to_leader = || {
            let before = forwarded();
            append();
            forwarded() == before
        };
        wait::until_true("an append at the leader", HANG_LIMIT, goes_to_leader).unwrap();
        proxy.redirect(stranger.nodes[0].grpc());
        // This also gives the client time to notice that its connection is closed.
        assert_eq!(stranger.client(0).text("XLEN s"), ":0");
        append();
        assert_eq!(stranger.client(0).text("XLEN s"), ":0");
    };
    for (mut command, arguments) in
        [(installed::python(), ["-c", PYTHON_APPENDS]), (installed::node(), ["-e", NODE_APPENDS])]
    {
        command.args(arguments).env("WEIR_NODE", addresses.join(","));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        let mut ids = BufReader::new(child.stdout.take().unwrap()).lines();
        take_over(&mut || {
            writeln!(input).unwrap();
            ids.next().unwrap().unwrap();
        });
        drop(input);
        assert!(child.wait().unwrap().success());
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let client = connect(addresses);
    let append = AppendMulti::default().append(AppendAll::to("s").entry([("n", "1")]));
    take_over(&mut || drop(runtime.block_on(client.append_multi(append.clone())).unwrap()));
}

const READS_COUNT: usize = 20_000;
const STREAMS_COUNT: usize = 100;

/// Each reads the last entries of the streams `s0` to `s99` in turn, and checks them.
const PYTHON_READS: &str = "
import asyncio, weir
async def main():
    client = weir.aio.Client(timeout=120)
    entries = await asyncio.gather(*(client.last(f's{n % 100}') for n in range(20_000)))
    assert [it['n'] for it in entries] == [str(n % 100) for n in range(20_000)]
asyncio.run(main())";

const NODE_READS: &str = "
const client = new (require('weir-client').Client)({ timeoutMs: 120_000 });
Promise.all(Array.from({ length: 20_000 }, (_, n) => client.last(`s${n % 100}`))).then((entries) => {
  entries.forEach((it, n) => require('node:assert').equal(it.get('n'), String(n % 100)));
  return client.close();
});";

#[test]
#[ignore = "needs client libraries"]
fn twenty_thousand_concurrent_reads_of_last_entries_take_at_most_200_calls() {
    let Some(scene) = Scene::empty(&Options::one_node()) else { return };
    let cluster = &scene.cluster;
    cluster.client(0).ask_all((0..STREAMS_COUNT).map(|n| format!("XADD s{n} * n {n}"))).unwrap();
    let calls_of = |reads: &mut dyn FnMut()| {
        let before = total(cluster, "weir_requests_total{port=\"grpc\"}");
        reads();
        total(cluster, "weir_requests_total{port=\"grpc\"}") - before
    };
    for (mut command, option, program) in [
        (installed::python(), "-c", PYTHON_READS.to_owned()),
        (installed::node(), "-e", NODE_READS.to_owned()),
    ] {
        command.args([option, &program]).env("WEIR_NODE", nodes_from(cluster, 0));
        let count = calls_of(&mut || assert!(command.status().unwrap().success()));
        assert!((1..=200).contains(&count), "{count} calls of {program}");
    }
    let count = calls_of(&mut || {
        let entries = block_on(async {
            let client = connect([cluster.nodes[0].grpc()]);
            try_join_all(
                (0..READS_COUNT).map(|n| client.last_entry(format!("s{}", n % STREAMS_COUNT))),
            )
            .await
        });
        for (n, entry) in entries.unwrap().into_iter().enumerate() {
            assert_eq!(entry.unwrap().value("n").unwrap(), &(n % STREAMS_COUNT).to_string());
        }
    });
    assert!((1..=200).contains(&count), "{count} calls in Rust");
}
