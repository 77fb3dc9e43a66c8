//! The tasks of docs/operations/kubernetes.md, with real nodes under Kubernetes's own controllers. Only in the
//! long form: each test starts a control plane.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tests::client::http_get;
use tests::wait::now;
use tls::Connector;

use super::container::{claimed_dir, secret};
use super::control_plane::{certificates, text};
use super::helm::{NAMESPACE, chart, output};
use super::kubelet::ADDRESSES_COUNT;
use super::release::Release;
use super::rendering::objects_of;

fn recorded_cluster(release: &Release) -> Value {
    release.api.get("configmaps/weir-formed").unwrap()["data"]["cluster-id"].clone()
}

/// Waits until a pod that is not ready gives a reason with these words, while it counts as alive.
#[track_caller]
fn wait_unready(release: &mut Release, name: &str, words: &str) {
    release.wait(&format!("{name} to say: {words}"), |release| {
        let pod = release.kubelet.pods.get(name).context("no such pod")?;
        let address = format!("{}:6383", pod.host());
        let (_, reason) = http_get(&address, "/readyz/node")?;
        ensure!(!pod.is_ready && reason.contains(words), "{reason}");
        assert_eq!(http_get(&address, "/healthz")?.0, 200);
        Ok(())
    });
}

fn append_one(release: &Release) {
    let input = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&input, "first order\n").unwrap();
    let mut command = release.command("append --stream orders");
    output(command.stdin(input.reopen().unwrap())).unwrap();
}

/// Deletes a pod with its claim, so that it returns with an empty volume.
fn lose_volume(release: &Release, name: &str) {
    release.api.delete(&format!("persistentvolumeclaims/data-{name}"));
    release.api.delete(&format!("pods/{name}"));
}

#[test]
#[ignore = "only in the long form"]
fn an_upgrade_loses_nothing_and_keeps_the_authority() {
    let Some(mut release) = Release::prepare() else { return };
    release.roll_out("");
    release.wait_members(&[1, 2, 3]);
    let refusal = release.apply("tls.certManager.enabled=true").unwrap_err().to_string();
    assert!(refusal.contains("tls.peers.existingSecret=weir-peer-tls"), "{refusal}");

    let kept = |release: &Release| {
        let secrets = ["weir-password", "weir-peer-tls"].map(|name| secret(&release.api, name));
        (secrets, text(&recorded_cluster(release)).to_owned())
    };
    let before = kept(&release);
    let old_pods = release.uids();
    let producer = release.produce();
    release.apply("config.limits.connections_max=5000").unwrap();
    release.wait("the rollout", |release| {
        let serving = release.kubelet.pods.values().filter(|it| it.is_ready && !it.is_deleted());
        assert!(serving.count() >= 2, "two pods are out of service");
        release.check_rolled_out()
    });
    producer.finish(&mut release);
    assert!(release.uids().is_disjoint(&old_pods));
    assert!(kept(&release) == before, "a secret or the record has changed");
    release.wait_members(&[1, 2, 3]);
}

#[test]
#[ignore = "only in the long form"]
fn a_rolling_update_waits_for_a_pod_that_is_down_for_another_reason() {
    let Some(mut release) = Release::prepare() else { return };
    release.roll_out("");
    let producer = release.produce();
    release.kubelet.held_down.insert("weir-0".to_owned());
    release.kubelet.pods.get_mut("weir-0").unwrap().process.child.kill().unwrap();
    release.apply("config.log.format=json").unwrap();
    release.wait("the hook of weir-2 to wait", |release| {
        let said = release.kubelet.pods["weir-2"].hook.as_ref().context("no hook")?.output();
        ensure!(said.contains("would have no majority: node 1"), "{said}");
        Ok(())
    });
    producer.wait_more(&mut release);
    release.kubelet.held_down.clear();
    release.wait_members(&[1, 2, 3]);
    producer.finish(&mut release);
}

