//! Refusal of foreign or replaced peers, and pending calls whose peer disconnects.

use base::ManualClock;
use bytes::Bytes;

use super::*;
use crate::rig::RecordingLink;

const CLUSTER: ClusterId = ClusterId(7);
const TIMEOUT: Duration = Duration::from_secs(1);

fn router() -> (Arc<Router>, Arc<RecordingLink>) {
    router_with(Arc::new(ManualClock::at(1000)))
}

fn router_with(clock: Arc<ManualClock>) -> (Arc<Router>, Arc<RecordingLink>) {
    let link = Arc::new(RecordingLink::default());
    let me = Me { cluster: CLUSTER, node: NodeId(1), cluster_checksum: 5, ..Me::default() };
    (Router::new(link.clone(), clock, me), link)
}

fn greeting() -> Greeting {
    let from = NodeId(2);
    let to = NodeId(1);
    let format = Format::NEWEST.number();
    Greeting { cluster: CLUSTER, from, to, cluster_checksum: 5, format, ..Greeting::default() }
}

fn frame(messages: Vec<Message>) -> Frame {
    let from = NodeId(2);
    let to = NodeId(1);
    let envelope = Envelope {
        cluster: CLUSTER,
        from,
        to,
        clock_ms: 1250,
        disk_free: 9,
        disk_free_min: None,
        pressed: true,
        leaving: true,
    };
    Frame { envelope, messages }
}

#[test]
fn a_peer_with_a_wrong_greeting_is_refused_with_the_reason() {
    let (router, _) = router();
    router.check_greeting(&greeting()).unwrap();
    let unformed = Greeting { cluster: ClusterId(0), ..greeting() };
    router.check_greeting(&unformed).expect("it may want to form or to join");
    for (greeting, why) in [
        (Greeting { cluster: ClusterId(8), ..greeting() }, "belongs to cluster"),
        (Greeting { to: NodeId(3), ..greeting() }, "this is node 1, not node 3"),
        (Greeting { from: NodeId(1), ..greeting() }, "another node also claims to be node 1"),
        (Greeting { cluster_checksum: 6, ..greeting() }, "cluster.toml differs"),
    ] {
        let refused = router.check_greeting(&greeting).unwrap_err().to_string();
        assert!(refused.contains(why), "{refused}");
    }
}

#[test]
fn a_foreign_or_malformed_frame_is_refused_after_valid_ones_too() {
    let (router, _) = router();
    router.frame(frame(Vec::new())).unwrap();
    let mut foreign = frame(Vec::new());
    foreign.envelope.cluster = ClusterId(8);
    router.frame(foreign).unwrap_err();
    let mut foreign = frame(Vec::new());
    foreign.envelope.to = NodeId(3);
    router.frame(foreign).unwrap_err();
    for message in [
        Message { kind: 99, ..Message::default() },
        Message { kind: kind::CALL, session: 99, ..Message::default() },
        Message { kind: kind::APPENDED, head: Bytes::from_static(b"?"), ..Message::default() },
    ] {
        router.frame(frame(vec![message])).unwrap_err();
    }
}

#[test]
fn a_node_without_a_cluster_may_only_send_form_calls() {
    let (router, _) = router();
    for method in [Method::Vote, Method::Run, Method::Refill] {
        let call = Message { kind: kind::CALL, session: method.number(), ..Message::default() };
        let mut unformed = frame(vec![call]);
        unformed.envelope.cluster = ClusterId(0);
        router.frame(unformed).unwrap_err();
    }
    let form = Message { kind: kind::CALL, session: Method::Form.number(), ..Message::default() };
    let mut unformed = frame(vec![form]);
    unformed.envelope.cluster = ClusterId(0);
    router.frame(unformed).unwrap();
}

