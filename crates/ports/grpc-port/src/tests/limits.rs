//! Limits on sizes, times and connections, and the password.

use std::sync::Arc;
use std::time::Duration;

use node_config::Password;
use port_common::access::Access;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use weir_proto::v1;

use super::super::Options;
use super::super::limits::CALLS_MAX;
use super::{TestServer, append, in_time, info, options};

#[tokio::test]
async fn an_entry_above_the_limit_is_refused_and_one_at_the_limit_is_appended() {
    let server = TestServer::with(Options { entry_bytes_max: 1000, ..options() }).await;
    let mut streams = server.streams().await;
    // The field's name has one byte. The stream's key does not count.
    in_time(streams.append(append("s", vec![0; 999]))).await.unwrap();
    let status = in_time(streams.append(append("s", vec![0; 1000]))).await.unwrap_err();
    assert_eq!(
        (status.code(), info(&status).reason.as_str()),
        (Code::InvalidArgument, "ENTRY_TOO_BIG")
    );
    assert_eq!(server.shards.counts().writes, 1);
}

#[tokio::test]
async fn a_message_above_the_limit_is_refused_and_the_connection_stays_open() {
    let server = TestServer::with(Options { entry_bytes_max: 1000, ..options() }).await;
    let mut streams = server.streams().await;
    let status = in_time(streams.append(append("s", vec![0; 4 << 20]))).await.unwrap_err();
    assert_eq!(
        (status.code(), info(&status).reason.as_str()),
        (Code::InvalidArgument, "MESSAGE_TOO_BIG")
    );
    assert!(status.message().contains("at most 1000 bytes"), "{status}");
    in_time(streams.append(append("s", "v"))).await.unwrap();
}

#[tokio::test]
async fn messages_before_one_that_is_too_big_are_answered_first() {
    let server = TestServer::with(Options { entry_bytes_max: 1000, ..options() }).await;
    let mut streams = server.streams().await;
    let many = |value: Vec<u8>| v1::AppendManyRequest { appends: vec![append("s", value)] };
    let messages = vec![many(vec![1]), many(vec![0; 4 << 20]), many(vec![2])];
    let responses = streams.append_many(tokio_stream::iter(messages)).await.unwrap();
    let mut responses = responses.into_inner();
    let first = in_time(responses.message()).await.unwrap().unwrap();
    assert!(matches!(first.results[0].result, Some(v1::append_result::Result::Appended(_))));
    let status = in_time(responses.message()).await.unwrap_err();
    assert_eq!(
        (status.code(), info(&status).reason.as_str()),
        (Code::InvalidArgument, "MESSAGE_TOO_BIG")
    );
    assert_eq!(server.shards.counts().writes, 1);
}

#[tokio::test]
async fn a_malformed_message_is_an_invalid_argument() {
    let server = TestServer::start().await;
    let mut raw = tonic::client::Grpc::new(server.channel().await);
    raw.ready().await.unwrap();
    let codec = tonic_prost::ProstCodec::<v1::EntryId, v1::AppendResponse>::default();
    let path = PathAndQuery::from_static("/weir.v1.Streams/Append");
    // The first field is a number, but the method expects the stream's key there.
    let request = Request::new(v1::EntryId { ms: 7, seq: 7 });
    let status = in_time(raw.unary(request, path, codec)).await.unwrap_err();
    assert_eq!(
        (status.code(), info(&status).reason.as_str()),
        (Code::InvalidArgument, "MALFORMED")
    );
}

#[tokio::test]
async fn a_call_whose_deadline_passes_ends_and_the_connection_stays_open() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    server.shards.hold();
    let mut request = Request::new(append("s", "v"));
    request.set_timeout(Duration::from_millis(50));
    let status = in_time(streams.append(request)).await.unwrap_err();
    assert!(matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded), "{status:?}");
    server.shards.release();
    in_time(streams.append(append("s", "v"))).await.unwrap();
    assert_eq!(super::cluster_rig::entries(&server.shards, "s").len(), 2);
}

