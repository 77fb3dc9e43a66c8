//! Tests of the gateway: deadlines, withdrawal, changes of leaders, and the sizes of messages.

use bytes::Bytes;
use futures::FutureExt;
use shard_api::{Outcome, Pending, Pipeline, ReplyRoom, ReplySender, SendState};
use streams::Texts;
use streams::command::{Add, AddId, Receiver};
use streams::query::Query;
use tokio::sync::oneshot;

use super::handle::PENDING_OVERHEAD_BYTES;
use super::*;
use crate::requests::gateway::handle::Handle;
use crate::requests::queued::{Caller, Queries};

type Answer = oneshot::Receiver<Outcome>;

/// A command of about 1,000 bytes with this many sends whose outcome is unknown.
fn write(uncertain_sends: u32, deadline: Instant) -> (PendingWrite, Answer) {
    let add = Add {
        key: Bytes::from_static(b"k"),
        id: AddId::Auto,
        fields: Texts::of([Bytes::from_static(b"f"), Bytes::from(vec![0; 1000])]),
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    };
    let command = Command::Add(add);
    let bytes = command.approximate_bytes();
    let (answer, waiter) = oneshot::channel();
    let charged_bytes = bytes + PENDING_OVERHEAD_BYTES;
    let send_state = SendState::default();
    let answered = false;
    let attempt = 0;
    let write = PendingWrite {
        command,
        bytes,
        charged_bytes,
        requests_count: 1,
        waiter: Some(answer.into()),
        send_state,
        turn: Turn::default(),
        deadline,
        uncertain_sends,
        answered,
        awaits_next_map: false,
        attempt,
    };
    (write, waiter)
}

#[tokio::test]
async fn an_expired_command_keeps_its_number_if_it_was_sent_and_is_removed_otherwise() {
    let now = Instant::now();
    let later = now + Duration::from_secs(1);
    let made = [write(1, now), write(0, now), write(0, now), write(0, now), write(0, later)];
    let (mut writes, answers): (VecDeque<PendingWrite>, Vec<Answer>) = made.into_iter().unzip();
    let one = writes[0].bytes;
    let void = Command::Void.approximate_bytes();
    // A leader may know the first two numbers, though the second command was certainly refused.
    let freed = expire_writes(&mut writes, 2, now);
    assert_eq!(freed, 2 * (one - void) + 2 * one + 4 * PENDING_OVERHEAD_BYTES);
    assert_eq!(writes.iter().map(|write| write.bytes).collect::<Vec<_>>(), [void, void, one]);
    assert!(writes.iter().take(2).all(|write| write.command == Command::Void));
    let answers: Vec<_> = answers.into_iter().map(|mut answer| answer.try_recv().ok()).collect();
    let unknown = Err(ProposeError::Unknown);
    let expired = Err(ProposeError::Expired);
    assert_eq!(
        answers,
        [Some(unknown), Some(expired.clone()), Some(expired.clone()), Some(expired), None]
    );
    // Writes already answered are neither freed nor answered again.
    assert_eq!(expire_writes(&mut writes, 2, now), 0);
    assert_eq!(writes.len(), 3);
}

#[tokio::test]
async fn the_later_appends_of_a_pipeline_expire_with_an_earlier_one() {
    let now = Instant::now();
    let later = now + Duration::from_secs(1);
    let made = [write(0, now), write(0, later), write(0, later)];
    let (mut writes, answers): (VecDeque<PendingWrite>, Vec<Answer>) = made.into_iter().unzip();
    let pipeline = Pipeline::default();
    for at in [0, 2] {
        writes[at].turn = pipeline.add(1, ShardId(0), true);
    }
    expire_writes(&mut writes, 0, now);
    let answers: Vec<_> = answers.into_iter().map(|mut answer| answer.try_recv().ok()).collect();
    let expired = Some(Err(ProposeError::Expired));
    assert_eq!(answers, [expired.clone(), None, expired]);
    assert_eq!(writes.len(), 1);
}

#[tokio::test]
async fn pending_commands_are_charged_with_their_overhead_and_refused_beyond_the_budget() {
    let room_for = 3;
    let command = || write(0, Instant::now()).0.command;
    let each = command().approximate_bytes() + PENDING_OVERHEAD_BYTES;
    let (handle, mut work) = Handle::new(Budget::new(room_for * each));
    let ask = || {
        let (answer, outcome) = oneshot::channel();
        handle.write(command(), answer.into(), SendState::default(), Turn::default());
        outcome
    };
    let mut outcomes: Vec<Answer> = (0..=room_for).map(|_| ask()).collect();
    let refused = outcomes.pop().and_then(|mut last| last.try_recv().ok());
    assert!(matches!(refused, Some(Err(ProposeError::Overloaded(_)))), "{refused:?}");
    assert!(outcomes.iter_mut().all(|one| one.try_recv().is_err()), "the others wait");
    assert!((0..room_for).all(|_| work.try_recv().is_ok()));
}

