//! `Tail`: following a stream.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Response, Status, Streaming};
use weir_proto::v1;

use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, next_step};
use crate::{Client, Entry, EntryId, EntryPage, Error, entry_page, limits};

/// The state of one `Client::tail`.
struct TailReader {
    client: Client,
    stream: Bytes,
    /// Every entry up to this id was received.
    after: Option<EntryId>,
    /// The current gRPC call and its node.
    call: Option<(ChosenNode, Streaming<v1::TailResponse>)>,
    filter: String,
}

impl Client {
    /// Follows a stream: returns the entries after this id as they are appended, and waits for
    /// more. `EntryId::new(0, 0)` begins with the stream's first entry, `None` with the next one
    /// that is appended. If a node fails, the read continues at another one without a gap. If entries
    /// after its position were trimmed, it logs a warning through `tracing`.
    ///
    /// The stream ends after its first error.
    pub fn tail(
        &self,
        stream: impl Into<Bytes>,
        after: Option<EntryId>,
    ) -> BoxStream<'static, Result<Entry, Error>> {
        let stream = stream.into();
        entry_page::entries(stream.clone(), self.tail_pages(stream, after, ""))
    }

    /// As [`Client::tail`], with the pages and the filter of [`Client::range_pages`].
    pub fn tail_pages(
        &self,
        stream: impl Into<Bytes>,
        after: Option<EntryId>,
        filter: impl Into<String>,
    ) -> BoxStream<'static, Result<EntryPage, Error>> {
        let reader = TailReader {
            client: self.clone(),
            stream: stream.into(),
            after,
            call: None,
            filter: filter.into(),
        };
        futures::stream::try_unfold(reader, |mut reader| async move {
            Ok(Some((reader.next_page().await?, reader)))
        })
        .boxed()
    }
}

impl TailReader {
    async fn next_page(&mut self) -> Result<EntryPage, Error> {
        let v1::TailResponse { entries, after, trimmed_id, examined } =
            self.next_response().await?;
        self.after = after.map(EntryId::from).or(self.after);
        EntryPage::new(v1::RangeResponse { entries, trimmed_id, examined }, &self.filter)
    }

    async fn next_response(&mut self) -> Result<v1::TailResponse, Error> {
        loop {
            let Some((node, responses)) = &mut self.call else { return self.start().await };
            let status = match responses.message().await {
                Ok(Some(response)) => return Ok(response),
                Ok(None) => Status::unavailable("the node ended the call"),
                Err(status) => status,
            };
            match next_step(&status, Effect::Read) {
                NextStep::Fail(error) => return Err(error),
                NextStep::Retry { leader, .. } => self.client.leave(node, leader.as_deref()),
            }
            self.call = None;
        }
    }

    /// Starts a call at the current node, or at another one if that fails. A node that can read
    /// sends its first response at once.
    async fn start(&mut self) -> Result<v1::TailResponse, Error> {
        let message = v1::TailRequest {
            stream_bytes: self.stream.clone(),
            filter: self.filter.clone(),
            after: self.after.map(v1::EntryId::from),
            message_bytes_max: limits::MESSAGE_BYTES_MAX as u64,
            ..v1::TailRequest::default()
        };
        let client = &self.client;
        let attempt = |node| {
            let node = client.for_open_call(&node);
            let request = client.request(message.clone());
            async move {
                let mut responses = node.streams().tail(request).await?.into_inner();
                let first = responses.message().await?.unwrap_or_default();
                Ok(Response::new((node, responses, first)))
            }
        };
        let started = client.0.gates.tails.in_turn(client.0.timeout, |deadline| {
            client.call_until(deadline, Effect::Read, attempt)
        });
        let (node, responses, first) = started.await?;
        self.call = Some((node, responses));
        Ok(first)
    }
}
