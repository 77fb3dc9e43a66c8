//! The programs of docs/log.md, through killed workers and a killed leader.

use std::collections::BTreeSet;

use anyhow::ensure;
use tests::cluster::Options;
use tests::patience::HANG_LIMIT;
use tests::program::Program;
use tests::shell::printed;
use tests::wait;

use super::{Scene, assert_success, said};
use crate::{installed, top, value};

/// The first deposit, which two writers try to withdraw in steps of one.
const DEPOSIT: usize = 60;
const USERS: usize = 40;

impl Scene {
    fn start_example(&self, name: &str, arguments: &[&str], copy: usize) -> Program {
        let mut nodes = Vec::from_iter(self.cluster.nodes.iter().map(|node| node.grpc()));
        nodes.rotate_left(self.leader);
        let mut python = installed::python();
        python.arg(top().join(format!("examples/log/{name}.py"))).args(arguments);
        python.current_dir(&self.dir).env("WEIR_NODE", nodes.join(","));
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
