//! `OpenCalls`: for each node, one call of a method whose numbered questions are answered in any order. A call stays open
//! while it is in use, and for [`LINGER`] longer.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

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

pub(crate) struct OpenCalls<M: Method> {
    /// The task of each node's call, by the node's index.
    tasks: Mutex<HashMap<usize, mpsc::UnboundedSender<Change<M>>>>,
    next_number: AtomicU64,
}

type Reply<M> = oneshot::Sender<Result<<M as Method>::Answer, NextStep>>;

enum Change<M: Method> {
    Ask { number: u64, question: M::Question, reply: Reply<M> },
    Withdraw { number: u64 },
}

/// Withdraws a question when its caller stops waiting.
struct Asked<M: Method> {
    number: u64,
    /// `None` once the question is answered.
    task: Option<mpsc::UnboundedSender<Change<M>>>,
}

impl<M: Method> Drop for Asked<M> {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            drop(task.send(Change::Withdraw { number: self.number }));
        }
    }
}

impl<M: Method> Default for OpenCalls<M> {
    fn default() -> Self {
        Self { tasks: Mutex::default(), next_number: AtomicU64::default() }
    }
}

impl<M: Method> OpenCalls<M> {
    /// Fails if the call ends first, with the step that would follow a write.
    pub(crate) async fn ask(
        &self,
        client: &Client,
        node: &ChosenNode,
        question: M::Question,
    ) -> Result<M::Answer, NextStep> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (reply, replied) = oneshot::channel();
        let task = self.pass_to_task(client, node, Change::Ask { number, question, reply });
        let mut asked = Asked { number, task: Some(task) };
        let answer = replied.await;
        asked.task.take();
        answer
            .map_err(|_| NextStep::Fail(Error::Unknown(Detail::new("the runtime has stopped"))))?
    }

    /// Lets later questions open new calls. The calls that are open now end when they have all their answers.
    pub(crate) fn retire(&self) {
        self.tasks.lock().clear();
    }

    fn pass_to_task(
        &self,
        client: &Client,
        node: &ChosenNode,
        mut change: Change<M>,
    ) -> mpsc::UnboundedSender<Change<M>> {
        let mut tasks = self.tasks.lock();
        if let Some(task) = tasks.get(&node.index()) {
            match task.send(change) {
                Ok(()) => return task.clone(),
                Err(unsent) => change = unsent.0,
            }
        }
        let (task, changes) = mpsc::unbounded_channel();
        drop(task.send(change));
        let call = Call { client: client.clone(), changes, unanswered: HashMap::new() };
        client.0.runtime.spawn(call.run(client.for_open_call(node)));
        tasks.insert(node.index(), task.clone());
        task
    }
}

struct Call<M: Method> {
    client: Client,
    changes: mpsc::UnboundedReceiver<Change<M>>,
    unanswered: HashMap<u64, Reply<M>>,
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

    fn accept(&mut self, changes: impl Iterator<Item = Change<M>>) -> Vec<M::Request> {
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