#[tokio::test]
async fn without_the_password_only_health_checks_are_answered() {
    let password = Password::new("correct horse");
    let access = Arc::new(Access::new(Some(password.clone()), Arc::new(base::SystemClock)));
    let server = TestServer::with(Options { access, ..options() }).await;
    let mut streams = server.streams().await;
    for (sent, taken) in [
        (None, false),
        (Some("Bearer wrong"), false),
        (Some("Bearer correct horse "), false),
        (Some("Bearer"), false),
        (Some("Basic correct horse"), false),
        (Some("correct horse"), false),
        (Some("Bearer correct horse"), true),
        (Some("bearer correct horse"), true),
    ] {
        let mut request = Request::new(append("s", "v"));
        if let Some(sent) = sent {
            request.metadata_mut().insert("authorization", MetadataValue::from_static(sent));
        }
        match in_time(streams.append(request)).await {
            Ok(_) => assert!(taken, "{sent:?}"),
            Err(status) => {
                assert!(!taken, "{sent:?}");
                assert_eq!(status.code(), Code::Unauthenticated);
                assert!(!status.message().contains("correct"), "{status:?}");
            }
        }
    }
    let status = in_time(server.cluster().await.status(v1::StatusRequest {})).await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
    let messages = tokio_stream::once(v1::AppendManyRequest::default());
    let status = in_time(streams.append_many(messages)).await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
    let mut health = HealthClient::new(server.channel().await);
    in_time(health.check(HealthCheckRequest::default())).await.unwrap();

    password.replace(&Password::new("battery staple"));
    for (sent, taken) in [("Bearer correct horse", false), ("Bearer battery staple", true)] {
        let mut request = Request::new(append("s", "v"));
        request.metadata_mut().insert("authorization", MetadataValue::from_static(sent));
        assert_eq!(in_time(streams.append(request)).await.is_ok(), taken, "{sent}");
    }
}

#[tokio::test]
async fn a_connection_above_the_limit_is_closed_until_another_one_ends() {
    let server = TestServer::with(Options { connections_max: 1, ..options() }).await;
    let mut first = server.streams().await;
    in_time(first.append(append("s", "v"))).await.unwrap();
    let endpoint = format!("http://{}", server.address);
    let endpoint = tonic::transport::Endpoint::from_shared(endpoint).unwrap();
    let mut second = super::StreamsClient::new(endpoint.connect_lazy());
    in_time(second.append(append("s", "v"))).await.unwrap_err();
    drop(first);
    in_time(async {
        while second.append(append("s", "v")).await.is_err() {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

/// Like a proxy, tonic's channel opens another connection only when it is told to.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn followers_beyond_the_limit_of_a_connection_are_served_on_another() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let mut followers = Vec::new();
    let mut unsent_count = 0;
    while followers.len() < CALLS_MAX as usize + 10 {
        let request = v1::TailRequest { stream: "s".into(), ..Default::default() };
        match in_time(streams.tail(request)).await {
            Ok(responses) => followers.push(responses.into_inner()),
            // Unlike other libraries, tonic doesn't repeat the call that meets the `GOAWAY`.
            Err(status) => {
                unsent_count += 1;
                assert_eq!((status.code(), unsent_count), (Code::Cancelled, 1), "{status:?}");
            }
        }
    }
    in_time(streams.append(append("s", "v"))).await.unwrap();
    for follower in &mut followers {
        while in_time(follower.message()).await.unwrap().unwrap().entries.is_empty() {}
    }
}

#[tokio::test]
async fn the_trouble_of_one_call_ends_or_blocks_no_other() {
    let server = TestServer::start().await;
    let connect = async || tokio::net::TcpStream::connect(&server.address).await.unwrap();
    let paths = http2_cases::Paths {
        lasting: "/weir.v1.Streams/AppendMany",
        quick: "/grpc.health.v1.Health/Check",
    };
    http2_cases::run_all(connect, paths).await;
}
