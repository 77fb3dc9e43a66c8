//! Fuzz target for every request message of the gRPC API.
//!
//! Random bytes are decoded and run against shards with a few entries. The target checks that
//! nothing panics, that accepted commands survive encoding (the shards check this), that ranges
//! respect their limit and that error texts are short. HTTP/2 itself is covered by
//! `tests/known_bugs.rs`.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use ::fuzz::{Random, Target};
use bytes::Bytes;
use futures::StreamExt;
use port_common::failure::LazyStatus;
use prost::Message;
use tonic::{Request, Status};
use tonic_types::StatusExt;
use weir_proto::v1::append_request::Id;
use weir_proto::v1::cluster_server::Cluster;
use weir_proto::v1::groups_server::Groups;
use weir_proto::v1::streams_server::Streams;
use weir_proto::v1::trim::Keep;

use super::*;

/// The largest entry, so small that random inputs exceed it.
const ENTRY_BYTES_MAX: usize = 64;
/// The longest allowed error text.
const MESSAGE_BYTES_MAX: usize = 512;
/// How many pages of a range are read.
const PAGES_MAX: usize = 20;

struct Checker {
    streams: StreamsService,
    groups: GroupsService,
    cluster: ClusterService,
}

/// Polls a call until it is ready. The shards answer at once, but a read yields to other tasks between its pages.
fn ready<T>(future: impl Future<Output = T>) -> T {
    const POLLS_MAX: usize = 100;
    let mut future = pin!(future);
    for _ in 0..POLLS_MAX {
        if let Poll::Ready(done) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return done;
        }
    }
    panic!("a call is pending although every shard has answered")
}

/// Returns the response, or checks the error.
fn checked<T>(response: Result<T, Status>) -> Option<T> {
    if let Err(status) = &response {
        let bytes = status.message().len();
        assert!(bytes <= MESSAGE_BYTES_MAX, "the error text has {bytes} bytes");
        let info = status.get_details_error_info();
        assert!(info.is_some_and(|info| info.metadata.contains_key("outcome")), "{status:?}");
    }
    response.ok()
}

/// Calls a method if the bytes are its request. Returns whether it succeeded.
fn unary<M: Message + Default, T, F: Future<Output = Result<T, Status>>>(
    bytes: &[u8],
    call: impl FnOnce(Request<M>) -> F,
) -> bool {
    M::decode(bytes).is_ok_and(|message| checked(ready(call(Request::new(message)))).is_some())
}

impl Checker {
    fn new() -> Self {
        let shards = fake_shards::sample::shard();
        let members = shards.clone();
        let shards = PortShards::new(shards, Default::default());
        let options = Options {
            entry_bytes_max: ENTRY_BYTES_MAX,
            connections_max: 10,
            access: Arc::default(),
            tls: Default::default(),
            node: None,
        };
        let stopping = CancellationToken::new();
        Self {
            streams: StreamsService::new(Arc::clone(&shards), &options, stopping.clone()),
            groups: GroupsService::new(Arc::clone(&shards), stopping.clone()),
            cluster: ClusterService::new(shards, members, &options, stopping),
        }
    }

