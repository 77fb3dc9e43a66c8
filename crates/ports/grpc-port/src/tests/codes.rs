//! The status code and details of every refusal and failure.

use base::{Format, NodeId, ShardId};
use port_common::metrics;
use port_common::shards::PortShards;
use shard_api::{Outcome, ProposeError};
use streams::error::Refusal;
use streams::reply::Reply;
use tonic::Code;
use tonic_types::StatusExt;
use weir_proto::v1;
use weir_proto::v1::append_request::Id;
use weir_proto::v1::streams_server::Streams;
use weir_proto::v1::trim::Keep;

use super::{TestServer, append, in_time, info};
use crate::StreamsService;

#[track_caller]
fn refused(refusal: Refusal) -> Outcome {
    Ok(Reply::Refused(refusal))
}

fn group(of: fn(bytes::Bytes, bytes::Bytes) -> Refusal) -> Outcome {
    refused(of("k".into(), "g".into()))
}

/// A shard's reply with the expected code, reason and metadata `outcome`.
fn table() -> Vec<(Outcome, Code, &'static str, &'static str)> {
    use Code::{
        AlreadyExists, DeadlineExceeded, FailedPrecondition as Failed, Internal, InvalidArgument,
        NotFound, ResourceExhausted, Unavailable,
    };
    let not_leader = ProposeError::NotLeader { shard: ShardId(3), leader: Some(NodeId(3)) };
    vec![
        (refused(Refusal::IdNotAbove), Failed, "ID_NOT_ABOVE", "NONE"),
        (refused(Refusal::IdsExhausted), Failed, "IDS_EXHAUSTED", "NONE"),
        (refused(Refusal::NoKey), NotFound, "STREAM_NOT_FOUND", "NONE"),
        (refused(Refusal::GroupNeedsKey), NotFound, "STREAM_NOT_FOUND", "NONE"),
        (
            group(|key, group| Refusal::NoGroupForRead { key, group }),
            NotFound,
            "GROUP_NOT_FOUND",
            "NONE",
        ),
        (group(|key, group| Refusal::NoGroup { key, group }), NotFound, "GROUP_NOT_FOUND", "NONE"),
        (
            group(|key, group| Refusal::NoGroupForKey { key, group }),
            NotFound,
            "GROUP_NOT_FOUND",
            "NONE",
        ),
        (refused(Refusal::GroupExists), AlreadyExists, "GROUP_EXISTS", "NONE"),
        (refused(Refusal::SetIdBelowLast), Failed, "ID_BELOW_LAST", "NONE"),
        (refused(Refusal::SetIdBelowDeleted), Failed, "ID_BELOW_DELETED", "NONE"),
        (refused(Refusal::SetIdBelowGivenDeleted), Failed, "ID_BELOW_DELETED", "NONE"),
        (refused(Refusal::SetIdAddedBelowLength), Failed, "ADDED_BELOW_LENGTH", "NONE"),
        (refused(Refusal::LastIdDiffers(base::EntryId::MIN)), Failed, "LAST_ID_DIFFERS", "NONE"),
        (refused(Refusal::DeadLetterIsSource), InvalidArgument, "DEAD_LETTER_ELSEWHERE", "NONE"),
        (refused(Refusal::DeadLetterElsewhere), InvalidArgument, "DEAD_LETTER_ELSEWHERE", "NONE"),
        (refused(Refusal::NoPolicy), Failed, "NO_POLICY", "NONE"),
        (refused(Refusal::IdsAreNoTimes), Failed, "IDS_ARE_NO_TIMES", "NONE"),
        (refused(Refusal::Stale), DeadlineExceeded, "STALE", "UNKNOWN"),
        (refused(Refusal::TooManyKept), ResourceExhausted, "OVERLOADED", "NONE"),
        (refused(Refusal::Misplaced), Unavailable, "MISPLACED", "NONE"),
        (Ok(Reply::Nil), NotFound, "STREAM_NOT_FOUND", "NONE"),
        (Ok(Reply::Ok), Internal, "UNEXPECTED_REPLY", "UNKNOWN"),
        (Err(not_leader), Unavailable, "NOT_LEADER", "NONE"),
        (Err(ProposeError::Overloaded("memory")), ResourceExhausted, "OVERLOADED", "NONE"),
        (Err(ProposeError::DiskFull(NodeId(3))), ResourceExhausted, "DISK_FULL", "NONE"),
        (
            Err(ProposeError::NeedsFormat { needed: Format::NEWEST, used: Format::OLDEST }),
            Failed,
            "FORMAT_TOO_OLD",
            "NONE",
        ),
        (Err(ProposeError::Unknown), DeadlineExceeded, "UNKNOWN", "UNKNOWN"),
        (Err(ProposeError::Expired), Unavailable, "NO_LEADER", "NONE"),
        (Err(ProposeError::Stopped), DeadlineExceeded, "STOPPING", "UNKNOWN"),
    ]
}

