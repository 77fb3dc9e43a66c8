//! `Consume`: fetches while the client has credit, and its settlements beside them.
//!
//! The call keeps nothing but its credit, its id and the tokens that it watches. Who owns an entry is in the shard's state, so a client
//! can settle it at any node. The call advances only while tonic asks for responses: a client that reads
//! none gets only the fetches that are under way.

use std::mem::take;

use base::slot_of;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::{BoxStream, FuturesOrdered};
use futures::{FutureExt, StreamExt, TryStreamExt};
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::settle::{Settling, parse_token, token_text};
use port_common::group::token_watch::TokenWatch;
use streams::delivery::Settled;
use streams::limits::SAVED_BYTES_MAX;
use tokio::time::Instant;
use tonic::Status;
use weir_proto::v1;

use super::deliver::Client;
use super::messages;
use crate::convert::fields_bytes;
use crate::framing::Responses;
use crate::heartbeat::Heartbeats;
use crate::leaders;
use crate::limits::{FETCHES_MAX, ITEMS_MAX, PLENTY_ENTRIES, SETTLING_MAX};

/// With more credit than this, a call's bytes are not limited.
const UNLIMITED_BYTES: i64 = i64::MAX / 2;

type Requests = BoxStream<'static, Result<v1::ConsumeRequest, Status>>;

struct Consume {
    group: GroupCall,
    client: Client,
    requests: Requests,
    /// The entries that may still be delivered, beyond those that the fetches under way have asked for.
    credit_entries: u64,
    /// The bytes that may still be delivered. Negative after an entry that was larger than the credit.
    credit_bytes: i64,
    delivering: Delivering,
    supply: Supply,
    /// Each fetch comes with the number of entries that it has asked for.
    fetching: FuturesOrdered<BoxFuture<'static, (u64, Result<v1::FetchResponse, CallFailure>)>>,
    settling: FuturesOrdered<Settling>,
    /// Only if the client has asked to hear of revoked tokens.
    watch: Option<TokenWatch>,
    /// How the call ends once the proposed settlements are answered.
    end: Option<Result<(), Status>>,
}

/// Whether a call uses its credit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Delivering {
    On,
    /// The client has sent `stop`. A fetch that is under way may still deliver.
    Stopping,
    /// The client was told that no delivery follows.
    Stopped,
}

/// What the last fetch has shown of the group.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Supply {
    /// One fetch is under way at a time, and waits for entries.
    Short,
    /// Fetches don't wait, and may overlap. So a worker can handle some jobs while it settles others.
    Plenty,
}

/// The responses of a call that began with the request `first`.
pub(super) async fn start(
    group: GroupCall,
    mut first: v1::ConsumeRequest,
    requests: Requests,
    message_bytes_default: usize,
) -> Result<Responses<v1::ConsumeResponse>, CallFailure> {
    // Also shows that this node reaches a majority, before the call is accepted.
    let ack_wait_ms = group.status().await?.policy.and_then(|it| it.ack_wait_ms).unwrap_or(0);
    let watch = first.watch_tokens.then(|| {
        let mut watch = TokenWatch::new(group.clone());
        watch.add(first.held_tokens.iter().filter_map(|token| parse_token(token)));
        watch
    });
    let name_leader = naming_leader(&group);
    let mut call = Consume {
        group,
        client: Client::new(
            take(&mut first.consumer),
            first.message_bytes_max,
            message_bytes_default,
        ),
        requests,
        credit_entries: 0,
        credit_bytes: if first.credit_bytes == 0 { i64::MAX } else { 0 },
        delivering: Delivering::On,
        supply: Supply::Short,
        fetching: FuturesOrdered::new(),
        settling: FuturesOrdered::new(),
        watch,
        end: None,
    };
    call.client.recipient = call.client.recipient.in_lasting_call();
    let heartbeats = Heartbeats::asked_for(first.heartbeat_ms);
    call.receive(first)?;
    let accepted = v1::ConsumeResponse {
        ack_wait_ms,
        can_stop: true,
        heartbeat_ms: heartbeats.interval_ms,
        ..Default::default()
    };
    let rest = futures::stream::try_unfold(call, |mut call| async move {
        Ok(call.next_response().await?.map(|response| (response, call)))
    });
    let responses = futures::stream::iter([Ok(accepted)]).chain(rest).boxed();
    Ok(heartbeats.add_to(responses, v1::ConsumeResponse::default()).map_ok(name_leader).boxed())
}

/// Adds the current leader to a response without deliveries. One with deliveries may be as large as its client accepts.
fn naming_leader(group: &GroupCall) -> impl Fn(v1::ConsumeResponse) -> v1::ConsumeResponse + use<> {
    let shards = group.backend.shards.clone();
    let slot = slot_of(&group.key);
    move |mut response| {
        if response.deliveries.is_empty() {
            response.leader = leaders::of_slot(&shards, slot);
        }
        response
    }
}

