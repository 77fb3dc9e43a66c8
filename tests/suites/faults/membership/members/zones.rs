//! Zones, from the configuration to `weir status`.

use serde_json::{Value, json};
use tests::cluster::Deployment;

#[test]
fn a_majority_in_one_zone_is_listed_until_a_node_in_a_third_zone_has_taken_a_replica() {
    let mut deployment = Deployment::start(3, "--zones a,A,b").unwrap();
    let cause = "without zone a, shards 0, meta would have no majority";
    let is_listed = |status: &Value| status["problems"][0]["cause"] == cause;
    deployment.wait_status("the zone to be listed", is_listed).unwrap();

    deployment.start_nodes(1, "add").unwrap();
    deployment.run("node add --config node-4/node.toml").unwrap();
    let lacks_zone = |it: &Value| it["kind"] == "zone" && it["node"] == 4;
    let is_listed = |status: &Value| status["problems"].as_array().unwrap().iter().any(lacks_zone);
    deployment.wait_status("the missing zone to be listed", is_listed).unwrap();

    deployment.run("config move 4 --dir . --host 127.0.0.1 --zone c").unwrap();
    deployment.restart_with(3, "").unwrap();
    let status = deployment.wait_status("no problem", |it| it["problems"] == json!([])).unwrap();
    let zones: Vec<_> = status["nodes"].as_array().unwrap().iter().map(|it| &it["zone"]).collect();
    assert_eq!(zones, ["a", "a", "b", "c"]);
    assert!(deployment.run("status").unwrap().contains("  zone  "));
}