#[tokio::test]
async fn no_append_overtakes_a_withdrawn_one_of_its_pipeline() {
    let mut gateway = router_without_peers();
    let pipeline = Pipeline::default();
    let [_earlier, mut withdrawn, later] = [(); 3].map(|()| {
        let (answer, pending) = Pending::new();
        let send_state = SendState::default();
        gateway.accept_queued(Some(GatewayRequest::Write {
            command: write(0, Instant::now()).0.command,
            answer: answer.into(),
            bytes: 1000,
            turn: pipeline.add(1, ShardId(0), true),
            send_state: send_state.clone(),
        }));
        pending.withdrawable(send_state)
    });
    assert!(withdrawn.withdraw());
    gateway.send_run(NodeId(2));
    let are_sent = Vec::from_iter(gateway.writes.iter().map(|it| it.command != Command::Void));
    assert_eq!(are_sent, [true, false, false]);
    assert_eq!(later.await, Err(ProposeError::Expired));
}

/// A caller that gives up can then report that its write certainly did not happen.
#[tokio::test]
async fn a_command_can_be_withdrawn_unless_a_leader_may_have_proposed_it() {
    let mut gateway = router_without_peers();
    let mut ask = || {
        let (answer, pending) = Pending::new();
        let command = write(0, Instant::now()).0.command;
        let send_state = SendState::default();
        gateway.accept_queued(Some(GatewayRequest::Write {
            command,
            answer: answer.into(),
            bytes: 1000,
            turn: Turn::default(),
            send_state: send_state.clone(),
        }));
        pending.withdrawable(send_state)
    };
    let mut first = ask();
    let mut second = ask();
    let mut third = ask();
    assert!(first.withdraw());
    assert_eq!(first.await, Err(ProposeError::Expired));
    gateway.send_run(NodeId(2));
    assert_eq!(gateway.writes[0].command, Command::Void);
    assert!(matches!(gateway.writes[1].command, Command::Add(_)));
    assert!(!second.withdraw(), "a leader may have proposed it");
    // A command sent to two leaders was certainly not proposed once both have refused it.
    gateway.restart();
    gateway.send_run(NodeId(3));
    gateway.note_unapplied(1, 3, &Err(RequestError::NotLeader(None)));
    assert!(!second.withdraw(), "the other leader may have proposed it");
    gateway.note_unapplied(1, 3, &Err(RequestError::NotLeader(None)));
    assert!(second.withdraw());
    gateway.restart();
    gateway.send_run(NodeId(2));
    assert_eq!(gateway.writes[1].command, Command::Void);
    assert!(!third.withdraw());
}

/// Otherwise a late empty reply of the old leader would hide the stream entry that the new leader
/// delivered, and no client would get it.
#[tokio::test]
async fn an_empty_reply_is_ignored_once_the_command_was_sent_to_another_leader() {
    let found = Reply::Added(base::EntryId { ms: 7, seq: 0 });
    let result = |attempt, reply: &Reply<Entry>| {
        let outcome = Ok(vec![RunReply::Given(reply.clone())]);
        CallResult::Run { attempt, first: 1, count: 1, outcome }
    };
    for is_sent_again in [true, false] {
        let mut gateway = router_without_peers();
        let (answer, mut outcome) = oneshot::channel();
        let command = write(0, Instant::now()).0.command;
        gateway.accept_queued(Some(GatewayRequest::Write {
            command,
            answer: answer.into(),
            bytes: 1000,
            turn: Turn::default(),
            send_state: SendState::default(),
        }));
        gateway.send_run(NodeId(2));
        let first = gateway.attempt;
        gateway.restart();
        if is_sent_again {
            gateway.send_run(NodeId(3));
        }
        gateway.handle(result(first, &Reply::Nil));
        if is_sent_again {
            assert!(outcome.try_recv().is_err(), "node 3 may have delivered something");
            gateway.handle(result(gateway.attempt, &found));
        }
        let expected = if is_sent_again { &found } else { &Reply::Nil };
        assert_eq!(outcome.try_recv().unwrap().as_ref(), Ok(expected));
    }
}

/// A gateway without peers or a local group.
fn router_without_peers() -> Gateway {
    let router = crate::rig::router_without_peers();
    let (_, current) = watch::channel(None);
    let (_, requests) = mpsc::unbounded_channel();
    Gateway::new(GatewaySetup {
        origin: Origin::default(),
        shard: ShardId(0),
        route: Route::new(ShardId(0), current, router.clone()),
        router,
        routing: Arc::new(Routing::new(topology::ShardMap::new(1).unwrap())),
        budget: Budget::new(1 << 20),
        memory: ClientMemory::new(64 << 20),
        timeout: Duration::from_secs(10),
        requests,
    })
}

fn read(key: Bytes) -> (PendingRead, Pending) {
    let (waiter, answer) = ReplySender::new(ReplyRoom::default());
    let deadline = Instant::now() + Duration::from_secs(9);
    let query = Query::Length { key };
    (
        PendingRead {
            missing_bytes: None,
            query,
            caller: Caller::default(),
            waiter: Some(waiter),
            deadline,
        },
        answer,
    )
}

