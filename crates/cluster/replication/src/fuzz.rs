//! Feeds arbitrary bytes to the decoders of everything that a peer sends. A decoder returns a value
//! or an error, and never panics. The effect of messages is not tested here.

use std::collections::BTreeMap;
use std::time::Duration;

use ::fuzz::feed_varied;
use base::{ClusterId, NodeId};
use bytes::{Bytes, BytesMut};
use openraft::EntryPayload;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use replica::root_meta::RootMeta;
use replica::runtime::types::{
    self, Entry, LeaderId, Proposal, RunReply, SnapshotMeta, Vote, encode_vote, log_id,
};
use replica::snapshot::ranges::BlockRanges;
use replica::term_history::TermHistory;
use streams::command::{Command, ShardCommand};
use streams::query::Query;
use streams::reply::Reply;
use streams::{CommandRun, Origin, ReadSession};
use topology::lineage::{Fence, FenceId, FormerCluster, FormerNode, Lineage, Successor};
use topology::{Addresses, MemberChange, Meta, MetaCommand, MetaReply};

use crate::group::history::History;
use crate::group::loss::Account;
use crate::group::refills::RefillRequest;
use crate::peers::wire;
use crate::requests::gateway::codec;
use crate::requests::queued::{Follower, Queries};
use crate::requests::replica_acks;
use crate::requests::waits::message as waits;
use crate::requests::waits::message::{Message, Update};

type Decode = fn(&Bytes) -> bool;

/// The decoders. The first byte of an input selects one.
const DECODERS: [Decode; 30] = [
    |bytes| wire::decode_append(bytes, Vec::new()).is_ok(),
    |bytes| wire::decode_append(bytes, vec![Bytes::new(), bytes.clone()]).is_ok(),
    |bytes| wire::decode_appended(bytes).is_ok(),
    |bytes| wire::decode_vote_request(bytes).is_ok(),
    |bytes| wire::decode_vote_response(bytes).is_ok(),
    |bytes| wire::decode_transfer(bytes).is_ok(),
    |bytes| wire::decode_transferred(bytes).is_ok(),
    |bytes| wire::decode_snapshot(bytes).is_ok(),
    |bytes| types::decode_vote(bytes).is_ok(),
    |bytes| types::FieldReader::new("membership", bytes).stored_membership().is_ok(),
    |bytes| codec::decode_outcome::<RunReply>(bytes.clone()).is_ok(),
    |bytes| codec::decode_queries(bytes.clone()).is_ok(),
    |bytes| waits::decode_message(bytes).is_ok(),
    |bytes| waits::decode_reply(bytes).is_ok(),
    |bytes| RootMeta::decode(bytes).is_ok(),
    |bytes| replica_acks::decode_request(bytes).is_ok(),
    |bytes| replica_acks::decode_reply(bytes).is_ok(),
    |bytes| MetaCommand::decode(bytes).is_ok_and(|command| round_trips(&command)),
    |bytes| MetaReply::decode(bytes).is_ok(),
    |bytes| Meta::decode(bytes).is_ok_and(|meta| meta.hash() == meta.hash()),
    |bytes| topology::Users::decode(bytes).is_ok(),
    |bytes| crate::peers::router::report::Report::decode(bytes).is_some(),
    |bytes| codec::decode_follower_read(NodeId(2), bytes).is_ok(),
    |bytes| codec::decode_read_reply(bytes.clone()).is_ok(),
    |bytes| RefillRequest::decode(bytes).is_ok(),
    |bytes| BlockRanges::decode(bytes).is_ok_and(|it| BlockRanges::decode(&it.encode()) == Ok(it)),
    |bytes| Account::decode(bytes).is_ok(),
    |bytes| History::decode(bytes).is_ok(),
    |bytes| Lineage::decode(bytes).is_ok(),
    |bytes| codec::decode_collection(NodeId(2), bytes).is_ok(),
];

/// Checks that a command can be decoded from its own encoding.
fn round_trips(command: &MetaCommand) -> bool {
    assert_eq!(MetaCommand::decode(&command.encode()).as_ref(), Ok(command));
    true
}

fn is_decoded(input: &[u8]) -> bool {
    let Some((kind, rest)) = input.split_first() else { return false };
    DECODERS[usize::from(*kind) % DECODERS.len()](&Bytes::copy_from_slice(rest))
}

fn length_of(key: &'static [u8]) -> Query {
    Query::Length { key: Bytes::from_static(key) }
}

