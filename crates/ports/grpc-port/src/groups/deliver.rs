//! Fetching for `Fetch` and `Consume`, within the size of a client's messages.

use std::time::Duration;

use futures::future::BoxFuture;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::fetch::{Deliveries, Recipient};
use tokio::time::Instant;
use weir_proto::{Message, v1};

use super::messages;
use super::policy::retry_rules;
use crate::convert;
use crate::error::entry_too_large;
use crate::limits::DELIVERY_GROWTH_MAX;

/// A fetch that is under way. Dropping it ends the wait, and releases what was delivered.
pub(super) type Fetching = BoxFuture<'static, Result<v1::FetchResponse, CallFailure>>;

/// The client that entries are fetched for.
pub(super) struct Client {
    pub(super) recipient: Recipient,
    /// The largest response that it accepts.
    message_bytes_max: usize,
}

impl Client {
    /// Creates the client from a request's consumer name and message size limit. `default` is the limit
    /// for a request that states none.
    pub(super) fn new(consumer: String, message_bytes_max: u64, default: usize) -> Self {
        Self {
            recipient: Recipient::new(if consumer.is_empty() {
                "grpc".into()
            } else {
                consumer.into()
            }),
            message_bytes_max: convert::message_bytes_max(message_bytes_max, default),
        }
    }

    /// Fetches up to this many entries and bytes. `until` ends the wait for the first entry.
    pub(super) fn fetch(
        &self,
        call: GroupCall,
        entries: u64,
        bytes: u64,
        until: Option<Instant>,
    ) -> Fetching {
        let message_bytes_max = self.message_bytes_max;
        let bytes = bytes.min(message_bytes_max as u64 / DELIVERY_GROWTH_MAX);
        let fetching = call.fetch(self.recipient.clone(), entries, bytes, until);
        Box::pin(async move {
            let Deliveries { entries, ack_wait_ms, policy, .. } = fetching.await?;
            let response = v1::FetchResponse {
                deliveries: entries.into_iter().filter_map(messages::delivery).collect(),
                ack_wait_ms: ack_wait_ms.unwrap_or(0),
                retry_rules: policy.as_deref().map(retry_rules),
            };
            checked(response, message_bytes_max)
        })
    }
}

pub(super) fn fetch(
    call: GroupCall,
    request: v1::FetchRequest,
    message_bytes_default: usize,
) -> Fetching {
    let until = end_of_wait(&call, request.wait_ms);
    let bytes = if request.bytes_max == 0 { u64::MAX } else { request.bytes_max };
    let client = Client::new(request.consumer, request.message_bytes_max, message_bytes_default);
    client.fetch(call, request.entries_max.into(), bytes, Some(until))
}

/// When a call stops waiting: after `wait_ms`, or shortly before its deadline.
pub(super) fn end_of_wait(call: &GroupCall, wait_ms: u32) -> Instant {
    let until = Instant::now() + Duration::from_millis(wait_ms.into());
    call.deadline.map_or(until, |deadline| until.min(deadline.stop_waiting_at()))
}

/// Fails if the response is larger than the client accepts. Only a first entry can exceed that limit, and it
/// is then delivered alone. The entry is not released: it would be delivered first again, and stop its group
/// for good.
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
