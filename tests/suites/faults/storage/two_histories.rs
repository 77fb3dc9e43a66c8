//! A node starts from an old copy of its data, and the operator follows "Two histories" in docs/operations/recovery.md.
//! The simulation has the other orders of events.

use std::fs;
use std::process::Command;

use tests::client::Client;
use tests::cluster::Deployment;
use tests::timeouts::HANG_LIMIT;
use tests::wait::until_true;

fn client(deployment: &Deployment, index: usize) -> Client {
    deployment.client(&deployment.nodes[index].resp()).unwrap()
}

fn append(deployment: &Deployment, index: usize, count: usize) {
    client(deployment, index).ask_all((0..count).map(|_| "XADD s * f v".to_owned())).unwrap();
}

#[test]
fn the_node_with_the_acknowledged_entries_ends_and_they_can_be_saved() {
    let mut deployment = Deployment::start(3, "").unwrap();
    let data = deployment.path("node-3/data");
    let old = deployment.path("old");
    append(&deployment, 0, 100);
    deployment.nodes[2].stop().unwrap();
    assert!(Command::new("cp").arg("-r").args([&data, &old]).status().unwrap().success());
    deployment.nodes[2].start().unwrap();
    deployment.wait_ready().unwrap();

    deployment.nodes[1].stop().unwrap();
    append(&deployment, 0, 20);
    // A node that stops saves what it has applied.
    let has_applied = || client(&deployment, 0).text("XLEN s") == ":120";
    until_true("the entries to be applied", HANG_LIMIT, has_applied).unwrap();
    deployment.nodes[0].stop().unwrap();
    deployment.nodes[2].kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&old, &data).unwrap();
    deployment.nodes[1..].iter_mut().for_each(|node| node.start().unwrap());
    deployment.nodes[1..].iter_mut().for_each(|node| node.wait_ready(HANG_LIMIT).unwrap());
    append(&deployment, 1, 41);

    for _ in 0..2 {
        let node = &mut deployment.nodes[0];
        node.start().unwrap();
        assert_eq!(node.wait_end(HANG_LIMIT).unwrap(), Some(2));
        assert!(node.last_line().contains("has another history"), "{}", node.log_end());
    }
    deployment.run("backup rescued --data-dir node-1/data").unwrap();
    deployment.assert_refused("restore rescued --resume --dry-run", "entries are missing");
    deployment.run("restore rescued --stream s --as s.rescued").unwrap();
    let lengths = ["XLEN s", "XLEN s.rescued"].map(|line| client(&deployment, 1).text(line));
    assert_eq!(lengths, [":141", ":120"]);
}
