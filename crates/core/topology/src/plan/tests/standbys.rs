//! Standbys, and switches.

use super::*;

fn ids(ids: &[u64]) -> Nodes {
    ids.iter().copied().map(NodeId).collect()
}

fn add_standby(meta: &mut Meta, node: NodeId) -> bool {
    change(meta, MemberChange::AddStandby { node, addresses: addresses(node) })
}

/// Nodes 1 to 3 vote, and 4 to 6 are standbys.
fn two_regions() -> Meta {
    let mut meta = formed(3, 4, &[("format", 13)]);
    (4..=6).for_each(|id| assert!(add_standby(&mut meta, NodeId(id))));
    assert_eq!(settle(&mut meta), 0);
    meta
}

#[test]
fn a_standby_stands_in_for_no_voter_and_an_absent_one_delays_no_move() {
    let mut meta = two_regions();
    assert!(meta.holds(NodeId(4), ShardId(0)));
    assert!(!change(&mut meta, MemberChange::Remove(NodeId(3))));
    assert!(meta.check_drain(NodeId(1), &ids(&[1, 2, 4, 5, 6])).is_err());
    assert!(meta.check_drain(NodeId(1), &ids(&[1, 2, 3])).is_ok());
    assert!(add(&mut meta, None) && change(&mut meta, MemberChange::Joined(NodeId(7))));
    assert!(!plan(&meta, &ids(&[1, 2, 3, 7])).is_empty());
}

#[test]
fn a_node_that_is_added_again_in_the_other_role_is_refused() {
    let mut meta = two_regions();
    let node = NodeId(4);
    assert!(!add_standby(&mut meta, NodeId(3)));
    assert!(!change(
        &mut meta,
        MemberChange::Add { node, addresses: addresses(node), replaces: None }
    ));
}

#[test]
fn a_switch_is_one_move_for_each_group_and_waits_for_all_new_voters() {
    let mut meta = two_regions();
    assert!(change(&mut meta, MemberChange::Switch(ids(&[4, 5, 6]))));
    assert!(plan(&meta, &ids(&[1, 2, 3, 4, 5])).is_empty());
    let moves = plan(&meta, &meta.nodes_that(|_| true));
    assert_eq!(Vec::from_iter(moves.into_values()), vec![ids(&[4, 5, 6]); 5]);
}

#[test]
fn a_standby_that_is_to_vote_keeps_every_shard_until_the_switch_is_over() {
    let mut meta = two_regions();
    let holds_all = |meta: &Meta| meta.placements().keys().all(|it| meta.holds(NodeId(4), *it));
    assert!(change(&mut meta, MemberChange::Switch(ids(&[3, 4, 5, 6]))));
    assert!(holds_all(&meta) && !is_at_rest(&meta));
    settle(&mut meta);
    assert!(is_at_rest(&meta) && change(&mut meta, MemberChange::Switched(ids(&[4, 5, 6]))));
    assert!(!holds_all(&meta));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn after_any_changes_no_standby_votes_and_shards_have_all_voters_that_they_can() {
    for seed in 0..test_size::of(40, 200) {
        let entropy = SeededEntropy::new(seed);
        let mut meta = two_regions();
        for _ in 0..12 {
            let next = meta.node_next();
            let one = NodeId(1 + entropy.below(next.0 - 1));
            let mut some = meta.nodes_that(NodeState::stays);
            some.retain(|_| entropy.below(2) == 0);
            match entropy.below(6) {
                0 => add_standby(&mut meta, next),
                1 => add(&mut meta, None),
                2 => change(&mut meta, MemberChange::Remove(one)),
                3 => change(&mut meta, MemberChange::Renew(one)),
                _ => change(&mut meta, MemberChange::Switch(some)),
            };
            if entropy.below(2) == 0 {
                settle(&mut meta);
            }
        }
        settle(&mut meta);
        let voters = meta.voters_that(NodeState::stays);
        for placement in meta.placements().values() {
            assert!(placement.voters.is_subset(&voters), "seed {seed}: {meta:?}");
            assert!(placement.voters.len() >= voters.len().min(3), "seed {seed}: {meta:?}");
        }
    }
}
