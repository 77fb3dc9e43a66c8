//! A node whose store cannot be opened, and whose journal is intact: it sets the store aside, gets its data from its peers,
//! and then serves as before.

use std::path::PathBuf;

use anyhow::ensure;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

/// Together more than the nodes keep of their journals, so that the node needs checkpoints of its peers.
const APPENDS: usize = 200;
const VALUE_BYTES: usize = 20_000;

/// Checkpoints are frequent, and old segments of the journal are removed at once.
const SMALL: &str = "[checkpoint]\ndirty_bytes = \"64KiB\"\n[journal]\nsegment_bytes = \"1MiB\"\n\
                     kept_bytes = \"1MiB\"\n";

fn append(client: &mut Client, key: &str) {
    client.ask(&format!("XADD {key} * f {}", "x".repeat(VALUE_BYTES)));
}

/// The damaged stores that a node has set aside.
fn set_aside(cluster: &Cluster, index: usize) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(cluster.data_dir(index)).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.filter(|path| path.to_string_lossy().contains("store.damaged-")).collect()
}

#[test]
fn a_store_that_cannot_be_opened_is_set_aside_restored_from_peers_and_removed() {
    let options = Options { shards: 3, ..Options::default() }.with(SMALL);
    let mut cluster = Cluster::start(&options).unwrap();
    let mut client = cluster.client(0);
    let keys: Vec<String> = (0..10).map(|number| format!("key-{number}")).collect();
    (0..APPENDS).for_each(|number| append(&mut client, &keys[number % keys.len()]));
    cluster.nodes[2].kill();
    let db = cluster.data_dir(2).join("store").join("db");
    std::fs::write(&db, vec![0x5a; 1 << 20]).unwrap();
    keys.iter().for_each(|key| append(&mut client, key));

    // Without node 2, the majority needs the damaged node: it is ready only after its data is restored, and must still
    // have everything that it acknowledged.
    cluster.nodes[1].kill();
    cluster.nodes[2].start().unwrap();
    cluster.wait_ready(HANG_LIMIT).unwrap();
    let log = cluster.nodes[2].log_text();
    assert!(log.contains("the store is damaged and set aside"), "{log}");
    assert!(log.contains("the shard is refilled and started"), "{log}");
    let mut client = cluster.client(2);
    for key in &keys {
        let each = APPENDS / keys.len() + 1;
        assert_eq!(client.text(&format!("XLEN {key}")), format!(":{each}"), "{key}");
    }
    wait::until("the damaged store to be removed", HANG_LIMIT, || {
        let left = set_aside(&cluster, 2);
        ensure!(left.is_empty(), "{left:?}");
        Ok(())
    })
    .unwrap();

    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
    append(&mut client, "after");
    cluster.stop().unwrap();
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
    assert_eq!(cluster.client(2).text("XLEN after"), ":1");
}
