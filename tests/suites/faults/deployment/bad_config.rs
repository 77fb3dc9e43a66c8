//! Wrong configurations, taken ports and wrong command lines: each ends with one clear line and the right exit code.

use std::net::TcpListener;

use tests::cluster::{Cluster, Options, edit, run};
use tests::timeouts::HANG_LIMIT;

fn prepared() -> Cluster {
    Cluster::prepare(&Options::default()).unwrap()
}

/// Adds lines to the end of the first node's file.
fn with_lines(lines: &str) -> Cluster {
    let cluster = prepared();
    edit(&cluster.nodes[0].file, |text| format!("{text}{lines}")).unwrap();
    cluster
}

/// Adds a line to the first node's section `[node]`.
fn with_id_line(line: &str) -> Cluster {
    let cluster = prepared();
    edit(&cluster.nodes[0].file, |text| text.replace("id = 1\n", line)).unwrap();
    cluster
}

#[test]
fn an_unknown_key_is_named_with_file_line_and_the_nearest_known_key() {
    let mut cluster = with_lines("[limits]\nmemroy = \"1GiB\"\n");
    cluster.refuses(0, 1, &["node-1.toml:14: limits.memroy", "did you mean `memory`?"]).unwrap();
}

#[test]
fn a_wrong_value_is_refused_with_the_allowed_ones() {
    let mut cluster = with_lines("[read]\nreads = \"fast\"\n");
    let words = "node-1.toml:14: read.reads: must be \"quorum\" or \"lease\"";
    cluster.refuses(0, 1, &[words]).unwrap();
}

#[test]
fn two_nodes_with_one_id_are_refused() {
    let mut cluster = prepared();
    edit(&cluster.dir().join("cluster.toml"), |text| text.replace("id = 2", "id = 1")).unwrap();
    cluster.refuses(0, 1, &["cluster.toml:", "node.id: 1 stands twice"]).unwrap();
}

#[test]
fn a_known_key_in_the_wrong_section_is_refused_with_the_right_one() {
    let mut cluster = with_id_line("id = 1\nmemory = \"1GiB\"\n");
    cluster.refuses(0, 1, &["node.memory: ", "`memory` belongs under [limits]"]).unwrap();
}

#[test]
fn an_id_that_the_cluster_file_lacks_is_refused_with_the_ids_in_it() {
    let mut cluster = with_id_line("id = 7\n");
    let words = ["/cluster.toml: no [[node]] has the id 7", "there are 1, 2, 3"];
    cluster.refuses(0, 1, &words).unwrap();
    // Also while another listed node runs: it can't admit node 7, since the cluster isn't formed.
    cluster.nodes[1].start().unwrap();
    cluster.refuses(0, 1, &words).unwrap();
}

#[test]
fn a_node_that_replaced_another_starts_with_the_old_cluster_file() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    cluster.nodes[2].kill();
    cluster.nodes[2].become_node(4).unwrap();
    cluster.nodes[2].start().unwrap();
    let file = cluster.nodes[2].file.to_str().unwrap().to_owned();
    let node = cluster.nodes[0].grpc();
    let replaced = run(&["node", "replace", "3", "--config", &file, "--node", &node]).unwrap();
    assert!(replaced.status.success(), "{}", String::from_utf8_lossy(&replaced.stderr));
    cluster.wait_ready(HANG_LIMIT).unwrap();
    cluster.restart(2).unwrap();
}

#[test]
fn a_security_key_without_an_implementation_is_refused() {
    let mut cluster = with_lines("[security]\npeer_ca = \"ca.pem\"\n");
    cluster.refuses(0, 1, &["security.peer_ca: needs security.peer_cert, too"]).unwrap();
}

#[test]
fn a_port_in_use_is_named_with_the_process_that_has_it() {
    let mut cluster = Cluster::prepare(&Options::one_node().with_configured_elections()).unwrap();
    let address = cluster.nodes[0].resp();
    let _taken = TcpListener::bind(&address).unwrap();
    let process = format!("(pid {})", std::process::id());
    cluster.refuses(0, 3, &["listen.resp", &address, "in use by", &process]).unwrap();
}

#[test]
fn dev_names_the_process_that_has_a_port_and_suggests_other_ports() {
    let cluster = prepared();
    let port = cluster.nodes[0].resp().rsplit_once(':').unwrap().1.to_owned();
    let _taken = TcpListener::bind(cluster.nodes[0].resp()).unwrap();
    let dir = cluster.dir().join("dev");
    let output = run(&["dev", "--base-port", &port, "--data-dir", dir.to_str().unwrap()]).unwrap();
    let line = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(3), "{line}");
    let start = format!("weir: port {port} is in use by ");
    assert!(line.starts_with(&start) && line.contains("; try --base-port "), "{line}");
    assert!(!dir.exists(), "nothing is written before the ports are known to be free");
}

#[test]
fn a_wrong_command_line_has_exit_code_1() {
    assert_eq!(run(&["frobnicate"]).unwrap().status.code(), Some(1));
    assert_eq!(run(&["server"]).unwrap().status.code(), Some(1));
    assert_eq!(run(&["--help"]).unwrap().status.code(), Some(0));
}
