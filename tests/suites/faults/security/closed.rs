//! What a node keeps from other accounts and from clients without being asked.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use tests::client::Client;
use tests::cluster::Deployment;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

#[test]
fn a_store_is_closed_to_other_accounts_and_a_certificate_that_nobody_needs_is_a_problem() {
    let mut deployment = Deployment::start(1, "--tls --replicas 1").unwrap();
    deployment.nodes[0].stop().unwrap();
    let store = deployment.path("node-1/data/store");
    fs::set_permissions(&store, Permissions::from_mode(0o755)).unwrap();
    let file = deployment.path("node-1/node.toml");
    let text = fs::read_to_string(&file).unwrap();
    let optional = "client_ca = \"ca.pem\"\n[log]\naudit_file = \"audit\"";
    fs::write(&file, text.replace("require = true", optional)).unwrap();
    deployment.uses_tls = false;
    deployment.nodes[0].start().unwrap();

    wait_for_status(&deployment, "a client without TLS needs no certificate");
    let mode_of = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode_of(store), 0o700);
    assert_eq!(mode_of(deployment.path("node-1/audit")) & !0o640, 0);
}

#[test]
fn the_backup_of_a_cluster_without_a_password_takes_none_away() {
    let old = Deployment::start(1, "--replicas 1").unwrap();
    old.client(&old.nodes[0].resp()).unwrap().ask("ACL SETUSER default nopass -flushall");
    old.run("backup saved").unwrap();
    let new = Deployment::start(1, "--replicas 1").unwrap();
    new.run(&format!("restore {}", old.path("saved").display())).unwrap();
    let address = new.nodes[0].resp();
    assert!(Client::open(&address).unwrap().text("XLEN s").starts_with("-NOAUTH"));
    assert!(new.client(&address).unwrap().text("FLUSHALL").starts_with("-NOPERM"));
}

#[test]
fn status_counts_the_events_that_debezium_drops() {
    let deployment = Deployment::start(1, "--replicas 1").unwrap();
    let mut sink = deployment.client(&deployment.nodes[0].resp()).unwrap();
    sink.ask("CLIENT SETNAME debezium:redis:sink");
    sink.ask("SET events text");
    (0..2).for_each(|_| assert!(sink.text("XADD events * f v").starts_with("-WRONGTYPE")));
    wait_for_status(&deployment, "Debezium has lately dropped 2 events");
}

fn wait_for_status(deployment: &Deployment, words: &str) {
    wait::until(words, HANG_LIMIT, || {
        let output = deployment.command("status")?.output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        anyhow::ensure!(said.contains(words), said);
        Ok(())
    })
    .unwrap();
}

#[test]
fn a_viewer_can_look_and_change_nothing() {
    let deployment = Deployment::start(1, "--replicas 1").unwrap();
    let address = deployment.nodes[0].resp();
    let lines = ["XADD s 1 f v", "XGROUP CREATE s g 0"];
    deployment.client(&address).unwrap().ask_all(lines.map(String::from)).unwrap();
    let password = deployment.add_user("ann", "--view s").unwrap().password.unwrap();
    let mut ann = Client::open(&address).unwrap();
    ann.ask(&format!("AUTH ann {password}"));
    for look in ["XRANGE s - +", "XINFO GROUPS s", "XPENDING s g", "XGROUP STATE s g 1"] {
        assert!(!ann.text(look).starts_with('-'), "{look}");
    }
    for change in [
        "XREADGROUP GROUP g c STREAMS s >",
        "XACK s g 1",
        "XGROUP CANCEL s g 1",
        "XGROUP CREATE s h 0",
        "DEL s",
    ] {
        assert!(ann.text(change).starts_with("-NOPERM"), "{change}");
    }
}
