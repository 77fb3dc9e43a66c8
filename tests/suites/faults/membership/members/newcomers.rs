//! A new node is admitted, and votes, only if it and the members reach each other.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};
use tests::cluster::{Cluster, Deployment, Environment, Options, edit};
use tests::grpc::block_on;
use tests::machine::namespaces::Namespaces;
use tests::shell::refused;
use tests::skips::skip;
use tests::timeouts::HANG_LIMIT;

/// The same port at an address of this machine where no node listens.
fn mistyped(address: &str) -> String {
    address.replace("127.0.0.1", "127.0.0.2")
}

/// Calls `AddNode` for the deployment's last node, with this address for peers.
fn add_by_grpc(deployment: &Deployment, peer: String) -> Result<(), weir_client::Error> {
    let new = deployment.nodes.last().unwrap();
    let node = weir_client::Node {
        id: new.id,
        resp: new.resp(),
        resp_cluster: new.resp_cluster(),
        grpc: new.grpc(),
        peer,
        ..weir_client::Node::default()
    };
    block_on(async {
        deployment.login().grpc(&[deployment.nodes[0].grpc()]).add_node(node, None).await
    })
}

/// Checks that a command is refused with the address while the file of node 4 has it mistyped.
#[track_caller]
fn assert_refused_with(deployment: &Deployment, address: &str, command: &str) {
    let file = deployment.path("node-4/cluster.toml");
    let wrong = mistyped(address);
    edit(&file, |text| text.replace(address, &wrong)).unwrap();
    let line = format!("node {command} --config node-4/node.toml");
    deployment.assert_refused(&line, &format!("reach node 4 at {wrong}: "));
    edit(&file, |text| text.replace(&wrong, address)).unwrap();
}

#[test]
fn a_running_node_with_a_wrong_address_is_refused_with_it_and_keeps_its_id() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    deployment.start_nodes(1, "add").unwrap();
    deployment.wait_logged(3, "does not know this node").unwrap();
    let new = &deployment.nodes[3];
    let peer = new.peer();
    for address in [new.peer(), new.resp(), new.resp_cluster(), new.grpc()] {
        assert_refused_with(&deployment, &address, "add");
    }
    assert_refused_with(&deployment, &peer, "replace 2 --living");
    let error = add_by_grpc(&deployment, mistyped(&peer)).unwrap_err();
    assert!(
        matches!(&error, weir_client::Error::Invalid(it) if it.reason == "UNREACHABLE_ADDRESS")
    );
    let error = add_by_grpc(&deployment, deployment.nodes[1].grpc()).unwrap_err().to_string();
    assert!(
        error.contains(&format!("cannot reach node 4 at {}", deployment.nodes[1].grpc())),
        "{error}"
    );

    deployment.nodes[2].kill();
    let is_down = |status: &Value| status["problems"][0]["kind"] == "unreachable";
    let status = deployment.wait_status("node 3 to be down", is_down).unwrap();
    assert_eq!(status["node_id_next"], 4);
    assert_refused_with(&deployment, &peer, "replace 3");
    deployment.run("node replace 3 --config node-4/node.toml").unwrap();
}

#[test]
fn a_node_may_start_after_the_command_but_gets_no_vote_if_its_address_is_wrong() {
    let mut deployment = Deployment::start(1, "").unwrap();
    deployment.start_nodes(1, "add").unwrap();
    deployment.nodes[1].kill();
    let mut add = deployment.command("node add --config node-2/node.toml").unwrap();
    let mut add = add.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(add.stderr.take().unwrap()).lines();
    let note = notes.next().unwrap().unwrap();
    assert!(note.starts_with("waiting for node 2: start it with `weir server`"), "{note}");
    deployment.nodes[1].start().unwrap();
    assert!(add.wait().unwrap().success(), "{:?}", notes.collect::<Vec<_>>());

    // `AddNode` admits a node that does not run, as it did in earlier versions.
    deployment.start_nodes(1, "add").unwrap();
    deployment.nodes[2].kill();
    let wrong = mistyped(&deployment.nodes[2].peer());
    add_by_grpc(&deployment, wrong.clone()).unwrap();
    deployment.nodes[2].start().unwrap();
    let is_named = |status: &Value| {
        let problem = &status["problems"][0];
        let cause = problem["cause"].as_str().unwrap_or_default();
        problem["kind"] == "join_stuck" && cause.contains(&format!("reach node 3 at {wrong}"))
    };
    let status = deployment.wait_status("the refusal to be listed", is_named).unwrap();
    assert_eq!(status["nodes"][2]["membership"], "joining");
    assert!(status["shards"].as_array().unwrap().iter().all(|it| it["voters"] == json!([1, 2])));
    deployment.run("node remove 3").unwrap();
}

/// The new node's own file has the right address of the member, so it does connect. After its next
/// start it would dial the registered one.
#[test]
#[ignore = "needs root"]
fn a_remote_node_is_refused_beside_a_member_that_is_registered_as_loopback() {
    let net = match Namespaces::make(2) {
        Ok(net) => net,
        Err(why) => return skip(&format!("a node on another machine: {why:#}")),
    };
    let environment = |index, port| {
        let peer_address = (index == 0).then(|| format!("127.0.0.1:{port}"));
        Ok(Environment {
            host: net.host(index),
            peer_address,
            wrapper: net.wrapper(index),
            ..Environment::default()
        })
    };
    let options = Options { nodes: 2, ..Options::one_node() }.with("[security]\ninsecure = true\n");
    let mut cluster = Cluster::prepare_with(&options, environment).unwrap();
    let registered = cluster.nodes[0].peer();
    let reachable = registered.replace("127.0.0.1", &net.host(0));
    let everywhere = registered.replace("127.0.0.1", "0.0.0.0");
    edit(&cluster.nodes[0].file, |text| text.replace(&reachable, &everywhere)).unwrap();
    let listed = std::fs::read_to_string(cluster.dir().join("cluster.toml")).unwrap();
    let corrected = listed.replace(&registered, &reachable);
    std::fs::write(cluster.dir().join("corrected.toml"), corrected).unwrap();
    edit(&cluster.nodes[1].file, |text| text.replace("cluster.toml", "corrected.toml")).unwrap();
    cluster.nodes[0].start().unwrap();
    cluster.nodes[0].wait_ready(HANG_LIMIT).unwrap();
    cluster.nodes[1].start().unwrap();

    let file = cluster.nodes[1].file.to_str().unwrap();
    let (code, error) = refused(&cluster, &["node", "add", "--config", file], b"");
    assert_eq!(code, 1, "{error}");
    assert!(error.contains(&format!("node 1 is registered as {registered}")), "{error}");
    assert_eq!(cluster.status().unwrap()["node_id_next"], 2);
}
