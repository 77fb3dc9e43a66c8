//! `Range` and `Tail`: read a stream page by page. The next page is queried when the client has taken
//! the previous one, so a call holds the reply to one query at most.

use std::collections::VecDeque;

use base::EntryId;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::follower::{Follower, News, Start};
use port_common::range::{Cursor, Page};
use port_common::search::{Search, Selection};
use shard_api::ReplyRoom;
use streams::reply::Entry;
use tonic::Status;
use weir_proto::{Message, v1};

use super::convert;
use super::limits::{CLIENT_MESSAGE_BYTES, PAGE_BYTES};
use super::streams::StreamsService;
use crate::error::entry_too_large;
use crate::heartbeat::Heartbeats;

/// A `Range` or `Tail` call.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    source: Source,
    /// Whether the request has an option that responses must confirm.
    knows_options: bool,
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

#[derive(Clone, Debug)]
enum Source {
    Range {
        search: Search,
        /// Clients written for earlier versions rely on an entry in each response.
        allows_empty_pages: bool,
        /// With `end_at_last`: the greatest id to read.
        end: Option<v1::EntryId>,
        /// Until the call has found an entry: the id that the stream must have reached, if the call resumes.
        position: Option<EntryId>,
    },
    Tail {
        follower: Follower,
        reports_caught_up: bool,
    },
}

impl Reading {
    fn search(&self) -> &Search {
        match &self.source {
            Source::Range { search, .. } => search,
            Source::Tail { follower, .. } => &follower.search,
        }
    }

    fn new(source: Source, knows_options: bool, message_bytes_max: u64) -> Self {
        let message_bytes_max = convert::message_bytes_max(message_bytes_max, CLIENT_MESSAGE_BYTES);
        Self {
            source,
            knows_options,
            message_bytes_max,
            page: VecDeque::new(),
            room: ReplyRoom::default(),
            trimmed_id: None,
            reported_count: 0,
        }
    }

    pub(super) async fn range(
        request: v1::RangeRequest,
        service: &StreamsService,
    ) -> Result<Self, CallFailure> {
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
        let mut cursor = Cursor::new(key, start, end).reversed(request.reverse);
        let end = if request.end_at_last {
            Some(convert::id_message(cursor.end_at_last(&service.backend).await?))
        } else {
            None
        };
        let selection =
            Selection { containing: &request.filter, having: &request.having, until: "" };
        let search = Search::new(cursor, selection, limit);
        let allows_empty_pages = request.allow_empty_pages || search.has_filter();
        let knows_options = request.end_at_last || !request.having.is_empty();
        let position = request.after.map(convert::entry_id).or(start.map(entry_before));
        let position = position.filter(|_| request.report_position_lost);
        let source = Source::Range { search, allows_empty_pages, end, position };
        Ok(Self::new(source, knows_options, request.message_bytes_max))
    }

    /// A `Tail` call, and the id after which it reads.
    pub(super) async fn tail(
        request: v1::TailRequest,
        service: &StreamsService,
    ) -> Result<(Self, EntryId), CallFailure> {
        let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
        let start = request.after.map(convert::entry_id).map_or(Start::Now, Start::after);
        let selection = Selection {
            containing: &request.filter,
            having: &request.having,
            until: &request.until,
        };
        let follower = Follower::start(&service.backend, key, start, selection).await?;
        let after = follower.after;
        let knows_options =
            request.report_caught_up || !request.having.is_empty() || !request.until.is_empty();
        let source = Source::Tail { follower, reports_caught_up: request.report_caught_up };
        Ok((Self::new(source, knows_options, request.message_bytes_max), after))
    }

    /// Takes entries for the next response: up to [`PAGE_BYTES`], but at least one. Fails if the
    /// first one is larger than the client accepts.
    fn take_entries(&mut self) -> Result<v1::TailResponse, CallFailure> {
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
            self.search().examined.last_id.map(convert::id_message)
        } else {
            entries.last().and_then(|it| it.id)
        };
        let examined = self.examined(last_id);
        self.reported_count = self.search().examined.count;
        let trimmed_id = self.trimmed_id.take().map(convert::id_message);
        Ok(v1::TailResponse { entries, examined, trimmed_id, ..self.empty_response() })
    }

    fn empty_response(&self) -> v1::TailResponse {
        v1::TailResponse {
            examined: self.examined(None),
            knows_options: self.knows_options,
            ..Default::default()
        }
    }

    fn end(&self) -> Option<v1::EntryId> {
        match self.source {
            Source::Range { end, .. } => end,
            Source::Tail { .. } => None,
        }
    }

    fn examined(&self, last_id: Option<v1::EntryId>) -> Option<v1::Examined> {
        let count = self.search().examined.count - self.reported_count;
        self.search().has_filter().then_some(v1::Examined { count, last_id })
    }

    /// An upper bound of the bytes that a response needs in addition to its entries, if its last entry is
    /// `last`.
    fn bytes_beside(&self, last: &v1::Entry) -> usize {
        let last_id = if self.search().has_filter() {
            Some(convert::id_message(EntryId::MAX))
        } else {
            last.id
        };
        let rest = v1::TailResponse {
            after: last_id.filter(|_| matches!(self.source, Source::Tail { .. })),
            trimmed_id: self.trimmed_id.map(convert::id_message),
            examined: self.examined(last_id),
            ..self.empty_response()
        };
        rest.encoded_len()
            + v1::RangeResponse { end: self.end(), ..Default::default() }.encoded_len()
    }

    /// `None` at the end of a range. The responses of `Range` have some of the fields of those of `Tail`.
    async fn next_response(
        &mut self,
        backend: &Backend,
    ) -> Result<Option<v1::TailResponse>, CallFailure> {
        while self.page.is_empty() {
            if backend.stopping.is_cancelled() {
                return Err(CallFailure::stopping());
            }
            self.room.release();
            let empty = self.empty_response();
            let found = match &mut self.source {
                Source::Range { search, position, .. } => {
                    let found = search.read(backend).await?;
                    if let Some(position) = position.take().filter(|_| found.is_none())
                        && let last_id = search.cursor.last_id(backend).await?
                        && last_id < position
                    {
                        return Ok(Some(lost_at(last_id, empty)));
                    }
                    found
                }
                Source::Tail { follower, reports_caught_up } => match follower.next(backend).await?
                {
                    News::Entries(page) => Some(page),
                    News::CaughtUp if *reports_caught_up => {
                        return Ok(Some(v1::TailResponse { caught_up: true, ..empty }));
                    }
                    News::CaughtUp => continue,
                    News::PositionLost { last_id } => return Ok(Some(lost_at(last_id, empty))),
                    News::End => {
                        let ended = v1::TailResponse { ended: true, ..empty };
                        return Ok(follower.has_ended().then_some(ended));
                    }
                },
            };
            let Some(found) = found else { return Ok(None) };
            self.keep(found);
            if !matches!(self.source, Source::Range { allows_empty_pages: false, .. }) {
                break;
            }
        }
        self.take_entries().map(Some)
    }

    fn keep(&mut self, found: Page) {
        self.trimmed_id = self.trimmed_id.max(found.trimmed_id);
        self.page = found.entries.into_iter().filter_map(convert::entry_message).collect();
        self.room = found.room;
    }
}

