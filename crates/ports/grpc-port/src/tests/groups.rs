//! `Groups`: cancellation, deadlines, shutdown and invalid requests. Tests with real nodes cover the
//! rest.

use std::time::Duration;

use base::EntryId;
use futures::{StreamExt, stream};
use streams::command::{Command, GroupCommand, GroupStart, SettlementCommand};
use streams::delivery::{Action, Fetched, Token};
use streams::reply::{Entry, Reply};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tonic::{Code, Request};
use weir_proto::v1;
use weir_proto::v1::groups_client::GroupsClient;
use weir_proto::v1::groups_server::Groups;
use weir_proto::v1::streams_server::Streams;

use super::cluster_rig::last_command;
use super::{TestServer, in_time, info, options};
use crate::{GroupsService, StreamsService};

fn fetch() -> v1::FetchRequest {
    v1::FetchRequest {
        stream: "s".into(),
        group: "g".into(),
        wait_ms: 600_000,
        ..Default::default()
    }
}

async fn with_idle_group() -> TestServer {
    let server = TestServer::start().await;
    let create = Command::Group(GroupCommand::Create {
        key: "s".into(),
        group: "g".into(),
        start: GroupStart::Last,
        make_stream: true,
        entries_read: None,
    });
    assert_eq!(server.shards.apply(&create), Ok(Reply::Ok));
    server
}

#[tokio::test]
async fn entries_fetched_for_a_cancelled_call_are_released() {
    let server = TestServer::start().await;
    let groups = GroupsService::new(server.handle.clone(), server.stopping.clone());
    let token = Token { id: EntryId::new(1, 2), number: 3 };
    let entry = Entry { id: token.id, fields: Some(streams::Texts::of(["n", "v"])) };
    let entries = vec![Fetched { saved: None, entry, number: token.number, deliveries: 1 }];
    server.shards.script(Ok(Reply::Fetched { entries, ack_wait_ms: None, is_last: false }));
    server.shards.hold();
    tokio::select! {
        _ = groups.fetch(Request::new(fetch())) => panic!("its reply is delayed"),
        () = server.shards.wait_for(|counts| counts.writes >= 1) => {}
    }
    server.shards.release();
    in_time(server.shards.wait_for(|counts| counts.writes >= 2)).await;
    let Command::Settlement(SettlementCommand::Settle { settlements, .. }) =
        last_command(&server.shards)
    else {
        panic!()
    };
    assert_eq!(settlements, [(token, Action::Unsent)]);
}

#[tokio::test]
async fn a_wait_ends_without_an_error_before_the_deadline() {
    let server = with_idle_group().await;
    let mut request = Request::new(fetch());
    request.set_timeout(Duration::from_secs(5));
    let response = GroupsClient::new(server.channel().await).fetch(request).await;
    assert_eq!(response.unwrap().into_inner().deliveries, []);
}

#[tokio::test]
async fn a_wait_ends_when_the_node_stops() {
    let server = with_idle_group().await;
    let mut groups = GroupsClient::new(server.channel().await);
    let call = tokio::spawn(async move { groups.fetch(fetch()).await });
    in_time(server.shards.wait_for(|counts| counts.subscriptions == 1)).await;
    server.stopping.cancel();
    let status = in_time(call).await.unwrap().unwrap_err();
    assert_eq!((status.code(), info(&status).reason.as_str()), (Code::Unavailable, "STOPPING"));
}

