//! What each operation waits for in series, and what it sends between nodes. Simulated time is exact, so the counts
//! depend on no machine: one run has only a network delay, and another has only the time of a sync.
//!
//! The counts are requirements. `WEIR_TEST_UPDATE=1` rewrites the golden file, which the manual shows.

mod operations;

use std::time::Duration;

use base::ShardId;
use shard_api::Shards;
use tokio::time::{Instant, sleep, sleep_until};

use super::own_process::ran_in_child;
use super::{options, run_here};
use crate::cluster::Cluster;
use crate::options::Options;
use operations::{Operation, TABLES};

const GOLDEN_FILE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/round-trips.md");
const TABLE_HEAD: &str = "|---|--:|--:|--:|--:|--:|--:|\n";

const ROUND_TRIP: Duration = Duration::from_millis(40);
const SYNC: Duration = Duration::from_millis(20);

/// Longer than any operation, and a multiple of the intervals at which idle nodes send.
const WINDOW: Duration = Duration::from_secs(10);

/// The means of an operation at one node.
struct Measured {
    took: Duration,
    bytes: u64,
}

/// Measures each operation at the leader and at a follower.
fn measure_all(
    shards: u16,
    operations: &[(&str, Operation)],
    round_trip: Duration,
    sync: Duration,
) -> Vec<[Measured; 2]> {
    let delay = (round_trip / 2, round_trip / 2);
    run_here(
        Options { shards, delay, checkpoint_bytes: 64 << 20, ..options(1) },
        async |mut cluster| {
            cluster.form().await;
            cluster.machines.values().for_each(|machine| *machine.sync_time.lock() = (sync, sync));
            // Until leadership is balanced.
            sleep(4 * WINDOW).await;
            let (idle_bytes, ()) = count_bytes(&cluster, async {}).await;
            let leader = cluster.leader(ShardId(0));
            let measure = async |operation: &Operation, node| {
                operations::prepare(&cluster, node).await;
                sleep(WINDOW / 2).await;
                let (bytes, times) = count_bytes(&cluster, operation.run(&cluster, node)).await;
                Measured {
                    took: times.iter().sum::<Duration>() / times.len() as u32,
                    bytes: bytes.saturating_sub(idle_bytes) / times.len() as u64,
                }
            };
            let mut all = Vec::new();
            for (_, operation) in operations {
                all.push([
                    measure(operation, leader).await,
                    measure(operation, cluster.other(leader)).await,
                ]);
            }
            all
        },
    )
}

async fn count_bytes<T>(cluster: &Cluster, operation: impl Future<Output = T>) -> (u64, T) {
    let before = cluster.net.bytes_sent();
    let end = Instant::now() + WINDOW;
    let result = operation.await;
    sleep_until(end).await;
    (cluster.net.bytes_sent() - before, result)
}

fn rows_of(shards: u16, operations: &[(&str, Operation)]) -> String {
    let distant = measure_all(shards, operations, ROUND_TRIP, Duration::ZERO);
    let syncing = measure_all(shards, operations, Duration::ZERO, SYNC);
    let mut rows = String::new();
    for (row, (name, _)) in operations.iter().enumerate() {
        rows += &format!("| {name} |");
        for (distant, syncing) in distant[row].iter().zip(&syncing[row]) {
            let round_trips = distant.took.div_duration_f64(ROUND_TRIP);
            let syncs = syncing.took.div_duration_f64(SYNC);
            rows +=
                &format!(" {round_trips:.1} | {syncs:.1} | {:.1} |", distant.bytes as f64 / 1000.0);
        }
        rows += "\n";
    }
    rows
}

#[test]
fn each_operation_takes_the_round_trips_syncs_and_bytes_that_the_manual_says() {
    if ran_in_child() {
        return;
    }
    let golden = std::fs::read_to_string(GOLDEN_FILE).unwrap();
    let (introduction, _) = golden.split_once(TABLE_HEAD).unwrap();
    let rows = TABLES.map(|(shards, operations)| rows_of(shards, operations)).concat();
    let page = format!("{introduction}{TABLE_HEAD}{rows}");
    if std::env::var_os("WEIR_TEST_UPDATE").is_some() {
        std::fs::write(GOLDEN_FILE, page).unwrap();
    } else {
        assert!(page == golden, "the counts have changed:\n{page}");
    }
}

#[test]
fn an_append_to_another_stream_draws_no_poll_into_the_log() {
    let distant = |options: &mut Options| {
        options.shards = 1;
        options.delay = (ROUND_TRIP / 2, ROUND_TRIP / 2);
    };
    super::scenario_with(distant, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        // Otherwise the leader would add the cluster's settings to the log in its own time.
        cluster.call(leader, async |node| node.configure(Default::default()).await).await.unwrap();
        for node in [leader, cluster.other(leader)] {
            operations::prepare(cluster, node).await;
            let before = cluster.replica(leader, ShardId(0)).applied_index;
            let poll = async |_| {
                for _ in 0..10 {
                    sleep(cluster.below(100)).await;
                    assert!(cluster.ask(node, &[operations::POLL]).await[0].is_null());
                }
            };
            let append = async {
                sleep(Duration::from_millis(300)).await;
                cluster.ask(node, &["XADD other * a 1"]).await;
            };
            tokio::join!(futures::future::join_all((0..40).map(poll)), append);
            assert_eq!(cluster.replica(leader, ShardId(0)).applied_index, before + 1);
        }
    });
}
