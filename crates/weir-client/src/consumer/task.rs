//! The task behind a consumer. It keeps one `Consume` call open, grants credit as deliveries are
//! settled, and repeats unanswered settlements at the next node. When the consumer is closed, it takes
//! the credit back, and goes on until every delivery is settled. It moves to its stream's leader in the same way: the
//! old call delivers nothing that is not received, and all tokens stay valid.

use std::collections::VecDeque;
use std::iter::from_fn;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Response, Status, Streaming};
use weir_proto::v1;

use super::held::{Held, Lease};
use super::settling::{next_request, settle_without_runtime};
use super::{ConsumerOptions, InOutage, Outbox};
use crate::call::{Retries, Route};
use crate::connect::ChosenNode;
use crate::delivery::{Receipt, Settlement};
use crate::error::{Effect, NextStep, next_step};
use crate::groups::about;
use crate::heartbeat::Heartbeats;
use crate::saved_value::{Save, Saver};
use crate::warning::warn;
use crate::{ConsumerGroup, Delivery, Detail, Entry, EntryId, Error, Lost, LostBecause, limits};

struct Task {
    group: ConsumerGroup,
    options: ConsumerOptions,
    /// Closed once the consumer takes no more deliveries.
    deliveries: UnboundedSender<Result<Delivery, Error>>,
    outbox: Arc<Outbox>,
    settlements: UnboundedReceiver<Settlement>,
    /// Each job gets a clone.
    to_saves: UnboundedSender<Save>,
    saves: UnboundedReceiver<Save>,
    /// As the last delivery has stated it.
    saved_bytes_max: usize,
    /// The credit that unsettled deliveries use.
    used: Credit,
    /// Settlements without a result, in the order in which they were sent.
    unanswered: VecDeque<Settlement>,
    held: Held,
    heartbeats: Heartbeats,
    /// False if the task is dropped because its runtime ends.
    has_ended: bool,
}

#[derive(Clone, Copy, Default)]
struct Credit {
    entries: i64,
    bytes: i64,
}

struct Call {
    node: ChosenNode,
    /// Bounded by the credit: there are no settlements without deliveries.
    requests: UnboundedSender<v1::ConsumeRequest>,
    responses: Streaming<v1::ConsumeResponse>,
    /// The credit granted to the node, minus the credit used by the deliveries received so far.
    granted: Credit,
    heartbeat_ms: u32,
    /// Whether the call gets no more credit, because the next one goes to the leader.
    is_moving: bool,
}

pub(super) async fn run(
    group: ConsumerGroup,
    options: ConsumerOptions,
    in_outage: InOutage,
    deliveries: UnboundedSender<Result<Delivery, Error>>,
) -> Result<(), Error> {
    let (to_task, settlements) = unbounded_channel();
    let (to_saves, saves) = unbounded_channel();
    let own_group = group.clone();
    let mut task = Task {
        outbox: Arc::new(Outbox::new(to_task, move |left| {
            settle_without_runtime(&own_group, left)
        })),
        group,
        options,
        deliveries,
        settlements,
        to_saves,
        saves,
        saved_bytes_max: 0,
        used: Credit::default(),
        unanswered: VecDeque::new(),
        held: Held::default(),
        heartbeats: Heartbeats::default(),
        has_ended: false,
    };
    let result = match in_outage {
        InOutage::Fail => task.run().await,
        InOutage::WaitWhileHeld(held) => task.run_through_outages(held).await,
    };
    task.has_ended = true;
    if let Err(Error::NotFound(_)) = &result {
        task.held.cancel_all();
    }
    if let Err(error) = &result {
        drop(task.deliveries.send(Err(error.clone())));
    }
    result
}

impl Drop for Task {
    fn drop(&mut self) {
        if !self.has_ended {
            self.outbox.take_over(|| {
                self.settlements.close();
                let unsent = from_fn(|| self.settlements.try_recv().ok());
                self.unanswered.drain(..).chain(unsent).map(|it| it.message).collect()
            });
        }
    }
}