#[test]
#[ignore = "only in the long form"]
fn growing_restarts_no_pod_and_shrinking_is_refused_until_the_nodes_are_removed() {
    let Some(mut release) = Release::prepare() else { return };
    release.roll_out("initialShards=3");
    let first_pods = release.uids();
    let producer = release.produce();
    release.roll_out("replicaCount=5");
    release.wait_members(&[1, 2, 3, 4, 5]);

    for name in ["weir-3", "weir-4"] {
        let refusal = release.apply("replicaCount=3").unwrap_err().to_string();
        assert!(refusal.contains(&format!("/weir node remove {name}")), "{refusal}");
        release.exec(&format!("node remove {name}")).unwrap();
        wait_unready(&mut release, name, "removed");
    }
    release.roll_out("replicaCount=3");
    release.wait_members(&[1, 2, 3]);

    release.api.delete("persistentvolumeclaims/data-weir-3");
    release.roll_out("replicaCount=4");
    release.wait_members(&[1, 2, 3, 6]);
    assert!(release.uids().is_superset(&first_pods));
    producer.finish(&mut release);
}

#[test]
#[ignore = "only in the long form"]
fn a_pod_with_an_empty_volume_replaces_its_former_self_only_when_allowed() {
    let Some(mut release) = Release::prepare() else { return };
    release.roll_out("");
    let producer = release.produce();
    lose_volume(&release, "weir-1");
    wait_unready(&mut release, "weir-1", "weir node replace");
    producer.wait_more(&mut release);
    release.exec("node replace weir-1").unwrap();
    release.wait_members(&[1, 3, 4]);

    release.roll_out("replaceEmptyVolumes=true");
    lose_volume(&release, "weir-2");
    release.wait_members(&[1, 4, 5]);
    producer.finish(&mut release);
}

#[test]
#[ignore = "only in the long form"]
fn a_reinstallation_continues_the_cluster_and_empty_volumes_never_form_a_second_one() {
    let Some(mut release) = Release::prepare() else { return };
    let settings = "replaceEmptyVolumes=true stopWaitSeconds=1";
    let uninstall = |release: &mut Release| {
        release.helm.run(&["uninstall", "weir"], "").unwrap();
        release
            .wait("the pods to end", |it| it.kubelet.pods.is_empty().then_some(()).context("no"));
    };
    release.roll_out(settings);
    let cluster = recorded_cluster(&release);
    append_one(&release);
    uninstall(&mut release);
    release.roll_out(settings);
    assert!(release.exec("read --stream orders").unwrap().contains("first order"));

    uninstall(&mut release);
    let names = ["weir-0", "weir-1", "weir-2"];
    names.iter().for_each(|it| release.api.delete(&format!("persistentvolumeclaims/data-{it}")));
    assert!(release.apply(settings).unwrap().contains("has formed before"));
    names.iter().for_each(|name| wait_unready(&mut release, name, "weir-formed"));
    let end = now() + Duration::from_secs(10);
    release.wait("the time in which a cluster would form", |release| {
        assert!(release.kubelet.pods.values().all(|it| !it.is_ready && it.restarts == 0));
        (now() > end).then_some(()).context("not over")
    });
    assert_eq!(recorded_cluster(&release), cluster);

    release.api.send("PATCH", "configmaps/weir-formed", &json!({"data": null})).unwrap();
    release.wait_members(&[1, 2, 3]);
    assert_ne!(recorded_cluster(&release), cluster);
}

/// Adds the Secret `clients`. The kubelet's stand-in verifies certificates, so it has the pods' addresses.
fn add_client_certificate(release: &mut Release) {
    let mut names = vec![format!("*.weir-peers.{NAMESPACE}.svc.cluster.local")];
    names.extend((1..=ADDRESSES_COUNT).map(|index| release.network.host(index)));
    let (authority, server) = certificates(&names);
    release.kubelet.tls = Some(Connector::new(&authority, None).unwrap());
    let [authority, certificate, key] =
        [authority, server.certificate, server.key].map(|it| String::from_utf8(it).unwrap());
    let data = json!({"ca.crt": authority, "tls.crt": certificate, "tls.key": key});
    release.api.create("secrets", &json!({"metadata": {"name": "clients"}, "stringData": data}));
}

