//! Golden bytes with a different value in each field, so that no two fields can change places unnoticed.

use std::collections::BTreeMap;

use base::{NodeId, ShardId};

use super::*;
use crate::meta::members::{MemberChange, Nodes, Placement};
use crate::meta::splits::{SplitChange, SplitStage};
use crate::meta::{Addresses, ClusterSettings, Node, NodeState};
use crate::users::{StoredUser, TokenKey, TokenSecret};
use crate::write_off::{BlockRange, WriteOff};

const A: NodeId = NodeId(0xa);
const B: NodeId = NodeId(0xb);
const LIMITS: PrefixLimits =
    PrefixLimits { age_ms: Some(1), bytes: Some(2), entries: None, idle_ms: Some(3) };

fn addresses() -> Addresses {
    let [peer, resp, resp_cluster, grpc] = ["p", "r", "c", "g"].map(str::to_owned);
    Addresses { peer, resp, resp_cluster, grpc }
}

fn token_key() -> TokenKey {
    TokenKey { generation: 5, secret: TokenSecret(b"s".to_vec()) }
}

fn write_off() -> WriteOff {
    let blocks = vec![BlockRange { stream: 3, first: 4, last: 5 }];
    WriteOff { shard: ShardId(1), after_index: 2, blocks }
}

fn commands() -> Vec<MetaCommand> {
    let zone = Some("z".parse().unwrap());
    let shard = ShardId(1);
    let changes = [
        MemberChange::Add { node: A, addresses: addresses(), replaces: Some(B) },
        MemberChange::Add { node: A, addresses: addresses(), replaces: None },
        MemberChange::AddStandby { node: A, addresses: addresses() },
        MemberChange::Switch(Nodes::from([A, B])),
        MemberChange::Switched(Nodes::from([A])),
        MemberChange::LeaderZone(zone.clone()),
        MemberChange::SkipTo(A),
        MemberChange::Joined(A),
        MemberChange::Drain(A),
        MemberChange::Undrain(A),
        MemberChange::Remove(A),
        MemberChange::Gone(A),
        MemberChange::Renew(A),
        MemberChange::Replicas(3),
        MemberChange::Move { shard, revision: 2, wanted: Nodes::from([A]) },
        MemberChange::Moved { shard, revision: 2, since: (3, 4) },
        MemberChange::SetZone { node: A, zone },
        MemberChange::SetAddresses { node: A, addresses: addresses() },
    ];
    let begin = SplitChange::Begin { shard, cut: SlotId(2) };
    let splits = [begin, SplitChange::Cancel, SplitChange::Cut, SplitChange::Ended];
    let users = BTreeMap::from([(b"a".to_vec(), Some(b"on".to_vec())), (b"b".to_vec(), None)]);
    let others = [
        MetaCommand::Form { shards: 2, nodes: BTreeMap::from([(A, addresses())]) },
        MetaCommand::Replace { lost: A, addresses: addresses() },
        MetaCommand::Replaced { lost: A },
        MetaCommand::Configure { values: BTreeMap::from([("v".to_owned(), 2)]) },
        MetaCommand::ChangeUsers { based_on: 2, changes: users },
        MetaCommand::SetTokenKey(token_key()),
        MetaCommand::ChangeDefaults { based_on: 7, prefix: b"p".to_vec(), limits: Some(LIMITS) },
        MetaCommand::WriteOff(write_off()),
    ];
    let splits = splits.map(|change| MetaCommand::Split { number: 9, change });
    changes.map(MetaCommand::Members).into_iter().chain(splits).chain(others).collect()
}

/// A state of each version.
fn states() -> Vec<Meta> {
    let node_states = [
        NodeState::Active,
        NodeState::Joining { replaces: A },
        NodeState::Leaving { replaced_by: B },
        NodeState::Gone,
        NodeState::Added,
        NodeState::Draining,
        NodeState::Removing { successor: Some(A) },
    ];
    let nodes = node_states.map(|state| Node { state, addresses: addresses() });
    let nodes = (1..).map(NodeId).zip(nodes).collect();
    let steps: [fn(&mut Meta); 9] = [
        |_| {},
        |it| it.settings = ClusterSettings { revision: 3, values: [("v".to_owned(), 2)].into() },
        |it| {
            let user = StoredUser { created: 1, rules: b"on".to_vec() };
            let by_name = [(b"u".to_vec(), user)].into();
            it.users = Arc::new(Users { revision: 4, by_name, token_key: None });
            let [voters, wanted, holders] = [1, 2, 3].map(|id| Nodes::from([NodeId(id)]));
            let placement = Placement { revision: 5, voters, wanted, holders, since: (6, 7) };
            it.placements.insert(ShardId(0), placement);
        },
        |it| {
            it.map = it.map.as_ref().and_then(|map| map.split(SlotId(100)));
            it.splits_begun = 2;
            let [shard, new] = [0, 3].map(ShardId);
            it.split = Some(Split {
                number: 2,
                shard,
                new,
                cut: SlotId(50),
                stage: SplitStage::Cancelling,
            });
        },
        |it| {
            it.defaults =
                ClusterDefaults { revision: 8, by_prefix: [(b"p".to_vec(), LIMITS)].into() }
        },
        |it| it.zones = [(A, "z".parse().unwrap())].into(),
        |it| it.write_offs = vec![write_off()],
        |it| {
            it.standbys.insert(A);
            it.switching.insert(B);
            it.leader_zone = "y".parse().ok();
        },
        |it| Arc::make_mut(&mut it.users).token_key = Some(token_key()),
    ];
    let mut meta = Meta { map: ShardMap::new(2), node_next: 12, nodes, ..Meta::default() };
    let after = |step: fn(&mut Meta)| {
        step(&mut meta);
        meta.clone()
    };
    steps.map(after).into()
}

#[test]
fn every_command_reply_and_state_has_its_released_bytes() {
    let mut all = Vec::new();
    for command in commands() {
        all.push(command.encode());
        assert_eq!(MetaCommand::decode(&command.encode()), Ok(command));
    }
    let refused = MetaReply::Refused("no".to_owned());
    let replies = [
        MetaReply::Done,
        MetaReply::Node(A),
        refused,
        MetaReply::Configured(2),
        MetaReply::Outdated,
    ];
    for reply in replies {
        all.push(reply.encode());
        assert_eq!(MetaReply::decode(&reply.encode()), Ok(reply));
    }
    for state in states() {
        all.push(state.encode());
        assert_eq!(Meta::decode(&state.encode()), Ok(state));
    }
    let hex = |bytes: &Vec<u8>| String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    assert_eq!(
        Vec::from_iter(all.iter().map(hex)),
        Vec::from_iter(include_str!("golden.txt").lines())
    );
}

/// Both are encoded behind the same byte.
#[test]
fn a_change_of_members_and_another_command_never_share_a_tag() {
    for tag in 1..=u8::MAX {
        // Ones, too, since no step of a split has the number 0.
        let bodies = [[0; 100], [1; 100]].map(|body| [&[tag], &body[..]].concat());
        let is_change = bodies.iter().any(|it| read::<MemberChange>(&mut &it[..]).is_ok());
        let is_command = bodies.iter().any(|it| read::<MetaCommand>(&mut &it[..]).is_ok());
        assert!(!(is_change && is_command), "{tag}");
        assert!(is_change || is_command || tag > 26, "{tag}");
    }
}
