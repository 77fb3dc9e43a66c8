//! `append_many`: pipelined appends on one gRPC call, with results in order.
//!
//! Every append taken from the caller gets exactly one result. When a call ends, the unanswered
//! appends are either known not to have happened (the node shut down cleanly or was never reached):
//! then they are sent again, in the same order, to another node. Or their outcome is unknown: then
//! each of them gets [`Error::Unknown`] and nothing more is sent.
//!
//! While all appends belong to one shard, the call follows that shard's leader: it ends once its appends are answered.

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;

use futures::stream::Peekable;
use futures::{FutureExt, Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use weir_proto::v1;
use weir_proto::v1::append_result::Result as AppendOutcome;

use crate::call::Retries;
use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, failure, next_step};
use crate::{Append, Client, Detail, EntryId, Error, limits};

type Appends = Peekable<Pin<Box<dyn Stream<Item = Append> + Send>>>;
type Results = mpsc::Sender<Result<EntryId, Error>>;
type Messages = mpsc::Sender<v1::AppendManyRequest>;

impl Client {
    /// Appends entries without waiting for each one, and returns one result for each, in order.
    /// Entries of one stream are appended in the order of `appends`.
    ///
    /// An append that the server refuses does not stop those after it. If the connection fails
    /// while appends are unanswered, each of them gets [`Error::Unknown`], no more are taken from
    /// `appends` and the results end. A [`Producer`](crate::Producer) goes on instead.
    ///
    /// One node gets all appends. That is their leader only while they belong to one shard.
    ///
    /// If the caller stops taking results, the client stops taking appends. Must be called within
    /// a tokio runtime.
    pub fn append_many<S: Stream<Item = Append> + Send + 'static>(
        &self,
        appends: S,
    ) -> impl Stream<Item = Result<EntryId, Error>> + Send + Unpin + use<S> {
        let (results, receiver) = mpsc::channel(limits::RESULTS);
        let appender = Appender {
            client: self.clone(),
            appends: (Box::pin(appends) as Pin<Box<dyn Stream<Item = Append> + Send>>).peekable(),
            appends_ended: false,
            unanswered: VecDeque::new(),
            unanswered_bytes: 0,
            answered_count: 0,
            shards: BTreeSet::new(),
            results,
        };
        tokio::spawn(appender.run());
        ReceiverStream::new(receiver)
    }
}

/// The task behind one `append_many`.
struct Appender {
    client: Client,
    appends: Appends,
    appends_ended: bool,
    /// Appends taken from the caller and not yet answered, in order.
    unanswered: VecDeque<Unanswered>,
    unanswered_bytes: usize,
    answered_count: u64,
    /// The first slots of the shards that responses have named.
    shards: BTreeSet<u32>,
    results: Results,
}

struct Unanswered {
    append: Append,
    bytes: usize,
}

/// How a gRPC call ended.
enum CallEnd {
    /// Every append is answered, or the caller dropped the results.
    Done,
    /// Every append that was sent is answered, and the next ones should go to another node.
    LeaderElsewhere,
    /// No unanswered append happened.
    NothingHappened { error: Error, leader: Option<String> },
    /// The first unanswered append was refused because of its size. It had a message of its own;
    /// no later append happened.
    TooLarge(Error),
    /// Unanswered appends may have happened.
    Unknown(Error),
}

impl Appender {
    async fn run(mut self) {
        let mut retries = Retries::new(&self.client);
        loop {
            let was_idle = self.unanswered.is_empty();
            if !self.has_work().await {
                return;
            }
            if let Err(error) = self.client.check_cluster().await {
                return self.fail(error).await;
            }
            if was_idle {
                // The timeout counts from the first unanswered append: the producer may have been
                // idle for long.
                retries = Retries::new(&self.client);
            }
            let node = self.client.node_for(&self.unanswered[0].append.stream);
            let answered_before = self.answered_count;
            let end = self.call(&node).await;
            let (error, leader) = match end {
                CallEnd::Done => return,
                CallEnd::LeaderElsewhere => continue,
                CallEnd::NothingHappened { error, leader } => (error, leader),
                CallEnd::TooLarge(error) => match self.answer_next(Err(error)).await {
                    Ok(()) => {
                        retries = Retries::new(&self.client);
                        continue;
                    }
                    Err(_) => return,
                },
                CallEnd::Unknown(error) => {
                    self.client.leave(&node, None);
                    // Without unanswered appends no outcome is unknown.
                    match error {
                        Error::Unknown(_) if self.unanswered.is_empty() => continue,
                        error => return self.fail(error).await,
                    }
                }
            };
            self.client.leave(&node, leader.as_deref());
            if self.unanswered.is_empty() {
                continue;
            }
            if self.answered_count > answered_before {
                // The call made progress, so the timeout starts again.
                retries = Retries::new(&self.client);
            }
            if let Err(error) = retries.pause(None, error).await {
                return self.fail(error).await;
            }
        }
    }

