//! A short form of `scripts/chaos`, with every kind of fault that the machine allows.

use std::time::Duration;

use tests::chaos::{Kind, Plan, run};
use tests::cluster::Options;
use tests::{extent, skips};

#[test]
fn under_faults_nothing_acknowledged_is_lost_duplicated_reordered_or_delivered_again() {
    let plan = Plan {
        length: Duration::from_secs(extent::of(20, 60)),
        kills: 0,
        kinds: Kind::ALL.to_vec(),
        only_leaders: false,
        seed: 7,
        options: Options::default(),
        dev: None,
        rate: 200,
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
