//! The list of problems in `weir status`, on real nodes. The simulation's scenarios have the kinds
//! that need time.

use serde_json::Value;
use tests::cluster::{Deployment, edit};
use tests::machine::clock::Clocks;
use tests::skips::skip;

/// Waits until the list has these kinds and nodes, and no others. Returns the status.
fn wait_listed(deployment: &Deployment, expected: &[(&str, u64)]) -> Value {
    let is_listed = |status: &Value| {
        let problems = status["problems"].as_array().unwrap().iter();
        let listed =
            problems.map(|it| (it["kind"].as_str().unwrap(), it["node"].as_u64().unwrap_or(0)));
        listed.eq(expected.iter().copied())
    };
    deployment.wait_status(&format!("the problems {expected:?}"), is_listed).unwrap()
}

#[test]
fn a_node_whose_peer_certificate_is_refused_is_blamed_whether_it_dials_or_is_dialled() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    wait_listed(&deployment, &[]);
    deployment.run("config init --hosts localhost,localhost,localhost --tls --dir other").unwrap();
    // Its own `peer_ca` has both authorities, so only its peers can object.
    let read = |name| std::fs::read_to_string(deployment.path(name)).unwrap();
    std::fs::write(deployment.path("both.pem"), read("ca.pem") + &read("other/ca.pem")).unwrap();
    for (index, id) in [(0, 1), (2, 3)] {
        let file = deployment.nodes[index].file.clone();
        let before = std::fs::read_to_string(&file).unwrap();
        let foreign = |text: &str| {
            let text = text.replace("\"peer.", &format!("\"../other/node-{id}/peer."));
            text.replace("peer_ca = \"ca.pem\"", "peer_ca = \"../both.pem\"")
        };
        deployment.nodes[index].stop().unwrap();
        edit(&file, foreign).unwrap();
        deployment.nodes[index].start().unwrap();
        wait_listed(&deployment, &[("peer_certificate", id)]);
        deployment.nodes[index].kill();
        std::fs::write(&file, before).unwrap();
        deployment.nodes[index].start().unwrap();
        wait_listed(&deployment, &[]);
    }
}

#[test]
#[ignore = "needs libfaketime"]
fn the_node_that_is_asked_is_blamed_for_its_own_wrong_clock() {
    let clocks = match Clocks::find() {
        Ok(clocks) => clocks,
        Err(why) => return skip(&format!("a wrong clock: {why:#}")),
    };
    let mut deployment = Deployment::start(3, "").unwrap();
    let variables = clocks.variables(0).unwrap().into_iter();
    let variables: Vec<_> = variables.map(|(name, value)| format!("{name}={value}")).collect();
    let program: Vec<_> = ["env"].into_iter().chain(variables.iter().map(String::as_str)).collect();
    clocks.set(0, 3600).unwrap();
    deployment.nodes[0].stop().unwrap();
    deployment.nodes[0].run_under(&program);
    deployment.nodes[0].start().unwrap();
    deployment.wait_ready().unwrap();
    let status = wait_listed(&deployment, &[("clock", 1)]);
    let error_s =
        |index: usize| (status["nodes"][index]["clock_error_ms"].as_f64().unwrap() / 1e4).round();
    assert_eq!([0, 1, 2].map(error_s), [360.0, 0.0, 0.0]);
    let text = deployment.run("status").unwrap();
    assert!(text.contains("\nproblems:\n  node 1: its clock is 3"), "{text}");
    assert!(text.ends_with("\n    next: synchronise its clock with NTP\n"), "{text}");
    assert!(!text.lines().next().unwrap().contains(": ready"), "{text}");
}
