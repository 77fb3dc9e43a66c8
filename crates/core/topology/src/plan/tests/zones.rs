//! Plans for nodes that have zones.

use super::*;

fn set_zone(meta: &mut Meta, node: NodeId, zone: char) {
    assert!(change(meta, MemberChange::SetZone { node, zone: zone.to_string().parse().ok() }));
}

/// A settled cluster with a node for each letter, which names its zone.
fn in_zones(zones: &str, shards: u16, replicas: u64) -> Meta {
    let mut meta = formed(zones.len() as u64, shards, &[("format", 12), ("replicas", replicas)]);
    for (id, zone) in (1..).zip(zones.chars()) {
        set_zone(&mut meta, NodeId(id), zone);
    }
    settle(&mut meta);
    meta
}

/// The sorted zones of some nodes, as one word.
fn zones_of(meta: &Meta, nodes: &Nodes) -> String {
    meta.count_by_zone(nodes).iter().map(|(zone, count)| zone.as_str().repeat(*count)).collect()
}

fn voters(meta: &Meta, shard: ShardId) -> &Nodes {
    &meta.placements()[&shard].voters
}

/// Checks by trying every exchange that none would make a shard's zones more even.
fn assert_spread(meta: &Meta, seed: u64) {
    let active = meta.nodes_that(|it| it == NodeState::Active);
    let unevenness = |nodes: &Nodes| -> usize {
        meta.count_by_zone(nodes).values().map(|count| count * count).sum()
    };
    for placement in meta.placements().values() {
        for from in &placement.voters {
            for to in &active - &placement.voters {
                let other = &placement.voters ^ &Nodes::from([*from, to]);
                assert!(unevenness(&other) >= unevenness(&placement.voters), "seed {seed}");
            }
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn after_any_changes_every_group_survives_the_loss_of_a_zone_if_three_have_nodes() {
    for seed in 0..test_size::of(30, 100) {
        let entropy = SeededEntropy::new(seed);
        let any_zone = || char::from(b'a' + entropy.below(3 + seed % 2) as u8);
        let zones: String = (0..3 + entropy.below(6)).map(|_| any_zone()).collect();
        let mut meta = in_zones(&zones, 1 + entropy.below(12) as u16, 3);
        for _ in 0..8 {
            let staying = Vec::from_iter(meta.nodes_that(NodeState::stays));
            let node = staying[entropy.below(staying.len() as u64) as usize];
            let new = meta.node_next();
            match entropy.below(7) {
                0 => assert!(add(&mut meta, None)),
                1 => assert!(add(&mut meta, Some(node))),
                2 => {
                    drop(meta.apply(MetaCommand::Replace { lost: node, addresses: addresses(new) }))
                }
                3 => assert!(change(&mut meta, MemberChange::Drain(node))),
                4 => assert!(change(&mut meta, MemberChange::Undrain(node))),
                5 => set_zone(&mut meta, node, any_zone()),
                _ => assert_eq!(change(&mut meta, MemberChange::Remove(node)), staying.len() > 3),
            }
            if meta.state_of(new).is_some() {
                set_zone(&mut meta, new, any_zone());
            }
            settle(&mut meta);
            assert_spread(&meta, seed);
            if meta.count_by_zone(&meta.nodes_that(|it| it == NodeState::Active)).len() >= 3 {
                for placement in meta.placements().values() {
                    let voters = Vec::from_iter(placement.voters.iter().copied());
                    assert_eq!(meta.indispensable_zone(&voters), None, "seed {seed}: {meta:?}");
                }
            }
        }
    }
}

#[test]
fn the_meta_group_has_the_most_voters_that_survive_the_loss_of_a_zone() {
    for (nodes, replicas, voting) in [
        ("aabc", 3, "abc"),
        ("aaabc", 3, "abc"),
        ("aabbc", 3, "aabbc"),
        ("aaabbc", 3, "aabbc"),
        ("abcd", 3, "abcd"),
        ("aaabc", 5, "aaabc"),
        ("aabb", 3, "aabb"),
    ] {
        let meta = in_zones(nodes, 1, replicas);
        assert_eq!(zones_of(&meta, voters(&meta, ShardId::META)), voting, "{nodes}");
    }
}

#[test]
fn the_nodes_of_a_zone_share_its_replicas_however_full_another_zone_is() {
    let meta = in_zones("aaabbc", 12, 3);
    let load = |id| (0..12).filter(|it| meta.holds(NodeId(id), ShardId(*it))).count();
    assert_eq!([1, 2, 3, 4, 5, 6].map(load), [4, 4, 4, 6, 6, 12]);
}

#[test]
fn a_successor_in_the_wrong_zone_is_passed_over_at_once() {
    let mut meta = in_zones("aabbcc", 6, 3);
    meta.apply(MetaCommand::Replace { lost: NodeId(6), addresses: addresses(NodeId(7)) });
    set_zone(&mut meta, NodeId(7), 'a');
    assert!(change(&mut meta, MemberChange::Joined(NodeId(7))));
    let mut moves = plan(&meta, &meta.nodes_that(|it| !it.is_lost()));
    moves.remove(&ShardId::META);
    assert_eq!(moves.len(), 3);
    assert!(moves.values().all(|wanted| zones_of(&meta, wanted) == "abc"), "{moves:?}");
}

#[test]
fn no_replica_moves_for_zones_until_every_active_node_has_one() {
    let mut meta = formed(4, 1, &[("format", 12), ("replicas", 3)]);
    settle(&mut meta);
    for (id, zone) in [(1, 'a'), (2, 'a'), (3, 'b')] {
        set_zone(&mut meta, NodeId(id), zone);
        assert_eq!(settle(&mut meta), 0);
    }
    set_zone(&mut meta, NodeId(4), 'c');
    assert_eq!(settle(&mut meta), 1);
    assert_eq!(zones_of(&meta, voters(&meta, ShardId(0))), "abc");
}

#[test]
fn a_node_that_starts_without_its_zone_gets_no_replicas_of_other_zones() {
    let mut meta = in_zones("aaabbc", 12, 3);
    assert!(change(&mut meta, MemberChange::SetZone { node: NodeId(1), zone: None }));
    let mut moves = plan(&meta, &meta.nodes_that(|_| true));
    moves.remove(&ShardId::META);
    assert_eq!(moves, BTreeMap::new());
}
