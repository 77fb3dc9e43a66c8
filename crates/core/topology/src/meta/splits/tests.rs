//! The stages of a split in the meta group, with repeated and late commands.

use std::collections::BTreeMap;

use base::NodeId;

use super::*;
use crate::meta::{Addresses, FORMAT_SETTING, MetaCommand, MetaReply};
use crate::{MemberChange, Nodes, plan};

const BEGIN: SplitChange = SplitChange::Begin { shard: ShardId(0), cut: SlotId(8192) };

/// One shard with three replicas, on `nodes` nodes.
fn formed(nodes: u64) -> Meta {
    let mut meta = Meta::default();
    let values = BTreeMap::from([(FORMAT_SETTING.to_owned(), 7), ("replicas".to_owned(), 3)]);
    meta.apply(MetaCommand::Configure { values });
    let nodes = (1..=nodes).map(|id| (NodeId(id), Addresses::default())).collect();
    meta.apply(MetaCommand::Form { shards: 1, nodes });
    meta
}

/// Applies a step twice, through its encoding. Returns whether it was accepted.
fn apply(meta: &mut Meta, number: u64, change: SplitChange) -> bool {
    let command = MetaCommand::Split { number, change };
    assert_eq!(MetaCommand::decode(&command.encode()), Ok(command.clone()));
    let reply = meta.apply(command.clone());
    let once = meta.clone();
    assert_eq!((meta.apply(command), &*meta), (reply.clone(), &once));
    assert_eq!(Meta::decode(&meta.encode()), Ok(once));
    reply == MetaReply::Done
}

#[test]
fn the_map_changes_with_the_cut_and_the_new_shard_is_on_the_nodes_of_the_old_one() {
    let mut meta = formed(3);
    assert!(apply(&mut meta, 1, BEGIN));
    assert_eq!(meta.map().unwrap().len(), 1);
    assert!(apply(&mut meta, 1, SplitChange::Cut));
    assert_eq!(meta.map().unwrap().slots_of(ShardId(1)), Some((SlotId(8192), SlotId(16_383))));
    assert_eq!(meta.placements()[&ShardId(1)].voters, meta.placements()[&ShardId(0)].voters);
    assert!(!apply(&mut meta, 1, SplitChange::Cancel));
    assert!(apply(&mut meta, 1, SplitChange::Ended));
    assert!(apply(&mut meta, 2, BEGIN), "a repeated request");
    assert_eq!((meta.split(), meta.map().unwrap().len()), (None, 2));
}

#[test]
fn late_steps_of_a_cancelled_split_change_nothing() {
    let mut meta = formed(3);
    for change in [BEGIN, SplitChange::Cancel, SplitChange::Ended] {
        assert!(apply(&mut meta, 1, change));
    }
    assert!(!apply(&mut meta, 1, BEGIN));
    assert!(apply(&mut meta, 2, BEGIN));
    let before = meta.clone();
    for change in [SplitChange::Cut, SplitChange::Cancel, SplitChange::Ended] {
        apply(&mut meta, 1, change);
    }
    assert_eq!(meta, before);
}

#[test]
fn a_cut_counts_although_the_split_was_cancelled_meanwhile() {
    let mut meta = formed(3);
    for change in [BEGIN, SplitChange::Cancel, SplitChange::Cut] {
        assert!(apply(&mut meta, 1, change));
    }
    assert_eq!(meta.map().unwrap().len(), 2);
}

#[test]
fn a_shard_is_either_moved_or_split() {
    let shard = ShardId(0);
    let all = Nodes::from_iter((1..=4).map(NodeId));
    let wanted = Nodes::from_iter((1..=3).map(NodeId));
    let moving = MetaCommand::Members(MemberChange::Move { shard, revision: 0, wanted });
    let mut moved = formed(4);
    let mut split = formed(4);
    assert!(plan(&moved, &all).contains_key(&shard));
    assert_eq!(moved.apply(moving.clone()), MetaReply::Done);
    assert!(!apply(&mut moved, 1, BEGIN));
    assert!(apply(&mut split, 1, BEGIN));
    assert!(!plan(&split, &all).contains_key(&shard));
    assert!(matches!(split.apply(moving), MetaReply::Refused(_)));
}

#[test]
fn a_cut_outside_the_shard_is_refused() {
    for (shard, cut) in [(0, 0), (0, 16_384), (1, 100), (u16::MAX, 100)] {
        let begin = SplitChange::Begin { shard: ShardId(shard), cut: SlotId(cut) };
        assert!(!apply(&mut formed(3), 1, begin), "{begin:?}");
    }
}

#[test]
fn a_split_has_these_bytes() {
    let command = MetaCommand::Split { number: 1, change: BEGIN };
    assert_eq!(command.encode(), [1, 15, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 32]);
    let mut meta = formed(3);
    apply(&mut meta, 1, BEGIN);
    apply(&mut meta, 1, SplitChange::Cut);
    let bytes = meta.encode();
    let begun = [1, 0, 0, 0, 0, 0, 0, 0];
    let cuts = [1, 0, 0, 0, 0, 32];
    assert_eq!(bytes[..3], [4, 1, 0]);
    assert!(bytes.ends_with(&[&begun[..], &cuts, &[3, 0, 0, 1, 0, 0, 32]].concat()));
}