    /// Runs an input: the first byte selects the method, the others are the message. Returns
    /// whether the request succeeded.
    fn run(&self, input: &[u8]) -> bool {
        let Some((kind, bytes)) = input.split_first() else { return false };
        match kind % 33 {
            1 => v1::AppendManyRequest::decode(bytes).is_ok_and(|many| self.append_many(many)),
            2 => v1::RangeRequest::decode(bytes).is_ok_and(|request| self.range(request)),
            0 => unary(bytes, |request| self.streams.append(request)),
            3 => unary(bytes, |request| self.streams.describe(request)),
            4 => unary(bytes, |request| self.streams.trim_stream(request)),
            5 => unary(bytes, |request| self.streams.delete_entries(request)),
            6 => unary(bytes, |request| self.streams.delete_stream(request)),
            7 => unary(bytes, |request| self.streams.tail(request)),
            9 => unary(bytes, |request| self.streams.list_streams(request)),
            10 => unary(bytes, |request| self.streams.set_retention(request)),
            11 => unary(bytes, |request| self.groups.create_group(request)),
            12 => unary(bytes, |request| self.groups.update_group(request)),
            13 => unary(bytes, |request| self.groups.seek_group(request)),
            14 => unary(bytes, |request| self.groups.settle(request)),
            15 => unary(bytes, |request| self.groups.list_pending(request)),
            16 => unary(bytes, |request| self.groups.requeue(request)),
            17 => unary(bytes, |request| self.groups.redrive(request)),
            18 => unary(bytes, |request| self.streams.append_all(request)),
            19 => unary(bytes, |request| self.streams.schedule(request)),
            20 => unary(bytes, |request| self.streams.unschedule(request)),
            21 => unary(bytes, |request| self.streams.list_scheduled(request)),
            22 => unary(bytes, |request| self.groups.pause_group(request)),
            23 => unary(bytes, |request| self.groups.get_holds(request)),
            24 => unary(bytes, |request| self.groups.declare_group(request)),
            25 => unary(bytes, |request| self.cluster.add_standby(request)),
            26 => unary(bytes, |request| self.cluster.switch_voters(request)),
            27 => unary(bytes, |request| self.cluster.set_leader_zone(request)),
            28 => unary(bytes, |request| self.cluster.lower_clock(request)),
            29 => unary(bytes, |request| self.cluster.list_keys_ahead(request)),
            30 => unary(bytes, |request| self.cluster.record_restore(request)),
            31 => unary(bytes, |request| self.groups.get_jobs(request)),
            32 => unary(bytes, |request| self.groups.cancel_job(request)),
            _ => v1::ReplaceNodeRequest::decode(bytes).is_ok_and(|request| {
                let steps = checked(ready(self.cluster.replace_node(Request::new(request))));
                steps.is_some_and(|steps| {
                    let mut steps = steps.into_inner();
                    checked(ready(steps.next()).expect("one step")).is_none()
                })
            }),
        }
    }

    /// Runs each append of a message as `AppendMany` does.
    fn append_many(&self, many: v1::AppendManyRequest) -> bool {
        let counted: usize = many.appends.iter().map(convert::append_bytes).sum();
        assert!(counted >= many.appends.len() * limits::APPEND_ROOM_BYTES);
        let succeeded = many.appends.into_iter().map(|append| {
            let status = LazyStatus::of(&self.streams.backend.shards);
            let response = self.streams.admit(append).and_then(|(shard, command)| {
                let pending = self.streams.backend.shards.write(shard, command);
                self.streams.append_response(shard, ready(pending), &status)
            });
            checked(response.map_err(Status::from)).is_some()
        });
        succeeded.filter(|succeeded| *succeeded).count() > 0
    }

    fn range(&self, request: v1::RangeRequest) -> bool {
        let limit = if request.limit == 0 { u64::MAX } else { request.limit };
        let Some(pages) = checked(ready(self.streams.range(Request::new(request)))) else {
            return false;
        };
        let mut pages = pages.into_inner();
        let mut entries = 0u64;
        for _ in 0..PAGES_MAX {
            match ready(pages.next()) {
                None => break,
                Some(page) => {
                    let Some(page) = checked(page) else { return false };
                    entries += page.entries.len() as u64;
                }
            }
        }
        assert!(entries <= limit, "{entries} entries with a limit of {limit}");
        entries > 0
    }
}

