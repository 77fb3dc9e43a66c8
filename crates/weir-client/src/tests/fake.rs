//! `FakeNode`: a gRPC server whose failures are scripted by tests. It runs on a thread of its own,
//! so that killing it also closes its connections.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_types::{ErrorDetails, StatusExt};
use weir_proto::v1;
use weir_proto::v1::append_result::Result as AppendOutcome;
use weir_proto::v1::streams_server::{Streams, StreamsServer};

/// A scripted reply to one call, instead of success.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Failure(Status),
    /// The call is never answered.
    Silence,
}

impl Reply {
    fn failure(code: Code, reason: &str, metadata: &[(&str, &str)]) -> Self {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let mut details = ErrorDetails::with_error_info(
            reason,
            "weir",
            metadata.iter().map(owned).collect::<std::collections::HashMap<_, _>>(),
        );
        if reason == "OVERLOADED" {
            details.set_retry_info(Some(std::time::Duration::from_millis(1)));
        }
        Self::Failure(Status::with_error_details(code, reason, details))
    }

    /// A failure that certainly had no effect.
    pub(super) fn nothing_happened(reason: &str) -> Self {
        Self::failure(Code::Unavailable, reason, &[("outcome", "NONE")])
    }

    /// A failure whose outcome is unknown.
    pub(super) fn unknown() -> Self {
        Self::failure(Code::DeadlineExceeded, "UNKNOWN", &[("outcome", "UNKNOWN")])
    }

    /// A timeout of a write that the node never sent to a leader.
    pub(super) fn nothing_happened_before_deadline() -> Self {
        Self::failure(Code::DeadlineExceeded, "NO_LEADER", &[("outcome", "NONE")])
    }

    /// A refusal that names the leader.
    pub(super) fn leader_is(address: &str) -> Self {
        let metadata = [("outcome", "NONE"), ("leader_address", address)];
        Self::failure(Code::Unavailable, "NOT_LEADER", &metadata)
    }

    /// A refusal because a limit is reached.
    pub(super) fn exhausted(reason: &str) -> Self {
        Self::failure(Code::ResourceExhausted, reason, &[("outcome", "NONE")])
    }
}

#[derive(Default)]
struct Inner {
    /// Replies to the next unary calls.
    script: VecDeque<Reply>,
    /// The first field's value of each append.
    values: Vec<String>,
    /// The name in each request to schedule an entry, whatever its reply was.
    names: Vec<Bytes>,
    /// The `authorization` header of each call.
    passwords: Vec<Option<String>>,
    /// The client's end of the connection of each call.
    peers: Vec<Option<SocketAddr>>,
    /// The number of `range` calls.
    ranges: usize,
    /// The number of appends in each message of `append_many`.
    batches: Vec<usize>,
    /// After this many messages a streaming call ends as if the node was stopping.
    stop_after: Option<usize>,
    /// After this many messages a streaming call gets no more replies.
    silent_after: Option<usize>,
    /// A message with more bytes ends its call, and later messages are not read.
    message_bytes_max: Option<usize>,
}

#[derive(Clone)]
struct Service {
    inner: Arc<Mutex<Inner>>,
    /// The number of unary calls and appends received.
    received: watch::Sender<usize>,
}

/// A node with scripted failures. Appends succeed unless the test says otherwise.
pub(super) struct FakeNode {
    pub(super) address: String,
    service: Service,
    alive: watch::Sender<bool>,
    ended: watch::Receiver<bool>,
}