#[tokio::test]
async fn every_refusal_and_failure_has_its_code_and_reason() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    for (outcome, code, reason, happened) in table() {
        server.shards.script(outcome.clone());
        let status = in_time(streams.append(append("s", "v"))).await.unwrap_err();
        let info = info(&status);
        assert_eq!((status.code(), info.reason.as_str()), (code, reason), "{outcome:?}");
        let outcome_sent = info.metadata.get("outcome").map(String::as_str);
        assert_eq!(outcome_sent, Some(happened), "{outcome:?}");
        assert!(!status.message().is_empty(), "{outcome:?}");
        assert_eq!(
            status.get_details_retry_info().is_some(),
            reason == "OVERLOADED",
            "{outcome:?}"
        );
    }
}

#[tokio::test]
async fn an_append_of_append_many_fails_like_a_single_append() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    for (outcome, code, reason, happened) in table() {
        server.shards.script(outcome.clone());
        let message = v1::AppendManyRequest { appends: vec![append("s", "v")] };
        let responses = streams.append_many(tokio_stream::once(message)).await.unwrap();
        let response = in_time(responses.into_inner().message()).await.unwrap().unwrap();
        let result = response.results.into_iter().next().unwrap().result;
        let Some(v1::append_result::Result::Failure(failure)) = result else {
            panic!("{outcome:?}: {result:?}")
        };
        assert_eq!((failure.code, failure.reason.as_str()), (code as i32, reason), "{outcome:?}");
        assert_eq!(
            failure.metadata.get("outcome").map(String::as_str),
            Some(happened),
            "{outcome:?}"
        );
    }
}

#[tokio::test]
async fn a_read_that_failed_never_has_an_unknown_outcome() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    for error in [ProposeError::Unknown, ProposeError::Stopped, ProposeError::Expired] {
        server.shards.script(Err(error.clone()));
        let request = v1::DescribeRequest { stream: "s".into(), ..Default::default() };
        let status = in_time(streams.describe(request)).await.unwrap_err();
        assert_eq!(info(&status).metadata["outcome"], "NONE", "{error}");
    }
}

#[tokio::test]
async fn an_error_names_the_leader_and_its_address() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let not_leader = ProposeError::NotLeader { shard: ShardId(3), leader: Some(NodeId(3)) };
    for (error, leader) in
        [(ProposeError::Expired, "2"), (ProposeError::Unknown, "2"), (not_leader, "3")]
    {
        server.shards.script(Err(error));
        let status = in_time(streams.append(append("s", "v"))).await.unwrap_err();
        let metadata = info(&status).metadata;
        assert_eq!(metadata["leader"], leader);
        assert_eq!(metadata["leader_address"], format!("10.0.0.{leader}:6381"));
    }
}