impl Consume {
    async fn next_response(&mut self) -> Result<Option<v1::ConsumeResponse>, Status> {
        while self.end.is_none() {
            if self.delivering == Delivering::Stopping && self.fetching.is_empty() {
                self.delivering = Delivering::Stopped;
                return Ok(Some(v1::ConsumeResponse { stopped: true, ..Default::default() }));
            }
            let may_fetch = self.may_fetch();
            tokio::select! {
                biased;
                () = self.group.backend.stopping.cancelled() => self.fail(CallFailure::stopping()),
                Some(results) = self.settling.next() => return self.settled(results),
                Some(revoked) = OptionFuture::from(self.watch.as_mut().map(TokenWatch::revoked)) => {
                    let revoked_tokens = revoked.into_iter().map(token_text).collect();
                    return Ok(Some(v1::ConsumeResponse { revoked_tokens, ..Default::default() }));
                }
                Some((asked_count, fetched)) = self.fetching.next() => match fetched {
                    Ok(fetched) => {
                        self.note_fetched(asked_count, fetched.deliveries.len() as u64);
                        if !fetched.deliveries.is_empty() {
                            return Ok(Some(self.deliver(fetched)));
                        }
                    }
                    Err(failure) => self.fail(failure),
                },
                request = self.requests.next(), if self.settling.len() < SETTLING_MAX => {
                    self.handle_request(request);
                }
                // Last, so that one fetch uses the credit of all requests that have arrived.
                () = std::future::ready(()), if may_fetch => self.fetch(),
            }
        }
        self.fetching = FuturesOrdered::new();
        match self.settling.next().await {
            Some(results) => self.settled(results),
            None => match self.end.take() {
                Some(Err(status)) => Err(status),
                Some(Ok(())) | None => Ok(None),
            },
        }
    }

    fn may_fetch(&self) -> bool {
        let fetches_max = if self.supply == Supply::Plenty { FETCHES_MAX } else { 1 };
        let has_credit = self.credit_entries > 0 && self.credit_bytes > 0;
        self.delivering == Delivering::On && has_credit && self.fetching.len() < fetches_max
    }

    /// Returns the credit that a fetch has not used, and notes what it has found.
    fn note_fetched(&mut self, asked_count: u64, found_count: u64) {
        self.credit_entries = self.credit_entries.saturating_add(asked_count - found_count);
        // Overlapping fetches could each use the same bytes of credit.
        let may_overlap = self.credit_bytes > UNLIMITED_BYTES;
        if found_count < asked_count {
            self.supply = Supply::Short;
        } else if found_count >= PLENTY_ENTRIES && may_overlap {
            self.supply = Supply::Plenty;
        }
    }

    /// Handles the client's next request, an error of its stream, or the stream's end.
    fn handle_request(&mut self, request: Option<Result<v1::ConsumeRequest, Status>>) {
        match request {
            Some(Ok(request)) => {
                if let Err(failure) = self.receive(request) {
                    self.fail(failure);
                }
            }
            Some(Err(status)) => self.end = Some(Err(status)),
            None => self.end = Some(Ok(())),
        }
    }

    /// Ends the call with a failure, once the proposed settlements are answered.
    fn fail(&mut self, failure: CallFailure) {
        self.end = Some(Err(failure.into()));
    }

    /// The response to the oldest proposed settlements.
    fn settled(
        &self,
        results: Result<Vec<Settled>, CallFailure>,
    ) -> Result<Option<v1::ConsumeResponse>, Status> {
        match results.map(messages::results) {
            Ok(results) => Ok(Some(v1::ConsumeResponse { results, ..Default::default() })),
            Err(failure) if self.settling.is_empty() => Err(failure.into()),
            // Later settlements may still succeed.
            Err(failure) => Err(failure.after_changes().into()),
        }
    }

    fn receive(&mut self, request: v1::ConsumeRequest) -> Result<(), CallFailure> {
        self.credit_entries = self.credit_entries.saturating_add(request.credit_entries.into());
        self.credit_bytes = self.credit_bytes.saturating_add_unsigned(request.credit_bytes);
        if request.stop && self.delivering == Delivering::On {
            self.delivering = Delivering::Stopping;
            self.client.recipient.stop.cancel();
        }
        if !request.settlements.is_empty() {
            let settlements = messages::settlements(request.settlements)?;
            if let Some(watch) = &mut self.watch {
                watch.note_settlements(&settlements);
            }
            self.settling.push_back(self.group.settle(settlements));
        }
        Ok(())
    }

    fn fetch(&mut self) {
        let count = self.credit_entries.min(ITEMS_MAX.into());
        self.credit_entries -= count;
        let bytes = self.credit_bytes.unsigned_abs();
        let until = (self.supply == Supply::Plenty).then(Instant::now);
        let fetching = self.client.fetch(self.group.clone(), count, bytes, until);
        self.fetching.push_back(fetching.map(move |fetched| (count, fetched)).boxed());
    }

    fn deliver(&mut self, fetched: v1::FetchResponse) -> v1::ConsumeResponse {
        let v1::FetchResponse { deliveries, ack_wait_ms, retry_rules } = fetched;
        let entries = deliveries.iter().flat_map(|delivery| &delivery.entry);
        let bytes: usize = entries.map(|entry| fields_bytes(&entry.fields)).sum();
        if let Some(watch) = &mut self.watch {
            watch.add(deliveries.iter().filter_map(|delivery| parse_token(&delivery.token)));
        }
        self.credit_bytes = self.credit_bytes.saturating_sub_unsigned(bytes as u64);
        v1::ConsumeResponse {
            deliveries,
            ack_wait_ms,
            retry_rules,
            saved_bytes_max: SAVED_BYTES_MAX as u32,
            ..Default::default()
        }
    }
}
