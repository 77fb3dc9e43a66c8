//! The old region returns beside its promoted standby: what operators and clients see of the two
//! clusters. The simulation tests when a fenced cluster refuses writes.

use std::process::Stdio;

use anyhow::ensure;
use serde_json::Value;
use tests::client::http_get;
use tests::cluster::{Deployment, Node};
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_client::{Append, Error};

/// Voters and a standby that has one entry. The standby is the last node.
fn with_standby(voters: u64) -> Deployment {
    let mut deployment = Deployment::start(voters, "").unwrap();
    ask(&deployment, 0, "XADD jobs 0-* kept 1");
    add_standby(&mut deployment);
    deployment
}

fn add_standby(deployment: &mut Deployment) {
    deployment.start_nodes(1, "add").unwrap();
    let id = deployment.nodes.len();
    deployment.run(&format!("node add --standby --config node-{id}/node.toml")).unwrap();
}

fn ask(deployment: &Deployment, index: usize, line: &str) -> String {
    deployment.client(&deployment.nodes[index].resp()).unwrap().text(line)
}

fn wait_for_reply(deployment: &Deployment, index: usize, line: &str, words: &str) {
    wait::until(words, HANG_LIMIT, || {
        let reply = deployment.client(&deployment.nodes[index].resp())?.text(line);
        ensure!(reply.contains(words), "{reply}");
        Ok(())
    })
    .unwrap();
}

/// Waits until `weir status` at one node has problems of exactly these kinds, and returns their causes.
fn wait_for_problems(deployment: &Deployment, index: usize, kinds: &[&str]) -> String {
    wait::until("the problems", HANG_LIMIT, || {
        let line = format!("status --json --node {}", deployment.nodes[index].grpc());
        let status: Value = serde_json::from_str(&deployment.run(&line)?)?;
        let problems = status["problems"].as_array().unwrap();
        let texts = |name| Vec::from_iter(problems.iter().filter_map(move |it| it[name].as_str()));
        ensure!(texts("kind") == kinds, "{problems:#?}");
        Ok(texts("cause").join("\n"))
    })
    .unwrap()
}

#[test]
fn a_fenced_cluster_refuses_writes_gives_up_its_last_ones_and_can_be_unfenced() {
    let mut deployment = with_standby(3);
    let promote = "promote --fence --yes --config node-4/node.toml";
    deployment.nodes[3].kill();
    deployment.assert_refused(promote, "a majority of its voters, so it is not fenced");
    ask(&deployment, 0, "XADD jobs 0-* lost 1");
    ask(&deployment, 0, "XADD invoices 0-* lost 1");
    deployment.nodes.iter_mut().for_each(Node::kill);
    deployment.run(promote).unwrap();
    deployment.nodes[3].start().unwrap();
    deployment.nodes[3].wait_ready(HANG_LIMIT).unwrap();
    assert_eq!(ask(&deployment, 3, "XADD jobs 0-* new 1"), "'0-2'");
    wait_for_problems(&deployment, 3, &["only_copy"]);

    deployment.nodes[..3].iter_mut().for_each(|node| node.start().unwrap());
    let successor = deployment.nodes[3].resp();
    for index in 0..3 {
        wait_for_reply(&deployment, index, "SENTINEL MASTERS", "s_down");
        wait_for_reply(&deployment, index, "DEL none", "-READONLY");
        assert!(ask(&deployment, index, "XADD jobs * f v").contains(&successor));
        assert_eq!(http_get(&deployment.nodes[index].http(), "/readyz").unwrap().0, 503);
    }
    wait_for_problems(&deployment, 0, &["fenced"]);
    assert!(wait_for_problems(&deployment, 3, &["only_copy", "other_cluster"]).contains("former"));
    let old = format!("--node {}", deployment.nodes[0].grpc());
    deployment.assert_refused(&format!("node remove 4 {old}"), "is fenced");
    // With all four addresses, a command takes the cluster that is not fenced.
    deployment.run("append --stream other f v").unwrap();
    assert_eq!(ask(&deployment, 3, "XLEN other"), ":1");

    let backup = deployment.command(&format!("backup rescued {old}")).unwrap().output().unwrap();
    assert!(
        String::from_utf8_lossy(&backup.stderr).contains("warning: this cluster is fenced"),
        "{backup:?}"
    );
    bring_back_the_lost_entry(&deployment);

    deployment.nodes[0].stop().unwrap();
    deployment.assert_refused("promote --yes --config node-1/node.toml", "was already replaced");
    assert!(deployment.run("unfence --config node-1/node.toml").unwrap().contains("is lifted"));
    deployment.nodes[0].start().unwrap();
    wait_for_reply(&deployment, 2, "DEL none", ":0");
}

/// The commands of docs/operations/regions.md. The lost entry has the same id as a new one.
fn bring_back_the_lost_entry(deployment: &Deployment) {
    let compared =
        deployment.command("restore rescued --resume --dry-run").unwrap().output().unwrap();
    let report = String::from_utf8(compared.stdout).unwrap();
    assert!(
        report.contains("jobs has other entries under the ids of 1 of the backup's 2"),
        "{report}"
    );
    assert!(report.contains("invoices is missing in the cluster"), "{report}");
    assert_eq!(compared.status.code(), Some(1));
    deployment.run("restore rescued --stream jobs --as jobs.rescued").unwrap();
    let mut read = deployment.command("read --stream jobs.rescued --from 0-2 --json").unwrap();
    let mut read = read.stdout(Stdio::piped()).spawn().unwrap();
    let mut append = deployment.command("append --stream jobs --json").unwrap();
    assert!(append.stdin(read.stdout.take().unwrap()).output().unwrap().status.success());
    assert!(read.wait().unwrap().success());
    assert!(ask(deployment, 3, "XREVRANGE jobs + - COUNT 1").contains("lost"));
}

