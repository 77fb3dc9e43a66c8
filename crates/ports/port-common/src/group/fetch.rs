//! Fetching deliveries.
//!
//! A fetch runs in a task of its own. A proposed fetch can't be withdrawn, so the task outlives a
//! cancelled call and releases the entries that nobody will receive. A planned stop of the node waits
//! for that.

use std::mem::take;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::ShardId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use shard_api::client_memory::Reservation;
use shard_api::{Subscription, Wait};
use streams::command::{CallId, Command, DeliveryCommand, Receiver};
use streams::delivery::{Action, Fetch, Fetched, Token};
use streams::policy::Policy;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::call::GroupCall;
use crate::failure::{CallFailure, OUT_OF_MEMORY};
use crate::limits::{DELIVERIES_BYTES_MAX, ITEMS_MAX};
use crate::range::entry_bytes;
use crate::rights::Step;

/// The pause before retrying a fetch that was refused for lack of memory. Only a call that spans many fetches
/// retries.
const MEMORY_RETRY: Duration = Duration::from_millis(200);

/// The consumer that entries are fetched for.
#[derive(Clone)]
pub struct Recipient {
    consumer: Bytes,
    /// The id of the recipient's call, if that call lasts over many fetches.
    call: Option<Arc<OnceLock<CallId>>>,
    /// Cancelled when the consumer takes back its credit for more deliveries. A fetch then stops
    /// waiting.
    pub stop: CancellationToken,
}

/// What a fetch has delivered.
#[derive(Default)]
pub struct Deliveries {
    pub entries: Vec<Fetched<Entry>>,
    pub ack_wait_ms: Option<u64>,
    /// The group's policy as this node knows it after the fetch. A very recent change may be missing.
    pub policy: Option<Box<Policy>>,
    /// Keeps the entries counted against the node's memory until they are in a response.
    memory: Option<Reservation>,
}

/// Fetched deliveries that are not yet in a response. Either the call takes them, or the fetch task releases
/// them.
type Unsent = Arc<Mutex<Deliveries>>;

impl Recipient {
    /// A recipient for a call that fetches once.
    pub fn new(consumer: Bytes) -> Self {
        Self { consumer, call: None, stop: CancellationToken::new() }
    }

    /// Adapts the recipient to a call that fetches again while it still holds deliveries.
    #[must_use]
    pub fn in_lasting_call(self) -> Self {
        Self { call: Some(Arc::default()), ..self }
    }

    fn receiver(&self) -> Receiver {
        self.call.as_ref().map_or(Receiver::OwnReply, |id| Receiver::Call(id.get().copied()))
    }

    /// The deliveries in the reply to a fetch.
    fn receive(&self, fetch: &Fetch, reply: Reply<Entry>) -> Result<Deliveries, CallFailure> {
        let (mut entries, ack_wait_ms) = match reply {
            Reply::Fetched { entries, ack_wait_ms, .. } => (entries, ack_wait_ms),
            Reply::Nil => return Ok(Deliveries::default()),
            _ => return Err(CallFailure::unexpected_reply("a fetch")),
        };
        if fetch.receiver == Receiver::Call(None)
            && let Some(known) = &self.call
            && let Some(id) = entries.first().and_then(|first| CallId::of(first.number))
        {
            known.get_or_init(|| id);
        }
        for Fetched { entry, .. } in &mut entries {
            entry.fields = entry.fields.take().map(|it| streams::copies::unmarked(entry.id, it));
        }
        Ok(Deliveries { entries, ack_wait_ms, ..Deliveries::default() })
    }
}

impl GroupCall {
    /// Fetches deliveries, up to the given numbers of entries and bytes. The wait for the first entry
    /// ends at `until`. Dropping the future also ends the wait, and releases the entries that were
    /// delivered.
    pub fn fetch(
        self,
        recipient: Recipient,
        entries: u64,
        bytes: u64,
        until: Option<Instant>,
    ) -> impl Future<Output = Result<Deliveries, CallFailure>> {
        let fetch = Fetch {
            key: self.key.clone(),
            group: self.group.clone(),
            consumer: recipient.consumer.clone(),
            entries_max: entries.clamp(1, ITEMS_MAX.into()),
            bytes_max: bytes.clamp(1, DELIVERIES_BYTES_MAX),
            receiver: Receiver::OwnReply,
        };
        let unsent = Unsent::default();
        let (sender, outcome) = oneshot::channel();
        let left = CancellationToken::new();
        let leaving = left.clone().drop_guard();
        let delay = (!is_planted(Bug::UnsentKept)).then(|| self.backend.shards.stop_delays().add());
        let kept = unsent.clone();
        let mut task = Box::pin(async move {
            let waited = self.wait_for_room(fetch, &recipient, until, &left, &kept).await;
            let bytes = kept.lock().entries.iter().map(|it| entry_bytes(&it.entry)).sum();
            if bytes > 0 {
                kept.lock().memory = Some(self.backend.shards.client_memory().charge(bytes));
                let policy = self.policy_here().await;
                kept.lock().policy = policy;
            }
            drop(sender.send(waited));
            tokio::select! {
                biased;
                () = left.cancelled() => {}
                () = self.backend.stopping.cancelled() => {}
            }
            self.release(&kept).await;
            drop(delay);
        });
        // Begun here, so that the fetch shares a log entry with the settlements that the caller has just proposed.
        if task.as_mut().now_or_never().is_none() {
            shard_api::tasks::spawn(task);
        }
        async move {
            let _leaving = leaving;
            outcome.await.map_err(|_| CallFailure::stopping())??;
            Ok(take(&mut *unsent.lock()))
        }
    }

