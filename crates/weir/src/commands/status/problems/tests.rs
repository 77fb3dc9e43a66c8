//! Who is blamed, from the answers of three nodes.

use shard_api::assessment::assess;
use shard_api::problem::ProblemRecord;
use weir_client::Diagnosis;

use super::*;

/// The answers of three nodes, as `first` begins them. `cut` has the pairs without a connection, and
/// `clocks_ms` each node's clock.
fn survey(first: u64, cut: &[[u64; 2]], clocks_ms: [i64; 3]) -> Survey {
    let status = |me: u64| {
        let clock = |id: u64| clocks_ms[usize::try_from(id).unwrap() - 1];
        let node = |id| Node {
            id,
            connected: !cut.contains(&[me.min(id), me.max(id)]),
            clock_offset_ms: Some(clock(id) - clock(me)),
            ..Node::default()
        };
        let nodes: Vec<Node> = (1..=3).map(node).collect();
        let is_alone = nodes.iter().filter(|it| it.connected).count() == 1;
        let waits_for = is_alone.then(|| "others".to_owned());
        NodeStatus { node_id: me, ready: !is_alone, nodes, waits_for, ..NodeStatus::default() }
    };
    let others = (1..=3).filter(|id| *id != first).map(status).collect();
    Survey { first: status(first), others, ..Survey::default() }
}

fn report(survey: &mut Survey, by: u64, kind: ProblemKind, node: u64, cause: &str) {
    let problem = weir_client::Problem {
        kind: kind.name().to_owned(),
        node_id: Some(node),
        cause: cause.to_owned(),
        next_step: String::new(),
    };
    let empty = || Diagnosis { node_id: by, ..Diagnosis::default() };
    survey.diagnoses.entry(by).or_insert_with(empty).problems.push(problem);
}

fn problems(survey: &Survey) -> Vec<ProblemRecord> {
    assess(&reports_of(survey, &[])).problems.iter().map(|it| it.in_full()).collect()
}

fn blamed(survey: &Survey) -> Vec<String> {
    problems(survey).iter().map(|it| format!("{} {}", it.kind, it.node.unwrap_or(0))).collect()
}

#[test]
fn whichever_node_is_asked_the_wrong_clock_and_the_node_that_is_cut_off_are_blamed() {
    for first in 1..=3 {
        assert_eq!(blamed(&survey(first, &[], [0; 3])), [""; 0]);
        assert_eq!(blamed(&survey(first, &[], [3_600_000, 0, 4])), ["clock 1"]);
        assert_eq!(blamed(&survey(first, &[[1, 2], [2, 3]], [0; 3])), ["unreachable 2"]);
        assert_eq!(blamed(&survey(first, &[[1, 3]], [0; 3])), ["unreachable 1"]);
    }
}

#[test]
fn a_node_that_is_cut_off_gives_its_reason_and_accuses_nobody() {
    let mut survey = survey(3, &[[1, 3], [2, 3]], [0; 3]);
    for node in [1, 2] {
        report(&mut survey, 3, ProblemKind::PeerCertificate, node, "fatal alert: UnknownCA");
        report(&mut survey, 3, ProblemKind::MoveStuck, node, "waits until it is reached");
    }
    assert_eq!(blamed(&survey), ["peer_certificate 3"]);
    assert!(problems(&survey)[0].cause.ends_with("nodes 1, 2; fatal alert: UnknownCA"));
}

#[test]
fn a_problem_that_several_nodes_report_is_listed_once_in_the_words_of_its_node() {
    let mut survey = survey(1, &[], [0; 3]);
    for by in 1..=3 {
        report(&mut survey, by, ProblemKind::DiskFull, 2, &format!("says {by}"));
    }
    report(&mut survey, 3, ProblemKind::Certificate, 3, "one file");
    report(&mut survey, 3, ProblemKind::Certificate, 3, "another");
    let causes: Vec<String> = problems(&survey).into_iter().map(|it| it.cause).collect();
    assert_eq!(causes, ["says 2", "one file", "another"]);
}

#[test]
fn a_silent_node_is_down_unless_its_peers_are_connected_to_it() {
    for (cut, expected) in [(&[][..], "address 3"), (&[[1, 3], [2, 3]], "unreachable 3")] {
        let mut survey = survey(1, cut, [0; 3]);
        survey.others.pop();
        survey.silent.insert(3, Silence::Other("no reply".to_owned()));
        assert_eq!(blamed(&survey), [expected]);
    }
}
