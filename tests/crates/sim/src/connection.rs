//! A client's connection to one node: RESP over a pipe, or calls of the gRPC service. Never
//! retries: the caller decides what a missing reply means.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use checker::history::{Group, Id, Outcome, ReadEntry};
use checker::replies;
use futures::{StreamExt, stream};
use resp::{ReplyParser, Value, write_request};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::{Request, Status};
use tonic_types::StatusExt;
use weir_proto::v1;
use weir_proto::v1::streams_server::Streams;

use crate::machine::Process;
use crate::pipe::{Delay, PipeEnd};

/// Longer than any reply takes, even one of a paused node.
const REPLY_TIMEOUT: Duration = Duration::from_secs(45);

/// A RESP connection.
pub(crate) struct Connection {
    end: PipeEnd,
    parser: ReplyParser,
    input: BytesMut,
    timeout: Duration,
}

impl Connection {
    /// Connects to a process, which may have ended already.
    pub(crate) fn open(process: &Process, delay: &Delay) -> Self {
        let parser = ReplyParser::new();
        let input = BytesMut::new();
        Self { end: process.connect(delay), parser, input, timeout: REPLY_TIMEOUT }
    }

    pub(crate) fn without_timeout(self) -> Self {
        Self { timeout: Duration::MAX, ..self }
    }

    /// Sends several requests together and returns their replies; fewer if the connection is lost.
    pub(crate) async fn send<A: AsRef<[u8]>>(&mut self, requests: &[Vec<A>]) -> Vec<Value> {
        let mut replies = Vec::new();
        let limit = self.timeout;
        let asking = async {
            if !self.write(requests).await {
                return;
            }
            while replies.len() < requests.len()
                && let Some(reply) = self.receive().await
            {
                replies.push(reply);
            }
        };
        // After the timeout, replies received so far count.
        drop(timeout(limit, asking).await);
        replies
    }

    /// Sends requests without waiting for replies; false if the connection is lost.
    pub(crate) async fn write<A: AsRef<[u8]>>(&mut self, requests: &[Vec<A>]) -> bool {
        let mut output = BytesMut::new();
        requests.iter().for_each(|args| write_request(&mut output, args));
        self.end.send(&output).await
    }

    /// The next reply or published message; `None` if the connection is lost.
    pub(crate) async fn receive(&mut self) -> Option<Value> {
        loop {
            let value = self.parser.next(&mut self.input).expect("a node speaks RESP");
            if value.is_some() || !self.end.receive(&mut self.input).await {
                return value;
            }
        }
    }
}

