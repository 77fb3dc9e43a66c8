//! The split of a shard under load: no client may wait for as long as a second.

use std::time::Duration;

use tests::cluster::{Cluster, Node, Options};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::writers::{self, Plan, Writers};
use tests::{test_size, wait};

const PAUSE_MAX: Duration = Duration::from_secs(1);

/// With 100,000 streams, the shard has about 300 MB.
const STREAM_BYTES: usize = 3_000;

#[test]
fn a_split_pauses_no_client_for_a_second() {
    let mut cluster = Cluster::start(&Options::one_shard().with_configured_elections()).unwrap();
    let streams = test_size::of(2_000, 100_000);
    let append = |number: usize| {
        let letters = writers::filled(number as u64, STREAM_BYTES).into_iter();
        let value: String = letters.map(|byte| char::from(b'a' + byte % 26)).collect();
        format!("XADD stream-{number} * f {value}")
    };
    cluster.client(0).ask_all((0..streams).map(append)).unwrap();
    let addresses = cluster.nodes.iter().map(Node::resp).collect();
    let writers = Writers::start(&Plan { addresses, ..Plan::default() });
    writers.wait_more(1_000, HANG_LIMIT).unwrap();

    let began = wait::now();
    printed(&cluster, &["shards", "split"], "");
    let duration = wait::now() - began;
    writers.wait_more(1_000, HANG_LIMIT).unwrap();

    let ops = writers.finish_and_check(&mut cluster, HANG_LIMIT).unwrap();
    let longest = |is_after: bool| {
        let ops = ops.iter().filter(|op| (op.ret >= began) == is_after);
        ops.map(|op| op.ret - op.call).max().unwrap()
    };
    let before = longest(false);
    let pause = longest(true);
    println!(
        "{streams} streams, {} MB: split in {duration:.1?}, longest pause {pause:.2?}, \
         {before:.0?} before the split",
        streams * STREAM_BYTES / 1_000_000
    );
    assert_eq!(writers::acknowledged(&ops), ops.len() as u64, "a client got an error");
    assert_eq!(cluster.client(1).text("DBSIZE"), format!(":{}", streams + writers::STREAMS));
    assert!(pause < PAUSE_MAX, "{pause:?}");
}
