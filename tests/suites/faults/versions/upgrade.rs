//! Upgrades from the released versions: their data opens whole, and what is new waits until the upgrade is finished.

mod long;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::ensure;
use base::{Format, RealDisk, ShardId};
use journal::LogId;
use tests::cluster::{Cluster, Options, run};
use tests::grpc::{self, block_on};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_client::{AppendAll, Conditions};

use crate::versions::released::{RELEASES, Stored, sampled_releases};

/// Requests that the previous release couldn't apply, in an order in which they succeed for the group of [`with_newest`].
const NEWER: [&str; 1] = ["XGROUP COMPLETE newest g ann 1-0 result"];

#[test]
#[ignore = "needs Python and libfaketime"]
fn backups_of_a_release_are_restored_whole() {
    sampled_releases().iter().for_each(|release| Stored::unpack(*release).check_backups());
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn data_of_a_release_is_served_whole_under_the_oldest_format_and_then_under_the_newest() {
    for release in sampled_releases() {
        let stored = Stored::unpack(*release);
        let mut cluster = stored.cluster();
        cluster.start_all().unwrap();
        stored.check(&cluster);
        assert_eq!(cluster.status().unwrap()["format"], Format::OLDEST.number());
        with_newest(&cluster, || {
            assert_newer_requests_are_refused(&cluster, 1);
            let append = || {
                let entries = AppendAll::to("newest").entry([("f", "1")]).entry([("f", "2")]);
                let once = Conditions::default().once("shop", "order-7");
                block_on(async { grpc::client(&cluster, 1).append_all(entries, once).await })
                    .unwrap()
            };
            let ids = append();
            let (done, said) = finish(&cluster);
            assert!(done, "{said}");
            use_newer_requests(&cluster);
            assert_eq!(append(), ids);
        });
        cluster.restart(0).unwrap();
        stored.check(&cluster);
        cluster.wait_equal(HANG_LIMIT).unwrap();
    }
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn a_node_of_a_release_is_promoted_whole() {
    for release in sampled_releases() {
        let stored = Stored::unpack(*release);
        let mut cluster = stored.cluster();
        cluster.nodes.truncate(1);
        let file = cluster.nodes[0].file.to_str().unwrap();
        let promoted = run(&["promote", "--yes", "--drill", "--config", file]).unwrap();
        assert!(promoted.status.success(), "{promoted:?}");
        cluster.start_all().unwrap();
        stored.check(&cluster);
        assert_eq!(cluster.status().unwrap()["format"], Format::OLDEST.number());
        cluster.client(0).ask("XADD orders * f v");
    }
}

/// What the program of an earlier release needs unchanged, to start on a node's data again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StoreState {
    version: u8,
    pub(crate) checkpoints: BTreeMap<ShardId, LogId>,
}

impl StoreState {
    pub(crate) fn of(cluster: &Cluster, index: usize) -> Self {
        let dir = cluster.data_dir(index);
        let witness = journal::guard::load_witness(&RealDisk, &dir).unwrap().unwrap();
        let version = std::fs::read(dir.join("store/format")).unwrap()[0];
        Self { version, checkpoints: witness.checkpoints }
    }
}

/// Waits until `weir status` says that a node does not serve because of the cluster's format.
pub(crate) fn wait_for_old_format(cluster: &Cluster, index: usize) {
    let node = &cluster.nodes[index];
    let is_named = || {
        let status = run(&["status", "--json", "--node", &node.grpc()])?;
        let status: serde_json::Value = serde_json::from_slice(&status.stdout)?;
        let names_it = |problem: &serde_json::Value| {
            let advises = problem["next_step"].to_string().contains("weir upgrade finish");
            problem["kind"] == "old_format" && problem["node"] == node.id && advises
        };
        ensure!(status["problems"].as_array().is_some_and(|it| it.iter().any(names_it)), status);
        Ok(())
    };
    wait::until("the problem `old_format`", HANG_LIMIT, is_named).unwrap();
}

/// Runs `work` while the stream `newest` exists, with the group `g`.
fn with_newest(cluster: &Cluster, work: impl FnOnce()) {
    cluster.client(0).ask("XGROUP CREATE newest g 0 MKSTREAM");
    work();
    cluster.client(0).ask("DEL newest");
}

fn assert_newer_requests_are_refused(cluster: &Cluster, index: usize) {
    let mut client = cluster.client(index);
    for request in NEWER {
        let refused = client.text(request);
        assert!(refused.contains("weir upgrade finish"), "{request}: {refused}");
    }
}

fn use_newer_requests(cluster: &Cluster) {
    let mut client = cluster.client(1);
    let is_accepted = || !client.text(NEWER[0]).contains("weir upgrade finish");
    wait::until_true("the node to learn the format", HANG_LIMIT, is_accepted).unwrap();
    client.ask_all(NEWER.map(String::from)).unwrap();
}

pub(crate) fn restart_as(cluster: &mut Cluster, index: usize, program: &Path) {
    let node = &mut cluster.nodes[index];
    node.stop().unwrap();
    node.set_program(program.to_owned());
    node.start().unwrap();
    cluster.wait_ready(HANG_LIMIT).unwrap();
}

/// Runs `weir upgrade finish` for all nodes. Returns whether it succeeded, and its output.
pub(crate) fn finish(cluster: &Cluster) -> (bool, String) {
    let nodes = cluster.nodes.iter().flat_map(|node| ["--node".to_owned(), node.grpc()]);
    let args: Vec<String> =
        ["upgrade", "finish"].map(str::to_owned).into_iter().chain(nodes).collect();
    let ended = run(&args.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    let said = [ended.stdout, ended.stderr].concat();
    (ended.status.success(), String::from_utf8_lossy(&said).into_owned())
}

/// Clients look at the format before they use newer requests, and give up if it is too old.
#[test]
fn a_ready_node_of_a_new_cluster_reports_the_format_that_it_accepts() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    for index in 0..3 {
        let status = block_on(async { grpc::client(&cluster, index).status().await }).unwrap();
        assert_eq!(status.format, status.format_known);
    }
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn a_majority_on_older_data_serves_and_replaces_its_lost_node() {
    let stored = Stored::unpack(RELEASES[0]);
    let mut cluster = stored.cluster();
    cluster.nodes[..2].iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready(HANG_LIMIT).unwrap();
    cluster.nodes[2].become_node(4).unwrap();
    cluster.nodes[2].start().unwrap();
    printed(
        &cluster,
        &["node", "replace", "3", "--config", cluster.nodes[2].file.to_str().unwrap()],
        "",
    );
    cluster.wait_ready(HANG_LIMIT).unwrap();
    assert_eq!(cluster.status().unwrap()["format"], Format::OLDEST.number());
    stored.check(&cluster);
}