impl FakeNode {
    pub(super) fn start() -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let service = Service { inner: Arc::default(), received: watch::Sender::new(0) };
        let server = StreamsServer::new(service.clone());
        let (alive, mut killed) = watch::channel(true);
        let (end, ended) = watch::channel(false);
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.unwrap();
            runtime.block_on(async {
                let incoming = TcpListenerStream::new(TcpListener::from_std(listener).unwrap());
                let router = tonic::transport::Server::builder().add_service(server);
                tokio::select! {
                    served = router.serve_with_incoming(incoming) => served.unwrap(),
                    _ = killed.wait_for(|alive| !alive) => {}
                }
            });
            // This closes the connections.
            drop(runtime);
            end.send_replace(true);
        });
        Self { address, service, alive, ended }
    }

    fn with<T>(&self, access: impl FnOnce(&mut Inner) -> T) -> T {
        self.service.with(access)
    }

    /// Scripts the reply to the next unary call that has none yet.
    pub(super) fn script(&self, reply: Reply) {
        self.with(|inner| inner.script.push_back(reply));
    }

    pub(super) fn stop_after(&self, messages: usize) {
        self.with(|inner| inner.stop_after = Some(messages));
    }

    pub(super) fn limit_messages(&self, bytes_max: usize) {
        self.with(|inner| inner.message_bytes_max = Some(bytes_max));
    }

    pub(super) fn silent_after(&self, messages: usize) {
        self.with(|inner| inner.silent_after = Some(messages));
    }

    /// Stops the node without any reply. Its port is closed when this returns.
    pub(super) fn kill(&self) {
        self.alive.send_replace(false);
        let mut ended = self.ended.clone();
        while !*ended.borrow_and_update() {
            std::thread::yield_now();
        }
    }

    /// Waits until the node has received this many unary calls and appends of `append_many`.
    pub(super) async fn received(&self, count: usize) {
        self.service.received.subscribe().wait_for(|received| *received >= count).await.unwrap();
    }

    /// The values appended at this node, in order.
    pub(super) fn values(&self) -> Vec<String> {
        self.with(|inner| inner.values.clone())
    }

    pub(super) fn names(&self) -> Vec<Bytes> {
        self.with(|inner| inner.names.clone())
    }

    pub(super) fn passwords(&self) -> Vec<Option<String>> {
        self.with(|inner| inner.passwords.clone())
    }

    pub(super) fn peers(&self) -> Vec<Option<SocketAddr>> {
        self.with(|inner| inner.peers.clone())
    }

    pub(super) fn batches(&self) -> Vec<usize> {
        self.with(|inner| inner.batches.clone())
    }

    pub(super) fn ranges(&self) -> usize {
        self.with(|inner| inner.ranges)
    }
}

impl Drop for FakeNode {
    fn drop(&mut self) {
        self.alive.send_replace(false);
    }
}

impl Service {
    fn with<T>(&self, access: impl FnOnce(&mut Inner) -> T) -> T {
        access(&mut self.inner.lock().unwrap())
    }

    fn record_caller<T>(&self, request: &Request<T>) {
        let value = request.metadata().get("authorization");
        let password = value.map(|value| value.to_str().unwrap().to_owned());
        self.with(|inner| inner.passwords.push(password));
        self.with(|inner| inner.peers.push(request.remote_addr()));
    }

    /// Gives the scripted reply to a unary call, if there is one.
    async fn scripted<T>(&self, request: &Request<T>) -> Result<(), Status> {
        self.record_caller(request);
        let reply = self.with(|inner| inner.script.pop_front());
        self.received.send_modify(|received| *received += 1);
        match reply {
            None => Ok(()),
            Some(Reply::Failure(status)) => Err(status),
            Some(Reply::Silence) => std::future::pending().await,
        }
    }

    fn append(&self, append: v1::AppendRequest) -> v1::AppendResponse {
        let value = String::from_utf8(append.fields[0].value.to_vec()).unwrap();
        let seq = self.with(|inner| {
            inner.values.push(value);
            inner.values.len() as u64
        });
        v1::AppendResponse { id: Some(v1::EntryId { ms: 1, seq }) }
    }

    fn is_too_big(&self, message: &Result<v1::AppendManyRequest, Status>) -> bool {
        let bytes_max = self.with(|inner| inner.message_bytes_max);
        let appends = message.iter().flat_map(|message| &message.appends);
        let fields = appends.flat_map(|append| &append.fields);
        let bytes: usize = fields.map(|field| field.value.len()).sum();
        bytes_max.is_some_and(|bytes_max| bytes >= bytes_max)
    }

    async fn answer(
        &self,
        index: usize,
        message: Result<v1::AppendManyRequest, Status>,
    ) -> Result<v1::AppendManyResponse, Status> {
        let (stop, silent) = self.with(|inner| (inner.stop_after, inner.silent_after));
        if stop.is_some_and(|stop| index >= stop) {
            let Reply::Failure(status) = Reply::nothing_happened("STOPPING") else {
                unreachable!()
            };
            return Err(status);
        }
        if self.is_too_big(&message) {
            let refusal = Reply::failure(Code::InvalidArgument, "MESSAGE_TOO_BIG", &[]);
            let Reply::Failure(status) = refusal else { unreachable!() };
            return Err(status);
        }
        let appends = message?.appends;
        self.received.send_modify(|received| *received += appends.len());
        self.with(|inner| inner.batches.push(appends.len()));
        if silent.is_some_and(|silent| index >= silent) {
            return std::future::pending().await;
        }
        let result = |append| v1::AppendResult {
            result: Some(AppendOutcome::Appended(self.append(append))),
        };
        Ok(v1::AppendManyResponse {
            results: appends.into_iter().map(result).collect(),
            leaders: Vec::new(),
        })
    }
}

