//! The alert rules and the dashboard of `cluster-config/monitoring/`, against a real Prometheus.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::ensure;
use serde_json::{Value, json};
use tests::cluster::{Deployment, Ports, READY_WAIT};
use tests::grpc::block_on;
use tests::wait;
use weir_client::{Policy, Position};

use super::curl;

struct Prometheus(Child);

impl Drop for Prometheus {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../cluster-config/monitoring").join(name)
}

/// The values of one key of all rules.
fn of_rules(key: &str) -> Vec<String> {
    let rules = fs::read_to_string(file("alerts.yml")).unwrap();
    rules.lines().filter_map(|line| line.trim().strip_prefix(key)).map(str::to_owned).collect()
}

/// Those of the rules come without their thresholds, which a working cluster doesn't reach.
fn queries() -> Vec<String> {
    let dashboard: Value =
        serde_json::from_slice(&fs::read(file("dashboard.json")).unwrap()).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let shown = targets.map(|it| {
        it["expr"].as_str().unwrap().replace("$job", "weir").replace("$__rate_interval", "1m")
    });
    let watched =
        of_rules("expr: ").into_iter().map(|it| it.rsplitn(3, ' ').last().unwrap().to_owned());
    shown.chain(watched).collect()
}

#[test]
fn every_alert_has_a_passing_test_and_a_place_in_the_manual() {
    for (command, name) in
        [(["test", "rules"], "alerts.test.yml"), (["check", "config"], "prometheus.yml")]
    {
        let output = Command::new("promtool").args(command).arg(file(name)).output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
        );
    }
    let tests = fs::read_to_string(file("alerts.test.yml")).unwrap();
    let manual = fs::read_to_string(file("../../docs/recovery.md")).unwrap().to_lowercase();
    let alerts = of_rules("- alert: ");
    let anchors = of_rules("runbook: docs/recovery.md#");
    assert!(!alerts.is_empty() && alerts.len() == anchors.len());
    for (alert, anchor) in alerts.iter().zip(anchors) {
        assert!(tests.contains(&format!("- alertname: {alert}\n")), "{alert} has no test");
        assert!(
            manual.contains(&format!("# {}\n", anchor.replace('-', " "))),
            "{alert}: no {anchor}"
        );
    }
}

#[test]
fn every_query_of_the_rules_and_the_dashboard_has_a_result() {
    let deployment = Deployment::start(3, "--tls").unwrap();
    let login = deployment.add_user("prometheus", "--monitoring").unwrap();
    let client = || deployment.login().grpc(&[deployment.nodes[0].grpc()]);
    block_on(async {
        client().group("orders", "billing").create(Policy::default(), Position::Start).await
    })
    .unwrap();
    deployment.run("backup backup").unwrap();
    let job = json!({
        "job_name": "weir",
        "scheme": "https",
        "tls_config": { "ca_file": deployment.path("ca.pem") },
        "basic_auth": { "username": login.user, "password": login.password },
        "static_configs": [{ "targets": Vec::from_iter(deployment.nodes.iter().map(|it| it.http())) }],
    });
    let config = json!({ "global": { "scrape_interval": "1s" }, "scrape_configs": [job] });
    fs::write(deployment.path("prometheus.yml"), config.to_string()).unwrap();
    let ports = Ports::take(1).unwrap();
    let address = format!("127.0.0.1:{}", ports.first_of(1));
    let mut command = Command::new("prometheus");
    command.args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=series",
        "--web.listen-address",
        &address,
    ]);
    let _prometheus =
        Prometheus(command.current_dir(deployment.path("")).stderr(Stdio::null()).spawn().unwrap());

    for query in queries() {
        let has_result = || {
            let (_, reply) = curl(&[
                "--data-urlencode",
                &format!("query={query}"),
                &format!("http://{address}/api/v1/query"),
            ]);
            ensure!(reply.contains("\"result\":[{"), reply);
            Ok(())
        };
        wait::until(&query, READY_WAIT, has_result).unwrap();
    }
}
