//! Which replies a router accepts, and which lanes messages use.

use bytes::Bytes;
use futures::FutureExt;
use replica::rig::SHARD;
use shard_api::{BusMessage, BusPeers, Notice};

use super::call::{FULL_LANE_RETRY, LARGE_BYTES};
use super::call::{IncomingCall, Responder};
use super::host::{AppendSession, IncomingAppend};
use super::*;
use crate::rig::{ME, PEER, appended, arrive, router_with_peer};

#[tokio::test]
async fn an_append_reply_to_an_earlier_incarnation_is_ignored() {
    let (before, _) = router_with_peer(0x1111_2222_3333_4444);
    let (old, _answers) = before.open_session(PEER, SHARD).unwrap();
    drop(before);
    let (now, _) = router_with_peer(0x5555_6666_7777_8888);
    let sessions: Vec<_> = (0..100).map(|_| now.open_session(PEER, SHARD).unwrap()).collect();
    arrive(&now, appended(SHARD, old));
    for (session, mut answers) in sessions {
        assert_ne!(session, old);
        assert!(answers.try_recv().is_err(), "session {session}");
    }
}

#[tokio::test]
async fn an_append_reply_from_another_shard_is_ignored() {
    let (router, _) = router_with_peer(7);
    let (session, mut answers) = router.open_session(PEER, SHARD).unwrap();
    arrive(&router, appended(ShardId(9), session));
    assert!(answers.try_recv().is_err());
    arrive(&router, appended(SHARD, session));
    assert!(answers.try_recv().is_ok());
}

#[tokio::test]
async fn a_call_reply_to_an_earlier_incarnation_is_ignored() {
    let call_leader = |router: Arc<Router>| async move {
        router.call(PEER, SHARD, Method::Run, Bytes::new(), Duration::from_secs(9)).await
    };
    let (before, link) = router_with_peer(0x1111_2222_3333_4444);
    assert!(call_leader(before).now_or_never().is_none());
    let old = link.sent.lock()[0].number;
    let (now, link) = router_with_peer(0x5555_6666_7777_8888);
    let mut call = Box::pin(call_leader(now.clone()));
    assert!(futures::poll!(&mut call).is_pending());
    let new = link.sent.lock()[0].number;
    let answer =
        |number| Message { shard: SHARD, kind: kind::ANSWER, number, ..Message::default() };
    arrive(&now, answer(old));
    assert!(futures::poll!(&mut call).is_pending());
    arrive(&now, answer(new));
    assert!(call.await.is_ok());
}

/// A snapshot chunk that finds its lane full of notices must not end the snapshot, which would
/// start again.
#[tokio::test(start_paused = true)]
async fn a_flood_of_notices_interrupts_no_snapshot() {
    let (router, link) = router_with_peer(7);
    link.is_bulk_full.store(true, Ordering::SeqCst);
    let timeout = Duration::from_secs(9);
    let mut chunk =
        Box::pin(router.call(PEER, SHARD, Method::SnapshotChunk, Bytes::new(), timeout));
    assert!(futures::poll!(&mut chunk).is_pending());
    assert!(link.sent.lock().is_empty());
    link.is_bulk_full.store(false, Ordering::SeqCst);
    tokio::time::advance(FULL_LANE_RETRY).await;
    assert!(futures::poll!(&mut chunk).is_pending());
    assert_eq!(link.sent.lock().len(), 1, "it is sent as soon as there is room");
    link.is_bulk_full.store(true, Ordering::SeqCst);
    let refused = router.call(PEER, SHARD, Method::SnapshotChunk, Bytes::new(), timeout).await;
    assert_eq!(refused.unwrap_err(), CallError::NotSent(SendError::Full));
}

#[tokio::test]
async fn a_large_reply_delays_neither_heartbeats_nor_entries() {
    let (router, link) = router_with_peer(7);
    link.is_bulk_full.store(true, Ordering::SeqCst);
    let answer = || {
        let link = router.link.clone();
        let to = PEER;
        let shard = SHARD;
        let lane = Lane::Urgent;
        Responder { link, to, shard, number: 1, lane }
    };
    answer().send(Bytes::from_static(b"small"));
    assert_eq!(link.sent.lock().len(), 1);
    answer().send(Bytes::from(vec![0; LARGE_BYTES]));
    assert_eq!(link.sent.lock().len(), 1, "it waits for room in its own lane");
}

/// Records the notices that a router delivers to its node.
#[derive(Default)]
struct NoticeRecorder(Mutex<Vec<BusMessage>>);

impl Host for NoticeRecorder {
    fn call(self: Arc<Self>, _: IncomingCall) {}

    fn append(&self, _: AppendSession, _: IncomingAppend) -> bool {
        false
    }

    fn append_ended(&self, _: NodeId, _: u64) {}

    fn forget_appends(&self, _: NodeId) {}

    fn deliver_to_bus(&self, _: NodeId, message: BusMessage) {
        self.0.lock().push(message);
    }

    fn connected(&self, _: NodeId, _: bool) {}
}

#[tokio::test]
async fn a_notice_arrives_as_it_was_sent_and_a_malformed_one_ends_the_connection() {
    let (router, link) = router_with_peer(1);
    let notice = BusMessage::Plain(Notice { class: 2, channel: "c".into(), payload: "p".into() });
    router.broadcast(&notice);
    let message = link.sent.lock().pop().expect("the peer is connected");
    let recorder = Arc::new(NoticeRecorder::default());
    router.start(recorder.clone());
    arrive(&router, message.clone());
    assert_eq!(*recorder.0.lock(), vec![notice.clone()]);

    let refused = |message: Message| {
        let envelope =
            Envelope { cluster: ClusterId(7), from: PEER, to: ME, ..Envelope::default() };
        router.frame(Frame { envelope, messages: vec![message] }).unwrap_err().to_string()
    };
    assert_eq!(refused(Message { body: vec![], ..message.clone() }), "a notice has one payload");
    assert_eq!(refused(Message { session: 256, ..message }), "unknown class of notice");

    router.down(PEER);
    router.broadcast(&notice);
    assert!(link.sent.lock().is_empty(), "nobody is connected");
}

#[test]
fn only_programs_since_the_previous_release_may_connect() {
    let (router, _) = router_with_peer(7);
    for format in 0..=Format::NEWEST.number() + 1 {
        let greeting = Greeting { from: PEER, to: ME, format, ..router.greeting(PEER) };
        match router.check_greeting(&greeting) {
            Ok(()) => assert!(format >= Format::OLDEST.number()),
            Err(Rejection::TooOldProgram(PEER)) => assert!(format < Format::OLDEST.number()),
            Err(other) => panic!("format {format}: {other}"),
        }
    }
}
