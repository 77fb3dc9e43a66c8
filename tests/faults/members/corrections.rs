//! `weir config add` after a typing error in a host.

use serde_json::json;
use tests::cluster::Site;

/// Writes the files of a node at an address of this machine where no node listens. The site gets a
/// node for it, which is stopped.
fn add_mistyped(site: &mut Site, options: &str) {
    site.start_nodes(1, &format!("add {options}")).unwrap();
    let node = site.nodes.last_mut().unwrap();
    node.kill();
    let line = format!("--id {} --hosts {}", node.id, node.resp().replace(".1:", ".2:"));
    site.run(&format!("config add --dir . {options} {line}")).unwrap();
}

#[test]
fn files_that_are_written_again_to_correct_a_host_are_admitted() {
    let mut site = Site::start(3, "").unwrap();
    add_mistyped(&mut site, "");
    site.nodes[2].kill();
    site.start_nodes(1, "add --lost 3").unwrap();
    site.run("node replace 3 --config node-5/node.toml").unwrap();

    site.assert_refused("config add --dir . --id 5 --hosts b", "node 5 has joined");
    let free = site.nodes[3].resp();
    site.run(&format!("config add --dir . --hosts {}", free.replace(".1:", ".3:"))).unwrap();
    site.run(&format!("config add --dir . --hosts {free}")).unwrap();
    site.nodes[3].file = site.path("node-7/node.toml");
    site.nodes[3].start().unwrap();
    site.run("node add --config node-7/node.toml").unwrap();
    let status = site.wait_status("no problem", |it| it["problems"] == json!([])).unwrap();
    let ids: Vec<_> = status["nodes"].as_array().unwrap().iter().map(|it| &it["id"]).collect();
    assert_eq!(ids, [1, 2, 5, 7]);
}
