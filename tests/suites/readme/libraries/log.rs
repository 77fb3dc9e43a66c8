//! The programs of `examples/log`, through killed workers and a killed leader.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::ensure;
use tests::client::http_get;
use tests::cluster::{Deployment, Options, edit};
use tests::program::Program;
use tests::shell::{clients_dir, printed};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{Scene, assert_success, said};
use crate::{installed, nodes_from, top, value};

/// The first deposit, which two writers try to withdraw in steps of one.
const DEPOSIT: usize = 60;
const USERS: usize = 40;

impl Scene {
    fn start_example(&self, name: &str, arguments: &[&str], copy: usize) -> Program {
        let mut python = installed::python();
        python.arg(top().join(format!("examples/log/{name}.py"))).args(arguments);
        python.current_dir(&self.dir).env("WEIR_NODE", nodes_from(&self.cluster, self.leader));
        Program::start(python, self.dir.path().join(format!("{name}-{copy}.out")))
    }

    fn start_readers(&self, copy: usize) -> [Program; 4] {
        ["projection", "pipeline", "batches", "topic"]
            .map(|name| self.start_example(name, &[], copy))
    }

    fn wait_for_row(&self, file: &str, query: &str, expected: &str) {
        let program = format!(
            "import sqlite3; print(*sqlite3.connect({file:?}).execute({query:?}).fetchone())"
        );
        let has_row = || {
            let output =
                installed::python().args(["-c", &program]).current_dir(&self.dir).output()?;
            ensure!(output.stdout.trim_ascii() == expected.as_bytes(), "{output:?}");
            Ok(())
        };
        wait::until(query, HANG_LIMIT, has_row).unwrap();
    }

    /// The id of each entry of a stream, or the value of a field.
    fn column(&self, stream: &str, field: Option<&str>) -> Vec<String> {
        let entries =
            wait::until(stream, HANG_LIMIT, || self.ask(&format!("XRANGE {stream} - +"))).unwrap();
        let entries = entries.as_items().unwrap().iter().map(|it| it.as_items().unwrap());
        entries
            .map(|it| {
                field.map_or(&it[0], |name| value(&it[1], name)).as_text().unwrap().to_owned()
            })
            .collect()
    }
}

#[test]
#[ignore = "needs client libraries"]
fn the_programs_of_the_guide_count_each_event_once_through_killed_workers_and_a_killed_leader() {
    let Some(mut scene) = Scene::empty(&Options { shards: 4, ..Options::default() }) else {
        return;
    };
    assert_success(&mut scene.start_example("accounts", &["ada", &DEPOSIT.to_string()], 0));
    let mut killed = scene.start_readers(0);
    assert_success(&mut scene.start_example("topic", &["0"], 3));
    // A reader that is killed before it has begun would prove nothing.
    for (reader, words) in killed[1..].iter().zip(["receipt for", "stored", "click of"]) {
        wait::until_true(words, HANG_LIMIT, || reader.output().contains(words)).unwrap();
    }
    let _rival = scene.start_example("pipeline", &[], 2);
    let users = Vec::from_iter((1..USERS).map(|it| it.to_string()));
    let withdrawals = [&["ada"][..], &["-1"; DEPOSIT]].concat();
    let mut writers = [
        scene.start_example("accounts", &withdrawals, 1),
        scene.start_example("accounts", &withdrawals, 2),
        scene.start_example("topic", &Vec::from_iter(users.iter().map(String::as_str)), 2),
    ];
    wait::until_true("the projection", HANG_LIMIT, || killed[0].output().lines().count() > 5)
        .unwrap();
    killed.iter_mut().for_each(|it| it.child.kill().unwrap());
    scene.cluster.nodes[scene.leader].kill();
    let restarted = scene.start_readers(1);
    writers.iter_mut().for_each(assert_success);

    let events = scene.column("example:bank", None);
    assert_eq!(events.len(), 1 + DEPOSIT);
    scene.wait_for_row(
        "balances.db",
        "SELECT balance, id FROM balances, position",
        &format!("0 {}", events[DEPOSIT]),
    );
    scene.wait_for_row(
        "events.db",
        "SELECT sum(amount), count(*) FROM events",
        &format!("0 {}", events.len()),
    );
    let sources = || scene.column("example:receipts", Some("source"));
    wait::until_true("the last receipt", HANG_LIMIT, || sources().last() == events.last()).unwrap();
    assert_eq!(sources(), events);
    let clicks = || {
        BTreeSet::from_iter(
            [&killed[3], &restarted[3]].into_iter().flat_map(|it| said(it, "click of")),
        )
    };
    wait::until_true("all clicks", HANG_LIMIT, || clicks().len() == USERS).unwrap();

    scene.cluster.nodes[scene.leader].start().unwrap();
    scene.cluster.wait_ready(HANG_LIMIT).unwrap();
    let listed = printed(&scene.cluster, &["stream", "ls", "--shards", "example:clicks"], "");
    let shards: String =
        listed.lines().skip(1).filter_map(|it| it.split_whitespace().last()).collect();
    assert_eq!(shards, "00112233", "{listed}");
}