/// A reader that goes on at `start` computes it from the last id that it has read. This is the lowest id which that
/// may have been.
fn entry_before(start: EntryId) -> EntryId {
    match start.seq.checked_sub(1) {
        Some(seq) => EntryId::new(start.ms, seq),
        None => EntryId::new(start.ms.saturating_sub(1), 0),
    }
}

fn lost_at(last_id: EntryId, empty: v1::TailResponse) -> v1::TailResponse {
    let position_lost = Some(v1::PositionLost { last_id: Some(convert::id_message(last_id)) });
    v1::TailResponse { position_lost, ..empty }
}

/// The encoded size of an entry within a response: a tag, the length and the entry itself.
fn entry_bytes(entry: &v1::Entry) -> usize {
    let bytes = entry.encoded_len();
    1 + weir_proto::length_delimiter_len(bytes) + bytes
}

fn responses(
    service: StreamsService,
    reading: Reading,
) -> impl Stream<Item = Result<v1::TailResponse, Status>> {
    stream::try_unfold(Some((service, reading)), |call| async move {
        let Some((service, mut reading)) = call else { return Ok(None) };
        let Some(response) = reading.next_response(&service.backend).await? else {
            return Ok(None);
        };
        let rest = (!response.ended).then_some((service, reading));
        Ok(Some((response, rest)))
    })
}

pub(super) fn range_responses(
    service: StreamsService,
    reading: Reading,
) -> impl Stream<Item = Result<v1::RangeResponse, Status>> {
    let end = reading.end();
    responses(service, reading).map_ok(move |response| {
        let v1::TailResponse {
            entries, trimmed_id, examined, knows_options, position_lost, ..
        } = response;
        v1::RangeResponse { entries, trimmed_id, examined, end, knows_options, position_lost }
    })
}

/// The responses of a `Tail` call that reads after the id `start`.
pub(super) fn tail_responses(
    service: StreamsService,
    reading: Reading,
    start: EntryId,
    heartbeats: Heartbeats,
) -> impl Stream<Item = Result<v1::TailResponse, Status>> {
    let heartbeat = reading.empty_response();
    let first = v1::TailResponse { heartbeat_ms: heartbeats.interval_ms, ..heartbeat.clone() };
    let rest = heartbeats.add_to(responses(service, reading).boxed(), heartbeat);
    let mut after = Some(convert::id_message(start));
    stream::iter([Ok(first)]).chain(rest).map_ok(move |page| {
        after = page
            .examined
            .and_then(|it| it.last_id)
            .or(page.entries.last().and_then(|it| it.id))
            .or(after);
        v1::TailResponse { after, ..page }
    })
}

pub(super) async fn count(
    backend: &Backend,
    request: v1::CountEntriesRequest,
) -> Result<v1::CountEntriesResponse, CallFailure> {
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let start = request.start.map_or(EntryId::MIN, convert::entry_id);
    let end = request.end.map_or(EntryId::MAX, convert::entry_id);
    Ok(v1::CountEntriesResponse { count: backend.count_entries(key, start, end).await? })
}

pub(super) async fn last(
    backend: &Backend,
    request: v1::LastEntryRequest,
) -> Result<v1::LastEntryResponse, CallFailure> {
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let newest = Cursor::back_from(key, None).at_most(1).read(backend).await?.pop();
    Ok(v1::LastEntryResponse { entry: newest.and_then(convert::entry_message) })
}

pub(super) async fn get(
    backend: &Backend,
    request: v1::GetEntryRequest,
) -> Result<v1::GetEntryResponse, CallFailure> {
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let id = convert::required_id(request.id)?;
    let fields = backend.entry(&key, id).await?;
    Ok(v1::GetEntryResponse { entry: convert::entry_message(Entry { id, fields }) })
}
