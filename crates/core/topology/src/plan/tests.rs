//! Plans and changes of members together, as a cluster carries them out.

mod standbys;
mod zones;

use base::{Entropy, SeededEntropy};

use super::*;
use crate::{Addresses, MemberChange, MetaCommand, MetaReply};

fn addresses(node: NodeId) -> Addresses {
    Addresses { peer: node.to_string(), ..Addresses::default() }
}

fn formed(nodes: u64, shards: u16, settings: &[(&str, u64)]) -> Meta {
    let mut meta = Meta::default();
    meta.apply(MetaCommand::Form {
        shards,
        nodes: (1..=nodes).map(|id| (NodeId(id), addresses(NodeId(id)))).collect(),
    });
    meta.apply(MetaCommand::Configure {
        values: settings.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect(),
    });
    meta
}

/// Applies a change twice, through its encoding. Returns whether it was accepted.
fn change(meta: &mut Meta, change: MemberChange) -> bool {
    let command = MetaCommand::Members(change);
    assert_eq!(MetaCommand::decode(&command.encode()).unwrap(), command);
    let reply = meta.apply(command.clone());
    let once = meta.encode();
    meta.apply(command);
    assert_eq!(Meta::decode(&once).unwrap(), *meta);
    reply == MetaReply::Done
}

fn add(meta: &mut Meta, replaces: Option<NodeId>) -> bool {
    let node = meta.node_next();
    change(meta, MemberChange::Add { node, addresses: addresses(node), replaces })
}