#[test]
#[ignore = "only in the long form"]
fn one_node_with_tls_for_clients_grows_to_three_and_is_backed_up_by_its_job() {
    let Some(mut release) = Release::prepare() else { return };
    add_client_certificate(&mut release);
    add_claim_for_backups(&release);
    release.roll_out(
        "replicaCount=1 tls.clients.enabled=true tls.clients.existingSecret=clients \
         backup.enabled=true backup.url=file:///backups/orders backup.existingClaim=backups",
    );
    append_one(&release);
    release.roll_out("replicaCount=3");
    release.wait_members(&[1, 2, 3]);
    release.roll_out("console.enabled=true");

    // As `kubectl create job --from`.
    let batch = format!("/apis/batch/v1/namespaces/{NAMESPACE}");
    let schedule = release.api.get(&format!("{batch}/cronjobs/weir-backup")).unwrap();
    let job = json!({"metadata": {"name": "now"}, "spec": schedule["spec"]["jobTemplate"]["spec"]});
    release.api.create(&format!("{batch}/jobs"), &job);
    wait_for_backup(&mut release, "now");
}

#[test]
#[ignore = "only in the long form"]
fn the_last_volume_is_checked_and_backed_up_by_the_offline_job() {
    let Some(mut release) = Release::prepare() else { return };
    add_claim_for_backups(&release);
    let settings = "stopWaitSeconds=1 spread.zones=required backup.existingClaim=backups";
    release.roll_out(settings);
    append_one(&release);
    let refusal = release.apply("offline.pod=weir-0 offline.command=verify").unwrap_err();
    assert!(refusal.to_string().contains("only for `helm template`"), "{refusal}");

    release.apply(&format!("{settings} stopped=true")).unwrap();
    release.wait("the pods to end", |it| it.kubelet.pods.is_empty().then_some(()).context("no"));
    let commands =
        [("verify", "verify /data"), ("rescue", "backup file:///backups/orders --data-dir /data")];
    for (name, command) in commands {
        let command = format!("offline.pod=weir-0,offline.command={command}");
        let args =
            ["template", "weir", &chart(), "-s", "templates/offline.yaml", "--set", &command];
        let mut job = objects_of(&release.helm.run(&args, settings).unwrap()).unwrap().remove(0);
        job["metadata"]["name"] = name.into();
        release.api.create(&format!("/apis/batch/v1/namespaces/{NAMESPACE}/jobs"), &job);
        wait_for_job(&mut release, name);
    }
    wait_for_backup(&mut release, "rescue");
    release.roll_out("stopped=false");
}

fn add_claim_for_backups(release: &Release) {
    let spec =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let claim = json!({"metadata": {"name": "backups"}, "spec": spec});
    release.api.create("persistentvolumeclaims", &claim);
}

fn wait_for_job(release: &mut Release, name: &str) {
    let job = format!("/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{name}");
    release.wait(&format!("the job {name}"), |release| {
        let status = &release.api.get(&job)?["status"];
        ensure!(status["succeeded"] == 1, "{status}");
        Ok(())
    });
}

/// Waits until a job has backed up one key to the claim for backups.
fn wait_for_backup(release: &mut Release, job: &str) {
    wait_for_job(release, job);
    let url = format!("file://{}/orders", claimed_dir(&release.api, "backups").display());
    let listed = tests::cluster::run(&["backups", "list", &url, "--json"]).unwrap();
    let listed: Value = serde_json::from_slice(&listed.stdout).unwrap();
    let checked =
        tests::cluster::run(&["restore", &url, text(&listed["name"]), "--check"]).unwrap();
    let said = String::from_utf8_lossy(&[checked.stdout, checked.stderr].concat()).into_owned();
    assert!(checked.status.success() && said.contains("1 key"), "{said}");
}
