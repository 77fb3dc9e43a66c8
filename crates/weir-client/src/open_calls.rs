//! Keeps one call for each node open, of a method whose numbered questions are answered in any order. A call stays open
//! while it is in use, and for [`LINGER`] longer.

use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::call_queues::{CallQueues, Change, Reply};
use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, next_step};
use crate::{Client, Detail, Error, limits};

/// Long enough for a program's next question, which then saves opening a call. An idle call would delay a node's shutdown.
const LINGER: Duration = Duration::from_millis(100);

/// How the questions of one method become its requests, and its responses become answers.
pub(crate) trait Method: 'static {
    type Question: Send;
    type Answer: Send;
    type Request: Send;
    type Response: Send;

    fn open(
        node: ChosenNode,
        requests: Request<UnboundedReceiverStream<Self::Request>>,
    ) -> impl Future<Output = Result<Response<Streaming<Self::Response>>, Status>> + Send;

    /// `withdrawn` are the numbers of questions whose answers nobody awaits any more.
    fn requests(asked: Vec<(u64, Self::Question)>, withdrawn: Vec<u64>) -> Vec<Self::Request>;

    fn answers(client: &Client, response: Self::Response) -> Vec<(u64, Self::Answer)>;
}

impl Client {
    /// Fails if the call ends first, with the step that would follow a write.
    pub(crate) async fn ask<M: Method>(
        &self,
        queues: &CallQueues<M::Question, M::Answer>,
        node: &ChosenNode,
        question: M::Question,
    ) -> Result<M::Answer, NextStep> {
        let start = |changes| {
            let call = Call::<M> { client: self.clone(), changes, unanswered: HashMap::new() };
            self.0.runtime.spawn(call.run(self.for_open_call(node)));
        };
        queues.ask(node.index(), question, start).await
    }
}

struct Call<M: Method> {
    client: Client,
    changes: mpsc::UnboundedReceiver<Change<M::Question, M::Answer>>,
    unanswered: HashMap<u64, Reply<M::Answer>>,
}

impl<M: Method> Call<M> {
    async fn run(mut self, node: ChosenNode) {
        let (requests, receiver) = mpsc::unbounded_channel();
        let opening =
            M::open(node.clone(), self.client.request(UnboundedReceiverStream::new(receiver)));
        let mut responses = pin!(stream::once(opening).map_ok(Response::into_inner).try_flatten());
        let mut changes = Vec::new();
        let mut may_change = true;
        while may_change || !self.unanswered.is_empty() {
            tokio::select! {
                biased;
                response = responses.next() => {
                    match response.unwrap_or_else(|| Err(Status::unavailable("the node has ended the call"))) {
                        Ok(response) => self.answer(response),
                        Err(status) => return self.fail(&status),
                    }
                }
                count = self.changes.recv_many(&mut changes, limits::REQUEST_ITEMS), if may_change => {
                    may_change = count > 0;
                    // If the call has ended, its responses tell why.
                    self.accept(changes.drain(..)).into_iter().for_each(|it| drop(requests.send(it)));
                }
                () = sleep(LINGER), if self.unanswered.is_empty() => self.changes.close(),
            }
        }
        // A trace would show a cancelled call as an error, so the node gets the time to end it.
        drop(requests);
        drop(timeout(LINGER, responses.next()).await);
    }

    fn accept(
        &mut self,
        changes: impl Iterator<Item = Change<M::Question, M::Answer>>,
    ) -> Vec<M::Request> {
        let mut asked = Vec::new();
        let mut withdrawn = Vec::new();
        for change in changes {
            match change {
                Change::Ask { number, question, reply } => {
                    self.unanswered.insert(number, reply);
                    asked.push((number, question));
                }
                Change::Withdraw { number } => {
                    withdrawn.extend(self.unanswered.remove(&number).map(|_| number));
                }
            }
        }
        M::requests(asked, withdrawn)
    }

    fn answer(&mut self, response: M::Response) {
        for (number, answer) in M::answers(&self.client, response) {
            if let Some(reply) = self.unanswered.remove(&number) {
                drop(reply.send(Ok(answer)));
            }
        }
    }

    fn fail(&mut self, status: &Status) {
        self.changes.close();
        let step = next_step(status, Effect::Write);
        self.unanswered.drain().for_each(|(_, reply)| drop(reply.send(Err(step.clone()))));
        let error = Error::Unavailable(Detail::new("the call has ended before this was sent"));
        let unsent = NextStep::Retry { error, leader: None, pause: None };
        while let Ok(change) = self.changes.try_recv() {
            if let Change::Ask { reply, .. } = change {
                drop(reply.send(Err(unsent.clone())));
            }
        }
    }
}
