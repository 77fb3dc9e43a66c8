//! Plays the table of scenarios with each library. `tests/clients/libraries/README.md` describes the table.

mod driver;
mod names;
mod play;
mod table;

use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use tests::cluster::{Cluster, Node, Options};
use tests::timeouts::HANG_LIMIT;
use tests::{skips, wait};

use super::GROUPS as LIBRARIES;
use crate::installed::has_libraries;
use crate::nodes_from;
use driver::Driver;
use names::Names;
use play::{Play, Stage};
use table::Scenario;

/// The drivers of each library. Scenarios mostly wait, and each driver plays one at a time.
const DRIVERS_COUNT: usize = 4;

/// A driver, and the number of its library.
struct Player {
    library: usize,
    names: Option<Names>,
    driver: Driver,
}

impl Player {
    fn new(library: usize, names: Option<Names>) -> Self {
        Self { library, driver: Driver::start(LIBRARIES[library], names.as_ref()), names }
    }

    /// Plays scenarios until its library has none left. Returns the failures.
    fn play(&mut self, stage: &Stage, scenarios: &[Scenario], next: &AtomicUsize) -> Vec<String> {
        let library = LIBRARIES[self.library];
        let names = self.names.as_ref();
        let mut failures = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(scenario) = scenarios.get(number) else { return failures };
            if scenario.exceptions.iter().any(|it| it == library) {
                continue;
            }
            let stream = format!("{library}{number}");
            if let Err(error) = Play::new(stage, stream, &mut self.driver, names).run(scenario) {
                let said = self.driver.transcript();
                failures.push(format!("{library}: {}\n{error:#}\n{said}", scenario.name));
                stage.failover.ready_count.fetch_add(1, Ordering::SeqCst);
                self.driver = Driver::start(library, names);
            }
        }
    }
}

/// Plays each scenario with each library, and runs `meanwhile` on this thread.
fn play_all(
    stage: &Stage,
    scenarios: &[Scenario],
    players: &mut [Player],
    meanwhile: impl FnOnce(),
) {
    let next_of = &LIBRARIES.map(|_| AtomicUsize::new(0));
    let failures = thread::scope(|scope| {
        let playing = Vec::from_iter(
            players
                .iter_mut()
                .map(|it| scope.spawn(move || it.play(stage, scenarios, &next_of[it.library]))),
        );
        meanwhile();
        Vec::from_iter(playing.into_iter().flat_map(|it| it.join().unwrap()))
    });
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// The leader fails for all plays at once.
#[derive(Default)]
struct Failover {
    /// The plays that wait for that, or have failed.
    ready_count: AtomicUsize,
    has_happened: AtomicBool,
}

fn stage_of(cluster: &Cluster, leader: usize) -> Stage {
    Stage {
        nodes: nodes_from(cluster, leader),
        resp: cluster.nodes[(leader + 1) % cluster.nodes.len()].resp(),
        failover: Failover::default(),
    }
}

/// All parts share their drivers, since starting those takes most of the processor's time.
#[test]
#[ignore = "needs client libraries"]
fn workers_producers_followers_and_waits_behave_alike() {
    if !has_libraries() {
        return;
    }
    let libraries = (0..DRIVERS_COUNT).flat_map(|_| 0..LIBRARIES.len());
    let mut players = Vec::from_iter(libraries.map(|library| Player::new(library, None)));
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let scenarios = ["outages", "workers", "batches", "readers", "jobs"].map(table::read);
    play_all(&stage_of(&cluster, 0), &scenarios.concat(), &mut players, || {});
    play_failover(&mut players, Node::kill);
    play_failover(&mut players, |leader| leader.freeze());
}

fn play_failover(players: &mut [Player], fail: impl FnOnce(&mut Node)) {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let stage = stage_of(&cluster, leader);
    let scenarios = table::read("failover");
    assert!(scenarios.len() <= DRIVERS_COUNT, "all must wait for the failure at once");
    play_all(&stage, &scenarios, players, || {
        let Failover { ready_count, has_happened } = &stage.failover;
        let are_ready = || ready_count.load(Ordering::SeqCst) >= LIBRARIES.len() * scenarios.len();
        wait::until_true("all plays", HANG_LIMIT, are_ready).unwrap();
        fail(&mut cluster.nodes[leader]);
        has_happened.store(true, Ordering::SeqCst);
    });
}

#[test]
#[ignore = "needs client libraries and root"]
fn all_find_their_nodes_by_names() {
    let may_mount = Command::new("unshare").args(["--mount", "true"]).output();
    if !may_mount.is_ok_and(|it| it.status.success()) {
        return skips::skip("names of nodes: needs root, for a hosts file of their own");
    }
    if has_libraries() {
        let cluster = Cluster::start(&Options::one_node()).unwrap();
        let mut without_majority = Cluster::prepare(&Options::one_shard()).unwrap();
        without_majority.nodes[0].start().unwrap();
        let cut_off = &without_majority.nodes[0];
        wait::until("the node to listen", HANG_LIMIT, || Ok(cut_off.client()?)).unwrap();
        let player = |library| Player::new(library, Some(Names::new(cut_off.grpc())));
        let mut players = Vec::from_iter((0..LIBRARIES.len()).map(player));
        play_all(&stage_of(&cluster, 0), &table::read("names"), &mut players, || {});
    }
}
