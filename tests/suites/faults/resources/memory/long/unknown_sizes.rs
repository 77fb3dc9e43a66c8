//! Large replies whose size no node knows before their commands have run.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;

use resp::Value;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;

use super::{LIMIT_BYTES, check_peaks, hoard_up_to, limited_to};

const ROUNDS: usize = 5;

/// Starts three nodes with a hash of so many fields of 1 MB, and with their state at half of its limit or more.
fn with_hash(fields_count: usize) -> Cluster {
    let cluster = Cluster::start(&limited_to(LIMIT_BYTES)).unwrap();
    let mut client = cluster.client(0);
    client.ask("CONFIG SET shard-collections-max-bytes 1gb");
    let value = "x".repeat(1_000_000);
    for field in 0..fields_count {
        client.ask(&format!("HSET hash {field} {value}"));
    }
    hoard_up_to(&cluster, 50);
    cluster
}

/// Runs `count` clients at once, spread over the nodes. Each gets its number.
fn run_clients(cluster: &Cluster, count: usize, run: impl Fn(&mut Client, usize) + Sync) {
    thread::scope(|scope| {
        for number in 0..count {
            let mut client = cluster.client(number % cluster.nodes.len());
            let run = &run;
            scope.spawn(move || run(&mut client, number));
        }
    });
}

#[test]
#[ignore = "only in the long form"]
fn transactions_that_read_large_hashes_end_no_node() {
    let cluster = with_hash(28);
    for (first_step, reads_count) in
        [("PING", 3), ("INCR count", 3), ("PING", 1), ("INCR count", 1)]
    {
        let lines =
            [&["MULTI", first_step][..], &["HGETALL hash"].repeat(reads_count), &["EXEC"]].concat();
        let transaction = Vec::from_iter(lines.into_iter().map(str::to_owned));
        let served_count = AtomicUsize::new(0);
        run_clients(&cluster, 6, |client, _| {
            for _ in 0..ROUNDS {
                let reply = client.pipeline(&transaction).unwrap().pop().unwrap();
                match reply.as_items() {
                    Some([.., hash]) => assert_eq!(hash.as_items().unwrap().len(), 2 * 28),
                    _ => assert!(is_refusal(&reply), "{reply}"),
                }
                served_count.fetch_add(usize::from(reply.as_items().is_some()), SeqCst);
            }
        });
        let served_count = served_count.into_inner();
        check_peaks(
            &cluster,
            &format!("{first_step} and {reads_count} reads, {served_count} served"),
        );
        // Three reads exceed what such a node may hold.
        assert!(served_count > 0 || reads_count == 3);
    }
}

#[test]
#[ignore = "only in the long form"]
fn scripts_that_read_large_hashes_end_no_node_and_lose_no_reply() {
    let cluster = with_hash(28);
    let script =
        ["EVAL redis.call('INCR','count')return(redis.call('HGETALL','hash')) 2 count hash"
            .to_owned()];
    let served_count = AtomicUsize::new(0);
    run_clients(&cluster, 6, |client, _| {
        for _ in 0..ROUNDS {
            let reply = client.pipeline(&script).unwrap().pop().unwrap();
            assert!(reply.as_items().is_some() || is_refusal(&reply), "{reply}");
            served_count.fetch_add(usize::from(reply.as_items().is_some()), SeqCst);
        }
    });
    let served_count = served_count.into_inner();
    check_peaks(&cluster, &format!("scripts, {served_count} served"));
    assert!(served_count > 0);
}

/// Whether a request was refused for lack of memory, and so has changed nothing.
fn is_refusal(reply: &Value) -> bool {
    reply
        .as_error()
        .is_some_and(|text| ["OOM", "BUSY", "EXECABORT"].iter().any(|it| text.starts_with(it)))
}

#[test]
#[ignore = "only in the long form"]
fn groups_that_read_through_nodes_without_the_shard_end_no_node() {
    const GROUPS: usize = 300;
    const ENTRIES: usize = 100;
    let options = Options { nodes: 5, forming: 5, shards: 5, ..limited_to(LIMIT_BYTES) };
    let cluster = Cluster::start(&options).unwrap();
    let mut client = cluster.client(0);
    hoard_up_to(&cluster, 50);
    let value = "x".repeat(100_000);
    client.ask_all((0..ENTRIES).map(|_| format!("XADD s * f {value}"))).unwrap();
    client.ask_all((0..GROUPS).map(|group| format!("XGROUP CREATE s {group} 0"))).unwrap();
    run_clients(&cluster, GROUPS, |client, group| {
        let request = [format!("XREADGROUP GROUP {group} c COUNT {ENTRIES} STREAMS s >")];
        let mut received_count = 0;
        while received_count < ENTRIES {
            let reply = client.pipeline(&request).unwrap().pop().unwrap();
            match reply.as_items() {
                Some([stream]) => {
                    received_count += stream.as_items().unwrap()[1].as_items().unwrap().len()
                }
                _ => assert!(is_refusal(&reply), "after {received_count} entries: {reply}"),
            }
        }
    });
    check_peaks(&cluster, "300 groups");
}

#[test]
#[ignore = "only in the long form"]
fn small_requests_go_on_while_a_client_takes_a_large_reply_slowly() {
    const PIECE_BYTES: usize = 200_000;
    let cluster = with_hash(20);
    for (index, node) in cluster.nodes.iter().enumerate() {
        let mut slow = TcpStream::connect(node.resp()).unwrap();
        slow.set_read_timeout(Some(HANG_LIMIT)).unwrap();
        slow.write_all(b"MULTI\r\nINCR count\r\nHGETALL hash\r\nHGETALL hash\r\nEXEC\r\n").unwrap();
        let mut client = cluster.client(index);
        for _ in 0..40_000_000 / PIECE_BYTES {
            let small = [
                "XADD jobs * f v",
                "XREADGROUP GROUP g c COUNT 1 STREAMS jobs >",
                "RPUSH list 1",
                "LPOP list",
                "EVAL return(redis.call('LLEN','list')) 1 list",
            ];
            slow.read_exact(&mut vec![0; PIECE_BYTES]).unwrap();
            client.ask_all(small.map(str::to_owned)).unwrap();
        }
    }
    check_peaks(&cluster, "a slow reader");
}
