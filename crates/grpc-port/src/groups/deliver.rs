//! Fetching and settling, for `Fetch`, `Settle` and `Consume`.
//!
//! A fetch runs in a task of its own. A proposed fetch can't be withdrawn, so the task outlives a
//! cancelled call and releases the entries that nobody will receive.

use std::mem::take;
use std::time::Duration;

use base::ShardId;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use port_common::failure::CallFailure;
use port_common::rights::Step;
use shard_api::{Subscription, Wait};
use streams::command::Command;
use streams::delivery::{Action, Fetch, Fetched, Token};
use streams::reply::{Entry, Reply};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use weir_proto::{Message, v1};

use super::call::GroupCall;
use super::last_delivery::LastDelivery;
use super::messages;
use crate::convert;
use crate::error::entry_too_large;
use crate::limits::{DELIVERIES_BYTES_MAX, DELIVERY_GROWTH_MAX, ITEMS_MAX};

/// A fetch that is under way. Dropping it ends the wait, and releases what was delivered.
pub(super) type Fetching = BoxFuture<'static, Result<v1::FetchResponse, CallFailure>>;

/// Settlements that were proposed. Their results are numbers of [`v1::SettleResult`].
pub(super) type Settling = BoxFuture<'static, Result<Vec<i32>, CallFailure>>;

/// The client that entries are fetched for.
#[derive(Clone)]
pub(super) struct Recipient {
    consumer: Bytes,
    /// The largest response that it accepts.
    message_bytes_max: usize,
    pub(super) last_delivery: LastDelivery,
    /// Cancelled when it takes back its credit. A fetch then waits no longer.
    pub(super) stop: CancellationToken,
}

/// Deliveries that are in no response yet. Dropping them releases their entries.
struct Unsent {
    call: GroupCall,
    entries: Vec<Fetched<Entry>>,
    ack_wait_ms: Option<u64>,
}

type UnsentSender = oneshot::Sender<Result<Option<Unsent>, CallFailure>>;

impl Recipient {
    /// Takes the fields of a request, and the limit for a request without one.
    pub(super) fn new(consumer: String, message_bytes_max: u64, default: usize) -> Self {
        Self {
            consumer: if consumer.is_empty() { "grpc".into() } else { consumer.into() },
            message_bytes_max: convert::message_bytes_max(message_bytes_max, default),
            last_delivery: LastDelivery::default(),
            stop: CancellationToken::new(),
        }
    }
}

impl GroupCall {
    pub(super) fn fetch(self, request: v1::FetchRequest, message_bytes_default: usize) -> Fetching {
        let until = Instant::now() + Duration::from_millis(request.wait_ms.into());
        let until = self.deadline.map_or(until, |deadline| until.min(deadline.stop_waiting_at()));
        let bytes = if request.bytes_max == 0 { u64::MAX } else { request.bytes_max };
        let recipient =
            Recipient::new(request.consumer, request.message_bytes_max, message_bytes_default);
        self.start_fetch(recipient, request.entries_max.into(), bytes, Some(until))
    }

    /// Fetches up to this many entries and bytes. `until` ends the wait for the first entry.
    pub(super) fn start_fetch(
        self,
        recipient: Recipient,
        entries: u64,
        bytes: u64,
        until: Option<Instant>,
    ) -> Fetching {
        let message_bytes_max = recipient.message_bytes_max;
        let fetch = Fetch {
            key: self.key.clone(),
            group: self.group.clone(),
            consumer: recipient.consumer.clone(),
            entries_max: entries.clamp(1, ITEMS_MAX.into()),
            bytes_max: bytes
                .min(DELIVERIES_BYTES_MAX)
                .min(message_bytes_max as u64 / DELIVERY_GROWTH_MAX)
                .max(1),
            defers_last: false,
        };
        let (mut sender, receiver) = oneshot::channel();
        shard_api::tasks::spawn(async move {
            let fetched = self.wait_for_entries(fetch, &recipient, until, &mut sender).await;
            drop(sender.send(fetched));
        });
        Box::pin(async move {
            let unsent = receiver.await.map_err(|_| CallFailure::stopping())??;
            let response = unsent.map(Unsent::into_response).unwrap_or_default();
            checked(response, message_bytes_max)
        })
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
                Ok(Some(Unsent { call: self.clone(), entries, ack_wait_ms }))
            }
            Reply::Nil => Ok(None),
            _ => Err(CallFailure::unexpected_reply("a fetch")),
        }
    }

    /// Proposes settlements at once. Fails, and proposes nothing, if one is invalid.
    pub(super) fn settle(&self, settlements: Vec<v1::Settlement>) -> Result<Settling, CallFailure> {
        Ok(self.propose(messages::settlements(settlements)?))
    }

    pub(super) fn propose(&self, settlements: Vec<(Token, Action)>) -> Settling {
        if settlements.is_empty() {
            // Polling workers settle after every fetch. That must not cost a log entry.
            return std::future::ready(Ok(Vec::new())).boxed();
        }
        let key = self.key.clone();
        let group = self.group.clone();
        let answer = self.backend.write(Command::Settle { key, group, settlements }, self.deadline);
        Box::pin(async move {
            match answer.await? {
                Reply::Settled(results) => Ok(results.into_iter().map(messages::result).collect()),
                _ => Err(CallFailure::unexpected_reply("a settlement")),
            }
        })
    }
}

/// Fails if the client would refuse a response. Only a first entry can make it so large, and that
/// comes alone. It is not released: it would then be the first again, and stop its group for good.
fn checked(
    response: v1::FetchResponse,
    bytes_max: usize,
) -> Result<v1::FetchResponse, CallFailure> {
    let bytes = response.encoded_len();
    match response.deliveries.first() {
        Some(v1::Delivery { entry: Some(entry), token, .. }) if bytes > bytes_max => {
            let advice = &format!("settle its delivery with the token {token}");
            let failure = entry_too_large(entry, bytes, bytes_max, advice);
            Err(failure.with("token", token).after_changes())
        }
        _ => Ok(response),
    }
}

impl Unsent {
    fn into_response(mut self) -> v1::FetchResponse {
        let deliveries =
            take(&mut self.entries).into_iter().filter_map(messages::delivery).collect();
        v1::FetchResponse { deliveries, ack_wait_ms: self.ack_wait_ms.unwrap_or(0) }
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        let release =
            |it: &Fetched<Entry>| (Token { id: it.entry.id, number: it.number }, Action::RELEASE);
        // If this fails, the entries fall due after ACKWAIT.
        drop(self.call.propose(self.entries.iter().map(release).collect()));
    }
}
