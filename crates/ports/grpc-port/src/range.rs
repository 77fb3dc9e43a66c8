//! `Range` and `Tail`: read a stream page by page. The next page is queried when the client has taken
//! the previous one, so a call holds the reply to one query at most.

use std::collections::VecDeque;

use base::EntryId;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::search::Search;
use shard_api::ReplyRoom;
use tonic::Status;
use weir_proto::{Message, v1};

use super::convert;
use super::limits::{CLIENT_MESSAGE_BYTES, PAGE_BYTES};
use super::streams::StreamsService;
use crate::error::entry_too_large;

/// A `Range` or `Tail` call.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    search: Search,
    kind: CallKind,
    /// The largest response that the client accepts.
    message_bytes_max: usize,
    /// Entries read and not yet sent.
    page: VecDeque<v1::Entry>,
    /// The memory of `page`.
    room: ReplyRoom,
    /// The greatest trimmed id, if trimming removed entries before this call read them. The next response
    /// reports it.
    trimmed_id: Option<EntryId>,
    /// The number of examined entries that responses have reported.
    reported_count: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CallKind {
    /// A `Range` call. Empty pages need `allows_empty_pages`, because clients written for earlier versions rely
    /// on an entry in each response.
    Range {
        allows_empty_pages: bool,
    },
    Tail,
}

impl Reading {
    fn new(search: Search, kind: CallKind, message_bytes_max: u64) -> Self {
        let message_bytes_max = convert::message_bytes_max(message_bytes_max, CLIENT_MESSAGE_BYTES);
        Self {
            search,
            kind,
            message_bytes_max,
            page: VecDeque::new(),
            room: ReplyRoom::default(),
            trimmed_id: None,
            reported_count: 0,
        }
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
        let limit = Some(request.limit).filter(|it| *it > 0);
        let cursor = Cursor::new(key, start, end).reversed(request.reverse);
        let search = Search::new(cursor, &request.filter, limit);
        let allows_empty_pages = request.allow_empty_pages || search.has_filter();
        Ok(Self::new(search, CallKind::Range { allows_empty_pages }, request.message_bytes_max))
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
        let search = Search::new(Cursor::after(key, after), &request.filter, None);
        Ok((Self::new(search, CallKind::Tail, request.message_bytes_max), after))
    }

    /// Takes entries for the next response: up to [`PAGE_BYTES`], but at least one. Fails if the
    /// first one is larger than the client accepts.
    fn next_response(&mut self) -> Result<v1::RangeResponse, CallFailure> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        let bytes_max = self.message_bytes_max;
        while let Some(entry) = self.page.front() {
            bytes += entry_bytes(entry);
            let response_bytes = bytes + self.bytes_beside(entry);
            if response_bytes > PAGE_BYTES.min(bytes_max) && !entries.is_empty() {
                break;
            }
            if response_bytes > bytes_max {
                let advice = "continue after this entry";
                return Err(entry_too_large(entry, response_bytes, bytes_max, advice));
            }
            entries.extend(self.page.pop_front());
        }
        let last_id = if self.page.is_empty() {
            self.page.shrink_to_fit();
            self.room.release();
            self.search.examined.last_id.map(convert::id_message)
        } else {
            entries.last().and_then(|it| it.id)
        };
        let examined = self.examined(last_id);
        self.reported_count = self.search.examined.count;
        Ok(v1::RangeResponse {
            entries,
            examined,
            trimmed_id: self.trimmed_id.take().map(convert::id_message),
        })
    }

    fn examined(&self, last_id: Option<v1::EntryId>) -> Option<v1::Examined> {
        let count = self.search.examined.count - self.reported_count;
        self.search.has_filter().then_some(v1::Examined { count, last_id })
    }

    /// An upper bound of the bytes that a response needs in addition to its entries, if its last entry is
    /// `last`.
    fn bytes_beside(&self, last: &v1::Entry) -> usize {
        let last_id = if self.search.has_filter() {
            Some(convert::id_message(EntryId::MAX))
        } else {
            last.id
        };
        let rest = v1::TailResponse {
            entries: Vec::new(),
            after: last_id.filter(|_| self.kind == CallKind::Tail),
            trimmed_id: self.trimmed_id.map(convert::id_message),
            examined: self.examined(last_id),
        };
        rest.encoded_len()
    }

    /// Reads entries into `page`. Returns `false` at the end.
    async fn read_page(&mut self, service: &StreamsService) -> Result<bool, CallFailure> {
        if service.backend.stopping.is_cancelled() {
            return Err(CallFailure::stopping());
        }
        self.room.release();
        let found = match self.kind {
            CallKind::Range { .. } => self.search.read(&service.backend).await?,
            CallKind::Tail => self.search.follow(&service.backend).await?,
        };
        let Some(found) = found else { return Ok(false) };
        self.trimmed_id = self.trimmed_id.max(found.trimmed_id);
        self.page = found.entries.into_iter().filter_map(convert::entry_message).collect();
        self.room = found.room;
        Ok(true)
    }
}

/// The encoded size of an entry within a response: a tag, the length and the entry itself.
fn entry_bytes(entry: &v1::Entry) -> usize {
    let bytes = entry.encoded_len();
    1 + weir_proto::length_delimiter_len(bytes) + bytes
}

pub(super) fn responses(
    service: StreamsService,
    reading: Reading,
) -> impl Stream<Item = Result<v1::RangeResponse, Status>> {
    stream::try_unfold((service, reading), |(service, mut reading)| async move {
        while reading.page.is_empty() {
            if !reading.read_page(&service).await? {
                return Ok(None);
            }
            if matches!(reading.kind, CallKind::Tail | CallKind::Range { allows_empty_pages: true })
            {
                break;
            }
        }
        let response = reading.next_response()?;
        Ok(Some((response, (service, reading))))
    })
}

/// The responses of a `Tail` call that reads after the id `start`.
pub(super) fn tail_responses(
    service: StreamsService,
    reading: Reading,
    start: EntryId,
) -> impl Stream<Item = Result<v1::TailResponse, Status>> {
    let first = v1::RangeResponse { examined: reading.examined(None), ..Default::default() };
    let mut after = Some(convert::id_message(start));
    stream::iter([Ok(first)]).chain(responses(service, reading)).map_ok(move |page| {
        let v1::RangeResponse { entries, trimmed_id, examined } = page;
        after =
            examined.and_then(|it| it.last_id).or(entries.last().and_then(|it| it.id)).or(after);
        v1::TailResponse { entries, after, trimmed_id, examined }
    })
}

pub(super) async fn count(
    service: &StreamsService,
    request: v1::CountEntriesRequest,
) -> Result<v1::CountEntriesResponse, CallFailure> {
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let start = request.start.map_or(EntryId::MIN, convert::entry_id);
    let end = request.end.map_or(EntryId::MAX, convert::entry_id);
    Ok(v1::CountEntriesResponse { count: service.backend.count_entries(key, start, end).await? })
}