    /// Runs [`GroupCall::wait_for_entries`]. If the call spans many fetches, retries after a refusal for memory
    /// or overload: returning the error would stop the worker, whose acknowledgements free memory.
    async fn wait_for_room(
        &self,
        fetch: Fetch,
        recipient: &Recipient,
        until: Option<Instant>,
        left: &CancellationToken,
        unsent: &Unsent,
    ) -> Result<(), CallFailure> {
        loop {
            match self.wait_for_entries(fetch.clone(), recipient, until, left, unsent).await {
                Err(failure)
                    if [OUT_OF_MEMORY, "OVERLOADED"].contains(&failure.reason())
                        && recipient.call.is_some() => {}
                outcome => return outcome,
            }
            tokio::select! {
                biased;
                () = left.cancelled() => return Ok(()),
                () = recipient.stop.cancelled() => return Ok(()),
                () = sleep_until(Instant::now() + MEMORY_RETRY) => {}
            }
        }
    }

    /// Fetches into `unsent`, and waits with a standing fetch, until there are entries or the wait ends.
    async fn wait_for_entries(
        &self,
        mut fetch: Fetch,
        recipient: &Recipient,
        until: Option<Instant>,
        left: &CancellationToken,
        unsent: &Unsent,
    ) -> Result<(), CallFailure> {
        let is_late = || until.is_some_and(|until| until <= Instant::now());
        let mut subscription: Option<(ShardId, Subscription)> = None;
        loop {
            let receiver = recipient.receiver();
            if fetch.receiver != receiver {
                fetch.receiver = receiver;
                subscription = None;
            }
            // Without the deadline: a late reply is needed to release its entries.
            let reply = self
                .backend
                .write(Command::Delivery(DeliveryCommand::Fetch(fetch.clone())), None)
                .await?;
            if reply != Reply::Nil || is_late() {
                *unsent.lock() = recipient.receive(&fetch, reply)?;
                return Ok(());
            }

            // After a split, another shard may have the stream.
            let owner = self.backend.shards.shard_of(&fetch.key);
            subscription.take_if(|(shard, _)| *shard != owner);
            subscription.iter_mut().for_each(|(_, earlier)| earlier.resume());
            let subscribe = || (owner, self.backend.subscribe(Wait::with_fetch(fetch.clone())));
            let (_, standing) = subscription.get_or_insert_with(subscribe);
            let ended = async {
                tokio::select! {
                    biased;
                    () = left.cancelled() => {}
                    () = recipient.stop.cancelled() => {}
                    () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {}
                }
            };
            let reply = self.backend.wait_standing(owner, standing, ended).await?;
            if reply != Reply::Nil {
                *unsent.lock() = recipient.receive(&fetch, reply)?;
                // The user may have lost a permission during the wait.
                return self
                    .backend
                    .permit
                    .admit(Step::Write(&Command::Delivery(DeliveryCommand::Fetch(fetch))))
                    .map(drop);
            }
            if left.is_cancelled() || recipient.stop.is_cancelled() || is_late() {
                return Ok(());
            }
        }
    }

    /// Reads this node's own replica, so that no delivery waits for another round trip.
    async fn policy_here(&self) -> Option<Box<Policy>> {
        let shards = &self.backend.shards;
        let query = Query::Policy { key: self.key.clone(), group: self.group.clone() };
        match shards.read_here(shards.shard_of(&self.key), query).await {
            Ok(Reply::Policy(policy)) => policy,
            _ => None,
        }
    }

    /// Releases the deliveries that the call has not taken from `unsent`. If this fails, the entries become due
    /// for redelivery after ACKWAIT.
    async fn release(&self, unsent: &Unsent) {
        let entries = take(&mut unsent.lock().entries);
        if entries.is_empty() {
            return;
        }
        let release =
            |it: &Fetched<Entry>| (Token { id: it.entry.id, number: it.number }, Action::Unsent);
        let call = Self { deadline: None, ..self.clone() };
        drop(call.settle(entries.iter().map(release).collect()).await);
    }
}
