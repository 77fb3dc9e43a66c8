//! Nodes whose addresses change, with their data kept. Other addresses of loopback stand in for other
//! machines.

use serde_json::{Value, json};
use tests::cluster::{Deployment, edit};
use tests::traffic::Traffic;

/// Runs `weir config move` for a node, which goes on running where it is.
fn rewrite(deployment: &mut Deployment, index: usize, host: &str) {
    deployment.run(&format!("config move {} --dir . --host {host}", index + 1)).unwrap();
    deployment.nodes[index].set_host(host);
}

/// Waits until the cluster lists no problem, and each node where it is.
fn wait_registered(deployment: &Deployment) {
    let wanted: Vec<_> = deployment.nodes.iter().map(|it| json!([it.peer(), it.resp()])).collect();
    let is_registered = |status: &Value| {
        let nodes = status["nodes"].as_array().unwrap().iter();
        let found: Vec<_> = nodes.map(|it| json!([it["peer"], it["resp"]])).collect();
        found == wanted && status["problems"] == json!([])
    };
    deployment.wait_status("the new addresses", is_registered).unwrap();
}

/// Node 1 is dialled by both others, and node 3 dials both.
#[test]
fn each_node_moves_with_its_data_while_the_others_keep_running_and_serving() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    let traffic = Traffic::start(&deployment.nodes[1..2], &deployment.login(), "s");
    traffic.wait_more().unwrap();
    for (index, host) in [(0, "127.0.0.2"), (2, "127.0.0.3")] {
        deployment.nodes[index].stop().unwrap();
        rewrite(&mut deployment, index, host);
        deployment.nodes[index].start().unwrap();
        wait_registered(&deployment);
    }
    let written = traffic.finish().unwrap();
    deployment.nodes[1].kill();
    written.check(&deployment.nodes[0], &deployment.login()).unwrap();
}

#[test]
fn all_nodes_move_at_once() {
    let mut deployment = Deployment::start(3, "").unwrap();
    deployment.run("append -s s a b").unwrap();
    deployment.nodes.iter_mut().for_each(|node| node.stop().unwrap());
    (0..3).for_each(|index| rewrite(&mut deployment, index, "127.0.0.2"));
    deployment.nodes.iter_mut().for_each(|node| node.start().unwrap());
    wait_registered(&deployment);
    assert_eq!(deployment.run("read -s s --field a").unwrap(), "b\n");
}

/// No running node can tell node 3 the new address, and its own file has the old one.
#[test]
fn a_node_that_was_down_during_a_move_finds_the_moved_one() {
    let mut deployment = Deployment::start(3, "").unwrap();
    let list = deployment.path("node-3/cluster.toml");
    let old_list = std::fs::read(&list).unwrap();
    deployment.nodes[2].stop().unwrap();
    deployment.nodes[0].kill();
    rewrite(&mut deployment, 0, "127.0.0.2");
    deployment.nodes[0].start().unwrap();
    deployment.wait_logged(0, "the cluster has this node's new addresses").unwrap();
    deployment.nodes[1].kill();
    std::fs::write(&list, old_list).unwrap();
    deployment.nodes[2].start().unwrap();
    let is_ready = |status: &Value| status["nodes"][2]["ready"] == true;
    deployment.wait_status("nodes 1 and 3 to be a majority", is_ready).unwrap();
}

#[test]
fn a_mistyped_address_is_listed_and_not_recorded() {
    let mut deployment = Deployment::start(3, "").unwrap();
    let file = deployment.path("node-1/cluster.toml");
    for right in [deployment.nodes[0].peer(), deployment.nodes[0].resp()] {
        let wrong = right.replace("127.0.0.1", "127.0.0.2");
        edit(&file, |text| text.replace(&right, &wrong)).unwrap();
        deployment.restart_with(0, "").unwrap();
        let is_named = |status: &Value| {
            let problem = &status["problems"][0];
            let cause = problem["cause"].as_str().unwrap_or_default();
            problem["kind"] == "address" && problem["node"] == 1 && cause.contains(&wrong)
        };
        let status = deployment.wait_status("the refusal", is_named).unwrap();
        assert!(!status["nodes"].to_string().contains(&wrong), "{status}");
        edit(&file, |text| text.replace(&wrong, &right)).unwrap();
    }
    deployment.assert_refused("config move 9 --dir . --host b", "no [[node]] with the id 9");
    let line = format!("config move 1 --dir . --host {}", deployment.nodes[1].resp());
    deployment.assert_refused(&line, "overlap");
}
