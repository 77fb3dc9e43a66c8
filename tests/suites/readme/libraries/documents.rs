//! The document service of `examples/`, through a killed leader.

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
fn the_document_service_puts_paying_customers_first_and_cancels_through_a_killed_leader() {
    let source = top().join("examples/documents.py");
    assert!(std::fs::read_to_string(&source).unwrap().lines().count() < 100);
    let Some(mut scene) = Scene::empty(&Options::one_shard()) else { return };
    let port = scene.cluster.nodes[0].spare_port();
    let mut python = installed::python();
    python
        .arg(source)
        .arg(port.to_string())
        .env("WEIR_NODE", nodes_from(&scene.cluster, scene.leader));
    let service = Program::start(python, scene.dir.path().join("documents.out"));
    // Repeats a request until its answer has all members of `expected`.
    let ask = |method: &str, path: &str, expected: Value| {
        let attempt = || {
            let (status, body) = http_request(&format!("127.0.0.1:{port}"), method, path)?;
            let answer: Value = serde_json::from_str(&body)?;
            let has_all =
                expected.as_object().unwrap().iter().all(|(name, it)| answer[name] == *it);
            ensure!(status == 200 && has_all, "{body}\n{}", service.output());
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
    ask("GET", &format!("{paid}?wait=5"), json!({"state": "done", "file": "invoice.pdf"}));
    ask("GET", &empty, json!({"state": "dead", "reason": "rejected: the document is empty"}));
    ask("GET", &first, json!({"state": "cancelled"}));
    ask("GET", &third, json!({"state": "running"}));
    ask("GET", "/1-0?wait=5", json!({"state": "unknown"}));
}
