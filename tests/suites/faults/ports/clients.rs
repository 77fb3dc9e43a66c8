//! Cluster-aware clients on their own port, also while the leader dies; and clients of Sentinel.

mod sentinel;

use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::conformance::clients::{cluster_port, through_a_death};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

#[test]
fn a_follower_serves_reads_after_readonly_and_redirects_everything_else() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    cluster.client(0).ask("XADD s 1-1 f v");
    let check = |leader: usize| {
        let moved = format!("-MOVED 3828 {}", cluster.nodes[leader].resp_cluster());
        let mut follower = Client::open(&cluster.nodes[(leader + 1) % 3].resp_cluster())?;
        let reply = follower.text("XLEN s");
        ensure!(reply == moved, reply);
        follower.ask("READONLY");
        wait::until("the follower to apply the entry", HANG_LIMIT, || {
            let length = follower.text("XLEN s");
            ensure!(length == ":1", length);
            Ok(())
        })?;
        // A node that has become the leader refuses this id, so the stream keeps its length.
        let reply = follower.text("XADD s 1-1 f v");
        ensure!(reply == moved, reply);
        Ok(())
    };
    cluster.under_one_leader(check).unwrap();
}

#[test]
#[ignore = "needs redis-py"]
fn redis_py_cluster_follows_a_new_leader_and_loses_nothing_acknowledged() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let python = std::env::var_os("WEIR_TEST_PYTHON").unwrap_or_else(|| "python3".into());
    let mut command = Command::new(&python);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/redis_py_cluster.py"));
    command.arg("orders").args(cluster.nodes.iter().map(cluster_port));
    let (said, succeeded) = through_a_death(&mut cluster, command).unwrap();
    assert!(
        succeeded,
        "{python:?} failed; `scripts/test tools` installs redis-py if it is missing:\n{said}"
    );
}
