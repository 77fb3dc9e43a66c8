//! What the chart renders without a cluster, and the values that it refuses.

mod long;

use std::process::Command;

use serde_json::Value;
use tests::skips::skip;

use super::helm::{Helm, chart, output};

const EVERY_OPTION: &str = "replicaCount=5 initialShards=4 replaceEmptyVolumes=true \
    image.repository=registry.example:5000/weir image.pullSecrets={registry} \
    persistence.storageClass=fast config.limits.connections_max=1000000 \
    config.raft.election_ms={500,900} tls.certManager.enabled=true tls.clients.enabled=true \
    tls.clients.extraNames={weir.example} spread.zones=required spread.machines=required \
    service.annotations.a=b console.enabled=true console.ingress.enabled=true \
    console.ingress.host=weir.example console.ingress.className=traefik \
    console.ingress.tlsSecret=site console.ingress.annotations.a=b \
    monitoring.podMonitor.enabled=true monitoring.podMonitor.loginSecret=prometheus \
    monitoring.podMonitor.labels.release=stack monitoring.alerts.enabled=true \
    monitoring.dashboard.enabled=true backup.enabled=true backup.url=s3://bucket/weir \
    backup.existingSecret=bucket backup.serviceAccountName=backups nodeSelector.disk=ssd \
    tolerations[0].operator=Exists priorityClassName=high podLabels.a=b podAnnotations.a=b \
    formerDomain=old.svc offline.pod=orders-weir-0 offline.command=verify";

/// Nothing is generated, and nothing is outside the namespace.
const OWN_SECRETS: &str = "replicaCount=1 auth.existingSecret=own tls.peers.existingSecret=peers \
    spread.readZoneFromNode=false podDisruptionBudget.enabled=false backup.enabled=true \
    backup.url=file:///backups backup.existingClaim=backups";

/// Lints and renders the chart. Returns the objects, which Kubernetes's schemas accept.
fn render(settings: &str) -> Option<Vec<Value>> {
    let helm = Helm::find()?;
    helm.run(&["lint", "--strict", &chart()], settings).unwrap();
    objects_of(&helm.run(&["template", "orders", &chart()], settings).unwrap())
}

/// The objects in what helm has rendered, which Kubernetes's schemas accept.
pub(super) fn objects_of(rendered: &str) -> Option<Vec<Value>> {
    let Some(python) = std::env::var_os("WEIR_TEST_PYTHON") else {
        skip("the Helm chart's schemas: WEIR_TEST_PYTHON is not set");
        return None;
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, rendered).unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/faults/deployment/chart/validate.py");
    let objects = output(Command::new(python).arg(script).arg(file.path())).unwrap();
    Some(serde_json::from_str(&objects).unwrap())
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    objects.iter().filter(|it| it["kind"] == kind).collect()
}