/// How many messages of a call are handled concurrently. Messages are also received after one that
/// gets no reply.
const CONCURRENT_MESSAGES: usize = 16;

/// The responses of a call. After `stop` of them it fails as if the node was stopping.
fn until_stopped<T: Send + 'static>(
    responses: impl Iterator<Item = T>,
    stop: Option<usize>,
) -> BoxStream<'static, Result<T, Status>> {
    let responses =
        responses.enumerate().map(|(index, response)| match Reply::nothing_happened("STOPPING") {
            Reply::Failure(status) if stop.is_some_and(|stop| index >= stop) => Err(status),
            _ => Ok(response),
        });
    futures::stream::iter(responses.collect::<Vec<_>>()).boxed()
}

#[tonic::async_trait]
impl Streams for Service {
    async fn append_multi(
        &self,
        _: Request<v1::AppendMultiRequest>,
    ) -> Result<Response<v1::AppendMultiResponse>, Status> {
        Err(Status::unimplemented("AppendMulti"))
    }

    async fn expire_stream(
        &self,
        _: Request<v1::ExpireStreamRequest>,
    ) -> Result<Response<v1::ExpireStreamResponse>, Status> {
        Err(Status::unimplemented("ExpireStream"))
    }

    async fn erase(
        &self,
        _: Request<v1::EraseRequest>,
    ) -> Result<Response<v1::EraseResponse>, Status> {
        Err(Status::unimplemented("Erase"))
    }

    async fn issue_token(
        &self,
        _: Request<v1::IssueTokenRequest>,
    ) -> Result<Response<v1::IssueTokenResponse>, Status> {
        Err(Status::unimplemented("IssueToken"))
    }

    async fn revoke_tokens(
        &self,
        _: Request<v1::RevokeTokensRequest>,
    ) -> Result<Response<v1::RevokeTokensResponse>, Status> {
        Err(Status::unimplemented("RevokeTokens"))
    }

    async fn count_entries(
        &self,
        _: Request<v1::CountEntriesRequest>,
    ) -> Result<Response<v1::CountEntriesResponse>, Status> {
        Err(Status::unimplemented("CountEntries"))
    }

    async fn append(
        &self,
        request: Request<v1::AppendRequest>,
    ) -> Result<Response<v1::AppendResponse>, Status> {
        self.scripted(&request).await?;
        Ok(Response::new(self.append(request.into_inner())))
    }

    type AppendManyStream = BoxStream<'static, Result<v1::AppendManyResponse, Status>>;

    async fn append_many(
        &self,
        request: Request<Streaming<v1::AppendManyRequest>>,
    ) -> Result<Response<Self::AppendManyStream>, Status> {
        self.record_caller(&request);
        let service = self.clone();
        let reader = self.clone();
        let mut refused = false;
        // The last message is the one that is too big.
        let messages = request.into_inner().take_while(move |message| {
            let continues = !refused;
            refused |= reader.is_too_big(message);
            std::future::ready(continues)
        });
        let answers = messages.enumerate().map(move |(index, message)| {
            let service = service.clone();
            async move { service.answer(index, message).await }
        });
        let mut failed = false;
        // The last answer is the first error.
        let answers = answers.buffered(CONCURRENT_MESSAGES).take_while(move |answer| {
            let continues = !failed;
            failed |= answer.is_err();
            std::future::ready(continues)
        });
        Ok(Response::new(answers.boxed()))
    }

    type RangeStream = BoxStream<'static, Result<v1::RangeResponse, Status>>;

