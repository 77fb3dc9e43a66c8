//! The console in a real browser. The steps are in `tests/clients/browser/`.

use std::path::Path;
use std::process::Command;

use tests::cluster::{Deployment, Ports};
use tests::shell::clients_dir;

use crate::deployment::dev::Dev;

const HOSTILE: &str = "\"><script>alert(1)</script>";

fn browse(script: &str, args: &[&str]) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/browser").join(script);
    let mut node = Command::new("node");
    let output =
        node.arg(script).args(args).env("NODE_PATH", clients_dir().join("browser/node_modules"));
    let output = output.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "`scripts/test tools` installs what is missing:\n{said}");
}

#[test]
#[ignore = "needs Chromium"]
fn a_newcomer_sees_entries_flow_kills_a_node_and_redrives_a_failed_order() {
    let dir = tempfile::tempdir().unwrap();
    let ports = Ports::take(3).unwrap();
    let dev = Dev::start(&dir.path().join("data"), &ports, &["--sample"]);
    browse("scene.cjs", &[&dev.node(0, "console"), &dev.pids()[1].as_raw_nonzero().to_string()]);
}

#[test]
#[ignore = "needs Chromium"]
fn names_stay_text_users_keep_to_their_rights_and_other_sites_change_nothing() {
    let deployment = Deployment::start(1, "").unwrap();
    let node = &deployment.nodes[0];
    let mut client = deployment.client(&node.resp()).unwrap();
    client.call(&["XADD", HOSTILE, "*", HOSTILE, r#"{"n":18446744073709551617}"#]).unwrap();
    let ids: Vec<String> = (2..=600).map(|ms| format!("{ms}-0")).collect();
    client.ask_all((1..=600).map(|ms| format!("XADD orders {ms}-0 note secret-payload"))).unwrap();
    let lines = [
        "ACL SETUSER viewer on >v ~* +@read +info",
        "ACL SETUSER figures on >f ~* +scan +info +xinfo|groups +xinfo|consumers +xpending",
        "XGROUP CREATE orders billing 0",
        "XGROUP SETPOLICY orders billing ACKWAIT 600000 MAXDELIVER 3 DEADLETTER {orders}:dead",
        "XREADGROUP GROUP billing ann STREAMS orders >",
        &format!("XNACK orders billing FATAL IDS 599 {}", ids.join(" ")),
    ];
    client.ask_all(lines.map(str::to_owned)).unwrap();

    browse("guards.cjs", &[&node.http(), &deployment.login().password.unwrap()]);

    let left = ["XLEN orders", "XLEN {orders}:dead", "EXISTS made"].map(|line| client.text(line));
    assert_eq!(left, [":600", ":0", ":0"]);
    for line in [
        r#"action="stream trim made before "#,
        r#"action="stream delete made" result="OK""#,
        r#"action="redrive {orders}:dead 250 ids, "#,
    ] {
        deployment.wait_logged(0, line).unwrap();
    }
}

fn follow_live_pages(browser: &str) {
    let (cluster, _) = super::one_node("");
    let lines =
        ["XADD jobs 1 n 1", "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g ann STREAMS jobs >"];
    cluster.client(0).ask_all(lines.map(str::to_owned)).unwrap();
    browse("live.cjs", &[&cluster.nodes[0].http(), browser]);
}

#[test]
#[ignore = "needs Chromium"]
fn a_live_page_keeps_its_place_marks_its_gaps_and_goes_on() {
    follow_live_pages("chromium");
}

mod long {
    #[test]
    #[ignore = "needs Firefox"]
    fn live_pages_also_work_in_firefox() {
        super::follow_live_pages("firefox-esr");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_key_of_another_type_is_not_called_missing() {
    let (cluster, _) = super::one_node("");
    cluster.client(0).ask("HSET prices mug 8");
    let (_, page) =
        super::curl(&[&format!("http://{}/stream?key=prices", cluster.nodes[0].http())]);
    assert!(page.contains("it is not a stream"), "{page}");
}

#[test]
#[ignore = "needs curl"]
fn the_list_of_groups_has_each_group_once_with_its_marks_and_keeps_to_permissions() {
    let (cluster, _) = super::one_node("");
    let mut client = cluster.client(0);
    let many = (0..60).map(|number| format!("XGROUP CREATE a g{number:02} 0 MKSTREAM"));
    client.ask_all(many).unwrap();
    let lines = [
        "XADD b 1-0 f v",
        "XGROUP CREATE b billing 0",
        "XGROUP SETPOLICY b billing ACKWAIT 600000 MAXPENDING 1",
        "XREADGROUP GROUP billing ann STREAMS b >",
        "XGROUP PAUSE b billing",
    ];
    client.ask_all(lines.map(str::to_owned)).unwrap();
    let get = |query: &str| {
        super::curl(&[&format!("http://{}/groups{query}", cluster.nodes[0].http())]).1
    };

    let first = get("");
    assert!(first.contains("group=g49") && !first.contains("group=billing"), "{first}");
    assert!(first.contains("from=a&amp;group=g50") && !first.contains(">paused<"), "{first}");
    let second = get("?from=a&group=g50");
    for text in ["group=g50", "group=g59", "group=billing", ">paused<", ">full<"] {
        assert!(second.contains(text), "{text}: {second}");
    }
    assert!(!second.contains("group=g49") && !second.contains("Next page"), "{second}");

    client.ask_all(["ACL SETUSER ann on >secret ~b +@read".to_owned()]).unwrap();
    let url = format!("http://{}/groups", cluster.nodes[0].http());
    let (_, own) = super::curl(&["--user", "ann:secret", &url]);
    assert!(own.contains("group=billing") && !own.contains("group=g00"), "{own}");
}
