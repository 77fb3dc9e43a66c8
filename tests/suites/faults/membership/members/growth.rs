//! The single node of the package becomes a cluster of three machines, by the steps that
//! `weir config grow` prints.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use tests::cluster::{Deployment, Environment, edit, weir};
use tests::machine::namespaces::Namespaces;
use tests::skips::skip;
use tests::timeouts::HANG_LIMIT;

/// Each machine has its own ports.
const FIRST_PORT: u16 = 6379;

/// Copies files to a machine's directory for the configuration. The data stays below that.
fn install(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for file in std::fs::read_dir(from).unwrap().map(|entry| entry.unwrap().path()) {
        if file.is_file() {
            std::fs::copy(&file, to.join(file.file_name().unwrap())).unwrap();
        }
    }
    edit(&to.join("node.toml"), |text| text.replace("/var/lib/weir", "data")).unwrap();
}

#[test]
#[ignore = "needs root"]
fn the_packaged_node_grows_to_three_machines_and_its_data_then_survives_its_loss() {
    let net = match Namespaces::make(3) {
        Ok(net) => net,
        Err(why) => return skip(&format!("three machines: {why:#}")),
    };
    let machine = |index| Environment {
        host: net.host(index),
        wrapper: net.wrapper(index),
        ..Environment::default()
    };
    let mut deployment = Deployment::empty().unwrap();
    let etc = [0, 1, 2].map(|index| deployment.path(&format!("etc-{index}")));
    install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging"), &etc[0]);
    deployment.start_node(etc[0].join("node.toml"), FIRST_PORT, machine(0)).unwrap();
    deployment.wait_logged(0, "the cluster is formed").unwrap();
    let wrapper = net.wrapper(0);
    let mut append = Command::new(&wrapper[0]);
    append.args(&wrapper[1..]).arg(weir().unwrap()).args(["append", "-s", "s", "a", "b"]);
    assert!(append.output().unwrap().status.success());

    let hosts = [0, 1, 2].map(|index| net.host(index)).join(",");
    let grow = "config grow --config etc-0/node.toml --dir .";
    deployment.assert_refused(&format!("{grow} --hosts a"), "name this machine first");
    deployment.assert_refused(&format!("{grow} --hosts {hosts} --zones a,b"), "one zone for each");
    let printed = deployment.run(&format!("{grow} --hosts {hosts} --zones a,b,c")).unwrap();
    deployment.uses_tls = true;

    // The new machines come first: they must not form a cluster of their own meanwhile.
    for index in [1, 2] {
        install(&deployment.path(&format!("node-{}", index + 1)), &etc[index]);
        deployment.start_node(etc[index].join("node.toml"), FIRST_PORT, machine(index)).unwrap();
    }
    install(&deployment.path("node-1"), &etc[0]);
    deployment.nodes[0].stop().unwrap();
    deployment.nodes[0].start().unwrap();
    deployment.run(printed.rsplit_once("  weir ").unwrap().1).unwrap();
    let status = deployment.wait_status("no problem", |it| it["problems"] == json!([])).unwrap();
    assert_eq!(status["nodes"][0]["resp"], deployment.nodes[0].resp());
    assert_eq!(status["nodes"][0]["zone"], "a");
    let kept = std::fs::read_to_string(etc[0].join("node.toml")).unwrap();
    assert!(!std::fs::read_to_string(etc[1].join("node.toml")).unwrap().contains("[web]"));
    assert!(kept.contains("# /readyz"), "the comments stay: {kept}");

    deployment.nodes[0].terminate();
    deployment.nodes[0].wait_end(HANG_LIMIT).unwrap();
    assert_eq!(deployment.run("read -s s --field a").unwrap(), "b\n");
}
