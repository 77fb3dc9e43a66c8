//! Tests the checker with one correct history, and a wrong one for each anomaly.

use std::time::Duration;

use super::history::{Group, Id, OpKind, Outcome, Pending, RequestId};
use super::*;

fn op(client: usize, call: u64, ret: u64, what: OpKind) -> Op {
    let ms = Duration::from_millis;
    Op { client, stream: 0, call: ms(call), ret: ms(ret), what }
}

fn add(client: usize, call: u64, ret: u64, value: u64, id: u64) -> Op {
    op(client, call, ret, OpKind::Add { value, once: None, outcome: Outcome::Ok((id, 0)) })
}

fn ids(ids: &[u64]) -> Vec<Id> {
    ids.iter().map(|id| (*id, 0)).collect()
}

fn pending(of: &[(u64, u64)]) -> Option<Vec<Pending>> {
    Some(
        of.iter()
            .map(|(id, deliveries)| Pending { id: (*id, 0), deliveries: *deliveries })
            .collect(),
    )
}

fn seen(of: &[(u64, u64)]) -> Vec<((u64, u64), u64)> {
    of.iter().map(|(id, value)| ((*id, 0), *value)).collect()
}

fn range(client: usize, call: u64, ret: u64, entries: &[(u64, u64)]) -> Op {
    op(client, call, ret, OpKind::Range { start: (0, 0), entries: seen(entries), whole: true })
}

fn deliver(consumer: usize, call: u64, new: bool, entries: &[(u64, u64)]) -> Op {
    op(consumer, call, call + 1, OpKind::Deliver { consumer, new, entries: seen(entries) })
}

fn ack(consumer: usize, call: u64, of: &[u64], count: u64) -> Op {
    let outcome = Outcome::Ok(count);
    op(consumer, call, call + 1, OpKind::Ack { consumer, ids: ids(of), outcome })
}

fn group(call: u64, last: u64, read: u64) -> Op {
    op(9, call, call + 1, OpKind::Group { last_delivered: (last, 0), entries_read: read })
}

fn add_once(
    client: usize,
    call: u64,
    ret: u64,
    value: u64,
    once: RequestId,
    outcome: Outcome<Id>,
) -> Op {
    op(client, call, ret, OpKind::Add { value, once: Some(once), outcome })
}

fn follow(client: usize, call: u64, after: u64, entries: &[(u64, u64)]) -> Op {
    op(client, call, call + 1, OpKind::Follow { after: (after, 0), entries: seen(entries) })
}

fn delete(call: u64, of: &[u64], outcome: Outcome<u64>) -> Op {
    op(10, call, call + 1, OpKind::Delete { ids: ids(of), outcome })
}

fn trim(call: u64, before: u64, outcome: Outcome<u64>) -> Op {
    op(10, call, call + 1, OpKind::Trim { before: (before, 0), outcome })
}

fn claim(consumer: usize, call: u64, of: &[u64]) -> Op {
    op(consumer, call, call + 1, OpKind::Claim { consumer, ids: ids(of), outcome: Outcome::Ok(()) })
}

fn length(call: u64, count: u64) -> Op {
    op(11, call, call + 1, OpKind::Length { count })
}

/// A correct history with two producers, a reader and two consumers.
fn right() -> (Vec<Op>, Final) {
    let ops = vec![
        add(1, 0, 10, 101, 1),
        add(2, 5, 20, 201, 2),
        op(1, 11, 30, OpKind::Add { value: 102, once: None, outcome: Outcome::Unknown }),
        op(2, 21, 30, OpKind::Add { value: 202, once: None, outcome: Outcome::Fail }),
        add(1, 40, 50, 103, 4),
        range(3, 25, 28, &[(1, 101), (2, 201)]),
        range(3, 60, 65, &[(1, 101), (2, 201), (3, 102), (4, 103)]),
        deliver(4, 30, true, &[(1, 101), (2, 201)]),
        ack(4, 32, &[1], 1),
        deliver(4, 34, false, &[(2, 201)]),
        ack(4, 36, &[2], 1),
        ack(4, 38, &[2], 0),
        group(33, 2, 2),
        deliver(5, 70, true, &[(3, 102), (4, 103)]),
        ack(5, 72, &[3, 4], 2),
        group(80, 4, 4),
    ];
    let entries = seen(&[(1, 101), (2, 201), (3, 102), (4, 103)]);
    let end = Final {
        entries: vec![vec![entries.clone()], vec![entries]],
        pending: vec![Some(Vec::new())],
        groups: Vec::new(),
        hashes: vec![("0".into(), vec!["a".into(), "a".into()])],
    };
    (ops, end)
}

