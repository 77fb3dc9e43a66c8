//! Pipelined group reads don't wait for each other.

use std::time::Duration;

use bytes::BytesMut;
use resp::write_request;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::wait;

const REQUESTS: usize = 300;
/// A pipeline is at least this many times as fast as its requests are one by one.
const SPEEDUP_MIN: f64 = 3.0;

const READ: &str = "XREADGROUP GROUP g c COUNT 1 STREAMS s >";

/// The time of many equal requests, of which `together` are sent at once.
fn time(client: &mut Client, line: &str, together: usize) -> Duration {
    let mut requests = BytesMut::new();
    let words: Vec<&str> = line.split(' ').collect();
    (0..together).for_each(|_| write_request(&mut requests, &words));
    let began = wait::now();
    for _ in 0..REQUESTS / together {
        client.send(&requests).unwrap();
        for _ in 0..together {
            let reply = client.reply().unwrap();
            assert!(reply.as_error().is_none(), "{reply}");
        }
    }
    wait::now() - began
}

/// The times of reads that each deliver an entry, and of reads that find nothing.
fn time_reads(client: &mut Client, together: usize) -> [f64; 2] {
    time(client, "XADD s * f v", REQUESTS);
    let delivering = time(client, READ, together);
    let empty = time(client, READ, together);
    [delivering.as_secs_f64(), empty.as_secs_f64()]
}

/// Many client libraries use one connection for all consumers. If each group read waited for the one before, a pipeline would
/// gain next to nothing.
#[test]
fn pipelined_group_reads_are_faster_than_the_same_reads_one_by_one() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g 0 MKSTREAM");
    let mut smaller_speedup = || {
        let [delivering, empty] = time_reads(&mut client, 1);
        let [delivering_together, empty_together] = time_reads(&mut client, REQUESTS);
        f64::min(delivering / delivering_together, empty / empty_together)
    };
    // The best of several, since the machine may be busy.
    let speedups: Vec<f64> = (0..5).map(|_| smaller_speedup()).collect();
    println!("{speedups:.1?}");
    assert!(speedups.iter().any(|speedup| *speedup > SPEEDUP_MIN), "{speedups:.1?}");
}
