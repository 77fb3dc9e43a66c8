//! Pipelined group reads take about as long as pipelined appends.

use std::time::Duration;

use bytes::BytesMut;
use resp::write_request;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::wait;

const REQUESTS: usize = 300;
/// Group reads may take this many times as long as appends.
const RATIO_MAX: f64 = 3.0;

/// The time of many equal requests that are sent together.
fn pipeline(client: &mut Client, line: &str) -> Duration {
    let mut requests = BytesMut::new();
    let words: Vec<&str> = line.split(' ').collect();
    (0..REQUESTS).for_each(|_| write_request(&mut requests, &words));
    let began = wait::now();
    client.send(&requests).unwrap();
    for _ in 0..REQUESTS {
        let reply = client.reply().unwrap();
        assert!(reply.as_error().is_none(), "{reply}");
    }
    wait::now() - began
}

/// Many client libraries use one connection for all consumers. If each group read waited for the one before, the reads would
/// take 110 times as long as the appends.
#[test]
fn group_reads_of_one_connection_are_batched_as_appends_are() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g 0 MKSTREAM");
    let read = "XREADGROUP GROUP g c COUNT 1 STREAMS s >";
    let mut ratio = || {
        let appends = pipeline(&mut client, "XADD s * f v");
        let reads = pipeline(&mut client, read);
        let empty = pipeline(&mut client, read);
        reads.max(empty).as_secs_f64() / appends.as_secs_f64()
    };
    // The best of several, since the machine may be busy.
    let ratios: Vec<f64> = (0..5).map(|_| ratio()).collect();
    println!("{ratios:.1?}");
    assert!(ratios.iter().any(|ratio| *ratio < RATIO_MAX), "{ratios:.1?}");
}