#[test]
fn a_drill_stops_nothing_and_no_command_chooses_between_the_two_clusters() {
    let mut deployment = with_standby(1);
    deployment.nodes[1].kill();
    deployment.assert_refused("promote --yes --config node-2/node.toml", "with --drill both");
    let said = deployment.run("promote --drill --yes --config node-2/node.toml").unwrap();
    assert!(said.contains("is not fenced"), "{said}");
    deployment.nodes[1].start().unwrap();
    assert!(wait_for_problems(&deployment, 0, &["other_cluster"]).contains("Keep its data"));
    let causes = wait_for_problems(&deployment, 1, &["only_copy", "other_cluster"]);
    assert!(causes.contains("is not fenced"), "{causes}");
    assert_eq!(ask(&deployment, 0, "XADD jobs 0-* f v"), "'0-2'");

    let repository = format!("file://{}", deployment.path("repository").display());
    for node in &deployment.nodes {
        deployment.run(&format!("backup {repository} --node {}", node.grpc())).unwrap();
    }
    deployment.assert_refused(
        &format!("restore {repository} --data-dir restored"),
        "since the promotion",
    );

    deployment.assert_refused("append --stream jobs f v", "lead to different clusters");
    let said = deployment.run(&format!("node remove 2 --node {}", deployment.nodes[0].grpc()));
    assert!(said.unwrap().contains("keep its data directory"));
    assert!(deployment.run("status").unwrap().contains("also lead to cluster"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_never_returns_to_a_fenced_cluster_even_if_that_has_not_learnt_of_it() {
    let mut deployment = Deployment::start(1, "--tls").unwrap();
    add_standby(&mut deployment);
    deployment.nodes[1].kill();
    assert_that_a_wrong_certificate_fences_nothing(&deployment);
    deployment.nodes.iter_mut().for_each(Node::kill);
    deployment.run("promote --fence --yes --config node-2/node.toml").unwrap();
    deployment.nodes[1].start().unwrap();
    let addresses = Vec::from_iter(deployment.nodes.iter().map(Node::grpc));
    let client = deployment.login().grpc(&addresses);
    let append = || client.append(Append::to("jobs").field("f", "v"));
    append().await.unwrap();

    deployment.nodes[1].stop().unwrap();
    deployment.nodes[0].start().unwrap();
    let old = format!("--node {}", addresses[0]);
    wait::until("the old cluster", HANG_LIMIT, || {
        deployment.run(&format!("append --stream jobs f v {old}"))
    })
    .unwrap();
    let refusal =
        client.only(&addresses[0]).unwrap().append(Append::to("jobs").field("f", "v")).await;
    assert!(
        matches!(&refusal, Err(Error::Unavailable(it)) if it.reason == "FENCED"),
        "{refusal:?}"
    );
    deployment.nodes[1].start().unwrap();
    append().await.unwrap();
    let entries = deployment.run(&format!("read --stream jobs --json {old}")).unwrap();
    assert_eq!(entries.lines().count(), 1, "{entries}");

    wait_for_problems(&deployment, 0, &["fenced"]);
    assert!(deployment.run("unfence").unwrap().contains("is lifted"));
    deployment.run(&format!("append --stream jobs f v {old}")).unwrap();
    deployment.assert_refused("append --stream jobs f v", "lead to different clusters");
}

fn assert_that_a_wrong_certificate_fences_nothing(deployment: &Deployment) {
    deployment
        .run("config init --tls --dir other --hosts 127.0.0.1:7000,127.0.0.1:7010,127.0.0.1:7020")
        .unwrap();
    let mut promote =
        deployment.command("promote --fence --yes --config node-2/node.toml").unwrap();
    for (key, file) in [("CERT", "peer.pem"), ("KEY", "peer.key"), ("CA", "ca.pem")] {
        promote.env(
            format!("WEIR_SECURITY__PEER_{key}"),
            deployment.path(&format!("other/node-2/{file}")),
        );
    }
    let said = String::from_utf8(promote.output().unwrap().stderr).unwrap();
    assert!(said.contains("the old cluster may be serving"), "{said}");
}

#[test]
fn a_fence_that_has_not_arrived_is_withdrawn_at_the_promoted_node() {
    let mut deployment = with_standby(1);
    deployment.nodes.iter_mut().for_each(Node::kill);
    deployment.run("promote --fence --yes --config node-2/node.toml").unwrap();
    assert!(deployment.run("unfence --config node-2/node.toml").unwrap().contains("is withdrawn"));
    deployment.nodes.iter_mut().for_each(|node| node.start().unwrap());
    wait_for_problems(&deployment, 0, &["other_cluster"]);
    wait_for_reply(&deployment, 0, "DEL none", ":0");
}

#[test]
fn a_fence_ends_the_waits_for_deliveries() {
    let mut deployment = with_standby(1);
    ask(&deployment, 0, "XGROUP CREATE jobs g $");
    deployment.nodes.iter_mut().for_each(Node::kill);
    deployment.run("promote --fence --yes --config node-2/node.toml").unwrap();
    deployment.nodes[0].start().unwrap();
    wait_for_reply(&deployment, 0, "DEL none", ":0");
    let connect = || deployment.client(&deployment.nodes[0].resp()).unwrap();
    let mut worker = connect();
    worker.send_line("XREADGROUP GROUP g c BLOCK 0 STREAMS jobs >").unwrap();
    tests::blocked::until_blocked(&mut connect(), 1).unwrap();
    deployment.nodes[1].start().unwrap();
    let reply = worker.reply().unwrap().to_string();
    assert!(reply.starts_with("-READONLY"), "{reply}");
}