/// Carries out plans until none is left. Returns the number of copied replicas of data shards.
fn settle(meta: &mut Meta) -> usize {
    let mut copied = 0;
    for _ in 0..10 {
        let before = meta.clone();
        let all = meta.nodes_that(|_| true);
        all.iter().for_each(|node| {
            assert!(
                change(meta, MemberChange::Joined(*node))
                    && change(meta, MemberChange::Gone(*node))
            )
        });
        for (shard, wanted) in plan(meta, &all) {
            let revision = meta.placements()[&shard].revision;
            copied += if shard.is_meta() {
                0
            } else {
                (&wanted - &meta.placements()[&shard].voters).len()
            };
            assert!(change(meta, MemberChange::Move { shard, revision, wanted }));
            assert!(!change(meta, MemberChange::Moved { shard, revision, since: (1, 1) }));
            assert!(change(
                meta,
                MemberChange::Moved { shard, revision: revision + 1, since: (1, 1) }
            ));
        }
        if *meta == before {
            return copied;
        }
    }
    panic!("the plans do not end: {meta:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn after_any_changes_each_shard_has_its_replicas_and_the_nodes_are_balanced() {
    for seed in 0..test_size::of(40, 200) {
        let entropy = SeededEntropy::new(seed);
        let mut meta = formed(
            3 + entropy.below(5),
            1 + entropy.below(12) as u16,
            &[("format", 7), ("replicas", 3)],
        );
        for _ in 0..12 {
            for _ in 0..=entropy.below(3) {
                let node = NodeId(1 + entropy.below(meta.node_next().0));
                let new = addresses(meta.node_next());
                match entropy.below(7) {
                    0 => add(&mut meta, None),
                    1 => add(&mut meta, Some(node)),
                    2 => change(&mut meta, MemberChange::Drain(node)),
                    3 => change(&mut meta, MemberChange::Undrain(node)),
                    4 => {
                        meta.apply(MetaCommand::Replace { lost: node, addresses: new })
                            == MetaReply::Done
                    }
                    _ => change(&mut meta, MemberChange::Remove(node)),
                };
            }
            settle(&mut meta);
            let staying = meta.nodes_that(NodeState::stays);
            let active = meta.nodes_that(|it| it == NodeState::Active);
            assert_eq!(staying, meta.nodes_that(|it| it != NodeState::Gone), "seed {seed}");
            for (shard, placement) in meta.placements() {
                let size = if shard.is_meta() { active.len().clamp(3, 5) } else { 3 };
                assert_eq!(placement.voters.len(), size, "seed {seed}: {meta:?}");
                assert!(
                    placement.voters.is_subset(if active.len() >= 3 { &active } else { &staying }),
                    "seed {seed}"
                );
            }
            let loads = || {
                active.iter().map(|node| {
                    meta.placements().keys().filter(|shard| meta.holds(*node, **shard)).count()
                })
            };
            assert!(loads().max() <= loads().min().map(|least| least + 1), "seed {seed}");
        }
    }
}

#[test]
fn only_the_share_of_a_new_node_is_copied() {
    let mut meta = formed(3, 10, &[("format", 7)]);
    assert!(add(&mut meta, None) && add(&mut meta, None));
    assert_eq!(settle(&mut meta), 12);
    assert!(add(&mut meta, Some(NodeId(1))));
    assert_eq!(settle(&mut meta), 6);
}

#[test]
fn an_upgraded_cluster_survives_as_many_losses_as_before() {
    assert!(formed(5, 2, &[("format", 1)]).placements().is_empty());
    for nodes in 1..=9 {
        let mut meta = formed(nodes, 2, &[("format", 7)]);
        assert_eq!(settle(&mut meta), 0);
        assert_eq!((meta.placements()[&ShardId(0)].voters.len() as u64 - 1) / 2, (nodes - 1) / 2);
    }
}

#[test]
fn removing_the_new_node_cancels_a_move() {
    let mut meta = formed(1, 1, &[("format", 7)]);
    let old = NodeId(1);
    let new = NodeId(2);
    assert!(add(&mut meta, Some(old)) && change(&mut meta, MemberChange::Joined(new)));
    assert!(change(
        &mut meta,
        MemberChange::Move { shard: ShardId(0), revision: 0, wanted: [new].into() }
    ));
    meta.check_removal(new, &[old].into()).unwrap();
    assert!(change(&mut meta, MemberChange::Remove(new)));
    assert_eq!(settle(&mut meta), 0);
    assert_eq!(
        [old, new].map(|it| meta.state_of(it).unwrap()),
        [NodeState::Active, NodeState::Gone]
    );
}

#[test]
fn a_shard_that_has_lost_a_voter_does_not_wait_for_a_node_that_is_down() {
    let mut meta = formed(4, 1, &[("format", 7)]);
    settle(&mut meta);
    meta.apply(MetaCommand::Replace { lost: NodeId(3), addresses: addresses(NodeId(5)) });
    assert!(change(&mut meta, MemberChange::Joined(NodeId(5))));
    let connected = [1, 2, 4].map(NodeId).into();
    assert_eq!(plan(&meta, &connected)[&ShardId(0)], connected);
}

#[test]
fn a_change_that_would_cost_a_majority_is_refused() {
    let mut meta = formed(5, 1, &[("format", 7), ("replicas", 3)]);
    settle(&mut meta);
    let up = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<Nodes>();
    assert_eq!(meta.placements()[&ShardId(0)].voters, up(&[1, 2, 3]));
    assert_eq!(
        meta.check_loss(NodeId(1), &up(&[3, 4, 5])).unwrap_err().to_string(),
        "no majority would be left without node 1: bring back node 2 first"
    );
    meta.check_removal(NodeId(1), &up(&[1, 2, 3])).unwrap_err();
    meta.check_drain(NodeId(1), &up(&[1, 2, 3])).unwrap_err();
    meta.check_removal(NodeId(5), &up(&[1, 2, 3])).unwrap();
    assert!(plan(&meta, &up(&[2, 3, 4, 5])).is_empty(), "a node that is down keeps its replicas");
}

#[test]
fn a_state_with_users_and_placements_is_stored_as_in_format_7() {
    let mut meta = formed(1, 1, &[("format", 7)]);
    assert!(add(&mut meta, Some(NodeId(1))));
    meta.apply(MetaCommand::ChangeUsers {
        based_on: 0,
        changes: [(b"u".to_vec(), Some(b"on".to_vec()))].into(),
    });
    let number = |number: u64| number.to_le_bytes().to_vec();
    let count = |count: u32| count.to_le_bytes().to_vec();
    let text = |text: &str| [count(text.len() as u32), text.into()].concat();
    let placement = [number(0), [count(1), number(1)].concat().repeat(3), vec![0; 16]].concat();
    let stored = [
        [vec![3, 1, 0], number(3), count(2)].concat(),
        [number(1), vec![7], number(2), text("1"), text("").repeat(3)].concat(),
        [number(2), vec![5], text("2"), text("").repeat(3)].concat(),
        [number(1), count(2), text("format"), number(7), text("replicas"), number(3)].concat(),
        [number(1), count(1), text("u"), number(1), text("on")].concat(),
        [count(2), vec![0, 0], placement.clone(), vec![255, 255], placement].concat(),
    ];
    assert_eq!(meta.encode(), stored.concat());
}
