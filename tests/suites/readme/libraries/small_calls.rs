//! The small calls and the waits of the libraries share their messages. The nodes' metrics count those.

use std::time::Duration;

use futures::TryStreamExt;
use futures::future::try_join_all;
use tests::cluster::{Cluster, Options};
use tests::grpc::{block_on, connect};
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_client::{Client, EntryId, Error, Schedule, When};

use super::leaders::total;
use super::{Scene, source};
use crate::installed;

const COUNT: u64 = 20_000;
const WAITS_COUNT: u64 = 10_000;

/// Each has a stream and a group of its name.
const LIBRARIES: [&str; 3] = ["python", "node", "rust"];

/// Unary calls, and batches of `CallMany`.
const MESSAGES: &str = "weir_request_seconds_count{port=\"grpc\"}";
/// Those, and the calls that stay open.
const REQUESTS: &str = "weir_requests_total{port=\"grpc\"}";
const LOG_ENTRIES: &str = "weir_shard_applied_index{shard=\"0\"}";

fn add_jobs(cluster: &Cluster, count: u64) {
    let groups = LIBRARIES.iter().flat_map(|name| {
        let policy = format!("XGROUP SETPOLICY jobs {name} KEEPOUTCOMES 3600000");
        [format!("XGROUP CREATE jobs {name} 0 MKSTREAM"), policy]
    });
    let jobs = (1..=count).map(|ms| format!("XADD jobs {ms} n 1"));
    cluster.client(0).ask_all(groups.chain(jobs)).unwrap();
}

/// Lets a library do one kind of work through the node at `address`.
fn run(library: &str, work: &str, address: &str) {
    let (mut command, program) = match library {
        "python" => (installed::python(), "small_calls.py"),
        "node" => (installed::node(), "small_calls.cjs"),
        _ => return block_on(async { in_rust(&connect([address]), work).await }).unwrap(),
    };
    let status = command.arg(source(program)).arg(work).env("WEIR_NODE", address).status();
    assert!(status.unwrap().success(), "{work} in {library}");
}

async fn in_rust(client: &Client, work: &str) -> Result<(), Error> {
    let group = client.group("jobs", "rust");
    let entry = |n: u64| Schedule::to("rust", When::In(Duration::from_secs(3600))).field("n", n);
    let id = |ms| EntryId::new(ms, 0);
    match work {
        "schedule" => drop(try_join_all((0..COUNT).map(|n| client.schedule(entry(n)))).await?),
        "cancel" => {
            let states = try_join_all((1..=COUNT).map(|ms| group.cancel(id(ms), ""))).await?;
            assert!(states.iter().all(|it| it.name() == "waiting"));
        }
        "debounce" => {
            let first = client.schedule(entry(0).name("one"));
            let later = (1..=COUNT).map(|n| client.schedule(entry(n).replacing("one")));
            let all =
                futures::try_join!(first, client.unschedule("rust", "one"), try_join_all(later));
            assert!(all?.1);
        }
        "in_turn" => {
            for _ in 0..100 {
                client.unschedule("rust", "none").await?;
                client.last_entry("jobs").await?;
            }
        }
        _ => {
            let waits = (1..=WAITS_COUNT).map(|ms| group.wait(id(ms), HANG_LIMIT));
            assert!(try_join_all(waits).await?.iter().all(|it| it.name() == "cancelled"));
        }
    }
    Ok(())
}

/// By how much each series grows during some work.
fn growth<const N: usize>(cluster: &Cluster, series: [&str; N], work: impl FnOnce()) -> [u64; N] {
    let before = series.map(|it| total(cluster, it));
    work();
    std::array::from_fn(|at| total(cluster, series[at]) - before[at])
}

#[test]
#[ignore = "needs client libraries"]
fn twenty_thousand_concurrent_small_writes_take_at_most_400_messages_and_log_entries_and_keep_their_order()
 {
    let Some(Scene { cluster, .. }) = Scene::empty(&Options::one_node()) else { return };
    let address = cluster.nodes[0].grpc();
    add_jobs(&cluster, COUNT);
    for library in LIBRARIES {
        for work in ["debounce", "schedule", "cancel"] {
            let counts = growth(&cluster, [MESSAGES, LOG_ENTRIES], || run(library, work, &address));
            assert!(
                counts.iter().all(|it| (1..=400).contains(it)),
                "{work} in {library}: {counts:?}"
            );
        }
        let (count, first) = block_on(async {
            let client = connect([&address]);
            (client.scheduled_count(library).await, client.scheduled(library).try_next().await)
        });
        assert_eq!(count.unwrap(), COUNT + 1, "{library}");
        assert_eq!(first.unwrap().unwrap().fields[0].1, COUNT.to_string(), "{library}");
    }
    for library in ["node", "rust"] {
        let work = || run(library, "in_turn", &address);
        let [messages, requests] = growth(&cluster, [MESSAGES, REQUESTS], work);
        // A busy machine may pause a client until its call has been closed.
        assert!(messages >= 200 && requests - messages <= 20, "{library}: {messages}, {requests}");
    }
}

#[test]
#[ignore = "needs client libraries"]
fn ten_thousand_waits_take_at_most_ten_calls_a_second_at_the_leader_and_at_a_follower() {
    let Some(Scene { cluster, leader, .. }) = Scene::empty(&Options::one_shard()) else { return };
    add_jobs(&cluster, WAITS_COUNT);
    for (library, index) in LIBRARIES.into_iter().zip([leader, (leader + 1) % 3, (leader + 2) % 3])
    {
        let address = cluster.nodes[index].grpc();
        let open_calls = || {
            let messages = total(&cluster, MESSAGES);
            total(&cluster, REQUESTS) - messages
        };
        let calls_before = open_calls();
        let began = wait::now();
        let [messages] = growth(&cluster, [MESSAGES], || {
            std::thread::scope(|scope| {
                scope.spawn(|| run(library, "wait", &address));
                wait::until_true("the waits", HANG_LIMIT, || open_calls() > calls_before).unwrap();
                let mut client = cluster.client(leader);
                for first in (1..=WAITS_COUNT).step_by(50) {
                    let cancel = |ms| format!("XGROUP CANCEL jobs {library} {ms}-0");
                    client.ask_all((first..first + 50).map(cancel)).unwrap();
                }
            });
        });
        // One round of reads may fall into any time.
        let took = wait::now() - began;
        assert!(messages <= 15 + 10 * took.as_secs(), "{library}: {messages} calls in {took:?}");
    }
}