fn corpus() -> Vec<Vec<u8>> {
    let stream = Bytes::from_static(b"s");
    let id = v1::EntryId { ms: 9, seq: 1 };
    let field = |name: &'static str, value: &'static str| v1::Field {
        name: name.into(),
        value: value.into(),
    };
    let append = v1::AppendRequest {
        stream: stream.clone(),
        fields: vec![field("f", "1"), field("g", "")],
        ..v1::AppendRequest::default()
    };
    let trim = |keep, approximate, limit| Some(v1::Trim { keep: Some(keep), approximate, limit });
    let exact = v1::AppendRequest {
        id: Some(Id::ExactId(id)),
        trim: trim(Keep::Newest(2), false, None),
        must_exist: true,
        ..append.clone()
    };
    let at = v1::AppendRequest {
        id: Some(Id::Ms(20)),
        trim: trim(Keep::From(id), true, Some(5)),
        ..append.clone()
    };
    let many = v1::AppendManyRequest { appends: vec![append.clone(), exact.clone(), at.clone()] };
    let range = v1::RangeRequest { stream: stream.clone(), ..v1::RangeRequest::default() };
    let back = v1::RangeRequest {
        end: Some(id),
        limit: 2,
        reverse: true,
        filter: "f=2".into(),
        ..range.clone()
    };
    let shorten = v1::TrimStreamRequest {
        stream: "s".into(),
        trim: trim(Keep::Newest(1), false, None),
        ..Default::default()
    };
    let delete = v1::DeleteEntriesRequest {
        stream_bytes: stream.clone(),
        ids: vec![id],
        ..Default::default()
    };
    let new_node = Some(v1::Node { id: 4, peer: "n:1".into(), ..v1::Node::default() });
    let replace = v1::ReplaceNodeRequest { old_node_id: 3, new_node };
    let input = |kind: u8, bytes: Vec<u8>| [&[kind][..], &bytes].concat();
    vec![
        input(0, append.encode_to_vec()),
        input(0, exact.encode_to_vec()),
        input(0, at.encode_to_vec()),
        input(1, many.encode_to_vec()),
        input(2, range.encode_to_vec()),
        input(2, back.encode_to_vec()),
        input(3, v1::DescribeRequest { stream, ..Default::default() }.encode_to_vec()),
        input(4, shorten.encode_to_vec()),
        input(5, delete.encode_to_vec()),
        input(
            6,
            v1::DeleteStreamRequest { stream: "s".into(), ..Default::default() }.encode_to_vec(),
        ),
        input(7, v1::TailRequest { stream: "s".into(), ..Default::default() }.encode_to_vec()),
        input(8, replace.encode_to_vec()),
    ]
}

fn corpus_of_groups() -> Vec<Vec<u8>> {
    // Messages that follow each other are decoded as one, and these all name their group alike.
    let input = |kind: u8, group: &str, fields: Vec<u8>| {
        let names =
            v1::GetGroupRequest { stream: "s".into(), group: group.into(), ..Default::default() };
        [vec![kind], names.encode_to_vec(), fields].concat()
    };
    let policy = Some(v1::Policy {
        backoff_ms: vec![0, 10],
        deliveries_max: 2,
        dead_letter_stream: "{s}d".into(),
        controls: Some(v1::Controls { order_by: "f".into(), ..Default::default() }),
        ..Default::default()
    });
    let position = Some(v1::Position { position: Some(v1::position::Position::TimeMs(5)) });
    let settlements = vec![v1::Settlement {
        token: "1-1-1".into(),
        action: v1::Action::DeadLetter.into(),
        delay_ms: None,
        reason: "é".into(),
        ..Default::default()
    }];
    let page_token = "1-1-9-9".into();
    let pause = v1::PauseGroupRequest { duration_ms: Some(5), ..Default::default() };
    let quotas = Some(v1::Quotas { fair_by: "f".into(), per_key: 2, ..Default::default() });
    let patch = v1::PolicyPatch {
        options: vec!["ack_wait_ms".into(), "fair_by".into(), "per_key".into()],
        policy: Some(v1::Policy { quotas, ..Default::default() }),
    };
    let change = Some(v1::update_group_request::Change::Patch(patch.clone()));
    let declare = v1::DeclareGroupRequest { patch: Some(patch), ..Default::default() };
    vec![
        input(12, "g", v1::UpdateGroupRequest { change, ..Default::default() }.encode_to_vec()),
        input(24, "new", declare.encode_to_vec()),
        input(
            11,
            "new",
            v1::CreateGroupRequest { policy, position, ..Default::default() }.encode_to_vec(),
        ),
        input(13, "g", v1::SeekGroupRequest { position, ..Default::default() }.encode_to_vec()),
        input(14, "g", v1::SettleRequest { settlements, ..Default::default() }.encode_to_vec()),
        input(15, "g", v1::ListPendingRequest { page_token, ..Default::default() }.encode_to_vec()),
        input(22, "g", pause.encode_to_vec()),
        input(23, "g", Vec::new()),
    ]
}

