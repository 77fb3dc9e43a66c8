//! The queues through which a client's questions reach the tasks of its open calls.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::error::NextStep;
use crate::{Detail, Error};

/// For one method, with its questions and its answers.
pub(crate) struct CallQueues<Q, A> {
    /// The queue of each node's call, by the node's index.
    by_node: Mutex<HashMap<usize, mpsc::UnboundedSender<Change<Q, A>>>>,
    next_number: AtomicU64,
}

pub(crate) type Reply<A> = oneshot::Sender<Result<A, NextStep>>;

pub(crate) enum Change<Q, A> {
    Ask { number: u64, question: Q, reply: Reply<A> },
    Withdraw { number: u64 },
}

/// Withdraws a question when its caller stops waiting.
struct Asked<Q, A> {
    number: u64,
    /// `None` once the question is answered.
    queue: Option<mpsc::UnboundedSender<Change<Q, A>>>,
}

impl<Q, A> Drop for Asked<Q, A> {
    fn drop(&mut self) {
        if let Some(queue) = &self.queue {
            drop(queue.send(Change::Withdraw { number: self.number }));
        }
    }
}

impl<Q, A> Default for CallQueues<Q, A> {
    fn default() -> Self {
        Self { by_node: Mutex::default(), next_number: AtomicU64::default() }
    }
}

impl<Q, A> CallQueues<Q, A> {
    /// Calls `start` with a new queue if the node has no open call. If the call ends before the answer, the error says
    /// whether the question may have taken effect.
    pub(crate) async fn ask(
        &self,
        node_index: usize,
        question: Q,
        start: impl FnOnce(mpsc::UnboundedReceiver<Change<Q, A>>),
    ) -> Result<A, NextStep> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (reply, replied) = oneshot::channel();
        let queue = self.push(node_index, Change::Ask { number, question, reply }, start);
        let mut asked = Asked { number, queue: Some(queue) };
        let answer = replied.await;
        asked.queue.take();
        answer
            .map_err(|_| NextStep::Fail(Error::Unknown(Detail::new("the runtime has stopped"))))?
    }

    /// Lets later questions open new calls. The calls that are open now end when they have all their answers.
    pub(crate) fn retire(&self) {
        self.by_node.lock().clear();
    }

    fn push(
        &self,
        node_index: usize,
        mut change: Change<Q, A>,
        start: impl FnOnce(mpsc::UnboundedReceiver<Change<Q, A>>),
    ) -> mpsc::UnboundedSender<Change<Q, A>> {
        let mut by_node = self.by_node.lock();
        if let Some(queue) = by_node.get(&node_index) {
            match queue.send(change) {
                Ok(()) => return queue.clone(),
                Err(unsent) => change = unsent.0,
            }
        }
        let (queue, changes) = mpsc::unbounded_channel();
        drop(queue.send(change));
        by_node.insert(node_index, queue.clone());
        drop(by_node);
        start(changes);
        queue
    }
}