#[test]
#[ignore = "needs client libraries"]
fn the_writers_of_the_guide_stop_if_the_newest_entry_was_removed() {
    let Some(scene) = Scene::empty(&Options::one_node()) else { return };
    for stream in ["example:bank", "example:receipts"] {
        scene.client().ask(&format!("XADD {stream} 1 account ada amount 5 previous 0 source 0"));
        scene.client().ask(&format!("XADD {stream} 2 f v"));
        scene.client().ask(&format!("XDEL {stream} 2"));
    }
    for name in ["accounts", "pipeline"] {
        let mut writer = scene.start_example(name, &["ada", "1"], 0);
        writer.wait_for_exit(HANG_LIMIT).unwrap();
        assert!(writer.output().contains("were removed"), "{}", writer.output());
    }
}

#[test]
#[ignore = "needs client libraries"]
fn a_read_model_equals_a_replay_of_each_entity_after_a_split_and_a_killed_leader() {
    const FEED: &str = "example:{ledger}:feed";
    let count = if test_size::is_long() { 5000 } else { 500 };
    let Some(mut scene) = Scene::empty(&Options::one_shard()) else { return };
    let _projection = scene.start_example("many_accounts", &["project"], 0);
    let mut trade = scene.start_example("many_accounts", &["trade", &count.to_string()], 1);
    wait::until_true("the first accounts", HANG_LIMIT, || !scene.column(FEED, None).is_empty())
        .unwrap();
    scene.cluster.nodes[scene.leader].kill();
    assert_success(&mut trade);
    scene.cluster.nodes[scene.leader].start().unwrap();
    scene.cluster.wait_ready(HANG_LIMIT).unwrap();

    let mut trade = scene.start_example("many_accounts", &["trade", &count.to_string()], 2);
    printed(&scene.cluster, &["shards", "split"], "");
    assert_success(&mut trade);
    let last_id = scene.column(FEED, None).pop().unwrap();
    scene.wait_for_row("many_accounts.db", "SELECT id FROM position", &last_id);
    let mut check = scene.start_example("many_accounts", &["check"], 3);
    assert_success(&mut check);
    assert_eq!(
        check.output(),
        format!("{count} accounts are equal, and have {} together\n", 100 * count)
    );
}

#[test]
#[ignore = "needs client libraries and Chromium"]
fn a_browser_shows_each_word_of_its_own_answer_once_through_a_reload_and_a_killed_leader() {
    if !installed::has_libraries() {
        return;
    }
    let mut deployment = Deployment::start(3, "--tls --shards 1").unwrap();
    let port = deployment.nodes[0].spare_port();
    let origin = format!("http://127.0.0.1:{port}");
    for index in 0..3 {
        let with_origin =
            |text: &str| text.replace("[web]\n", &format!("[web]\norigins = [\"{origin}\"]\n"));
        edit(&deployment.nodes[index].file, with_origin).unwrap();
        deployment.restart_with(index, "").unwrap();
    }
    let login =
        deployment.add_user("answers", "--read example:answer:* --write example:answer:*").unwrap();
    let token_for_all =
        deployment.run("token issue --prefix example:answer: --read --ttl 1h").unwrap();
    let status =
        deployment.wait_status("a leader", |it| it["shards"][0]["leader"].is_u64()).unwrap();
    let mut nodes = Vec::from_iter(&deployment.nodes);
    nodes.rotate_left(status["shards"][0]["leader"].as_u64().unwrap() as usize - 1);

    let mut python = installed::python();
    python.arg(top().join("examples/log/answer_page.py"));
    python.env("WEIR_NODE", Vec::from_iter(nodes.iter().map(|it| it.grpc())).join(","));
    python.env(
        "WEIR_HTTP",
        Vec::from_iter(nodes.iter().map(|it| format!("https://{}", it.http()))).join(","),
    );
    python.env("WEIR_USER", "answers").env("WEIR_PASSWORD", login.password.unwrap());
    python.env("WEIR_TLS_CA", deployment.path("ca.pem"));
    python.env("PORT", port.to_string()).env("TOKEN_SECONDS", "3");
    let _server = Program::start(python, deployment.path("answer_page.out"));
    wait::until("the page", HANG_LIMIT, || Ok(http_get(&format!("127.0.0.1:{port}"), "/")?))
        .unwrap();

    let mut browser = Command::new("node");
    browser.arg(top().join("tests/clients/browser/answer.cjs"));
    browser.args([&origin, &nodes[0].pid().unwrap().to_string(), token_for_all.trim()]);
    browser.env("NODE_PATH", clients_dir().join("browser/node_modules"));
    assert_success(&mut Program::start(browser, deployment.path("browser.out")));
}
