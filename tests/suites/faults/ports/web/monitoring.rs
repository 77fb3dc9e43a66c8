//! The alert rules and the dashboard of `cluster-config/monitoring/`, against a real Prometheus.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use serde_json::{Value, json};
use tests::cluster::{Deployment, Ports};
use tests::grpc::block_on;
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_client::{Policy, Position};

use super::{Running, curl};

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../cluster-config/monitoring").join(name)
}

fn text_of(name: &str) -> String {
    fs::read_to_string(file(name)).unwrap()
}

/// The values of one key of all rules.
fn of_rules(key: &str) -> Vec<String> {
    let rules = text_of("alerts.yml");
    let values = rules.lines().filter_map(|line| line.trim().strip_prefix(key));
    let values: Vec<String> = values.map(str::to_owned).collect();
    assert!(!values.is_empty(), "no rule has {key}");
    values
}

/// The queries of the alerts without their thresholds, which a working cluster doesn't reach.
fn queries_of_rules() -> Vec<String> {
    let without_threshold = |rule: &String| {
        let (rest, _threshold) = rule.rsplit_once(' ').unwrap();
        let (query, _comparison) = rest.rsplit_once(' ').unwrap();
        query.to_owned()
    };
    of_rules("expr: ").iter().map(without_threshold).collect()
}

fn queries_of_dashboard() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&text_of("dashboard.json")).unwrap();
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().into_iter().flatten() {
            let query = target["expr"].as_str().unwrap();
            queries.push(query.replace("$job", "weir").replace("$__rate_interval", "1m"));
        }
    }
    assert!(!queries.is_empty());
    queries
}

#[track_caller]
fn assert_promtool_passes(command: [&str; 2], name: &str) {
    let output = Command::new("promtool").args(command).arg(file(name)).output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}

/// Starts a Prometheus at `address` that scrapes the nodes as a user for monitoring.
fn start_prometheus(deployment: &Deployment, address: &str) -> Running {
    let login = deployment.add_user("prometheus", "--monitoring").unwrap();
    let targets: Vec<String> = deployment.nodes.iter().map(|node| node.http()).collect();
    let job = json!({
        "job_name": "weir",
        "scheme": "https",
        "tls_config": { "ca_file": deployment.path("ca.pem") },
        "basic_auth": { "username": login.user, "password": login.password },
        "static_configs": [{ "targets": targets }],
    });
    let config = json!({ "global": { "scrape_interval": "1s" }, "scrape_configs": [job] });
    fs::write(deployment.path("prometheus.yml"), config.to_string()).unwrap();

    let mut command = Command::new("prometheus");
    command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=series"]);
    command.args(["--web.listen-address", address]);
    Running::start(command.current_dir(deployment.path("")))
}

#[test]
#[ignore = "needs Prometheus"]
fn the_configuration_of_prometheus_is_valid() {
    assert_promtool_passes(["check", "config"], "prometheus.yml");
}

#[test]
#[ignore = "needs Prometheus"]
fn every_alert_has_a_passing_test() {
    assert_promtool_passes(["test", "rules"], "alerts.test.yml");
    let tests = text_of("alerts.test.yml");
    for alert in of_rules("- alert: ") {
        assert!(tests.contains(&format!("- alertname: {alert}\n")), "{alert} has no test");
    }
}

#[test]
fn every_alert_links_to_a_heading_of_the_manual() {
    let manual = text_of("../../docs/operations/recovery.md").to_lowercase();
    let anchors = of_rules("runbook: docs/operations/recovery.md#");
    assert_eq!(anchors.len(), of_rules("- alert: ").len());
    for anchor in anchors {
        let heading = format!("# {}\n", anchor.replace('-', " "));
        assert!(manual.contains(&heading), "no heading for {anchor}");
    }
}

/// A node that leads again shows what it has applied as a follower, which the leader in between has
/// shown, too.
#[test]
fn the_dashboard_never_adds_up_what_two_leaders_have_counted() {
    for query in queries_of_dashboard() {
        for (rate, maximum) in [
            ("(rate(weir_shard_", "max by (shard) (rate("),
            ("(rate(weir_group_", "max by (stream, group) (rate("),
        ] {
            assert!(!query.contains(rate) || query.contains(maximum), "{query}");
        }
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn every_query_of_the_rules_and_the_dashboard_has_a_result() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    let create_group = async {
        let client = deployment.login().grpc(&[deployment.nodes[0].grpc()]);
        client.group("orders", "billing").create(Policy::default(), Position::Start).await
    };
    block_on(create_group).unwrap();
    hold_back_retention(&deployment);
    assert!(!redis_cli(&deployment, "BLPOP jobs 1").status.success());
    deployment.run("backup backup").unwrap();
    deployment.start_nodes(1, "add").unwrap();
    deployment.run("node add --standby --config node-4/node.toml").unwrap();
    let ports = Ports::take(1).unwrap();
    let address = format!("127.0.0.1:{}", ports.first_of(1));
    let _prometheus = start_prometheus(&deployment, &address);

    let url = format!("http://{address}/api/v1/query");
    for query in [queries_of_rules(), queries_of_dashboard()].concat() {
        let has_result = || {
            let (_, reply) = curl(&["--data-urlencode", &format!("query={query}"), &url]);
            ensure!(reply.contains("\"result\":[{"), reply);
            Ok(())
        };
        wait::until(&query, HANG_LIMIT, has_result).unwrap();
    }
}

/// `weir_retention_held` has a series only while an entry is pending for longer than it should be kept.
fn hold_back_retention(deployment: &Deployment) {
    for line in [
        "XADD jobs * f v",
        "XGROUP CREATE jobs workers 0",
        "XGROUP SETPOLICY jobs workers PROTECT",
        "XREADGROUP GROUP workers one STREAMS jobs >",
        "XCFGSET jobs KEEP-MS 1000",
    ] {
        let output = redis_cli(deployment, line);
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

fn redis_cli(deployment: &Deployment, line: &str) -> std::process::Output {
    let url = format!("rediss://{}", deployment.nodes[0].resp());
    Command::new("redis-cli")
        .env("REDISCLI_AUTH", deployment.login().password.unwrap())
        .args(["-e", "-u", &url, "--cacert"])
        .arg(deployment.path("node-1/ca.pem"))
        .args(line.split(' '))
        .output()
        .unwrap()
}