/// Appends an entry over gRPC.
pub(crate) async fn append(
    process: &Process,
    delay: &Delay,
    key: &str,
    fields: &[(&str, &str)],
) -> Outcome<Id> {
    let field = |(name, value): &(&str, &str)| v1::Field {
        name: Bytes::copy_from_slice(name.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
    };
    let request = v1::AppendRequest {
        stream: Bytes::copy_from_slice(key.as_bytes()),
        fields: fields.iter().map(field).collect(),
        ..v1::AppendRequest::default()
    };
    let service = process.grpc();
    let calling = async move { service.append(Request::new(request)).await };
    match call_node(process, delay, calling).await {
        Some(Ok(response)) => match response.into_inner().id {
            Some(id) => Outcome::Ok((id.ms, id.seq)),
            None => Outcome::Unknown,
        },
        Some(Err(status)) if surely_did_nothing(&status) => Outcome::Fail,
        Some(Err(_)) | None => Outcome::Unknown,
    }
}

/// Reads all entries of a stream over gRPC.
pub(crate) async fn range(process: &Process, delay: &Delay, key: &str) -> Option<Vec<ReadEntry>> {
    let stream = Bytes::copy_from_slice(key.as_bytes());
    let request = v1::RangeRequest { stream, ..v1::RangeRequest::default() };
    let service = process.grpc();
    let calling = async move {
        let mut pages = service.range(Request::new(request)).await.ok()?.into_inner();
        let mut entries = Vec::new();
        while let Some(page) = pages.next().await {
            entries.extend(page.ok()?.entries.iter().map(seen));
        }
        entries.into_iter().collect::<Option<Vec<ReadEntry>>>()
    };
    call_node(process, delay, calling).await?
}

/// Describes the first group of a stream over gRPC.
pub(crate) async fn describe(process: &Process, delay: &Delay, key: &str) -> Option<Group> {
    let stream = Bytes::copy_from_slice(key.as_bytes());
    let service = process.grpc();
    let calling = async move {
        service
            .describe(Request::new(v1::DescribeRequest { stream, ..Default::default() }))
            .await
            .ok()
    };
    let description = call_node(process, delay, calling).await??.into_inner();
    let group = |group: &v1::GroupDescription| {
        let id = group.last_delivered_id.unwrap_or_default();
        Some(Group {
            last_delivered: (id.ms, id.seq),
            entries_read: group.entries_read?,
            pending: group.pending_count,
            lag: group.lag?,
        })
    };
    description.groups.first().and_then(group)
}

/// Sends one request on a `Consume` call, and ends the call after `open_for`. Returns the responses that
/// arrived.
pub(crate) async fn consume(
    process: &Process,
    delay: &Delay,
    request: v1::ConsumeRequest,
    open_for: Duration,
) -> Vec<v1::ConsumeResponse> {
    let service = process.groups();
    let calling = async move {
        let idle = stream::pending().take_until(tokio::time::sleep(open_for));
        let responses =
            service.consume_from(stream::iter([Ok(request)]).chain(idle).boxed()).await.ok()?;
        Some(responses.filter_map(|response| std::future::ready(response.ok())).collect().await)
    };
    call_node(process, delay, calling).await.flatten().unwrap_or_default()
}

pub(crate) fn seen(entry: &v1::Entry) -> Option<ReadEntry> {
    let id = entry.id?;
    let text = |at: usize| std::str::from_utf8(&entry.fields.get(at)?.value).ok();
    Some(((id.ms, id.seq), value_of(text(0), text(1))))
}

/// A message as a service takes it.
pub(crate) fn grpc_request<T>(message: T) -> Request<T> {
    Request::new(message)
}

/// Runs a call inside the node's process; `None` without a reply, at once if the process ends.
pub(crate) async fn call_node<T: Send + 'static>(
    process: &Process,
    delay: &Delay,
    call: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let there = delay();
    let back = delay();
    // A killed process never completes the call, but drops `done` with everything else.
    let (done, answer) = oneshot::channel();
    let call = tokio::spawn(process.gate.run(async move {
        tokio::time::sleep(there).await;
        drop(done.send(call.await));
    }));
    let answer = timeout(REPLY_TIMEOUT, answer).await;
    tokio::time::sleep(back).await;
    call.abort();
    answer.ok()?.ok()
}

/// Whether an error promises that nothing was written.
fn surely_did_nothing(status: &Status) -> bool {
    let details = status.get_error_details();
    let outcome = details.error_info().and_then(|info| info.metadata.get("outcome"));
    outcome.is_some_and(|outcome| outcome == "NONE")
}

/// An entry's value field: the value and the length of its padding.
pub(crate) fn value_text(value: u64, padding: &str) -> String {
    format!("{value}.{}", padding.len())
}

/// Checks an entry's fields and returns its value.
fn value_of(text: Option<&str>, padding: Option<&str>) -> u64 {
    let value = || {
        let (value, length) = text?.split_once('.')?;
        let whole = |padding: &str| padding.bytes().all(|byte| byte == b'x');
        let padding = padding.filter(|padding| whole(padding))?;
        (length.parse() == Ok(padding.len())).then(|| value.parse().ok())?
    };
    value().unwrap_or_else(|| {
        panic!("a node returned bytes that no client wrote: {text:?} {padding:?}")
    })
}

/// The value of an entry, from its list of field names and values.
fn value_in(fields: &[Value]) -> Option<u64> {
    let text = |at: usize| fields.get(at)?.as_text();
    Some(value_of(text(1), text(3)))
}

/// `[[id, [v, value, ...]], ...]`
pub(crate) fn entries_of(value: &Value) -> Option<Vec<ReadEntry>> {
    replies::entries_of(value, value_in)
}

/// Entries delivered to a consumer before that still exist, from a reply for one stream.
pub(crate) fn history_of(value: &Value) -> Option<Vec<ReadEntry>> {
    replies::history_of(value, value_in)
}

/// The entries of the first stream in a reply; `None` for an empty reply.
pub(crate) fn first_of(value: &Value) -> Option<Vec<ReadEntry>> {
    replies::first_of(value, value_in)
}

/// The entries of the first stream in a reply, including those without fields.
pub(crate) fn deliveries_of(value: &Value) -> Option<Vec<(Id, Option<u64>)>> {
    replies::deliveries_of(value, value_in)
}
