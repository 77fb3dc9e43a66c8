//! The checks of the request model: four sequences of splits, and one test for each defect.

use super::properties::{ACKNOWLEDGED, AT_MOST_ONCE, IN_ORDER, NOT_EXECUTED, PROGRESS};
use super::setup::{A, B, Defect, KEYS, Keys, Setup, Split};
use crate::check::{assert_correct, assert_violates};

const ANY: &[Keys] = &[A, B, A | B];

/// One shard with both keys is split between them.
fn one_split(commands: usize, expiries_max: u8) -> Setup {
    let splits = &[Split { old: 0, new: 1, keys: B }];
    Setup { owners: [0; KEYS], splits, commands: vec![ANY; commands], expiries_max, defect: None }
}

/// The bounds for two splits, which have many more states than one.
fn two_splits(owners: [usize; KEYS], splits: &'static [Split]) -> Setup {
    let commands = test_size::of(vec![&[A | B][..], &[B]], vec![ANY; 2]);
    Setup { owners, splits, commands, expiries_max: 1, defect: None }
}

/// Two shards with one key each are split, one after the other.
fn two_shards() -> Setup {
    two_splits([0, 1], &[Split { old: 1, new: 2, keys: B }, Split { old: 0, new: 3, keys: A }])
}

fn with(defect: Defect) -> Setup {
    Setup { defect: Some(defect), ..one_split(2, 1) }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn commands_are_applied_once_and_in_order_across_a_split() {
    assert_correct("one split, two commands", one_split(2, 2));
    let commands = test_size::of(vec![&[A | B][..], &[A], &[B]], vec![ANY; 3]);
    assert_correct("one split, three commands", Setup { commands, ..one_split(3, 1) });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_shard_may_be_split_again_before_its_gateway_has_drained() {
    let splits = &[Split { old: 0, new: 1, keys: B }, Split { old: 0, new: 2, keys: A }];
    assert_correct("the old shard is split again", two_splits([0; KEYS], splits));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_new_shard_may_be_split_before_the_node_knows_it() {
    let splits = &[Split { old: 0, new: 1, keys: B }, Split { old: 1, new: 2, keys: B }];
    assert_correct("the new shard is split", two_splits([0; KEYS], splits));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn two_gateways_may_drain_at_the_same_time() {
    assert_correct("two shards are split", two_shards());
}

#[test]
fn a_session_must_not_apply_a_number_twice() {
    assert_violates(AT_MOST_ONCE, with(Defect::ApplyDuplicates));
}

#[test]
fn a_number_applied_before_the_cut_must_get_its_kept_reply() {
    assert_violates(AT_MOST_ONCE, with(Defect::RefuseAppliedNumbers));
}

#[test]
fn a_shard_must_refuse_an_outdated_run_for_keys_that_stay() {
    assert_violates(IN_ORDER, with(Defect::RefuseOnlyMovedKeys));
}

#[test]
fn a_new_shard_must_start_with_every_write_before_the_cut() {
    assert_violates(ACKNOWLEDGED, with(Defect::CutLosesWrites));
}

#[test]
fn a_gateway_must_wait_for_replies_before_it_reroutes() {
    assert_violates(AT_MOST_ONCE, with(Defect::RerouteUnanswered));
}

#[test]
fn a_gateway_must_drain_before_it_publishes_the_map() {
    assert_violates(IN_ORDER, with(Defect::PublishBeforeDraining));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_gateway_must_publish_only_the_routes_of_its_own_keys() {
    assert_violates(IN_ORDER, Setup { defect: Some(Defect::PublishWholeMap), ..two_shards() });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_draining_gateway_must_retry_with_the_old_count_of_splits() {
    assert_violates(IN_ORDER, with(Defect::RetryWithNewSplits));
}

#[test]
fn a_refusal_of_an_expired_command_must_not_stop_the_gateway() {
    assert_violates(PROGRESS, with(Defect::StopForExpiredCommand));
}

#[test]
fn a_command_that_a_leader_may_have_received_must_expire_as_unknown() {
    assert_violates(NOT_EXECUTED, with(Defect::ExpireAsNotExecuted));
}

#[test]
fn a_command_is_not_executed_only_if_none_of_its_parts_is() {
    assert_violates(NOT_EXECUTED, with(Defect::AnswerFromOnePart));
}
