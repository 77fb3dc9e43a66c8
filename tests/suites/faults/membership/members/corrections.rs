//! `weir config add` after a typing error in a host.

use serde_json::json;
use tests::cluster::Deployment;

/// Writes the files of a node at an address of this machine where no node listens. The deployment gets a
/// node for it, which is stopped.
fn add_mistyped(deployment: &mut Deployment, options: &str) {
    deployment.start_nodes(1, &format!("add {options}")).unwrap();
    let node = deployment.nodes.last_mut().unwrap();
    node.kill();
    let line = format!("--id {} --hosts {}", node.id, node.resp().replace(".1:", ".2:"));
    deployment.run(&format!("config add --dir . {options} {line}")).unwrap();
}

#[test]
fn files_that_are_written_again_to_correct_a_host_are_admitted() {
    let mut deployment = Deployment::start(3, "").unwrap();
    add_mistyped(&mut deployment, "");
    deployment.nodes[2].kill();
    deployment.start_nodes(1, "add --lost 3").unwrap();
    deployment.run("node replace 3 --config node-5/node.toml").unwrap();

    deployment.assert_refused("config add --dir . --id 5 --hosts b", "node 5 has joined");
    let free = deployment.nodes[3].resp();
    deployment.run(&format!("config add --dir . --hosts {}", free.replace(".1:", ".3:"))).unwrap();
    deployment.run(&format!("config add --dir . --hosts {free}")).unwrap();
    deployment.nodes[3].file = deployment.path("node-7/node.toml");
    deployment.nodes[3].start().unwrap();
    deployment.run("node add --config node-7/node.toml").unwrap();
    let status = deployment.wait_status("no problem", |it| it["problems"] == json!([])).unwrap();
    let ids: Vec<_> = status["nodes"].as_array().unwrap().iter().map(|it| &it["id"]).collect();
    assert_eq!(ids, [1, 2, 5, 7]);
}