    /// Waits until an append is unanswered. Returns `false` if none will be: the caller's stream
    /// ended or the caller dropped the results.
    async fn has_work(&mut self) -> bool {
        if self.unanswered.is_empty() && !self.appends_ended {
            tokio::select! {
                () = self.results.closed() => {}
                first = self.appends.next() => match first {
                    Some(first) => drop(self.track(&first)),
                    None => self.appends_ended = true,
                },
            }
        }
        !self.unanswered.is_empty()
    }

    /// Answers every unanswered append with `error`. If there is none, waits for the next append
    /// and answers that.
    async fn fail(mut self, error: Error) {
        if !self.has_work().await {
            return;
        }
        for _ in 0..self.unanswered.len() {
            if self.results.send(Err(error.clone())).await.is_err() {
                return;
            }
        }
    }

    /// Runs one gRPC call at `node`. It begins with the appends that earlier calls left unanswered.
    async fn call(&mut self, node: &ChosenNode) -> CallEnd {
        let (messages, receiver) = mpsc::channel(limits::WAITING_APPENDS);
        for message in self.unanswered_messages() {
            // The channel has room: there are no more messages than unanswered appends.
            drop(messages.try_send(message));
        }
        let request = self.client.request(ReceiverStream::new(receiver));
        let mut streams = node.streams();
        let deadline = Instant::now() + self.client.0.timeout;
        let response = tokio::time::timeout_at(deadline, streams.append_many(request));
        match response.await {
            Ok(Ok(response)) => self.transfer(node, messages, response.into_inner()).await,
            Ok(Err(status)) => end_of(&status),
            Err(_) => CallEnd::Unknown(timed_out()),
        }
    }

    /// The unanswered appends, batched into messages.
    fn unanswered_messages(&self) -> Vec<v1::AppendManyRequest> {
        let mut messages: Vec<v1::AppendManyRequest> = Vec::new();
        let mut last_bytes = 0;
        for Unanswered { append, bytes } in &self.unanswered {
            let append = append.clone().into();
            let fits = last_bytes + bytes <= limits::BATCH_BYTES;
            match messages.last_mut() {
                Some(last) if fits && last.appends.len() < limits::BATCH_APPENDS => {
                    last.appends.push(append);
                    last_bytes += bytes;
                }
                _ => {
                    messages.push(v1::AppendManyRequest { appends: vec![append] });
                    last_bytes = *bytes;
                }
            }
        }
        messages
    }

    /// Sends appends and delivers results until the call ends.
    async fn transfer(
        &mut self,
        node: &ChosenNode,
        messages: Messages,
        mut responses: Streaming<v1::AppendManyResponse>,
    ) -> CallEnd {
        let mut messages = Some(messages);
        // When the node last replied, or when the first unanswered append was sent.
        let mut progress_at = Instant::now();
        let mut is_moving = false;
        loop {
            if self.appends_ended && self.unanswered.is_empty() {
                messages = None;
            } else if is_moving && self.unanswered.is_empty() {
                return CallEnd::LeaderElsewhere;
            }
            let room = !is_moving
                && self.unanswered_bytes < limits::WAITING_BYTES
                && self.unanswered.len() < limits::WAITING_APPENDS;
            let idle = self.unanswered.is_empty();
            tokio::select! {
                biased;
                () = self.results.closed() => return CallEnd::Done,
                response = responses.message() => {
                    is_moving |= matches!(&response, Ok(Some(it)) if self.follows_leader(node, it));
                    if let Err(end) = self.deliver(response).await {
                        return end;
                    }
                    // Read the clock only here: the caller may have been slow to take the results.
                    progress_at = Instant::now();
                }
                first = self.appends.next(), if room && !self.appends_ended => {
                    if idle {
                        progress_at = Instant::now();
                    }
                    match (first, &messages) {
                        (Some(first), Some(messages)) => {
                            let message = self.batch(first);
                            // Sending fails only after the call has ended; then `responses`
                            // returns the reason.
                            drop(messages.try_send(message));
                        }
                        _ => self.appends_ended = true,
                    }
                }
                () = sleep_until(progress_at + self.client.0.timeout), if !idle => {
                    return CallEnd::Unknown(timed_out());
                }
            }
        }
    }