impl Task {
    async fn run_through_outages(&mut self, held: oneshot::Receiver<()>) -> Result<(), Error> {
        let timeout = self.group.client.0.timeout;
        let running = async {
            loop {
                match self.run().await {
                    Err(
                        error @ (Error::Unavailable(_) | Error::Unknown(_) | Error::Exhausted(_)),
                    ) => {
                        warn(format_args!("cannot receive from any node, trying again: {error}"));
                        sleep(limits::PAUSE_MAX).await;
                    }
                    ended => return ended,
                }
            }
        };
        let giving_up = async {
            held.await.ok();
            sleep(timeout).await;
        };
        tokio::select! {
            ended = running => ended,
            () = giving_up => {
                let message = "the last settlements are not confirmed; their entries may come again";
                Err(Error::Unknown(Detail::new(message)))
            }
        }
    }

    async fn run(&mut self) -> Result<(), Error> {
        // The timeout runs on across failed calls while the same settlement stays unanswered.
        let mut retries = None;
        while !self.is_done() {
            let call = tokio::select! {
                call = self.start() => call?,
                () = self.deliveries.closed(), if self.is_settled() => break,
            };
            let node = call.node.clone();
            let Err(status) = self.serve(call).await else { continue };
            if self.unanswered.front().is_none_or(|oldest| !oldest.is_repeated) {
                retries = None;
            }
            for settlement in &mut self.unanswered {
                settlement.is_repeated = true;
            }
            let (error, leader, pause) = match self.after_failure(&node, &status) {
                NextStep::Fail(error) => return Err(error),
                NextStep::Retry { error, leader, pause } => (error, leader, pause),
            };
            self.group.client.leave(&node, leader.as_deref());
            let retries = retries.get_or_insert_with(|| Retries::new(&self.group.client));
            retries.pause(pause.or(Some(limits::PAUSE_FIRST)), error).await?;
        }
        Ok(())
    }

    /// Warns of a failure that is retried.
    fn after_failure(&self, node: &ChosenNode, status: &Status) -> NextStep {
        let step = next_step(status, Effect::Read);
        if let NextStep::Retry { error, .. } = &step {
            let address = self.group.client.address_of(node);
            warn(format_args!("cannot receive from {address}, trying again: {error}"));
        }
        step
    }

    fn is_settled(&self) -> bool {
        self.used.entries == 0 && self.unanswered.is_empty()
    }

    fn is_done(&self) -> bool {
        self.deliveries.is_closed() && self.is_settled()
    }

    /// Starts a call at the leader or the current node, or at another one if that fails. It has no credit for entries
    /// yet, so an abandoned attempt delivers none.
    async fn start(&self) -> Result<Call, Error> {
        let attempt = |node| async move { self.start_at(&node).await.map(Response::new) };
        let on_failure =
            |node: &ChosenNode, status: &Status| drop(self.after_failure(node, status));
        let client = &self.group.client;
        let route = Route::LeaderOf(self.group.stream.clone());
        let deadline = Instant::now() + client.0.timeout;
        client.open(route, deadline, &self.heartbeats, attempt, on_failure).await
    }

    async fn start_at(&self, node: &ChosenNode) -> Result<Call, Status> {
        let client = &self.group.client;
        let node = client.for_open_call(node);
        // 0 bytes would mean no limit.
        let credit_bytes = 1;
        let consumer = self.options.name.clone();
        let message_bytes_max = limits::MESSAGE_BYTES_MAX as u64;
        let (requests, receiver) = unbounded_channel();
        let heartbeat_ms = limits::HEARTBEAT_MS;
        let first = about!(
            self.group,
            ConsumeRequest { consumer, credit_bytes, message_bytes_max, heartbeat_ms }
        );
        let held_tokens = self.held.tokens();
        drop(requests.send(v1::ConsumeRequest { watch_tokens: true, held_tokens, ..first }));
        let request = client.request(UnboundedReceiverStream::new(receiver));
        let mut responses = node.groups().consume(request).await?.into_inner();
        let v1::ConsumeResponse { heartbeat_ms, leader, .. } =
            responses.message().await?.ok_or_else(ended_early)?;
        client.note_leaders(leader.as_slice());
        let granted = Credit { entries: 0, bytes: 1 };
        let is_moving = client.has_leader_elsewhere(&self.group.stream, &node);
        Ok(Call { node, requests, responses, granted, heartbeat_ms, is_moving })
    }