async fn lose_the_majority(server: &TestServer) {
    // The node must first have seen the majority.
    in_time(async {
        while server.shards.counts().status_reads == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    server.shards.update_status(|status| {
        status.peers[1..].iter_mut().for_each(|peer| peer.connected = false);
    });
}

#[tokio::test]
async fn a_node_without_the_majority_tells_its_clients_to_connect_anew() {
    const PREFACE_AND_SETTINGS: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    /// A HEADERS frame that ends its stream, before and behind the stream's id.
    const CALL: [&[u8]; 2] = [b"\0\0\x1b\x01\x05", b"\x83\x86\x04\x17/weir.v1.Streams/Append"];
    const GO_AWAY: u8 = 7;
    let server = TestServer::start().await;
    let mut socket = TcpStream::connect(&server.address).await.unwrap();
    socket.write_all(PREFACE_AND_SETTINGS).await.unwrap();
    lose_the_majority(&server).await;
    let go_away = async {
        let mut stream_id = 1_u32;
        loop {
            socket.write_all(&CALL.join(&stream_id.to_be_bytes()[..])).await.unwrap();
            stream_id += 2;
            let mut head = [0; 9];
            socket.read_exact(&mut head).await.unwrap();
            let mut payload = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
            socket.read_exact(&mut payload).await.unwrap();
            if head[3] == GO_AWAY {
                return payload;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    // No error, and no call is given up.
    assert_eq!(in_time(go_away).await, [0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0]);
}

#[tokio::test]
async fn waiting_calls_end_when_the_node_loses_the_majority() {
    let server = with_idle_group().await;
    let mut groups = GroupsClient::new(server.channel().await);
    let fetching = tokio::spawn(async move { groups.fetch(fetch()).await });
    in_time(server.shards.wait_for(|counts| counts.subscriptions == 1)).await;
    let request = v1::TailRequest { stream: "s".into(), ..Default::default() };
    let mut tail = in_time(server.streams().await.tail(request)).await.unwrap().into_inner();
    in_time(tail.message()).await.unwrap();
    lose_the_majority(&server).await;
    let ended = in_time(tail.message()).await.unwrap_err();
    assert_eq!((ended.code(), info(&ended).reason.as_str()), (Code::Unavailable, "CUT_OFF"));
    let ended = info(&in_time(fetching).await.unwrap().unwrap_err());
    assert_eq!((ended.reason.as_str(), ended.metadata["outcome"].as_str()), ("CUT_OFF", "UNKNOWN"));
}

#[tokio::test]
async fn one_invalid_settlement_refuses_its_whole_request() {
    let server = TestServer::start().await;
    let mut groups = GroupsClient::new(server.channel().await);
    let one = |token: &str, action: v1::Action, delay_ms| v1::Settlement {
        token: token.into(),
        action: action.into(),
        delay_ms,
        ..Default::default()
    };
    let valid = one("1-2-3", v1::Action::Ack, None);
    for (others, reason) in [
        (vec![one("1-2", v1::Action::Ack, None)], "BAD_TOKEN"),
        (vec![one("1-2-3", v1::Action::Unspecified, None)], "NO_ACTION"),
        (vec![one("1-2-3", v1::Action::Extend, Some(5))], "DELAY_WITHOUT_RETRY"),
        (vec![one("1-2-3", v1::Action::Retry, Some(u64::MAX))], "ABOVE_LIMIT"),
        (vec![valid.clone(); 1000], "ABOVE_LIMIT"),
    ] {
        let stream = "s".into();
        let group = "g".into();
        let settlements = [vec![valid.clone()], others].concat();
        let request = v1::SettleRequest { stream, group, settlements, ..Default::default() };
        let info = info(&in_time(groups.settle(request)).await.unwrap_err());
        assert_eq!((info.reason.as_str(), info.metadata["outcome"].as_str()), (reason, "NONE"));
    }
    assert_eq!(server.shards.counts().writes, 0);
}

#[tokio::test]
async fn groups_need_the_password() {
    let password = Some(node_config::Password::new("secret"));
    let access =
        port_common::access::Access::new(password, std::sync::Arc::new(base::SystemClock)).into();
    let server = TestServer::with(super::Options { access, ..options() }).await;
    let status = GroupsClient::new(server.channel().await).fetch(fetch()).await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
}

#[tokio::test]
async fn a_declaration_never_drops_an_option_in_silence() {
    let server = with_idle_group().await;
    let groups = GroupsService::new(server.handle.clone(), server.stopping.clone());
    let declare = async |options: &[&str], policy| {
        let options = options.iter().map(|it| it.to_string()).collect();
        let patch = Some(v1::PolicyPatch { options, policy: Some(policy) });
        let request = v1::DeclareGroupRequest {
            stream: "s".into(),
            group: "g".into(),
            patch,
            ..Default::default()
        };
        let warnings =
            groups.declare_group(Request::new(request)).await.unwrap().into_inner().warnings;
        let request =
            v1::GetGroupRequest { stream: "s".into(), group: "g".into(), ..Default::default() };
        let policy =
            groups.get_group(Request::new(request)).await.unwrap().into_inner().policy.unwrap();
        let about_options = warnings.into_iter().filter(|it| it.contains("ignored"));
        (policy.ack_wait_ms, policy.backoff_ms, Vec::from_iter(about_options))
    };
    let policy = |ack_wait_ms, backoff_ms| v1::Policy {
        ack_wait_ms: Some(ack_wait_ms),
        backoff_ms,
        ..Default::default()
    };
    assert_eq!(declare(&[], policy(5000, vec![7])).await, (Some(5000), vec![7], vec![]));
    // What the released libraries send for a declaration without options.
    assert_eq!(declare(&[], policy(30_000, vec![])).await, (Some(5000), vec![7], vec![]));
    let warning = "`ack_wait_ms` is ignored, because `patch.options` does not list it".to_owned();
    assert_eq!(
        declare(&["backoff_ms"], policy(6000, vec![8])).await,
        (Some(5000), vec![8], vec![warning])
    );
    assert_eq!(declare(&[], policy(30_000, vec![9])).await, (Some(30_000), vec![9], vec![]));
}

#[tokio::test(start_paused = true)]
async fn only_a_call_that_asks_for_heartbeats_gets_them_after_a_confirmation() {
    let server = with_idle_group().await;
    let groups = GroupsService::new(server.handle.clone(), server.stopping.clone());
    let streams = StreamsService::new(server.handle.clone(), &options(), server.stopping.clone());
    let hour = Duration::from_secs(3600);
    for (heartbeat_ms, confirmed_ms) in [(0, 0), (1, 1000), (4000, 4000)] {
        let first = v1::ConsumeRequest {
            stream: "s".into(),
            group: "g".into(),
            heartbeat_ms,
            ..Default::default()
        };
        let requests = stream::iter([Ok(first)]).chain(stream::pending()).boxed();
        let mut consume = groups.consume_from(requests).await.unwrap();
        let request = v1::TailRequest { stream: "s".into(), heartbeat_ms, ..Default::default() };
        let mut tail = streams.tail(Request::new(request)).await.unwrap().into_inner();
        let first = tail.next().await.unwrap().unwrap();
        assert_eq!(first.heartbeat_ms, confirmed_ms);
        assert_eq!(consume.next().await.unwrap().unwrap().heartbeat_ms, confirmed_ms);

        let began = Instant::now();
        let beats = timeout(hour, async { tokio::join!(tail.next(), consume.next()) }).await;
        let Ok((Some(Ok(of_tail)), Some(Ok(of_consume)))) = beats else {
            assert_eq!(confirmed_ms, 0, "{beats:?}");
            continue;
        };
        assert_eq!(began.elapsed().as_millis(), confirmed_ms.into());
        assert_eq!(of_tail, v1::TailResponse { after: first.after, ..Default::default() });
        assert_eq!(of_consume, v1::ConsumeResponse::default());
    }
}
