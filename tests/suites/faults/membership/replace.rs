//! `weir node replace`, and commands on a cluster with a password.

use anyhow::{Context, anyhow};
use tests::cluster::{Cluster, Options};
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

#[test]
fn commands_read_the_password_from_its_file_and_name_the_option_if_it_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("password");
    std::fs::write(&file, "correct horse\n").unwrap();
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    std::fs::set_permissions(&file, mode).unwrap();
    let extra = format!("[security]\npassword_file = \"{}\"\n", file.display());
    let cluster = Cluster::start(&Options::one_node().with(extra)).unwrap();
    let (code, error) = refused(&cluster, &["status"], b"");
    assert_eq!(code, 1, "{error}");
    assert!(error.contains("--password-file"), "{error}");
    let file = file.to_str().unwrap();
    printed(&cluster, &["append", "-s", "s", "a", "1", "--password-file", file], "");
    printed(&cluster, &["status", "--password-file", file], "");
}

#[test]
fn a_lost_node_is_replaced_while_appends_go_on_and_learns_it_if_it_comes_back() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let lines: String = (0..1000).map(|number| format!("{number}\n")).collect();
    printed(&cluster, &["append", "-s", "before"], &lines);
    cluster.nodes[2].kill();
    let old_file = cluster.nodes[2].file.clone();

    let status = cluster.status().unwrap();
    assert_eq!(status["node_id_next"], 4);
    cluster.nodes[2].become_node(4).unwrap();
    cluster.nodes[2].start().unwrap();
    let file = cluster.nodes[2].file.to_str().unwrap().to_owned();
    printed(&cluster, &["node", "replace", "3", "--config", &file], "");
    printed(&cluster, &["append", "-s", "after"], &lines);
    cluster.wait_ready(HANG_LIMIT).unwrap();

    let status = wait::until("node 4 to be a voter of every shard", HANG_LIMIT, || {
        let status = cluster.status()?;
        let shards = status["shards"].as_array().context("no shards")?.clone();
        let moved = |shard: &serde_json::Value| shard["voters"] == serde_json::json!([1, 2, 4]);
        if shards.iter().all(moved) { Ok(status) } else { Err(anyhow!("{status}")) }
    });
    assert!(status.unwrap()["shards"].as_array().unwrap().len() > 1);
    // Without node 2, the majority needs the new node, so it must have everything.
    cluster.nodes[1].kill();
    for stream in ["before", "after"] {
        assert_eq!(printed(&cluster, &["read", "-s", stream, "--field", "line"], ""), lines);
    }

    // The old node comes back with its data.
    cluster.nodes[2].kill();
    cluster.nodes[2].file = old_file;
    cluster.nodes[2].start().unwrap();
    assert_eq!(cluster.nodes[2].wait_end(HANG_LIMIT).unwrap(), Some(0));
    assert!(cluster.nodes[2].log_text().contains("this node was replaced or removed"));
}