    /// Uses a call until it fails, the consumer is done, or it can move to the leader.
    async fn serve(&mut self, mut call: Call) -> Result<(), Status> {
        self.heartbeats.begin(call.heartbeat_ms);
        self.send_from(0, &mut call);
        let mut new = Vec::new();
        let mut new_saves = Vec::new();
        let mut is_stopping = false;
        while !(self.is_done() || call.is_moving) || call.may_deliver() {
            let lost_at = self.held.lost_at();
            tokio::select! {
                () = sleep_until(lost_at.unwrap_or_else(Instant::now)), if lost_at.is_some() => {
                    for (id, hold) in self.held.take_lost() {
                        self.explain_loss(id, hold.lease, hold.lost, hold.refused_saves);
                    }
                }
                response = self.heartbeats.next(&mut call.responses) => {
                    let response = response?.ok_or_else(ended_early)?;
                    self.follow_leader(response.leader, &mut call);
                    let refused = self.receive(response, &mut call.granted);
                    self.send_saves(refused, &mut call);
                }
                _ = self.saves.recv_many(&mut new_saves, limits::REQUEST_ITEMS) => {
                    self.send_saves(take(&mut new_saves), &mut call);
                }
                _ = self.settlements.recv_many(&mut new, limits::REQUEST_ITEMS) => {
                    let first_new = self.unanswered.len();
                    for settlement in new.drain(..) {
                        self.queue(settlement);
                    }
                    self.send_from(first_new, &mut call);
                }
                () = self.deliveries.closed(), if !is_stopping => {
                    call.stop();
                    is_stopping = true;
                }
            }
        }
        drop(call.requests);
        while let Some(response) = self.heartbeats.next(&mut call.responses).await? {
            let refused = self.receive(response, &mut call.granted);
            refused.into_iter().for_each(|save| self.queue_save(save));
        }
        Ok(())
    }

    fn follow_leader(&self, leader: Option<v1::Leader>, call: &mut Call) {
        let Some(leader) = leader.filter(|_| !call.is_moving) else { return };
        let ConsumerGroup { client, stream, .. } = &self.group;
        client.note_leaders(&[leader]);
        if client.has_leader_elsewhere(stream, &call.node) {
            call.is_moving = true;
            call.stop();
        }
    }

    /// Asks what has become of a job whose token is no longer valid, and then sets its signal. Its `saves` fail only
    /// after that, so that a handler which returns their error does not count as failed.
    fn explain_loss(&self, id: EntryId, lease: Lease, lost: Lost, saves: Vec<Save>) {
        let group = self.group.clone();
        tokio::spawn(async move {
            let because = match group.state(id).await {
                Err(Error::NotFound(_)) => LostBecause::Cancelled,
                state => lease.explain(state.ok().as_ref()),
            };
            if because == LostBecause::Taken {
                warn(format_args!(
                    "entry {id} was settled or delivered again while it was handled"
                ));
            }
            lost.set(because);
            drop(saves);
        });
    }

    fn queue(&mut self, mut settlement: Settlement) {
        if let Some(bytes) = settlement.frees {
            self.used.add(-1, -bytes.cast_signed());
            settlement.lease = self.held.remove(settlement.id, &settlement.message.token);
        }
        self.unanswered.push_back(settlement);
    }

    fn queue_save(&mut self, save: Save) {
        let bytes = save.value.len();
        let max = self.saved_bytes_max;
        if bytes > max {
            let message = format!("the value has {bytes} bytes, and a job can save at most {max}");
            return drop(save.answer.send(Err(Error::Invalid(Detail::new(message)))));
        }
        let counted = self.held.count_save(&save);
        self.unanswered
            .extend(counted.map(|(token, number)| Settlement::of_save(save, token, number)));
    }

    fn send_saves(&mut self, saves: Vec<Save>, call: &mut Call) {
        let first_new = self.unanswered.len();
        saves.into_iter().for_each(|save| self.queue_save(save));
        if self.unanswered.len() > first_new {
            self.send_from(first_new, call);
        }
    }

    /// Sends the settlements in `unanswered` from index `position` on, and grants the node all free credit.
    fn send_from(&self, position: usize, call: &mut Call) {
        let mut unsent = self.unanswered.range(position..).map(|it| it.message.clone()).peekable();
        loop {
            let free = self.free_credit(call);
            call.granted.add(free.entries, free.bytes);
            // If the call has failed, its responses tell why.
            drop(call.requests.send(v1::ConsumeRequest {
                credit_entries: u32::try_from(free.entries).unwrap_or(u32::MAX),
                credit_bytes: free.bytes.unsigned_abs(),
                settlements: next_request(&mut unsent),
                ..v1::ConsumeRequest::default()
            }));
            if unsent.peek().is_none() {
                return;
            }
        }
    }