/// Otherwise reads would wait until the call to the old leader times out.
#[tokio::test]
async fn a_change_of_leaders_sends_reads_again_as_promptly_as_writes() {
    let mut gateway = router_without_peers();
    let (pending, mut answer) = read(Bytes::from_static(b"k"));
    gateway.reads.waiting.push_back(pending);
    gateway.send_reads(NodeId(2));
    let first = gateway.reads.call;
    assert_eq!((gateway.reads.sent.len(), gateway.reads.waiting.len()), (1, 0));
    gateway.restart();
    assert_eq!((gateway.reads.sent.len(), gateway.reads.waiting.len()), (0, 1));
    gateway.send_reads(NodeId(3));
    gateway.handle(CallResult::Reads { call: first, outcome: Ok(vec![Reply::Count(1)]) });
    assert!((&mut answer).now_or_never().is_none(), "the result of the first call is ignored");
    gateway
        .handle(CallResult::Reads { call: gateway.reads.call, outcome: Ok(vec![Reply::Count(2)]) });
    assert_eq!(answer.now_or_never().unwrap(), Ok(Reply::Count(2)));
}

/// Large replies come in parts, and the remaining queries are sent again as soon as one part has
/// arrived. Their deadlines must hold while they are in flight, or they could wait for minutes.
#[tokio::test(start_paused = true)]
async fn a_query_in_flight_expires_and_the_others_are_still_answered() {
    let mut gateway = router_without_peers();
    let (first, late) = read(Bytes::from_static(b"a"));
    let (mut second, answer) = read(Bytes::from_static(b"b"));
    second.deadline += Duration::from_secs(1);
    gateway.reads.waiting.extend([first, second]);
    gateway.send_reads(NodeId(2));
    assert_eq!(gateway.wake_at(), gateway.reads.sent[0].deadline);
    tokio::time::advance(Duration::from_secs(9)).await;
    gateway.expire(Instant::now());
    assert_eq!(late.now_or_never().unwrap(), Err(ProposeError::Expired));
    assert_eq!(gateway.wake_at(), gateway.reads.sent[1].deadline);
    let replies = vec![Reply::Count(1), Reply::Count(2)];
    gateway.handle(CallResult::Reads { call: gateway.reads.call, outcome: Ok(replies) });
    assert_eq!(answer.now_or_never().unwrap(), Ok(Reply::Count(2)));
}

/// Without a leader, nothing else removes them.
#[tokio::test(start_paused = true)]
async fn expired_queries_are_removed_while_there_is_no_leader() {
    let mut gateway = router_without_peers();
    let (read, answer) = read(Bytes::from_static(b"a"));
    gateway.reads.waiting.push_back(read);
    tokio::time::advance(Duration::from_secs(9)).await;
    gateway.expire(Instant::now());
    assert_eq!(answer.now_or_never().unwrap(), Err(ProposeError::Expired));
    assert!(gateway.reads.waiting.is_empty());
}

/// A message that is too large for the link would break the connection every time.
#[tokio::test]
async fn queries_with_large_names_are_sent_in_several_messages() {
    let mut gateway = router_without_peers();
    let mut answers = Vec::new();
    for _ in 0..20 {
        let (pending, answer) = read(Bytes::from(vec![b'k'; 200 << 10]));
        gateway.reads.waiting.push_back(pending);
        answers.push(answer);
    }
    gateway.send_reads(NodeId(2));
    assert_eq!((gateway.reads.sent.len(), gateway.reads.waiting.len()), (3, 17));
}

/// If names didn't count, queries with large names would share a message that is too large for the
/// link, and break the connection every time.
#[test]
fn the_size_of_a_query_includes_every_name_in_it() {
    let name = || Bytes::from(vec![b'n'; 1 << 20]);
    let group = name();
    let consumer = name();
    let read = streams::command::ReadGroup {
        group: name(),
        consumer: name(),
        count: 0,
        limits: streams::command::ReadLimits::default(),
        no_ack: false,
        claim_idle_ms: None,
        receiver: Receiver::OwnReply,
        streams: Vec::new(),
    };
    let start = base::EntryId::MIN;
    let end = base::EntryId::MAX;
    for query in [
        Query::Length { key: name() },
        Query::Exists { keys: vec![name(), name()] },
        Query::PendingSummary { key: name(), group: name() },
        Query::PendingRange {
            key: name(),
            group,
            min_idle_ms: 0,
            start,
            end,
            count: 1,
            consumer: Some(consumer),
        },
        Query::Consumers { key: name(), group: name() },
        Query::Scan { position: 0, count: 1, pattern: Some(name()), only: None },
        Query::Keys { pattern: name() },
        Query::WouldDeliver(read),
    ] {
        let sent = codec::encode_queries(&Queries {
            bounds: Vec::new(),
            splits: 0,
            list: vec![query.clone()],
        })
        .len();
        assert!(query.approximate_bytes() >= sent, "{sent} bytes");
    }
}