    /// Notes the leaders that a response names. Returns whether the call should move away from `node`.
    fn follows_leader(&mut self, node: &ChosenNode, response: &v1::AppendManyResponse) -> bool {
        self.client.note_leaders(&response.leaders);
        self.shards.extend(response.leaders.iter().map(|it| it.first_slot));
        let answered = self.unanswered.front().filter(|_| self.shards.len() == 1);
        answered.is_some_and(|it| self.client.has_leader_elsewhere(&it.append.stream, node))
    }

    /// Combines `first` and the appends that are ready after it into one message. A large append
    /// gets a message of its own, because a node refuses a message that is too large as a whole.
    fn batch(&mut self, first: Append) -> v1::AppendManyRequest {
        let mut appends = Vec::new();
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(append) = next.take() {
            bytes += self.track(&append);
            appends.push(append.into());
            if bytes >= limits::BATCH_BYTES || appends.len() >= limits::BATCH_APPENDS {
                break;
            }
            match Pin::new(&mut self.appends).peek().now_or_never() {
                Some(None) => self.appends_ended = true,
                Some(Some(append)) if append.bytes() < limits::BATCH_BYTES => {
                    next = self.appends.next().now_or_never().flatten();
                }
                Some(Some(_)) | None => {}
            }
        }
        v1::AppendManyRequest { appends }
    }

    /// Records an append as unanswered and returns its size.
    fn track(&mut self, append: &Append) -> usize {
        let bytes = append.bytes();
        self.unanswered_bytes += bytes;
        self.unanswered.push_back(Unanswered { append: append.clone(), bytes });
        bytes
    }

    /// Delivers the results of a response. Returns `Err` if the call has ended.
    async fn deliver(
        &mut self,
        response: Result<Option<v1::AppendManyResponse>, Status>,
    ) -> Result<(), CallEnd> {
        let results = match response {
            Ok(Some(response)) => response.results,
            Ok(None) if self.appends_ended && self.unanswered.is_empty() => {
                return Err(CallEnd::Done);
            }
            Ok(None) => {
                let detail = Detail::new("the node ended the call");
                return Err(CallEnd::Unknown(Error::Unknown(detail)));
            }
            Err(status) => return Err(end_of(&status)),
        };
        for result in results {
            self.answer_next(result_of(result)).await?;
        }
        Ok(())
    }

    /// Sends the caller the result of the first unanswered append.
    async fn answer_next(&mut self, result: Result<EntryId, Error>) -> Result<(), CallEnd> {
        let Some(answered) = self.unanswered.pop_front() else {
            let detail = Detail::new("the node sent more results than it got appends");
            return Err(CallEnd::Unknown(Error::Unexpected(detail)));
        };
        self.unanswered_bytes -= answered.bytes;
        self.answered_count += 1;
        self.results.send(result).await.map_err(|_| CallEnd::Done)
    }
}

pub(crate) fn result_of(result: v1::AppendResult) -> Result<EntryId, Error> {
    match result.result {
        Some(AppendOutcome::Appended(appended)) => Ok(appended.id.unwrap_or_default().into()),
        Some(AppendOutcome::Failure(of)) => Err(failure(of)),
        None => Err(Error::Unexpected(Detail::new("a result is empty"))),
    }
}

fn end_of(status: &Status) -> CallEnd {
    match next_step(status, Effect::Write) {
        NextStep::Retry { error, leader, .. } => CallEnd::NothingHappened { error, leader },
        NextStep::Fail(Error::Invalid(detail)) if detail.reason == "MESSAGE_TOO_BIG" => {
            CallEnd::TooLarge(Error::Invalid(detail))
        }
        NextStep::Fail(error) => CallEnd::Unknown(error),
    }
}

pub(crate) fn timed_out() -> Error {
    Error::Unknown(Detail::new("no reply before the timeout"))
}