/// Leaders that know the node already call it. If each call closed the connection, the node would
/// never learn its identity, and never be replaced.
#[test]
fn a_node_without_a_cluster_refuses_calls_and_stays_connected() {
    let link = Arc::new(RecordingLink::default());
    let me = Me { cluster: ClusterId(0), node: NodeId(1), cluster_checksum: 5, ..Me::default() };
    let router = Router::new(link.clone(), Arc::new(ManualClock::at(1000)), me);
    for method in [Method::Vote, Method::SnapshotBegin, Method::Run] {
        let call = Message { kind: kind::CALL, session: method.number(), ..Message::default() };
        router.frame(frame(vec![call])).unwrap();
    }
    let refused = link.sent.lock().iter().filter(|it| it.kind == kind::REFUSAL).count();
    assert_eq!(refused, 3);
    router.frame(frame(vec![Message { kind: kind::NOTICE, ..Message::default() }])).unwrap();
}

/// A replaced node could otherwise vote, and lead, until every shard has its replacement.
#[test]
fn frames_from_a_replaced_node_are_refused() {
    let (router, _) = router();
    router.frame(frame(Vec::new())).unwrap();
    router.set_replaced([NodeId(2)].into());
    let refused = router.frame(frame(Vec::new())).unwrap_err().to_string();
    assert_eq!(refused, "node 2 was replaced or removed: switch it off for good");
    // A node that has lost its data may ask who it is.
    let mut unformed = frame(Vec::new());
    unformed.envelope.cluster = ClusterId(0);
    router.frame(unformed).unwrap();
}

#[test]
fn every_frame_carries_its_senders_clock_and_free_disk_space() {
    let (router, _) = router();
    router.frame(frame(Vec::new())).unwrap();
    let peer = router.peers()[&NodeId(2)];
    assert_eq!((peer.clock_ms(Duration::ZERO), peer.disk_free), (Some(1250), Some(9)));
    assert!(peer.pressed && peer.leaving);
}

/// A node that was paused finds old frames of its peers. It must not take its own clock for a fast
/// one because of them, and give up its leadership.
#[test]
fn a_frame_that_waited_does_not_move_its_senders_clock() {
    let clock = Arc::new(ManualClock::at(10_000));
    let (router, _) = router_with(clock.clone());
    let hear = |clock_ms| {
        let mut frame = frame(Vec::new());
        frame.envelope.clock_ms = clock_ms;
        router.frame(frame).unwrap();
        router.peers()[&NodeId(2)].clock_ms(clock.monotonic())
    };
    assert_eq!(hear(6_000), Some(6_000));
    assert_eq!(hear(10_010), Some(10_010));
    assert_eq!(hear(7_000), Some(10_010));
    assert_eq!(hear(10_012), Some(10_012));
    // A clock that stays slow is recognized as slow.
    clock.advance(Duration::from_secs(6));
    assert_eq!(hear(14_000), Some(14_000));
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_with_its_reply_its_connection_or_its_deadline() {
    let (router, link) = router();
    router.up(NodeId(2));
    let answer = |kind, from| {
        let call = link.sent.lock().last().cloned().unwrap();
        let mut frame = frame(vec![Message { kind, number: call.number, ..Message::default() }]);
        frame.envelope.from = from;
        router.frame(frame).unwrap();
    };
    let call = || router.call(NodeId(2), ShardId(0), Method::Vote, Bytes::new(), TIMEOUT);

    let (called, ()) = tokio::join!(call(), async { answer(kind::ANSWER, NodeId(2)) });
    called.unwrap();
    let (called, ()) = tokio::join!(call(), async { answer(kind::REFUSAL, NodeId(2)) });
    assert_eq!(called.unwrap_err(), CallError::Refused(String::new()));
    let (called, ()) = tokio::join!(call(), async { router.down(NodeId(2)) });
    assert_eq!(called.unwrap_err(), CallError::Down);
    let (called, ()) = tokio::join!(call(), async { answer(kind::ANSWER, NodeId(3)) });
    assert_eq!(
        called.unwrap_err(),
        CallError::TimedOut,
        "a reply from another node does not count"
    );
    assert!(router.calls.lock().is_empty());
}
