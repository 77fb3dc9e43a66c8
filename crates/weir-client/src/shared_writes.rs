//! Lets concurrent calls of `schedule`, `unschedule` and `cancel` share batches to their leaders.
//! `docs/internals/design/leaders.md` has the design.
//!
//! A batch is tried once. A write that it leaves without a result *goes alone*: it gets a call of its own, with the usual retries.

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Code;
use weir_proto::v1;
pub(crate) use weir_proto::v1::write::Write;
pub(crate) use weir_proto::v1::write_result::Result as WriteResult;

use crate::call::{Route, method};
use crate::connect::{ChosenNode, Leader};
use crate::error::{Effect, failure};
use crate::many::timed_out;
pub(crate) use crate::write_queue::Repeating;
use crate::write_queue::{Name, Run, Waiting, WriteQueue};
use crate::{Client, Detail, Error, limits};

/// What a batch has done with a write.
enum Tried {
    Final(Result<WriteResult, Error>),
    /// The write may go alone. It has not taken effect unless the error is [`Error::Unknown`].
    Left(Error),
}

/// A task that sends one batch after the other.
struct Sender {
    client: Client,
    /// Whether it has found no more writes.
    is_done: bool,
}

impl Sender {
    async fn run(mut self, repeating: Repeating) {
        let client = &self.client;
        loop {
            let batch = client.0.write_queue.lock().take_batch(repeating, client.0.timeout);
            let Some((leader, runs)) = batch else { break };
            let sending = tokio::spawn(client.clone().send_batch(leader, runs, repeating));
            // A batch for a shard without a leader may take the whole timeout, and must not stop the others meanwhile.
            if timeout(limits::TURN_MIN, sending).await.is_err() {
                client.0.batch_calls.retire();
            }
        }
        self.is_done = true;
    }
}

/// At the end of the client's runtime, the callers on other runtimes must not wait for ever.
impl Drop for Sender {
    fn drop(&mut self) {
        if !self.is_done {
            *self.client.0.write_queue.lock() = WriteQueue::default();
        }
    }
}

impl Client {
    /// Runs a write behind the earlier ones with its name.
    pub(crate) async fn write_shared(
        &self,
        write: Write,
        repeating: Repeating,
    ) -> Result<WriteResult, Error> {
        let name = Name::of(&write);
        let (answer, answered) = oneshot::channel();
        // Nothing is awaited before this, so the writes of a name take their places in the order in which they are first polled.
        let waiting = Waiting { write, repeating, since: Instant::now(), answer };
        if self.0.write_queue.lock().push(&name, waiting) {
            self.send_next_of(name);
        }
        answered
            .await
            .unwrap_or_else(|_| Err(Error::Unknown(Detail::new("the runtime has stopped"))))
    }

    /// Queues a name that has no write under way.
    fn send_next_of(&self, name: Name) {
        let leader = self.leader_of(&name.stream);
        let needs_sender = self.0.write_queue.lock().make_ready(name, leader);
        if let Some(repeating) = needs_sender {
            self.0.runtime.spawn(Sender { client: self.clone(), is_done: false }.run(repeating));
        }
    }

    async fn send_batch(self, leader: Leader, runs: Vec<Run>, repeating: Repeating) {
        let all = || runs.iter().flat_map(|run| &run.writes);
        let count = all().count();
        let writes = all().map(|it| v1::Write { write: Some(it.write.clone()) }).collect();
        let is_checked = self.check_cluster().await;
        let sent_at = Instant::now();
        let mut tried = match is_checked {
            Ok(()) if count > 0 => self.try_once(&self.node_at(leader), writes, repeating).await,
            Ok(()) => Vec::new(),
            Err(error) => Vec::from_iter((0..count).map(|_| Tried::Final(Err(error.clone())))),
        }
        .into_iter();
        for Run { name, writes } in runs {
            let left = self.answer(writes.into_iter().zip(&mut tried).collect());
            if left.is_empty() {
                self.send_next_of(name);
            } else {
                tokio::spawn(self.clone().send_alone(name, left, sent_at));
            }
        }
    }

