//! Promotions of replicas that stand at any points of one history.

use base::{Entropy, SeededEntropy, SlotId};
use bytes::Bytes;
use streams::command::{Add, Command, ShardCommand};
use streams::defaults::{Defaults, PrefixDefaults};
use streams::split::SplitStep;
use streams::{NoBlocks, State, Texts};
use topology::{Addresses, MetaCommand, SplitChange};

use super::*;

const KEYS_COUNT: usize = 200;
const NODE: NodeId = NodeId(2);

fn formed() -> Meta {
    let mut meta = Meta::default();
    let nodes = (1..=3).map(|id| (NodeId(id), Addresses::default())).collect();
    meta.apply(shard_api::format::command(Format::of(12_u32)));
    meta.apply(MetaCommand::Form { shards: 1, nodes });
    meta
}

fn apply(state: &mut State, command: &Command) {
    state.apply(&NoBlocks, state.clock(), command).unwrap();
}

fn keys() -> impl Iterator<Item = Bytes> {
    (0..KEYS_COUNT).map(|key| key.to_string().into())
}

/// Every state that the meta group and each shard pass through in three random splits.
fn history(entropy: &SeededEntropy) -> (Vec<Meta>, Vec<Vec<State>>) {
    let mut whole = State::new();
    for key in keys() {
        apply(
            &mut whole,
            &Command::Add(Add { key, fields: Texts::of(["f", "v"]), ..Add::default() }),
        );
    }
    let mut meta = formed();
    let mut metas = vec![meta.clone()];
    let mut shards = vec![vec![whole]];
    for number in 1..=3 {
        let shard = ShardId(entropy.below(number) as u16);
        let (first, last) = meta.map().unwrap().slots_of(shard).unwrap();
        let cut = SlotId(first.0.midpoint(last.0));
        for change in [SplitChange::Begin { shard, cut }, SplitChange::Cut, SplitChange::Ended] {
            meta.apply(MetaCommand::Split { number, change });
            metas.push(meta.clone());
        }
        for step in [SplitStep::Begin { first, cut, last }, SplitStep::Cut, SplitStep::End] {
            let mut state = shards[usize::from(shard.0)].last().unwrap().clone();
            apply(&mut state, &Command::Shard(ShardCommand::Split { number, step }));
            state.checkpoint();
            state.release();
            shards.extend(state.fork().map(|new| vec![new]));
            shards[usize::from(shard.0)].push(state);
        }
    }
    (metas, shards)
}

fn plan_of(meta: &Meta, states: &[State]) -> Result<Plan, Obstacle> {
    plan(NODE, meta, &(0..).map(ShardId).zip(states.iter().map(State::standing)).collect())
}

/// Finishes the split that goes on, as the new cluster does. Returns the map after it.
fn finish_split(mut meta: Meta, states: &mut Vec<State>) -> ShardMap {
    if let Some(Split { number, shard, .. }) = meta.split() {
        meta.apply(MetaCommand::Split { number, change: SplitChange::Cut });
        states.push(states[usize::from(shard.0)].fork().unwrap());
        apply(
            &mut states[usize::from(shard.0)],
            &Command::Shard(ShardCommand::Split { number, step: SplitStep::End }),
        );
    }
    meta.map().unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn every_key_ends_in_the_one_shard_that_the_map_names_even_if_the_promotion_is_repeated() {
    let mut resumed_count = 0;
    for seed in 0..300 {
        let entropy = SeededEntropy::new(seed);
        let below = |count: usize| entropy.below(count as u64) as usize;
        let (metas, shards) = history(&entropy);
        let meta = &metas[below(metas.len())];
        let present = &shards[..=below(shards.len())];
        let mut states = Vec::from_iter(present.iter().map(|it| it[below(it.len())].clone()));
        let interrupted = match plan_of(meta, &states) {
            Ok(plan) => plan,
            Err(Obstacle::NoSlots(_)) if states.len() < shards.len() => continue,
            Err(Obstacle::BeforeSplit(ShardId(id))) => {
                let newest = shards[usize::from(id)].last().unwrap().standing();
                assert!(states[usize::from(id)].standing().split_number < newest.split_number);
                continue;
            }
            Err(obstacle) => panic!("seed {seed}: {obstacle}"),
        };
        for (state, slots) in states.iter_mut().zip(interrupted.slots.values()).take(below(5)) {
            state.promote(&NoBlocks, *slots).unwrap();
        }

        let Plan { meta, slots } = plan_of(meta, &states).unwrap();
        for (state, slots) in states.iter_mut().zip(slots.values()) {
            state.promote(&NoBlocks, *slots).unwrap();
            assert!(state.standing().split_number < meta.split_next(), "seed {seed}");
        }
        assert_eq!(Meta::decode(&meta.encode()).as_ref(), Ok(&meta), "seed {seed}");
        resumed_count += usize::from(meta.split().is_some());
        let map = finish_split(meta, &mut states);
        assert_eq!(usize::from(map.len()), states.len(), "seed {seed}");
        for (shard, state) in map.shards().zip(&states) {
            let own = Vec::from_iter(keys().filter(|key| map.shard_of(key) == shard));
            assert!(state.owns(own.iter()) && !state.is_splitting(), "seed {seed}");
            assert_eq!(state.keys_count(), own.len() as u64, "seed {seed}");
            assert_eq!(state.splits(), map.splits_of(shard), "seed {seed}");
        }
    }
    assert!(resumed_count > 10, "{resumed_count}");
}

#[test]
fn the_meta_group_catches_up_with_a_shard_that_is_ahead() {
    let exempt =
        PrefixDefaults { prefix: "a".into(), retention: Default::default(), idle_ms: None };
    let newer = Defaults { revision: 4, prefixes: vec![exempt] };
    let ahead = Standing {
        settings_revision: 9,
        defaults: newer.clone(),
        rules: Rules::V13,
        node_max: Some(NodeId(7)),
        ..State::new().standing()
    };
    let meta = plan(NODE, &formed(), &[(ShardId(0), ahead)].into()).unwrap().meta;
    assert_eq!(meta.settings().revision, 10);
    assert_eq!(defaults::of(meta.defaults()), newer);
    assert_eq!(meta.format().number(), 13);
    assert_eq!(meta.node_next(), NodeId(8));
    assert_eq!(plan_of(&formed(), &[State::new()]).unwrap().meta.format().number(), 12);
}