    async fn range(
        &self,
        request: Request<v1::RangeRequest>,
    ) -> Result<Response<Self::RangeStream>, Status> {
        self.record_caller(&request);
        let request = request.into_inner();
        let start = request.start.map_or(1, |id| id.seq);
        let end = request.end.map_or(20, |id| id.seq.min(20));
        let mut ids: Vec<u64> = (start..=end).collect();
        if request.reverse {
            ids.reverse();
        }
        if request.limit > 0 {
            ids.truncate(usize::try_from(request.limit).unwrap());
        }
        let (stop, silent) = self.with(|inner| {
            inner.ranges += 1;
            (inner.stop_after, inner.silent_after)
        });
        let entry = |seq: &u64| v1::Entry {
            id: Some(v1::EntryId { ms: 1, seq: *seq }),
            fields: vec![v1::Field { name: "n".into(), value: Bytes::new() }],
        };
        let pages = ids.chunks(5).map(|ids| v1::RangeResponse {
            entries: ids.iter().map(entry).collect(),
            ..Default::default()
        });
        let pages = until_stopped(pages, stop);
        Ok(Response::new(match silent {
            Some(count) => pages.take(count).chain(futures::stream::pending()).boxed(),
            None => pages.boxed(),
        }))
    }

    async fn describe(
        &self,
        request: Request<v1::DescribeRequest>,
    ) -> Result<Response<v1::DescribeResponse>, Status> {
        self.scripted(&request).await?;
        Ok(Response::new(v1::DescribeResponse { shard: 7, ..v1::DescribeResponse::default() }))
    }

    type TailStream = BoxStream<'static, Result<v1::TailResponse, Status>>;

    /// Returns the entries up to 1-20 one by one, and waits. "From now on" is after 1-10.
    async fn tail(
        &self,
        request: Request<v1::TailRequest>,
    ) -> Result<Response<Self::TailStream>, Status> {
        self.record_caller(&request);
        let first = request.into_inner().after.map_or(10, |after| after.seq);
        let response = move |seq| {
            let id = Some(v1::EntryId { ms: 1, seq });
            let entries = (seq > first).then(|| v1::Entry { id, fields: vec![] });
            v1::TailResponse {
                entries: entries.into_iter().collect(),
                after: id,
                ..Default::default()
            }
        };
        let stop = self.with(|inner| inner.stop_after);
        let responses = until_stopped((first..=20).map(response), stop);
        Ok(Response::new(responses.chain(futures::stream::pending()).boxed()))
    }

    async fn schedule(
        &self,
        request: Request<v1::ScheduleRequest>,
    ) -> Result<Response<v1::ScheduleResponse>, Status> {
        let name_bytes = request.get_ref().name_bytes.clone();
        self.with(|inner| inner.names.push(name_bytes.clone()));
        self.scripted(&request).await?;
        Ok(Response::new(v1::ScheduleResponse { name: String::new(), name_bytes }))
    }

    async fn append_all(
        &self,
        _: Request<v1::AppendAllRequest>,
    ) -> Result<Response<v1::AppendAllResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn unschedule(
        &self,
        _: Request<v1::UnscheduleRequest>,
    ) -> Result<Response<v1::UnscheduleResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn list_scheduled(
        &self,
        _: Request<v1::ListScheduledRequest>,
    ) -> Result<Response<v1::ListScheduledResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn set_defaults(
        &self,
        _: Request<v1::SetDefaultsRequest>,
    ) -> Result<Response<v1::SetDefaultsResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn delete_defaults(
        &self,
        _: Request<v1::DeleteDefaultsRequest>,
    ) -> Result<Response<v1::DeleteDefaultsResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn list_defaults(
        &self,
        _: Request<v1::ListDefaultsRequest>,
    ) -> Result<Response<v1::ListDefaultsResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn trim_stream(
        &self,
        _: Request<v1::TrimStreamRequest>,
    ) -> Result<Response<v1::TrimStreamResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn delete_entries(
        &self,
        _: Request<v1::DeleteEntriesRequest>,
    ) -> Result<Response<v1::DeleteEntriesResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn list_streams(
        &self,
        _: Request<v1::ListStreamsRequest>,
    ) -> Result<Response<v1::ListStreamsResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn set_retention(
        &self,
        _: Request<v1::SetRetentionRequest>,
    ) -> Result<Response<v1::SetRetentionResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }

    async fn delete_stream(
        &self,
        _: Request<v1::DeleteStreamRequest>,
    ) -> Result<Response<v1::DeleteStreamResponse>, Status> {
        Err(Status::unimplemented("tests with real nodes cover this"))
    }
}
