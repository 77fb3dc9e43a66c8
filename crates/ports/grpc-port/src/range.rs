//! `Range` and `Tail`: read a stream page by page. The next page is queried when the client has taken
//! the previous one, so a call holds the reply to one query at most.

use std::collections::VecDeque;

use base::EntryId;
use futures::Stream;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use tonic::Status;
use weir_proto::{Message, v1};

use super::convert;
use super::limits::{CLIENT_MESSAGE_BYTES, PAGE_BYTES};
use super::streams::StreamsService;
use crate::error::entry_too_large;

/// A `Range` or `Tail` call.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    cursor: Cursor,
    /// Whether to wait for further entries at the end.
    follow: bool,
    /// The largest response that the client accepts.
    message_bytes_max: usize,
    /// Entries read and not yet sent.
    page: VecDeque<v1::Entry>,
}

impl Reading {
    fn new(cursor: Cursor, follow: bool, message_bytes_max: u64) -> Self {
        let message_bytes_max = convert::message_bytes_max(message_bytes_max, CLIENT_MESSAGE_BYTES);
        Self { cursor, follow, message_bytes_max, page: VecDeque::new() }
    }

    pub(super) fn range(request: v1::RangeRequest) -> Result<Self, CallFailure> {
        let start = match (request.start, request.after) {
            (start, None) => Some(start.map_or(EntryId::MIN, convert::entry_id)),
            (None, Some(after)) => convert::entry_id(after).next(),
            (Some(_), Some(_)) => {
                return Err(CallFailure::invalid("TWO_STARTS", "`start` and `after` are both set"));
            }
        };
        let end = request.end.map_or(EntryId::MAX, convert::entry_id);
        let key = convert::key_with_text_twin(request.stream, request.stream_text)?;
        let limit = if request.limit == 0 { u64::MAX } else { request.limit };
        let cursor = Cursor::new(key, start, end).reversed(request.reverse).at_most(limit);
        Ok(Self::new(cursor, false, request.message_bytes_max))
    }

    /// A `Tail` call, and the id after which it reads.
    pub(super) async fn tail(
        request: v1::TailRequest,
        service: &StreamsService,
    ) -> Result<(Self, EntryId), CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        // Also shows that this node can read at all, before the call is accepted.
        let last = service.backend.last_id(&key).await?;
        let after = request.after.map_or(last, convert::entry_id);
        Ok((Self::new(Cursor::after(key, after), true, request.message_bytes_max), after))
    }

    /// Takes entries for the next response: up to [`PAGE_BYTES`], but at least one. Fails if the
    /// first one is larger than the client accepts.
    fn next_response(&mut self) -> Result<v1::RangeResponse, CallFailure> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        let bytes_max = self.message_bytes_max;
        while let Some(entry) = self.page.front() {
            bytes += entry_bytes(entry);
            let response_bytes = bytes + if self.follow { after_bytes(entry) } else { 0 };
            if response_bytes > PAGE_BYTES.min(bytes_max) && !entries.is_empty() {
                break;
            }
            if response_bytes > bytes_max {
                let advice = "continue after this entry";
                return Err(entry_too_large(entry, response_bytes, bytes_max, advice));
            }
            entries.extend(self.page.pop_front());
        }
        Ok(v1::RangeResponse { entries })
    }

    /// Reads entries into `page`. Returns `false` at the end.
    async fn read_page(&mut self, service: &StreamsService) -> Result<bool, CallFailure> {
        let entries = if self.follow {
            self.cursor.follow(&service.backend).await?
        } else {
            self.cursor.read(&service.backend).await?
        };
        let has_entries = !entries.is_empty();
        self.page = entries.into_iter().filter_map(convert::entry_message).collect();
        Ok(has_entries)
    }
}

/// The encoded size of an entry within a response: a tag, the length and the entry itself.
fn entry_bytes(entry: &v1::Entry) -> usize {
    let bytes = entry.encoded_len();
    1 + weir_proto::length_delimiter_len(bytes) + bytes
}

/// The encoded size of `after` in a response of `Tail` that ends with this entry.
fn after_bytes(entry: &v1::Entry) -> usize {
    v1::TailResponse { entries: Vec::new(), after: entry.id }.encoded_len()
}

/// The responses of a `Range` or `Tail` call.
pub(super) fn responses(
    service: StreamsService,
    reading: Reading,
) -> impl Stream<Item = Result<v1::RangeResponse, Status>> {
    futures::stream::try_unfold((service, reading), |(service, mut reading)| async move {
        while reading.page.is_empty() {
            if service.backend.stopping.is_cancelled() {
                return Err(Status::from(CallFailure::stopping()));
            }
            if !reading.read_page(&service).await? {
                return Ok(None);
            }
        }
        let response = reading.next_response()?;
        Ok(Some((response, (service, reading))))
    })
}
