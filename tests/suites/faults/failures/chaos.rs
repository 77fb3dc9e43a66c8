//! Short forms of `scripts/chaos`.

use std::time::Duration;

use tests::chaos::{Kind, Plan, run};
use tests::cluster::Options;
use tests::{skips, test_size};

#[expect(clippy::print_stdout, reason = "a failed test shows its faults and its verdict")]
fn survive(kinds: &[Kind]) {
    let plan = Plan {
        length: Duration::from_secs(test_size::of(15, 60)),
        kills: 0,
        needs_coverage: true,
        kinds: kinds.to_vec(),
        only_leaders: false,
        seed: 7,
        options: Options::default().with_configured_elections(),
        dev: None,
        rate: test_size::of(50, 200),
    };
    let verdict = run(&plan, |line| println!("{line}")).unwrap();
    let skip =
        |(kind, why): (&Kind, &String)| skips::skip(&format!("faults of kind {kind}: {why}"));
    verdict.skipped.iter().for_each(skip);
    println!("{verdict}");
    assert!(verdict.is_good());
    assert!(verdict.faults() > 0, "no fault happened");
    assert!(verdict.asked_again > 0, "no append was repeated");
    assert!(verdict.taken_over > 0, "no pending entry was claimed");
    assert!(verdict.removed > 0, "no entry was removed");
}

#[test]
fn under_faults_of_processes_and_links_nothing_acknowledged_is_lost_duplicated_or_reordered() {
    survive(&[Kind::Kill, Kind::Pause, Kind::Stop, Kind::Delay, Kind::Cut]);
}

#[test]
#[ignore = "needs root"]
fn under_faults_nothing_acknowledged_is_lost_duplicated_reordered_or_delivered_again() {
    survive(&Kind::ALL);
}