/// Valid messages of most kinds, each after the byte that selects its decoder.
fn corpus() -> Vec<Vec<u8>> {
    let vote = Vote { leader_id: LeaderId { term: 3, voted_for: 2 }, committed: true };
    let normal = EntryPayload::Normal(Proposal(Command::Shard(ShardCommand::Flush).encode()));
    let entries = vec![
        Entry { log_id: log_id(3, 8), payload: EntryPayload::Blank },
        Entry { log_id: log_id(3, 9), payload: normal },
    ];
    let prev_log_id = Some(log_id(2, 7));
    let leader_commit = None;
    let append = |entries| wire::Append { vote, prev_log_id, entries, leader_commit };
    let transfer = TransferLeaderRequest::new(vote, 3, Some(log_id(4, 4)));
    let meta = SnapshotMeta { last_log_id: Some(log_id(2, 9)), ..SnapshotMeta::default() };
    let update =
        Update { epoch: 7, first: true, add: vec![(1, length_of(b"s"))], ..Update::default() };
    let nodes = BTreeMap::from([(NodeId(1), Addresses::default())]);
    let follower = Follower { node: NodeId(2), term: 3, answers_up_to: Some(9) };
    let messages: Vec<(u8, Bytes)> = vec![
        (0, wire::encode_append(&append(Vec::new())).0),
        (1, wire::encode_append(&append(entries)).0),
        (2, wire::encode_appended(&Ok(Some(log_id(4, 5))))),
        (3, wire::encode_vote_request(&VoteRequest::new(vote, Some(log_id(3, 3))))),
        (5, wire::encode_transfer(&transfer)),
        (6, wire::encode_transferred(&Ok(()))),
        (7, wire::encode_snapshot(&vote, &meta)),
        (8, Bytes::copy_from_slice(&encode_vote(&vote))),
        (10, codec::encode_outcome(&Ok(vec![Reply::Count(5), Reply::Nil]))),
        (
            11,
            codec::encode_queries(&Queries {
                bounds: Vec::new(),
                splits: 0,
                list: vec![length_of(b"s"), Query::KeysCount],
            }),
        ),
        (12, waits::encode_message(&Message::Update(update))),
        (12, waits::encode_message(&Message::Poll { epoch: 9 })),
        (14, RootMeta::encode(&meta, b"header")),
        (15, replica_acks::encode_request(2, Duration::from_millis(700))),
        (16, Bytes::from_static(&[3, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0])),
        (17, MetaCommand::Form { shards: 3, nodes: nodes.clone() }.encode().into()),
        (17, MetaCommand::Replaced { lost: NodeId(3) }.encode().into()),
        (18, MetaReply::Refused("why".into()).encode().into()),
        (19, Meta::default().encode().into()),
        (
            22,
            codec::encode_follower_read(
                &follower,
                &Queries {
                    splits: 2,
                    list: vec![length_of(b"s")],
                    bounds: vec![shard_api::ReplyBounds::NONE],
                },
            ),
        ),
        (24, RefillRequest::Chunks { number: 1, at_least: 9, count: 4 }.encode()),
        (25, [&[2, 0, 0, 0][..], &[1; 24], &[1; 16], &[u8::MAX; 8]].concat().into()),
        (26, Account { last_log_id: prev_log_id, ..Account::default() }.encode()),
    ];
    let all = [messages, messages_of_terms(&meta), messages_of_waits(), messages_of_regions()];
    all.iter().flatten().map(|(kind, bytes)| [&[*kind][..], bytes].concat()).collect()
}

fn messages_of_terms(meta: &SnapshotMeta) -> Vec<(u8, Bytes)> {
    let mut history = TermHistory::default();
    history.add(log_id(2, 9), Some(&b"proposal"[..]));
    let mut terms = BytesMut::new();
    history.encode(&mut terms);
    let mut root = BytesMut::from(&[&[2u8][..], &terms[..]].concat()[..]);
    types::encode_stored_membership(&meta.last_membership, &mut root);
    vec![(14, root.freeze()), (27, [&[1u8; 16][..], &terms[..]].concat().into())]
}

/// A standing read, and its result.
fn messages_of_waits() -> Vec<(u8, Bytes)> {
    let origin = Origin { read_session: Some(ReadSession(2)), ..Origin::default() };
    let run = CommandRun { origin, commands: vec![Command::Void], ..CommandRun::default() };
    let standing = Update { standing: vec![(3, run)], ..Update::default() };
    let nil = Reply::<streams::reply::Entry>::Nil.encode();
    let nil_bytes = (nil.len() as u32).to_le_bytes();
    let result = [&[1u8, 4, 0, 0, 0, 0, 1, 0, 0, 0][..], &[1; 11], &nil_bytes, &nil[..]].concat();
    vec![(12, waits::encode_message(&Message::Update(standing))), (13, result.into())]
}

/// Standbys, switches and fences, a meta group that has a zone for leaders, and reports.
fn messages_of_regions() -> Vec<(u8, Bytes)> {
    let node = NodeId(4);
    let successor = Successor { cluster: ClusterId(2), node, resp: "r".into(), grpc: "g".into() };
    let fence = Fence { id: FenceId(7), cluster: ClusterId(1), successor, is_lifted: false };
    let nodes = BTreeMap::from([(NodeId(2), FormerNode { peer: "p".into(), is_voter: true })]);
    let former =
        FormerCluster { id: ClusterId(3), fence: Some(FenceId(8)), nodes, voters_count: 3 };
    let lineage = Lineage { former: vec![former], fences: vec![fence] };
    let members = |change| (17, Bytes::from(MetaCommand::Members(change).encode()));
    let meta = [&[8u8][..], &[0; 64], &[1, 0, 0, 0], &[4; 8], &[0; 4], &[1, 1, 0, 0, 0, b'a']];
    vec![
        members(MemberChange::AddStandby { node, addresses: Addresses::default() }),
        members(MemberChange::Switch([node].into())),
        members(MemberChange::Switched([node].into())),
        members(MemberChange::LeaderZone(Some("a".parse().unwrap()))),
        (19, meta.concat().into()),
        (21, [&[1u8, 7][..], &[1; 18]].concat().into()),
        (21, [&[1u8, 8][..], &[1; 26], &[0], &[1; 20]].concat().into()),
        (28, lineage.encode().into()),
    ]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_peers() {
    feed_varied("peers", 100_000, &corpus(), is_decoded);
}
