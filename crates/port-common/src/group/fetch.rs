//! Fetching deliveries.
//!
//! A fetch runs in a task of its own. A proposed fetch can't be withdrawn, so the task outlives a
//! cancelled call and releases the entries that nobody will receive.

use std::mem::take;

use base::ShardId;
use bytes::Bytes;
use shard_api::{Subscription, Wait};
use streams::command::Command;
use streams::delivery::{Action, Fetch, Fetched, Token};
use streams::reply::{Entry, Reply};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::call::GroupCall;
use super::last_delivery::LastDelivery;
use crate::failure::CallFailure;
use crate::limits::{DELIVERIES_BYTES_MAX, ITEMS_MAX};
use crate::rights::Step;

/// The consumer that entries are fetched for.
#[derive(Clone)]
pub struct Recipient {
    consumer: Bytes,
    pub last_delivery: LastDelivery,
    /// Cancelled when it takes back its credit. A fetch then waits no longer.
    pub stop: CancellationToken,
}

/// What a fetch has delivered.
#[derive(Default)]
pub struct Deliveries {
    pub entries: Vec<Fetched<Entry>>,
    pub ack_wait_ms: Option<u64>,
}

/// Deliveries that are in no response yet. Dropping them releases their entries.
struct Unsent {
    call: GroupCall,
    deliveries: Deliveries,
}

type UnsentSender = oneshot::Sender<Result<Option<Unsent>, CallFailure>>;

impl Recipient {
    pub fn new(consumer: Bytes) -> Self {
        Self { consumer, last_delivery: LastDelivery::default(), stop: CancellationToken::new() }
    }
}

impl GroupCall {
    /// Fetches up to this many entries and bytes. `until` ends the wait for the first entry. So does
    /// dropping the future, which releases what was delivered.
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
            defers_last: false,
        };
        let (mut sender, receiver) = oneshot::channel();
        shard_api::tasks::spawn(async move {
            let fetched = self.wait_for_entries(fetch, &recipient, until, &mut sender).await;
            drop(sender.send(fetched));
        });
        async move {
            let unsent = receiver.await.map_err(|_| CallFailure::stopping())??;
            Ok(unsent.map(|mut it| take(&mut it.deliveries)).unwrap_or_default())
        }
    }

    /// Fetches, and waits with a standing fetch, until there are entries or the wait ends.
    async fn wait_for_entries(
        self,
        mut fetch: Fetch,
        recipient: &Recipient,
        until: Option<Instant>,
        sender: &mut UnsentSender,
    ) -> Result<Option<Unsent>, CallFailure> {
        let last_delivery = &recipient.last_delivery;
        let is_late = || until.is_some_and(|until| until <= Instant::now());
        let mut subscription: Option<(ShardId, Subscription)> = None;
        loop {
            let defers_last = last_delivery.is_unsettled(&self).await;
            if fetch.defers_last != defers_last {
                fetch.defers_last = defers_last;
                subscription = None;
            }
            // Without the deadline: a late reply is needed to release its entries.
            let reply = self.backend.write(Command::Fetch(fetch.clone()), None).await?;
            if reply != Reply::Nil || is_late() {
                return self.unsent_of(reply, last_delivery);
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
                    () = sender.closed() => {}
                    () = recipient.stop.cancelled() => {}
                    () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {}
                    () = last_delivery.maybe_settled(), if defers_last => {}
                }
            };
            let reply = self.backend.wait_standing(owner, standing, ended).await?;
            if reply != Reply::Nil {
                let unsent = self.unsent_of(reply, last_delivery)?;
                // The user may have lost a permission during the wait.
                self.backend.permit.admit(Step::Write(&Command::Fetch(fetch)))?;
                return Ok(unsent);
            }
            if sender.is_closed() || recipient.stop.is_cancelled() || is_late() {
                return Ok(None);
            }
        }
    }

    /// The deliveries in the reply to a fetch, if it has any.
    fn unsent_of(
        &self,
        reply: Reply<Entry>,
        last_delivery: &LastDelivery,
    ) -> Result<Option<Unsent>, CallFailure> {
        match reply {
            Reply::Fetched { entries, ack_wait_ms, is_last } => {
                if is_last && let Some(fetched) = entries.first() {
                    last_delivery.receive(fetched);
                }
                Ok(Some(Unsent {
                    call: self.clone(),
                    deliveries: Deliveries { entries, ack_wait_ms },
                }))
            }
            Reply::Nil => Ok(None),
            _ => Err(CallFailure::unexpected_reply("a fetch")),
        }
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        let release =
            |it: &Fetched<Entry>| (Token { id: it.entry.id, number: it.number }, Action::RELEASE);
        // If this fails, the entries fall due after ACKWAIT.
        drop(self.call.settle(self.deliveries.entries.iter().map(release).collect()));
    }
}