#[tokio::test]
async fn an_invalid_request_reaches_no_shard_and_gets_its_own_reason() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let request = append("s", "v");
    let trim = |trim| v1::AppendRequest { trim: Some(trim), ..request.clone() };
    let keep = Some(Keep::Newest(1));
    let zero = Id::ExactId(v1::EntryId { ms: 0, seq: 0 });
    let table = [
        (v1::AppendRequest { stream: "".into(), ..request.clone() }, "NO_STREAM"),
        (v1::AppendRequest { fields: vec![], ..request.clone() }, "NO_FIELDS"),
        (v1::AppendRequest { id: Some(zero), ..request.clone() }, "ID_ZERO"),
        (v1::AppendRequest { producer: "p".into(), ..request.clone() }, "PRODUCER_INCOMPLETE"),
        (v1::AppendRequest { answered: Some(0), ..request.clone() }, "NOT_NUMBERED"),
        (
            v1::AppendRequest {
                producer: "p".into(),
                request_id: "1".into(),
                id: Some(Id::Ms(5)),
                ..request.clone()
            },
            "PRODUCER_WITH_ID",
        ),
        (v1::AppendRequest { stream_text: "s".into(), ..request.clone() }, "TWO_STREAMS"),
        (
            v1::AppendRequest { fields_text: vec![Default::default()], ..request.clone() },
            "TWO_FIELDS",
        ),
        (trim(v1::Trim::default()), "NO_KEEP"),
        (trim(v1::Trim { keep, limit: Some(5), ..v1::Trim::default() }), "LIMIT_EXACT"),
    ];
    for (request, reason) in table {
        let status = in_time(streams.append(request)).await.unwrap_err();
        assert_eq!((status.code(), info(&status).reason.as_str()), (Code::InvalidArgument, reason));
        assert_eq!(info(&status).metadata["outcome"], "NONE", "{reason}");
    }
    assert_eq!(server.shards.counts().writes, 0);
}

#[tokio::test]
async fn a_refused_compression_says_that_nothing_happened_and_what_is_accepted() {
    let server = TestServer::start().await;
    let mut request = tonic::Request::new(append("s", "v"));
    request.metadata_mut().insert("grpc-encoding", "gzip".parse().unwrap());
    let status = in_time(server.streams().await.append(request)).await.unwrap_err();
    assert_eq!(status.code(), Code::Unimplemented);
    assert_eq!(info(&status).metadata["outcome"], "NONE");
    assert_eq!(status.metadata().get("grpc-accept-encoding").unwrap(), "identity");
}

#[tokio::test]
async fn a_change_of_the_nodes_says_none_only_if_it_was_refused() {
    let server = TestServer::start().await;
    let mut cluster = server.cluster().await;
    let refused = in_time(cluster.remove_node(v1::RemoveNodeRequest { node_id: 3 })).await;
    assert_eq!(info(&refused.unwrap_err()).metadata["outcome"], "NONE");
    let drain = v1::DrainNodeRequest { node_id: 3, undo: false };
    let unanswered = in_time(cluster.drain_node(drain)).await;
    assert_eq!(info(&unanswered.unwrap_err()).metadata["outcome"], "UNKNOWN");
}

/// The value of one series of the page `/metrics`; 0 if it is missing. With `prefix` cut short, the sum of several.
fn metric(prefix: &str) -> u64 {
    let page =
        metrics::render(Some(&metrics::Facts::default()), &metrics::Groups::default(), &|_| true);
    let lines = page.lines().filter(|line| line.starts_with(prefix));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn every_refusal_is_counted_by_its_reason_and_by_a_cause_if_it_lies_with_the_cluster() {
    let shards = super::cluster_rig::shards();
    let service = StreamsService::new(
        PortShards::new(shards.clone(), Default::default()),
        &super::options(),
        Default::default(),
    );
    let refusals = fake_shards::sample::every_refusal().into_iter().map(refused);
    let errors = table().into_iter().map(|it| it.0).filter(Result::is_err);
    for outcome in refusals.chain(errors) {
        let fail = async || {
            shards.script(outcome.clone());
            service.append(tonic::Request::new(append("s", "v"))).await.unwrap_err()
        };
        let status = fail().await;
        let reason = info(&status).reason;
        let by_reason = format!("weir_errors_total{{port=\"grpc\",reason=\"{reason}\"}}");
        let before = [metric(&by_reason), metric("weir_refusals_total{")];
        fail().await;
        assert!(metric(&by_reason) > before[0], "{outcome:?}");
        let lies_with_cluster = reason != "ANSWER_TOO_LARGE"
            && matches!(
                status.code(),
                Code::ResourceExhausted | Code::Unavailable | Code::DataLoss
            );
        assert!(!lies_with_cluster || metric("weir_refusals_total{") > before[1], "{outcome:?}");
    }
}