#[test]
#[ignore = "needs helm"]
fn with_every_option_the_objects_are_valid_and_fit_together() {
    let Some(objects) = render(EVERY_OPTION) else { return };
    let pod = &of_kind(&objects, "StatefulSet")[0]["spec"]["template"]["spec"];
    let mounted = |secret: &Value| {
        pod["volumes"].as_array().unwrap().iter().any(|it| it["secret"]["secretName"] == *secret)
    };
    let certificates = of_kind(&objects, "Certificate");
    assert_eq!(certificates.len(), 3);
    for spec in certificates.iter().map(|it| &it["spec"]) {
        assert_eq!(mounted(&spec["secretName"]), spec["isCA"] != true, "{spec}");
        let issuers = of_kind(&objects, "Issuer");
        assert!(issuers.iter().any(|it| it["metadata"]["name"] == spec["issuerRef"]["name"]));
    }
    let variables = pod["containers"][0]["env"].as_array().unwrap();
    let variable = |name: &str| &variables.iter().find(|it| it["name"] == name).unwrap()["value"];
    assert_eq!(variable("WEIR_LIMITS__CONNECTIONS_MAX"), "1000000");
    assert_eq!(variable("WEIR_RAFT__ELECTION_MS"), "500,900");

    let job = &of_kind(&objects, "CronJob")[0]["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    assert_eq!(job["containers"][0]["envFrom"][0]["secretRef"]["name"], "bucket");

    let maps = of_kind(&objects, "ConfigMap");
    let dashboard = maps.iter().find_map(|it| it["data"]["weir.json"].as_str()).unwrap();
    assert_eq!(dashboard, monitoring_file("dashboard.json"));
    let scrape = &of_kind(&objects, "PodMonitor")[0]["spec"]["podMetricsEndpoints"][0];
    assert_eq!(scrape["relabelings"][0]["replacement"], JOB);
    assert_each_metric_names_the_job(&of_kind(&objects, "PrometheusRule")[0]["spec"]);
}

const JOB: &str = "shop/orders-weir";

fn monitoring_file(name: &str) -> String {
    std::fs::read_to_string(format!("{}/monitoring/{name}", chart())).unwrap()
}

/// An alert whose metrics don't name the job would also fire for other releases.
fn assert_each_metric_names_the_job(rules: &Value) {
    for rule in rules["groups"][0]["rules"].as_array().unwrap() {
        let expr = rule["expr"].as_str().unwrap();
        let metrics = expr.matches("weir_").count() + expr.matches("up{").count();
        assert_eq!(expr.matches(&format!("{{job=\"{JOB}\"")).count(), metrics, "{expr}");
    }
}

#[test]
#[ignore = "needs helm"]
fn with_secrets_of_the_user_nothing_is_generated_and_no_right_leaves_the_namespace() {
    let Some(objects) = render(OWN_SECRETS) else { return };
    assert!(of_kind(&objects, "Secret").is_empty());
    assert!(objects.iter().all(|it| it["metadata"]["namespace"] == "shop"));
}

#[test]
#[ignore = "needs helm"]
fn where_zones_are_ignored_no_node_learns_one() {
    let Some(objects) = render("spread.zones=ignored") else { return };
    let all = Value::from(objects).to_string();
    assert!(!all.contains("topology.kubernetes.io/zone") && !all.contains("ClusterRole"));
}

#[test]
#[ignore = "needs helm"]
fn without_values_the_only_key_is_that_of_the_nodes() {
    let Some(objects) = render("") else { return };
    let secrets = of_kind(&objects, "Secret");
    let keys = secrets.iter().flat_map(|it| it["data"].as_object().unwrap().keys());
    assert_eq!(keys.collect::<Vec<_>>(), ["password", "ca.crt", "tls.crt", "tls.key"]);
}

#[test]
#[ignore = "needs helm"]
fn the_offline_job_mounts_the_claim_for_backups_only_if_its_command_uses_it() {
    let Some(helm) = Helm::find() else { return };
    for (command, mounts_it) in [
        ("verify /data", false),
        ("backup s3://backups/weir --data-dir /data", false),
        ("backup file:///backups/weir --data-dir /data", true),
        ("backup /backups/rescued --data-dir /data", true),
    ] {
        let command = format!("offline.pod=weir-0,offline.command={command}");
        let args =
            ["template", "weir", &chart(), "-s", "templates/offline.yaml", "--set", &command];
        let job = helm.run(&args, "backup.existingClaim=saved").unwrap();
        assert_eq!(job.contains("saved"), mounts_it, "{job}");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_slip_in_the_values_is_refused_by_name() {
    let Some(helm) = Helm::find() else { return };
    let slips = [
        ("replicas=5", "'replicas' not allowed"),
        ("replicaCount=2", "use 3"),
        ("replicaCount=0", "/replicaCount"),
        ("initialReplicas=4", "/initialReplicas"),
        ("persistence.size=20GB", "/persistence/size"),
        ("resources.limits.memory=512m", "/resources/limits/memory"),
        ("resources.limits.memory=2M", "/resources/limits/memory"),
        ("resources.limits.memroy=2Gi", "memroy"),
        ("offline.pod=weir-0", "needs offline.command"),
        ("image.repository=weir:0.2.0", "/image/repository"),
        ("config.security.insecure=true", "'security' not allowed"),
        ("fullnameOverride=1st.weir", "cannot name pods"),
        ("tls.clients.enabled=true", "needs tls.clients.existingSecret"),
        ("tls.clients.existingSecret=own", "no effect without tls.clients.enabled"),
        ("console.ingress.enabled=true", "needs console.enabled"),
        (
            "console.enabled=true console.ingress.enabled=true console.ingress.host=h",
            "reach the Ingress in the clear",
        ),
        ("service.type=LoadBalancer", "reach the LoadBalancer in the clear"),
        ("monitoring.podMonitor.enabled=true", "needs monitoring.podMonitor.loginSecret"),
        ("monitoring.alerts.enabled=true", "needs monitoring.podMonitor.enabled"),
        ("backup.url=s3://bucket", "both backup.enabled and backup.url"),
        ("backup.enabled=true backup.url=s3://bucket", "needs backup.existingSecret"),
        ("backup.enabled=true backup.url=file:///backups", "needs backup.existingClaim"),
        ("backup.enabled=true backup.url=file:///data", "/backup/url"),
    ];
    for (settings, words) in slips {
        let error = helm.run(&["template", "orders", &chart()], settings).expect_err(settings);
        assert!(error.to_string().contains(words), "{settings}: {error}");
    }
}
