//! A just history, and for each check a change of it that the check must find.

use super::*;

const ACK_WAIT_MS: u64 = 2000;

/// One call of one worker gets job 0 after 1 s and job 1 after 2 s, and acknowledges each after 100 ms.
fn just_history() -> History {
    let policy = Policy {
        ack_wait_ms: ACK_WAIT_MS,
        deliveries_max: Some(2),
        pending_max: Some(1),
        is_fair: true,
        has_keys: true,
        start_within_ms: None,
    };
    let mut history = History {
        holders: vec![Holder { life: 0, is_call: true, open: 0..100_000 }],
        silences: vec![Vec::new()],
        policies: vec![(0, policy)],
        backlogs: vec![(2, 2)],
        ..History::default()
    };
    for key in 0..2 {
        history.jobs.push(Job {
            key,
            is_good: true,
            sent_ms: 0,
            added_ms: Some(10),
            settled_by_id_ms: None,
            finished_ms: None,
            deliveries: Vec::new(),
        });
    }
    deliver(&mut history, 0, 1000);
    deliver(&mut history, 1, 2000);
    history
}

fn deliver(history: &mut History, job: usize, at_ms: u64) -> &mut Delivery {
    history.jobs[job].deliveries.push(history.deliveries.len());
    history.deliveries.push(Delivery {
        job,
        holder: 0,
        at_ms,
        count: None,
        told_ms: ACK_WAIT_MS,
        extended_ms: at_ms,
        settled: Some((at_ms + 100, false)),
    });
    history.deliveries.last_mut().unwrap()
}

#[track_caller]
fn assert_found(words: &str, change: impl FnOnce(&mut History)) {
    let mut history = just_history();
    change(&mut history);
    let found = check(&history);
    assert!(found.iter().any(|line| line.contains(words)), "{found:?}");
}

#[test]
fn a_just_history_passes() {
    assert_eq!(check(&just_history()), [""; 0]);
}

#[test]
fn a_good_job_is_a_dead_letter_only_if_its_worker_held_it_alone_and_was_silent() {
    let give_up = |history: &mut History| {
        history.dead_letters.insert("1-0".into(), DeadLetter { job: 0, holder: 0, seen_ms: 9000 });
    };
    assert_found("its last worker lived", give_up);
    assert_found("held others, too", |history| {
        give_up(history);
        history.silences[0].push(1050..9000);
        history.deliveries[0].settled = None;
    });
}

#[test]
fn a_dead_letter_is_judged_by_the_delivery_before_it_and_not_by_one_after_its_redrive() {
    let redrive = |history: &mut History| {
        history.dead_letters.insert("1-0".into(), DeadLetter { job: 1, holder: 0, seen_ms: 9000 });
        deliver(history, 1, 9500);
    };
    let mut history = just_history();
    redrive(&mut history);
    history.silences[0].push(2050..8000);
    history.deliveries[1].settled = None;
    assert_eq!(check(&history), [""; 0]);
    assert_found("its last worker lived", redrive);
}

#[test]
fn other_charges_are_found() {
    assert_found("taken from its owner", |history| _ = deliver(history, 1, 2050));
    assert_found("nobody saw", |history| history.deliveries[0].count = Some(2));
    assert_found("is forgotten", |history| history.deliveries[1].settled = None);
    assert_found("a frozen call", |history| {
        history.silences[0].push(0..20_000);
        deliver(history, 0, 9000).settled = None;
        deliver(history, 1, 9010).settled = None;
    });
}

#[test]
fn unjust_shares_are_found() {
    assert_found("under MAXPENDING 1", |history| history.deliveries[0].settled = None);
    assert_found("has a backlog of 3", |history| history.backlogs.push((3, 2)));
    assert_found("no new job", |history| {
        history.policies[0].1 =
            Policy { pending_max: None, is_fair: false, has_keys: false, ..history.policies[0].1 };
        for step in 0..20 {
            deliver(history, 0, 1200 + step);
        }
    });
    assert_found("job 1 waits", |history| {
        for step in 0..20 {
            deliver(history, 0, 1200 + step);
        }
    });
}

#[test]
fn an_outcome_must_agree_with_the_replies_and_a_cancelled_job_stays_undelivered() {
    use outcomes::{Cancellation, Ends};
    let mut history = just_history();
    history.jobs[0].finished_ms = Some(1100);
    let violations = |cancelled_ms, found: &str, states: [&str; 2]| {
        let cancellations =
            vec![Cancellation { job: 1, found: Some((cancelled_ms, found.to_owned())) }];
        let last_states = states.map(str::to_owned).into_iter().enumerate().collect();
        outcomes::check(&history, &Ends { cancellations, last_states, ..Ends::default() }).concat()
    };
    assert_eq!(violations(2050, "running", ["done", "cancelled"]), "");
    assert!(violations(2050, "running", ["done", "done"]).contains("but it was cancelled"));
    assert!(
        violations(2050, "running", ["unknown", "cancelled"]).contains("but it was acknowledged")
    );
    assert!(violations(2050, "unknown", ["done", "unknown"]).contains("not trimmed"));
    assert!(violations(1000, "retrying", ["done", "cancelled"]).contains("is delivered at 2000"));
    assert!(violations(2050, "waiting", ["done", "cancelled"]).contains("is delivered at 2000"));
}

#[test]
fn wrong_saved_values_late_deliveries_and_wrong_successors_are_found() {
    use outcomes::{Ends, OwnEnd};
    use saves::{Attempt, Sighting};
    let found = |own_end: Option<OwnEnd>, change: &dyn Fn(&mut History)| {
        let mut history = just_history();
        change(&mut history);
        outcomes::check(
            &history,
            &Ends { own_ends: own_end.map(|it| (1, it)).into_iter().collect(), ..Ends::default() },
        )
        .concat()
    };
    let saving = |is_accepted, value| {
        found(None, &|history| {
            history.saves.attempts.push(Attempt { job: 0, reply: Some((1050, is_accepted)) });
            history.saves.sightings.push(Sighting { job: 0, at_ms: 3000, value });
        })
    };
    assert_eq!(saving(true, Some(0)) + &saving(false, None), "");
    assert!(saving(false, Some(0)).contains("was refused"));
    assert!(saving(true, None).contains("was confirmed"));
    assert!(
        found(None, &|it| it.policies[0].1.start_within_ms = Some(500)).contains("late: job 1")
    );
    assert!(found(Some(OwnEnd::Expired), &|_| {}).contains("has begun it"));
    let undelivered = |history: &mut History| history.jobs[1].deliveries.clear();
    assert!(found(Some(OwnEnd::Expired), &undelivered).contains("no deadline"));
    assert!(found(Some(OwnEnd::Replaced { by: Some(0) }), &undelivered).contains("no newer job"));
}
