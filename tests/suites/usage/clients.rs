//! Real client programs, unchanged. `scripts/test tools` installs what they need, and sets `WEIR_TEST_PYTHON`.

use std::path::Path;
use std::process::Command;

use anyhow::Context;
use tests::conformance::clients::cluster_port;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use crate::{one_node, three_nodes};

#[test]
#[ignore = "needs redis-py"]
fn redis_py_works_unchanged_through_every_node() {
    let cluster = three_nodes();
    let ports = cluster.nodes.iter().map(|node| {
        let address = node.resp();
        address.rsplit(':').next().unwrap().to_owned()
    });
    let python = std::env::var_os("WEIR_TEST_PYTHON").unwrap_or_else(|| "python3".into());
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/redis_py.py");
    let output = Command::new(&python).arg(program).args(ports).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{python:?} failed; `scripts/test tools` installs redis-py if it is missing:\n{said}{errors}"
    );
    assert!(said.contains("as expected"), "{said}");
}

#[test]
#[ignore = "needs redis-cli"]
fn redis_cli_follows_redirects_to_the_leader_from_every_node() {
    let cluster = three_nodes();
    for node in &cluster.nodes {
        for key in 0..8 {
            let key = format!("redirected-{key}");
            let port = cluster_port(node);
            let request = ["-c", "-p", &port, "XADD", &key, "*", "f", "v"];
            let output = Command::new("redis-cli").args(request).output().unwrap();
            let said = String::from_utf8_lossy(&output.stdout);
            assert!(said.trim().split('-').all(|part| part.parse::<u64>().is_ok()), "{said}");
        }
    }
    let mut client = cluster.client(0);
    for key in 0..8 {
        assert_eq!(client.text(&format!("XLEN redirected-{key}")), ":3");
    }
}

#[test]
fn settings_of_clients_that_cannot_work_are_named_in_the_log() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    let selected = client.text("SELECT 1");
    assert!(selected.contains("only database 0"), "{selected}");
    client.ask("SENTINEL GET-MASTER-ADDR-BY-NAME misspelt");
    client.ask("CLIENT SETINFO LIB-NAME GlidePy");
    client.ask("INFO REPLICATION");
    for words in ["selects a database other than 0", "name=misspelt", "Primary conflict"] {
        let node = &cluster.nodes[0];
        let is_logged =
            || node.log_text().contains(words).then_some(()).with_context(|| node.log_end());
        wait::until(words, HANG_LIMIT, is_logged).unwrap();
    }
}
