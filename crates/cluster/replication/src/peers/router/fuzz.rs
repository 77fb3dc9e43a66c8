//! Fuzzing of peers' frames: arbitrary bytes are decoded from protobuf and delivered. They are
//! accepted or refused with a short error, and nothing panics. The contents of messages are fuzzed
//! in the crate's own `fuzz.rs`.

use ::fuzz::feed_varied;
use base::ManualClock;
use bytes::Bytes;
use peer_proto::peer::Frame as WireFrame;
use prost::Message as _;
use replica::runtime::types::{LeaderId, Vote, encode_vote, log_id};
use topology::health::{Bulletin, LinkFault, Vitals};
use transport::frames;

use super::*;
use crate::peers::wire::{self, Append};
use crate::rig::DiscardingLink;

const CLUSTER: ClusterId = ClusterId(7);
const WHY_BYTES_MAX: usize = 1024;

fn router() -> Arc<Router> {
    let me = Me { cluster: CLUSTER, node: NodeId(1), cluster_checksum: 5, ..Me::default() };
    let router = Router::new(Arc::new(DiscardingLink), Arc::new(ManualClock::at(1000)), me);
    router.up(NodeId(2));
    router
}

/// Whether the router accepts these bytes from a peer.
fn accepts(router: &Router, bytes: &[u8]) -> bool {
    let Ok(frame) = WireFrame::decode(bytes) else { return false };
    let result = match frames::decode_hello(frame.clone()) {
        Some(hello) => router.check_greeting(&hello.greeting),
        None => match frames::decode(frame) {
            Some(frame) => router.frame(frame),
            None => return false,
        },
    };
    if let Err(rejection) = &result {
        let why = rejection.to_string();
        assert!(why.len() <= WHY_BYTES_MAX, "an error of {} bytes", why.len());
    }
    result.is_ok()
}

fn corpus() -> Vec<Vec<u8>> {
    let from = NodeId(2);
    let to = NodeId(1);
    let envelope = Envelope {
        cluster: CLUSTER,
        from,
        to,
        clock_ms: 1250,
        disk_free: 9,
        disk_free_min: None,
        ..Envelope::default()
    };
    let vote = Vote { leader_id: LeaderId { term: 3, voted_for: 2 }, committed: true };
    let entries = Vec::new();
    let prev_log_id = Some(log_id(2, 7));
    let leader_commit = None;
    let append = wire::encode_append(&Append { vote, prev_log_id, entries, leader_commit }).0;
    let of = |kind, session, head: Bytes, body: &[&'static [u8]]| {
        let body = body.iter().map(|part| Bytes::from_static(part)).collect();
        Message { kind, session, number: 4, head, body, ..Message::default() }
    };
    let vote = Bytes::copy_from_slice(&encode_vote(&vote));
    let vitals = Vitals {
        links: [(to, LinkFault::Stalled)].into(),
        unserved: [ShardId(9)].into(),
        ..Vitals::default()
    };
    let messages = vec![
        of(kind::BULLETIN, 0, Bulletin([(from, vitals)].into()).encode().into(), &[]),
        of(kind::APPEND, 9, append, &[]),
        of(kind::APPENDED, 9, wire::encode_appended(&Ok(Some(log_id(3, 8)))), &[]),
        of(kind::CALL, Method::Vote.number(), vote, &[]),
        of(kind::ANSWER, 0, Bytes::from_static(b"head"), &[b"one", b"two"]),
        of(kind::REFUSAL, 0, Bytes::from_static(b"why"), &[]),
        of(kind::NOTICE, 1, Bytes::from_static(b"channel"), &[b"payload"]),
        of(kind::SCRIPT_NOTICE, (3 << 32) + 1, Bytes::from_static(b"channel"), &[b"payload"]),
        of(kind::SCRIPTS_ANSWERED, 3 << 32, Bytes::new(), &[]),
        of(kind::NOTICE_BARRIER, 3 << 32, Bytes::new(), &[]),
        of(kind::APPEND_LOST, 9, Bytes::new(), &[]),
        of(kind::APPEND_END, 9, Bytes::new(), &[]),
    ];
    let each = messages.iter().map(|message| vec![message.clone()]);
    let lists = each.chain([messages.clone(), Vec::new()]);
    let mut corpus: Vec<Vec<u8>> =
        lists.map(|messages| frames::encode(&envelope, messages).encode_to_vec()).collect();
    let greeting = Greeting {
        cluster: CLUSTER,
        from,
        to,
        incarnation: Default::default(),
        cluster_checksum: 5,
        format: Format::NEWEST.number(),
    };
    let hello = frames::Hello { lane: Lane::Bulk, connection: 8, address: None, greeting };
    corpus.push(frames::encode_hello(&hello).encode_to_vec());
    corpus
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_frames() {
    feed_varied("frames", 100_000, &corpus(), |input| accepts(&router(), input));
}
