//! The document service of `examples/`, through a killed leader and a killed worker.

use anyhow::ensure;
use serde_json::{Value, json};
use tests::client::http_request;
use tests::cluster::Options;
use tests::program::Program;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::Scene;
use crate::{installed, nodes_from, top};

/// So many pages take longer than any test.
const ENDLESS: usize = 1_000_000;

#[test]
#[ignore = "needs client libraries"]
fn the_document_service_puts_paying_customers_first_cancels_and_resumes() {
    let source = top().join("examples/documents.py");
    assert!(std::fs::read_to_string(&source).unwrap().lines().count() < 120);
    let Some(mut scene) = Scene::empty(&Options::one_shard()) else { return };
    let port = scene.cluster.nodes[0].spare_port();
    let nodes = nodes_from(&scene.cluster, scene.leader);
    let start = |output: &str| {
        let mut python = installed::python();
        python.arg(&source).arg(port.to_string()).env("WEIR_NODE", &nodes);
        Program::start(python, scene.dir.path().join(output))
    };
    let mut service = start("documents.out");
    let address = format!("127.0.0.1:{port}");
    // Repeats a request until its answer has all members of `expected`.
    let ask = |method: &str, path: &str, expected: Value| {
        let attempt = || {
            let (status, body) = http_request(&address, method, path)?;
            let answer: Value = serde_json::from_str(&body)?;
            let has_all =
                expected.as_object().unwrap().iter().all(|(name, it)| answer[name] == *it);
            ensure!(status == 200 && has_all, "{body}");
            Ok(answer)
        };
        wait::until(path, HANG_LIMIT, attempt).unwrap()
    };
    let submit = |query: &str| {
        format!("/{}", ask("POST", &format!("/?{query}"), json!({}))["id"].as_str().unwrap())
    };

    let [first, second, third] = [(); 3].map(|()| submit(&format!("name=book&pages={ENDLESS}")));
    ask("GET", &second, json!({"state": "running"}));
    let empty = submit("name=empty&pages=0&plan=paid");
    let paid = submit("name=invoice&pages=1&plan=paid");
    scene.cluster.nodes[scene.leader].kill();

    // The handler that stops is the only free one, and the third book would keep it.
    ask("DELETE", &first, json!({}));
    ask("GET", &paid, json!({"state": "done", "file": "invoice.pdf"}));
    let (_, events) = http_request(&address, "GET", &format!("{paid}/events")).unwrap();
    assert!(events.starts_with("data: ") && events.contains("invoice.pdf"), "{events}");
    ask("GET", &empty, json!({"state": "dead", "reason": "rejected: the document is empty"}));
    ask("GET", &first, json!({"state": "cancelled"}));
    ask("GET", &third, json!({"state": "running"}));
    ask("GET", "/1-0", json!({"state": "unknown"}));
    assert!(http_request(&address, "GET", "/").unwrap().1.contains("EventSource"));

    let has_saved = || ask("GET", &second, json!({}))["progress"]["page"].as_u64() > Some(0);
    wait::until_true("a saved page", HANG_LIMIT, has_saved).unwrap();
    service.child.kill().unwrap();
    service.child.wait().unwrap();
    let restarted = start("restarted.out");
    let is_resumed = |line: &str| line.starts_with("rendering book") && !line.ends_with(" page 1");
    wait::until_true("a resumed book", HANG_LIMIT, || restarted.output().lines().any(is_resumed))
        .unwrap();
}