/// Expects this check to reject the changed history with a text that contains `why`.
#[track_caller]
fn wrong(check_number: u8, why: &str, change: impl FnOnce(&mut Vec<Op>, &mut Final)) {
    let (mut ops, mut end) = right();
    change(&mut ops, &mut end);
    let found = check(&ops, &end).violations;
    let reason = |found: &Violation| found.check == check_number && found.text.contains(why);
    assert!(found.iter().any(reason), "check {check_number} reports no such violation: {found:?}");
}

/// Changes the final entries on every node.
fn everywhere(end: &mut Final, change: impl Fn(&mut Vec<((u64, u64), u64)>)) {
    end.entries.iter_mut().for_each(|streams| change(&mut streams[0]));
}

#[test]
fn a_correct_history_has_no_violations() {
    let (ops, end) = right();
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn an_unknown_append_may_be_absent() {
    let (mut ops, mut end) = right();
    ops.retain(|op| {
        !matches!(op.what, OpKind::Range { .. } | OpKind::Deliver { .. } | OpKind::Ack { .. })
    });
    everywhere(&mut end, |entries| {
        entries.remove(2);
    });
    end.pending[0] = None;
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn a_length_with_trimmed_entries_or_without_remaining_ones_is_wrong() {
    // Of four entries one may come later, and two are trimmed.
    let with = |count: u64| {
        move |ops: &mut Vec<Op>, end: &mut Final| {
            ops.retain(|op| matches!(op.what, OpKind::Add { .. }));
            ops.extend([trim(90, 3, Outcome::Ok(2)), length(100, count)]);
            everywhere(end, |entries| drop(entries.drain(..2)));
            end.pending = vec![None];
        }
    };
    wrong(6, "there were 1 to 2 entries, but XLEN returned 4", with(4));
    wrong(6, "there were 1 to 2 entries, but XLEN returned 0", with(0));
    let (mut ops, mut end) = right();
    with(2)(&mut ops, &mut end);
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn nodes_that_return_different_entries() {
    wrong(1, "node 1 returns different entries", |_, end| {
        end.entries[1][0].pop();
    });
}

#[test]
fn replicas_with_different_hashes() {
    wrong(1, "replicas differ", |_, end| end.hashes[0].1[1] = "b".into());
}

#[test]
fn an_id_with_two_values() {
    wrong(1, "(1, 0) is 101 and 999", |ops, _| ops.push(range(3, 90, 95, &[(1, 999)])));
}

#[test]
fn an_entry_with_another_id_than_acknowledged() {
    wrong(1, "was acknowledged as (7, 0)", |ops, _| ops[0] = add(1, 0, 10, 101, 7));
}

#[test]
fn acknowledged_before_with_a_higher_id() {
    wrong(2, "acknowledged before 601 was sent", |ops, _| ops.push(add(6, 100, 110, 601, 1)));
}

#[test]
fn appends_of_one_client_out_of_order() {
    wrong(2, "a client sent 701 before 702", |ops, end| {
        ops.push(add(7, 100, 120, 701, 9));
        ops.push(add(7, 100, 120, 702, 8));
        everywhere(end, |entries| entries.extend(seen(&[(8, 702), (9, 701)])));
    });
}

#[test]
fn a_read_out_of_order() {
    wrong(2, "a read returned (2, 0) before (1, 0)", |ops, _| {
        ops.push(range(3, 90, 95, &[(2, 201), (1, 101)]))
    });
}

#[test]
fn lost_at_the_end() {
    wrong(3, "103 was acknowledged as (4, 0) and is lost", |_, end| {
        everywhere(end, |entries| {
            entries.pop();
        })
    });
}

#[test]
fn lost_in_the_middle() {
    wrong(3, "201 was acknowledged as (2, 0) and is lost", |_, end| {
        everywhere(end, |entries| {
            entries.remove(1);
        })
    });
}

#[test]
fn never_appended() {
    wrong(4, "999 was never appended", |_, end| {
        everywhere(end, |entries| entries.push(((9, 0), 999)))
    });
}

#[test]
fn refused_but_present() {
    wrong(4, "202 was refused, but exists", |_, end| {
        everywhere(end, |entries| entries.push(((9, 0), 202)))
    });
}

#[test]
fn present_twice() {
    wrong(5, "103 exists as", |_, end| everywhere(end, |entries| entries.push(((9, 0), 103))));
}

#[test]
fn a_stale_read() {
    wrong(6, "a read ended at (2, 0), although (4, 0) was acknowledged", |ops, _| {
        ops.push(range(8, 90, 95, &[(1, 101), (2, 201)]))
    });
}

#[test]
fn a_read_with_a_gap() {
    wrong(6, "lacks (2, 0) 201", |ops, _| {
        ops.push(range(8, 60, 65, &[(1, 101), (3, 102), (4, 103)]))
    });
}

#[test]
fn a_client_that_sees_less_than_before() {
    wrong(6, "a client saw (5, 0), then only (4, 0)", |ops, end| {
        ops.push(op(1, 41, 200, OpKind::Add { value: 105, once: None, outcome: Outcome::Unknown }));
        everywhere(end, |entries| entries.push(((5, 0), 105)));
        ops.push(range(8, 90, 95, &[(1, 101), (2, 201), (3, 102), (4, 103), (5, 105)]));
        ops.push(range(8, 96, 99, &[(1, 101), (2, 201), (3, 102), (4, 103)]));
    });
}

#[test]
fn never_delivered() {
    wrong(9, "was never delivered", |ops, _| ops.retain(|op| op.client != 5));
}

#[test]
fn new_for_two_consumers() {
    wrong(10, "(2, 0) was delivered as new to", |ops, _| {
        ops.push(deliver(5, 31, true, &[(2, 201)]))
    });
}

#[test]
fn history_of_another_consumer() {
    wrong(10, "is in the history of 5, which never had it", |ops, _| {
        ops.push(deliver(5, 31, false, &[(2, 201)]))
    });
}

#[test]
fn delivered_after_its_ack() {
    wrong(11, "(1, 0) was delivered after its acknowledgement", |ops, _| {
        ops.push(deliver(4, 90, false, &[(1, 101)]))
    });
}

#[test]
fn acknowledged_and_pending() {
    wrong(11, "(1, 0) is acknowledged, but pending", |_, end| end.pending[0] = pending(&[(1, 9)]));
}

#[test]
fn a_delivery_that_was_not_counted() {
    let (mut ops, mut end) = right();
    ops.retain(|op| !matches!(op.what, OpKind::Ack { .. }));
    end.pending[0] = pending(&[(1, 1), (2, 2), (3, 1), (4, 1)]);
    assert_eq!(check(&ops, &end).violations, []);
    wrong(10, "(2, 0) was delivered 2 times, but its count is 1", |ops, end| {
        ops.retain(|op| !matches!(op.what, OpKind::Ack { .. }));
        end.pending[0] = pending(&[(1, 1), (2, 1), (3, 1), (4, 1)]);
    });
}

/// A claim drops removed entries, so the results of acknowledgements and the number of entries read
/// can't be checked.
#[test]
fn a_group_of_a_trimmed_stream_has_no_violations() {
    let (mut ops, mut end) = right();
    ops.push(trim(31, 2, Outcome::Ok(1)));
    let at = ops.iter().position(|op| matches!(op.what, OpKind::Ack { .. })).unwrap();
    ops[at] = ack(4, 32, &[1], 0);
    ops.retain(|op| !matches!(op.what, OpKind::Range { .. }));
    everywhere(&mut end, |entries| {
        entries.remove(0);
    });
    let correct = Group { last_delivered: (4, 0), entries_read: 4, pending: 0, lag: 0 };
    end.groups = vec![vec![Some(correct)]; 2];
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn an_ack_that_counts_twice() {
    wrong(11, "counted 1", |ops, _| ops.push(ack(4, 90, &[1], 1)));
}

#[test]
fn an_ack_of_something_pending_that_counts_nothing() {
    wrong(11, "counted 0", |ops, _| {
        let at = ops.iter().position(|op| matches!(op.what, OpKind::Ack { .. })).unwrap();
        ops[at] = ack(4, 32, &[1], 0);
    });
}

#[test]
fn a_group_that_goes_back() {
    wrong(12, "the group decreased", |ops, _| ops.push(group(90, 3, 4)));
    wrong(12, "the group decreased", |ops, _| ops.push(group(90, 4, 3)));
}

#[test]
fn a_retry_acknowledged_with_another_id() {
    wrong(5, "(1, 1) is (5, 0) and (6, 0)", |ops, end| {
        ops.push(add_once(6, 100, 110, 601, (1, 1), Outcome::Unknown));
        ops.push(add_once(6, 111, 115, 601, (1, 1), Outcome::Ok((5, 0))));
        ops.push(add_once(6, 116, 120, 601, (1, 1), Outcome::Ok((6, 0))));
        everywhere(end, |entries| entries.push(((5, 0), 601)));
    });
}

#[test]
fn an_idempotent_append_applied_twice() {
    wrong(5, "(1, 1) exists as", |ops, end| {
        ops.push(add_once(6, 100, 110, 601, (1, 1), Outcome::Unknown));
        ops.push(add_once(6, 111, 115, 602, (1, 1), Outcome::Ok((6, 0))));
        everywhere(end, |entries| entries.extend(seen(&[(5, 601), (6, 602)])));
    });
}

#[test]
fn a_retry_acknowledged_with_the_same_id_is_correct() {
    let (mut ops, mut end) = right();
    ops.push(add_once(6, 100, 110, 601, (1, 1), Outcome::Unknown));
    ops.push(add(7, 111, 112, 701, 6));
    ops.push(add_once(6, 113, 115, 601, (1, 1), Outcome::Ok((5, 0))));
    everywhere(&mut end, |entries| entries.extend(seen(&[(5, 601), (6, 701)])));
    let deliveries = [deliver(4, 120, true, &[(5, 601), (6, 701)]), ack(4, 122, &[5, 6], 2)];
    ops.extend(deliveries);
    assert_eq!(check(&ops, &end).violations, []);
}

/// A history without consumers in which the second entry is deleted at the end.
fn with_removal(outcome: Outcome<u64>) -> (Vec<Op>, Final) {
    let (mut ops, mut end) = right();
    ops.push(delete(100, &[2], outcome));
    ops.push(range(3, 110, 115, &[(1, 101), (3, 102), (4, 103)]));
    everywhere(&mut end, |entries| {
        entries.remove(1);
    });
    (ops, end)
}

#[test]
fn removed_entries_may_be_missing() {
    for outcome in [Outcome::Ok(1), Outcome::Unknown] {
        let (ops, end) = with_removal(outcome);
        assert_eq!(check(&ops, &end).violations, [], "{outcome:?}");
    }
}

#[test]
fn missing_although_its_deletion_was_refused() {
    let (ops, end) = with_removal(Outcome::Fail);
    let found = check(&ops, &end).violations;
    assert!(found.iter().any(|one| one.check == 3), "{found:?}");
    assert!(found.iter().any(|one| one.check == 6), "{found:?}");
}

#[test]
fn deleted_and_read_again() {
    wrong(4, "(2, 0) 201 was removed, but exists again", |ops, end| {
        (*ops, *end) = with_removal(Outcome::Ok(1));
        ops.push(range(3, 120, 125, &[(1, 101), (2, 201), (3, 102), (4, 103)]));
    });
}

#[test]
fn trimmed_but_present_at_the_end() {
    wrong(4, "was removed, but exists again", |ops, _| ops.push(trim(100, 3, Outcome::Ok(2))));
}

#[test]
fn lost_after_a_read_although_never_acknowledged() {
    wrong(3, "(3, 0) 102 was read and is lost", |_, end| {
        everywhere(end, |entries| entries.retain(|(_, value)| *value != 102));
    });
}

#[test]
fn deletions_that_count_too_much_or_too_little() {
    wrong(4, "there were 1 to 1, but XDEL returned 0", |ops, _| {
        ops.push(delete(100, &[2], Outcome::Ok(0)));
    });
    wrong(4, "there were 0 to 0, but XDEL returned 1", |ops, _| {
        ops.push(delete(100, &[2], Outcome::Ok(1)));
        ops.push(delete(110, &[2], Outcome::Ok(1)));
    });
}

/// In the simulation, two requests of one batch can have exactly the same times.
#[test]
fn of_two_deletions_with_the_same_times_only_one_has_to_count() {
    let (mut ops, end) = with_removal(Outcome::Ok(1));
    ops.push(delete(100, &[2], Outcome::Ok(0)));
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn a_group_behind_its_own_delivery() {
    wrong(12, "decreased", |ops, _| ops.push(group(78, 2, 2)));
}

#[test]
fn a_final_state_that_was_not_read() {
    wrong(1, "the final state wasn't read", |_, end| end.entries.clear());
}

#[test]
fn a_wrong_description_of_a_group_at_the_end() {
    let correct = Group { last_delivered: (4, 0), entries_read: 4, pending: 0, lag: 0 };
    let (ops, mut end) = right();
    end.groups = vec![vec![Some(correct)]; 2];
    assert_eq!(check(&ops, &end).violations, []);
    let behind = Group { last_delivered: (3, 0), entries_read: 3, pending: 0, lag: 1 };
    let others = [
        Group { entries_read: 3, ..correct },
        Group { pending: 1, ..correct },
        Group { lag: 1, ..correct },
        behind,
    ];
    for other in others.into_iter().map(Some).chain([None]) {
        wrong(12, "node 1 reports", |_, end| end.groups = vec![vec![Some(correct)], vec![other]]);
    }
}

#[test]
fn blocked_readers_that_receive_every_entry_are_correct() {
    let (mut ops, end) = right();
    ops.push(follow(8, 15, 0, &[(1, 101), (2, 201)]));
    ops.push(follow(8, 55, 2, &[(3, 102), (4, 103)]));
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn a_blocked_reader_that_misses_an_entry() {
    wrong(8, "didn't receive (2, 0) 201", |ops, _| {
        ops.push(follow(8, 15, 0, &[(1, 101)]));
        ops.push(follow(8, 55, 1, &[(3, 102), (4, 103)]));
    });
}

#[test]
fn a_blocked_reader_that_receives_an_entry_twice() {
    wrong(8, "received (2, 0) 201", |ops, _| {
        ops.push(follow(8, 15, 0, &[(1, 101), (2, 201)]));
        ops.push(follow(8, 55, 2, &[(2, 201), (3, 102), (4, 103)]));
    });
}

#[test]
fn a_reader_that_was_never_woken() {
    wrong(8, "ended at (2, 0), although (4, 0) exists", |ops, _| {
        ops.push(follow(8, 15, 0, &[(1, 101), (2, 201)]))
    });
}

#[test]
fn claimed_entries_belong_to_the_claimants_history() {
    let (mut ops, end) = right();
    ops.retain(|op| !matches!(op.what, OpKind::Deliver { new: false, .. }));
    ops.push(claim(5, 31, &[2]));
    ops.push(deliver(5, 32, false, &[(2, 201)]));
    ops.sort_by_key(|op| op.call);
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn claimed_but_delivered_to_its_former_owner() {
    wrong(10, "was claimed by 5, but 4 still has it", |ops, _| ops.push(claim(5, 31, &[2])));
}

#[test]
fn a_claim_without_a_reply_may_have_claimed_any_entry() {
    let (mut ops, end) = right();
    ops.retain(|op| !matches!(op.what, OpKind::Deliver { new: false, .. }));
    ops.push(deliver(5, 32, false, &[(2, 201)]));
    ops.sort_by_key(|op| op.call);
    let tens = |found: Verdict| found.violations.iter().filter(|one| one.check == 10).count();
    assert_eq!(tens(check(&ops, &end)), 1);
    let mut untold = claim(5, 31, &[]);
    untold.what = OpKind::Claim { consumer: 5, ids: Vec::new(), outcome: Outcome::Unknown };
    ops.push(untold.clone());
    assert_eq!(tens(check(&ops, &end)), 0);
    // Another consumer claimed the entry in between, but this one may have claimed it later.
    ops.push(claim(6, 30, &[2]));
    assert_eq!(tens(check(&ops, &end)), 0);
    // Now the claim is sent after the delivery.
    ops.retain(|op| *op != untold);
    untold.call *= 2;
    untold.ret *= 2;
    ops.push(untold);
    assert!(tens(check(&ops, &end)) > 0);
}

/// The reply to the delivery was lost.
#[test]
fn claimed_and_acknowledged_after_an_unseen_delivery() {
    let (mut ops, end) = right();
    let unheard = |op: &Op| matches!(&op.what, OpKind::Deliver { consumer: 5, .. });
    ops.retain(|op| !unheard(op));
    assert!(check(&ops, &end).violations.iter().any(|found| found.check == 9));
    ops.push(claim(5, 70, &[3, 4]));
    ops.sort_by_key(|op| op.call);
    assert_eq!(check(&ops, &end).violations, []);
}

#[test]
fn claimed_and_forgotten() {
    wrong(11, "(4, 0) was delivered, but is neither acknowledged nor pending", |ops, _| {
        ops.retain(|op| op.client != 5);
        ops.push(claim(5, 70, &[3, 4]));
        ops.push(ack(5, 72, &[3], 1));
    });
}

#[test]
fn claimed_after_its_ack() {
    wrong(11, "(1, 0) was delivered after its acknowledgement", |ops, _| {
        ops.push(claim(5, 90, &[1]))
    });
}

#[test]
fn delivered_and_forgotten() {
    wrong(11, "(4, 0) was delivered, but is neither acknowledged nor pending", |ops, _| {
        ops.retain(|op| !matches!(&op.what, OpKind::Ack { ids, .. } if ids.contains(&(4, 0))));
    });
}

#[test]
fn a_correct_history_is_explained_completely() {
    let (mut ops, end) = right();
    ops.push(length(90, 4));
    let windows = check(&ops, &end).windows;
    // The successful appends, the complete reads and the length.
    assert_eq!(windows, Windows { ops_explained: 4 + 2 + 1, ops_left_out: 0 });
}

#[test]
fn a_length_that_no_order_explains() {
    // Two appends were acknowledged before, and at most one more can have happened.
    wrong(7, "no order explains", |ops, _| ops.push(length(31, 1)));
    wrong(7, "no order explains", |ops, _| ops.push(length(90, 5)));
}

#[test]
fn a_read_between_two_others_that_no_order_explains() {
    wrong(7, "no order explains", |ops, _| {
        ops.push(length(52, 4));
        ops.push(range(8, 54, 56, &[(1, 101), (2, 201), (3, 102)]));
    });
}

/// A long history in many windows, with some unacknowledged appends.
#[test]
fn long_histories_are_split_where_no_operation_is_in_progress() {
    let mut ops = Vec::new();
    let mut entries = Vec::new();
    for number in 1..=9_000 {
        let call = number * 10;
        let id = number;
        let untold = number % 1_000 == 0;
        let outcome = if untold { Outcome::Unknown } else { Outcome::Ok((id, 0)) };
        ops.push(op(1, call, call + 5, OpKind::Add { value: id, once: None, outcome }));
        entries.push(((id, 0), id));
        if number % 3 == 0 {
            ops.push(length(call + 7, number));
        }
    }
    let end = Final { entries: vec![vec![entries]], pending: vec![None], ..Final::default() };
    let right = check(&ops, &end);
    assert_eq!(right.violations, []);
    assert_eq!(right.windows, Windows { ops_explained: 12_000, ops_left_out: 0 });
    let wrong = ops.iter_mut().rev().find(|op| matches!(op.what, OpKind::Length { .. }));
    wrong.unwrap().what = OpKind::Length { count: 8_998 };
    assert!(check(&ops, &end).violations.iter().any(|one| one.check == 7));
}

/// Not a single delivery must not be mistaken for a stream without consumers.
#[test]
fn a_group_that_delivers_nothing() {
    wrong(9, "(1, 0) 101 was never delivered", |ops, _| {
        ops.retain(|op| !matches!(op.what, OpKind::Deliver { .. } | OpKind::Ack { .. }));
    });
}

#[test]
fn violations_beyond_the_shown_ones_are_counted() {
    let (mut ops, end) = right();
    ops.extend((0..100).map(|at| range(3, 90 + at, 95 + at, &[(1, 999)])));
    let verdict = check(&ops, &end);
    assert_eq!(verdict.violations.iter().filter(|one| one.check == 1).count(), SHOWN_MAX);
    assert_eq!(verdict.counts[&1], 100);
}

/// Only the final ids tell the order of these appends, which is the reverse of their requests.
#[test]
fn hundreds_of_unacknowledged_appends_are_ordered_by_their_ids() {
    let count = 600;
    let mut ops: Vec<Op> = (1..=count)
        .map(|value| OpKind::Add { value, once: None, outcome: Outcome::Unknown })
        .zip(10..)
        .map(|(what, call)| op(1, call, call + 1, what))
        .collect();
    let entries = (1..=count).map(|number| ((number, 0), count + 1 - number)).collect();
    ops.extend((1..=6).map(|hundreds| length(1_000 + 10 * hundreds, 100 * hundreds)));
    let end = Final { entries: vec![vec![entries]], pending: vec![None], ..Final::default() };
    let right = check(&ops, &end);
    assert_eq!(right.violations, []);
    assert_eq!(right.windows, Windows { ops_explained: 606, ops_left_out: 0 });
    ops.push(length(1_070, 599));
    assert!(check(&ops, &end).violations.iter().any(|one| one.check == 7));
}
