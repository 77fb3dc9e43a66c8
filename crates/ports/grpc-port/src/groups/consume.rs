//! `Consume`: one fetch after the other while the client has credit, and its settlements beside them.
//!
//! The call keeps nothing but its credit, its id and the tokens that it watches. Who owns an entry is in the shard's state, so a client
//! can settle it at any node. The call advances only while tonic asks for responses: a client that reads
//! none gets at most one more fetch.

use std::mem::take;

use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::{BoxStream, FuturesOrdered};
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::settle::{Settling, parse_token, token_text};
use port_common::group::token_watch::TokenWatch;
use streams::delivery::Settled;
use tonic::Status;
use weir_proto::v1;

use super::deliver::{Client, Fetching};
use super::messages;
use crate::convert::fields_bytes;
use crate::framing::Responses;
use crate::heartbeat::Heartbeats;
use crate::limits::{RUST_CLIENT_MESSAGE_BYTES, SETTLING_MAX};

type Requests = BoxStream<'static, Result<v1::ConsumeRequest, Status>>;

struct Consume {
    group: GroupCall,
    client: Client,
    requests: Requests,
    credit_entries: u64,
    /// The bytes that may still be delivered. Negative after an entry that was larger than the credit.
    credit_bytes: i64,
    delivering: Delivering,
    fetching: Option<Fetching>,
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

/// The responses of a call that began with the request `first`.
pub(super) async fn start(
    group: GroupCall,
    mut first: v1::ConsumeRequest,
    requests: Requests,
    message_bytes_default: usize,
) -> Result<Responses<v1::ConsumeResponse>, CallFailure> {
    // Also shows that this node reaches a majority, before the call is accepted.
    let ack_wait_ms = group.status().await?.policy.and_then(|it| it.ack_wait_ms).unwrap_or(0);
    // Only `weir-client` opens a call with this credit. Its first release states no limit.
    let is_rust_client = first.credit_entries == 0 && first.credit_bytes == 1;
    let default = if is_rust_client { RUST_CLIENT_MESSAGE_BYTES } else { message_bytes_default };
    let watch = first.watch_tokens.then(|| {
        let mut watch = TokenWatch::new(group.clone());
        watch.add(first.held_tokens.iter().filter_map(|token| parse_token(token)));
        watch
    });
    let mut call = Consume {
        group,
        client: Client::new(take(&mut first.consumer), first.message_bytes_max, default),
        requests,
        credit_entries: 0,
        credit_bytes: if first.credit_bytes == 0 { i64::MAX } else { 0 },
        delivering: Delivering::On,
        fetching: None,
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
    Ok(heartbeats.add_to(responses, v1::ConsumeResponse::default()))
}

impl Consume {
    async fn next_response(&mut self) -> Result<Option<v1::ConsumeResponse>, Status> {
        while self.end.is_none() {
            if self.delivering == Delivering::Stopping && self.fetching.is_none() {
                self.delivering = Delivering::Stopped;
                return Ok(Some(v1::ConsumeResponse { stopped: true, ..Default::default() }));
            }
            let may_fetch = self.fetching.is_none() && self.has_credit();
            tokio::select! {
                biased;
                () = self.group.backend.stopping.cancelled() => self.fail(CallFailure::stopping()),
                Some(results) = self.settling.next() => return self.settled(results),
                Some(revoked) = OptionFuture::from(self.watch.as_mut().map(TokenWatch::revoked)) => {
                    let revoked_tokens = revoked.into_iter().map(token_text).collect();
                    return Ok(Some(v1::ConsumeResponse { revoked_tokens, ..Default::default() }));
                }
                Some(fetched) = OptionFuture::from(self.fetching.as_mut()) => match fetched {
                    Ok(fetched) if fetched.deliveries.is_empty() => self.fetching = None,
                    Ok(fetched) => return Ok(Some(self.deliver(fetched))),
                    Err(failure) => self.fail(failure),
                },
                request = self.requests.next(), if self.settling.len() < SETTLING_MAX => {
                    self.handle_request(request);
                }
                // Last, so that one fetch uses the credit of all requests that have arrived.
                () = std::future::ready(()), if may_fetch => self.fetch(),
            }
        }
        self.fetching = None;
        match self.settling.next().await {
            Some(results) => self.settled(results),
            None => match self.end.take() {
                Some(Err(status)) => Err(status),
                Some(Ok(())) | None => Ok(None),
            },
        }
    }

    fn has_credit(&self) -> bool {
        self.delivering == Delivering::On && self.credit_entries > 0 && self.credit_bytes > 0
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
            self.client.recipient.last_delivery.note_settlements(&settlements);
            if let Some(watch) = &mut self.watch {
                watch.note_settlements(&settlements);
            }
            self.settling.push_back(self.group.settle(settlements));
        }
        Ok(())
    }

    fn fetch(&mut self) {
        let entries = self.credit_entries;
        let bytes = self.credit_bytes.unsigned_abs();
        self.fetching = Some(self.client.fetch(self.group.clone(), entries, bytes, None));
    }

    fn deliver(&mut self, fetched: v1::FetchResponse) -> v1::ConsumeResponse {
        let v1::FetchResponse { deliveries, ack_wait_ms, retry_rules } = fetched;
        let entries = deliveries.iter().flat_map(|delivery| &delivery.entry);
        let bytes: usize = entries.map(|entry| fields_bytes(&entry.fields)).sum();
        if let Some(watch) = &mut self.watch {
            watch.add(deliveries.iter().filter_map(|delivery| parse_token(&delivery.token)));
        }
        self.fetching = None;
        self.credit_entries -= deliveries.len() as u64;
        self.credit_bytes = self.credit_bytes.saturating_sub_unsigned(bytes as u64);
        v1::ConsumeResponse { deliveries, ack_wait_ms, retry_rules, ..Default::default() }
    }
}
