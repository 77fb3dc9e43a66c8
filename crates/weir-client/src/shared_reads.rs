//! Lets concurrent small reads share batches to their leaders. `docs/internals/design/leaders.md` has the design.
//!
//! A batch is tried once. A read that it leaves without a result *goes alone*: its caller makes the read's own
//! call, with the usual retries.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use weir_proto::v1;
pub(crate) use weir_proto::v1::read::Read;
pub(crate) use weir_proto::v1::read_result::Result as ReadResult;

use crate::by_leader::ByLeader;
use crate::connect::{ChosenNode, Leader};
use crate::error::failure;
use crate::{Client, Error, limits};

#[derive(Default)]
pub(crate) struct SharedReads(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    waiting: ByLeader<Waiting>,
    /// The tasks that send batches. The last one ends only when no read waits.
    senders_count: usize,
}

struct Waiting {
    read: Read,
    /// Dropping it makes the read go alone.
    answer: oneshot::Sender<Result<ReadResult, Error>>,
}

/// A task that sends one batch after the other.
struct Sender {
    client: Client,
    /// Whether it has found no more reads.
    is_done: bool,
}

impl Client {
    /// Runs a read in a batch. Returns `None` if it must go alone.
    pub(crate) async fn read_shared(
        &self,
        stream: &[u8],
        read: Read,
    ) -> Result<Option<ReadResult>, Error> {
        self.check_cluster().await?;
        let leader = self.leader_of(stream);
        let (answer, answered) = oneshot::channel();
        let needs_sender = {
            let mut queue = self.0.shared_reads.0.lock();
            queue.waiting.push(leader, Waiting { read, answer });
            let needs_sender = queue.senders_count < limits::BATCHES_MAX;
            queue.senders_count += usize::from(needs_sender);
            needs_sender
        };
        if needs_sender {
            self.0.runtime.spawn(Sender { client: self.clone(), is_done: false }.run());
        }
        answered.await.ok().transpose()
    }
}

impl Sender {
    async fn run(mut self) {
        while let Some((leader, reads)) = self.next_reads() {
            let node = self.client.node_at(leader);
            let Some(results) = self.call(&node, &reads).await else { return };
            let left_out = self.answer(&node, reads, results);
            self.client.0.shared_reads.0.lock().waiting.put_back(leader, left_out);
        }
    }

    fn next_reads(&mut self) -> Option<(Leader, Vec<Waiting>)> {
        let mut queue = self.client.0.shared_reads.0.lock();
        let Some((leader, mut all)) = queue.waiting.take(|_| true) else {
            queue.senders_count -= 1;
            self.is_done = true;
            return None;
        };
        let reads = all.drain(..all.len().min(limits::REQUEST_ITEMS)).collect();
        queue.waiting.put_back(leader, all);
        Some((leader, reads))
    }

    /// `None` if the whole batch has failed.
    async fn call(&self, node: &ChosenNode, reads: &[Waiting]) -> Option<Vec<v1::ReadResult>> {
        let client = &self.client;
        let reads = reads.iter().map(|it| v1::Read { read: Some(it.read.clone()) }).collect();
        let batch = v1::CallManyRequest { reads, ..Default::default() };
        Some(client.call_many(node, batch, client.batch_limit(0)).await.ok()?.reads)
    }

    /// Returns the reads for which the response had no room.
    fn answer(
        &self,
        node: &ChosenNode,
        reads: Vec<Waiting>,
        results: Vec<v1::ReadResult>,
    ) -> VecDeque<Waiting> {
        let mut left_out = VecDeque::new();
        for (read, result) in reads.into_iter().zip(results) {
            match result.result {
                None => left_out.push_back(read),
                Some(ReadResult::Failure(of)) => match failure(of) {
                    error if error.is_temporary() => self.client.leave(node, None),
                    error => drop(read.answer.send(Err(error))),
                },
                Some(result) => drop(read.answer.send(Ok(result))),
            }
        }
        left_out
    }
}

/// After a failed batch, or at the end of the runtime, all waiting reads go alone. In an outage they would otherwise wait
/// for one failed batch after another.
impl Drop for Sender {
    fn drop(&mut self) {
        if !self.is_done {
            let mut queue = self.client.0.shared_reads.0.lock();
            queue.senders_count -= 1;
            queue.waiting = ByLeader::default();
        }
    }
}
