//! A short form of `scripts/overload`, without the measurements of rates, and the order of pipelines.

use std::time::Duration;

use bytes::BytesMut;
use tests::cluster::{Cluster, Options};
use tests::overload::{Plan, RECOVERED_AFTER, REQUEST_TIMEOUT, run};
use tests::{test_size, timeouts};

#[test]
fn an_overloaded_cluster_keeps_its_memory_limit_and_refuses_only_with_busy() {
    let plan = Plan {
        length: Duration::from_secs(5),
        request_timeout: REQUEST_TIMEOUT,
        // `scripts/overload` offers four times what the cluster can serve. With nodes that are not fully optimised a reply
        // then takes up to 9.4 s, too close to the limit.
        times: 2.0,
        warm: Duration::from_secs(1),
        measure: Duration::from_millis(test_size::of(500, 2_000)),
        recovery: test_size::of(Duration::ZERO, RECOVERED_AFTER),
        readers: 100,
        memory_bytes: 128 << 20,
        rounds: 0,
    };
    let table = run(&plan, &|line| println!("{line}")).unwrap();
    println!("{table}");
    assert!(table.answers > 0, "no request was answered");
    let mut rows: Vec<_> = (1..=3).map(|node| format!("node {node}: resident memory")).collect();
    rows.push("replicas equal at the end".to_owned());
    if timeouts::is_strict() {
        rows.push("longest answer, -BUSY included".to_owned());
        rows.push("other refusals, broken connections".to_owned());
    }
    for name in rows {
        assert!(table.row(&name).is_some_and(|row| row.good), "{name}:\n{table}");
    }
}

/// Together the pipelines exceed the memory for pending commands several times.
#[test]
fn deep_pipelines_wait_in_their_sockets_and_are_not_refused() {
    const APPENDS: usize = 1000;
    let extra = "[limits]\nmemory = \"64MiB\"\n".to_owned();
    let cluster = Cluster::start(&Options { extra, ..Options::one_node() }).unwrap();
    let value = "x".repeat(1000);
    std::thread::scope(|scope| {
        for number in 0..24 {
            let mut client = cluster.client(0);
            let key = format!("s{number}");
            let mut requests = BytesMut::new();
            for ms in 1..=APPENDS {
                resp::write_request(&mut requests, &["XADD", &key, &ms.to_string(), "f", &value]);
            }
            scope.spawn(move || {
                client.send(&requests).unwrap();
                for ms in 1..=APPENDS {
                    assert_eq!(client.reply().unwrap().to_string(), format!("'{ms}-0'"));
                }
            });
        }
    });
}