fn corpus_of_queues() -> Vec<Vec<u8>> {
    let input = |kind: u8, fields: Vec<u8>| {
        let stream = v1::DeleteStreamRequest { stream: "s".into(), ..Default::default() };
        [vec![kind], stream.encode_to_vec(), fields].concat()
    };
    let fields = vec![v1::Field { name: "f".into(), value: "1".into() }];
    let entry = v1::NewEntry { fields: fields.clone(), ..Default::default() };
    let all = v1::AppendAllRequest {
        entries: vec![entry.clone(), entry],
        producer: "p".into(),
        request_id: "1".into(),
        ..Default::default()
    };
    let due = Some(v1::schedule_request::Due::DelayMs(5));
    let schedule = v1::ScheduleRequest { fields, due, name: "n".into(), ..Default::default() };
    let cancel = v1::UnscheduleRequest { name: "n".into(), ..Default::default() };
    let list = v1::ListScheduledRequest { page_token: "1-1".into(), ..Default::default() };
    vec![
        input(18, all.encode_to_vec()),
        input(19, schedule.encode_to_vec()),
        input(20, cancel.encode_to_vec()),
        input(21, list.encode_to_vec()),
    ]
}

/// Valid requests that the fake cluster may refuse after it has parsed them.
fn corpus_beyond_the_fakes() -> Vec<Vec<u8>> {
    let input = |kind: u8, bytes: Vec<u8>| [vec![kind], bytes].concat();
    let cron = "*/5 2 * * MON".into();
    let repeat = v1::Repeat { cron, zone: "Europe/Berlin".into(), ..Default::default() };
    let schedule = v1::ScheduleRequest {
        stream: "s".into(),
        name: "n".into(),
        due: Some(v1::schedule_request::Due::Repeat(repeat)),
        fields: vec![v1::Field { name: "f".into(), value: "1".into() }],
        ..Default::default()
    };
    let node = Some(v1::Node { id: 4, peer: "n:1".into(), ..Default::default() });
    let record = Some(v1::RestoreRecord { backup_id: 1, ..Default::default() });
    vec![
        input(19, schedule.encode_to_vec()),
        input(25, v1::AddStandbyRequest { node }.encode_to_vec()),
        input(26, v1::SwitchVotersRequest { node_ids: vec![4] }.encode_to_vec()),
        input(27, v1::SetLeaderZoneRequest { zone: Some("a".into()) }.encode_to_vec()),
        input(28, Vec::new()),
        input(29, v1::ListKeysAheadRequest { shard: 0, position: 1 }.encode_to_vec()),
        input(30, v1::RecordRestoreRequest { record }.encode_to_vec()),
    ]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_grpc() {
    let corpus = [corpus(), corpus_of_groups(), corpus_of_queues()].concat();
    for (index, input) in corpus.iter().enumerate() {
        assert!(Checker::new().run(input), "request {index} of the corpus fails");
    }
    let corpus = [corpus, corpus_beyond_the_fakes()].concat();
    let make = |random: &mut Random| {
        let mut input = random.pick(&corpus).clone();
        let other = random.pick(&corpus).clone();
        (0..1 + random.below(3)).for_each(|_| random.vary(&mut input, &other));
        input
    };
    let corpus = corpus.clone();
    let target = Target { name: "grpc", inputs_count: 100_000, corpus, make: &make };
    target.run(|| {
        let checker = Checker::new();
        move |input: &[u8]| {
            checker.run(input);
        }
    });
}

/// A command with an incomplete policy would not decode from the log. The fake shards panic if they get one.
#[test]
fn a_declared_option_is_refused_without_the_one_that_it_needs() {
    let quotas =
        v1::Quotas { per_key: 2, rate_deliveries: 2, rate_window_ms: 10, ..Default::default() };
    let policy = v1::Policy { quotas: Some(quotas), ..Default::default() };
    let is_accepted = |options: &[&str]| {
        let options = options.iter().map(|name| (*name).to_owned()).collect();
        let request = v1::DeclareGroupRequest {
            stream: "s".into(),
            group: "new".into(),
            patch: Some(v1::PolicyPatch { options, policy: Some(policy.clone()) }),
            ..Default::default()
        };
        // The first byte of an input selects the call; 24 is DeclareGroup.
        Checker::new().run(&[vec![24], request.encode_to_vec()].concat())
    };
    assert!(is_accepted(&["rate_deliveries", "rate_window_ms"]));
    for option in ["per_key", "rate_deliveries", "rate_window_ms"] {
        assert!(!is_accepted(&[option]), "{option}");
    }
}