    /// Returns one result for each write.
    async fn try_once(
        &self,
        node: &ChosenNode,
        writes: Vec<v1::Write>,
        repeating: Repeating,
    ) -> Vec<Tried> {
        let count = writes.len();
        let limit = match repeating {
            Repeating::Always => self.batch_limit(count),
            Repeating::IfUnsent => self.0.timeout,
        };
        let after = |error: Error| match (&error, repeating) {
            (Error::Unknown(_), Repeating::IfUnsent) => Tried::Final(Err(error)),
            _ => Tried::Left(error),
        };
        let batch = v1::CallManyRequest { writes, ..Default::default() };
        let mut results = match self.call_many(node, batch, limit).await {
            Ok(response) => response.writes.into_iter(),
            Err(error) => return (0..count).map(|_| after(error.clone())).collect(),
        };
        let next = |_| match results.next().and_then(|it| it.result) {
            Some(WriteResult::Failure(of)) => {
                let has_used_timeout = repeating == Repeating::IfUnsent
                    && Code::from_i32(of.code) == Code::DeadlineExceeded;
                let error = failure(of);
                if error.is_temporary() {
                    self.leave(node, None);
                }
                if error.is_temporary() && !has_used_timeout {
                    after(error)
                } else {
                    Tried::Final(Err(error))
                }
            }
            Some(result) => Tried::Final(Ok(result)),
            None => after(Error::Unknown(Detail::new("the node has left a write unanswered"))),
        };
        (0..count).map(next).collect()
    }

    /// Answers the writes of one run, and returns those that go alone. A write fails instead if a later one of its
    /// run is final, since repeating it would change their order.
    fn answer(&self, mut run: Vec<(Waiting, Tried)>) -> Vec<(Waiting, Tried)> {
        let last_final = run.iter().rposition(|(_, tried)| matches!(tried, Tried::Final(_)));
        let left = run.split_off(last_final.map_or(0, |at| at + 1));
        for (waiting, tried) in run {
            match tried {
                Tried::Final(result) => self.finish(waiting, result),
                Tried::Left(error) => self.finish(waiting, Err(error)),
            }
        }
        left
    }

    fn finish(&self, waiting: Waiting, result: Result<WriteResult, Error>) {
        if !result.as_ref().is_err_and(Error::is_temporary) {
            self.0.write_queue.lock().note_answer();
        }
        drop(waiting.answer.send(result));
    }

    async fn send_alone(self, name: Name, left: Vec<(Waiting, Tried)>, sent_at: Instant) {
        for (waiting, tried) in left.into_iter().filter(|(it, _)| !it.answer.is_closed()) {
            let sending = self.write_alone(&name, &waiting);
            let result = match tried {
                // A schedule is safe to repeat only for one timeout after its first attempt.
                Tried::Left(Error::Unknown(detail)) => {
                    let result = timeout_at(sent_at + self.0.timeout, sending).await;
                    result.unwrap_or_else(|_| Err(timed_out())).map_err(|error| match error {
                        Error::Exhausted(_) => Error::Unknown(detail),
                        error => error,
                    })
                }
                _ => sending.await,
            };
            self.finish(waiting, result);
        }
        self.send_next_of(name);
    }

    async fn write_alone(&self, name: &Name, waiting: &Waiting) -> Result<WriteResult, Error> {
        let route = Route::LeaderOf(name.stream.clone());
        let since = waiting.since;
        match (waiting.write.clone(), waiting.repeating) {
            (Write::Schedule(it), Repeating::Always) => self
                .idempotent_since(since, route, it, method!(streams, schedule))
                .await
                .map(WriteResult::Schedule),
            (Write::Schedule(it), Repeating::IfUnsent) => self
                .unary_since(since, route, Effect::Write, it, method!(streams, schedule))
                .await
                .map(WriteResult::Schedule),
            (Write::Unschedule(it), _) => self
                .unary_since(since, route, Effect::Write, it, method!(streams, unschedule))
                .await
                .map(WriteResult::Unschedule),
            (Write::CancelJob(it), _) => self
                .unary_since(since, route, Effect::Write, it, method!(groups, cancel_job))
                .await
                .map(WriteResult::CancelJob),
        }
    }
}

/// For a result of another kind than its write.
pub(crate) fn mismatch() -> Error {
    Error::Unexpected(Detail::new("the node has answered another write"))
}