    /// The credit that is neither used nor granted.
    fn free_credit(&self, call: &Call) -> Credit {
        if self.deliveries.is_closed() || call.is_moving {
            return Credit::default();
        }
        let granted = call.granted;
        let bytes_max = i64::try_from(self.options.bytes).unwrap_or(i64::MAX);
        Credit {
            entries: (i64::from(self.options.entries) - self.used.entries - granted.entries).max(0),
            bytes: (bytes_max - self.used.bytes).saturating_sub(granted.bytes).max(0),
        }
    }

    /// Returns the saves to repeat with a newer token.
    fn note_results(&mut self, results: Vec<i32>, mut revoked: Vec<String>) -> Vec<Save> {
        let mut repeated = Vec::new();
        for result in results {
            let Some(settlement) = self.unanswered.pop_front() else { break };
            let Settlement { id, frees, lease, is_repeated, .. } = settlement;
            match (v1::SettleResult::try_from(result), frees, lease) {
                (Ok(v1::SettleResult::Settled), None, _) => self.held.note_extension(id),
                (Ok(v1::SettleResult::NotSaved), ..) => {
                    self.held.note_extension(id);
                    warn(format_args!(
                        "job {id} goes on, but its value was not saved: a node is short of memory or disk space"
                    ));
                }
                (Ok(v1::SettleResult::NotYours), None, _) => {
                    revoked.push(settlement.message.token.clone());
                }
                // Its handler has ended, so there is nobody to tell.
                (Ok(v1::SettleResult::NotYours), _, Some(lease)) if !is_repeated => {
                    self.explain_loss(id, lease, Lost::default(), Vec::new());
                }
                (Ok(v1::SettleResult::Parked), ..) => warn(format_args!(
                    "entry {id} will not come again: its group has no policy, or no dead-letter stream"
                )),
                _ => {}
            }
            repeated.extend(
                settlement
                    .answer(result)
                    .and_then(|(save, token)| self.held.refuse_save(save, &token)),
            );
        }
        self.held.revoke(revoked);
        repeated
    }

    /// Returns the saves to repeat with a newer token.
    fn receive(&mut self, response: v1::ConsumeResponse, granted: &mut Credit) -> Vec<Save> {
        let mut repeated = self.note_results(response.results, response.revoked_tokens);
        let ack_wait =
            (response.ack_wait_ms > 0).then(|| Duration::from_millis(response.ack_wait_ms));
        for v1::Delivery { entry, token, deliveries, saved } in response.deliveries {
            self.saved_bytes_max = response.saved_bytes_max as usize;
            let entry = Entry::from(entry.unwrap_or_default());
            let bytes: u64 =
                entry.fields.iter().map(|(name, value)| (name.len() + value.len()) as u64).sum();
            self.used.add(1, bytes.cast_signed());
            granted.add(-1, -bytes.cast_signed());
            let saver =
                Saver { value: saved.into(), consumer: Some((entry.id, self.to_saves.clone())) };
            let (lost, saves) = self.held.add(entry.id, &token, ack_wait, saver);
            repeated.extend(saves);
            let receipt = Receipt {
                id: entry.id,
                lost,
                token: Some(token),
                bytes,
                ack_wait,
                retry_rules: response.retry_rules,
                is_seen: false,
                outbox: self.outbox.clone(),
            };
            // If the consumer is gone, dropping the receipt releases the entry.
            drop(self.deliveries.send(Ok(Delivery { entry, deliveries, receipt })));
        }
        if response.stopped {
            *granted = Credit::default();
        }
        repeated
    }
}

impl Call {
    /// Whether a delivery may still arrive.
    fn may_deliver(&self) -> bool {
        self.granted.entries > 0
    }

    /// Takes back the credit that is left.
    fn stop(&self) {
        if self.may_deliver() {
            // If the call has failed, its responses tell why.
            drop(self.requests.send(v1::ConsumeRequest { stop: true, ..Default::default() }));
        }
    }
}

/// The error for a call that the node has ended while its request stream was still open.
fn ended_early() -> Status {
    Status::unavailable("the node ended the call")
}

impl Credit {
    fn add(&mut self, entries: i64, bytes: i64) {
        self.entries += entries;
        self.bytes += bytes;
    }
}
