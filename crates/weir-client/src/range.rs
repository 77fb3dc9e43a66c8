//! `Range`: reading a stream's entries by id, page by page.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use tonic::Streaming;
use weir_proto::v1;

use crate::call::Retries;
use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, next_step};
use crate::selection::Selection;
use crate::shared_reads::{Read, ReadResult};
use crate::{Client, Entry, EntryId, EntryPage, Error, IntoBytes, entry_page, limits, policy};

/// The entries of a stream to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Range {
    /// The stream's key.
    pub stream: Bytes,
    /// The smallest id to read, inclusive; `None` for the stream's first.
    pub start: Option<EntryId>,
    /// The greatest id to read, inclusive; `None` for the stream's last.
    pub end: Option<EntryId>,
    /// The most entries to read; `None` for all.
    pub limit: Option<u64>,
    /// Read from the greatest id to the smallest.
    pub reverse: bool,
    /// Whether the read may skip a gap. Without this, it fails if a trim has removed entries from `start` on, or if the
    /// stream ends well before `start`.
    pub allows_gaps: bool,
}

impl Range {
    /// Selects all entries of a stream.
    pub fn of(stream: impl IntoBytes) -> Self {
        Self { stream: stream.into_bytes(), ..Self::default() }
    }

    /// Starts at this id, inclusive.
    #[must_use]
    pub fn start(mut self, id: EntryId) -> Self {
        self.start = Some(id);
        self
    }

    /// Goes on if entries from the start on were trimmed. The pages of a [`Search`] then report that.
    #[must_use]
    pub fn allow_gaps(mut self) -> Self {
        self.allows_gaps = true;
        self
    }

    /// Starts at the first entry whose id has this time or a later one, and allows gaps.
    #[must_use]
    pub fn since(self, time: SystemTime) -> Self {
        self.start(EntryId::new(time.duration_since(UNIX_EPOCH).map_or(0, policy::ms), 0))
            .allow_gaps()
    }

    /// Ends at this id, inclusive.
    #[must_use]
    pub fn end(mut self, id: EntryId) -> Self {
        self.end = Some(id);
        self
    }

    /// Reads at most this many entries.
    #[must_use]
    pub fn limit(mut self, entries: u64) -> Self {
        self.limit = Some(entries);
        self
    }

    /// Reads from the greatest id to the smallest.
    #[must_use]
    pub fn reverse(mut self) -> Self {
        self.reverse = true;
        self
    }

    /// The part of the range that is left to read after `response`; `None` if no id is left.
    fn after(mut self, response: &v1::RangeResponse) -> Option<Self> {
        self.limit = self.limit.map(|limit| limit.saturating_sub(response.entries.len() as u64));
        if !self.reverse {
            self.end = response.end.map(EntryId::from).or(self.end);
        }
        let last =
            response.examined.and_then(|it| it.last_id).or_else(|| response.entries.last()?.id);
        let Some(last) = last.map(EntryId::from) else { return Some(self) };
        if self.reverse {
            self.end = Some(last.previous()?);
        } else {
            self.start = Some(last.next()?);
        }
        Some(self)
    }

    /// Whether the read goes on from an earlier one, and so must miss nothing.
    fn resumes(&self) -> bool {
        !self.allows_gaps && self.start > Some(EntryId::MIN)
    }

    fn is_empty(&self) -> bool {
        self.limit == Some(0) || matches!((self.start, self.end), (Some(a), Some(b)) if a > b)
    }

    fn message(&self, selection: &v1::Selection, ends_at_last: bool) -> v1::RangeRequest {
        v1::RangeRequest {
            stream: self.stream.clone(),
            start: self.start.map(v1::EntryId::from),
            end: self.end.map(v1::EntryId::from),
            limit: self.limit.unwrap_or(0),
            reverse: self.reverse,
            filter: selection.filter.clone(),
            having: selection.having.clone(),
            end_at_last: ends_at_last,
            allow_empty_pages: true,
            report_position_lost: self.resumes(),
            message_bytes_max: limits::MESSAGE_BYTES_MAX as u64,
            ..v1::RangeRequest::default()
        }
    }
}

/// A [`Range`] with further options, for [`Client::search`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Search {
    range: Range,
    selection: Selection,
    ends_at_last: bool,
}

impl Search {
    /// Selects all entries of the range.
    pub fn of(range: Range) -> Self {
        Self { range, selection: Selection::default(), ends_at_last: false }
    }

    /// Selects the entries that contain this text, or that have the field `NAME=VALUE`.
    pub fn containing(self, text: impl Into<String>) -> Self {
        Self { selection: self.selection.containing(text), ..self }
    }

    /// Selects the entries with exactly the field `NAME=VALUE`, or with any field `NAME`.
    pub fn having(self, field: impl Into<String>) -> Self {
        Self { selection: self.selection.having(field), ..self }
    }

    /// Leaves out the entries that are appended once the read has begun.
    pub fn end_at_last(self) -> Self {
        Self { ends_at_last: true, ..self }
    }
}

/// The state of one `Client::search`.
struct RangeReader {
    client: Client,
    /// The entries still to read; `None` at the end.
    range: Option<Range>,
    /// The current gRPC call and its node.
    call: Option<(ChosenNode, Streaming<v1::RangeResponse>)>,
    selection: v1::Selection,
    ends_at_last: bool,
    fails_at_gaps: bool,
}

impl Client {
    /// Reads entries in order. If a node fails, the read continues at another one after the last
    /// entry returned. If entries after its position were trimmed, a read with a `start` other than 0-0 fails with
    /// [`Error::NotFound`] and the reason `TRIMMED`. Any other, and one that allows gaps, logs a warning through `tracing`.
    ///
    /// The stream ends after its first error.
    pub fn range(
        &self,
        range: Range,
    ) -> impl Stream<Item = Result<Entry, Error>> + Send + Unpin + use<> {
        entry_page::entries(range.stream.clone(), self.search(Search::of(range)))
    }

    /// As [`Client::range`], in pages that report progress and trimmed entries. Unless `filter` is empty,
    /// the node returns only the entries that contain that text, or that have the field `NAME=VALUE`.
    pub fn range_pages(
        &self,
        range: Range,
        filter: impl Into<String>,
    ) -> BoxStream<'static, Result<EntryPage, Error>> {
        let search = Search::of(range.allow_gaps());
        let filter = filter.into();
        self.search(if filter.is_empty() { search } else { search.containing(filter) })
    }

    /// As [`Client::range`], in pages and with further options.
    pub fn search(&self, search: Search) -> BoxStream<'static, Result<EntryPage, Error>> {
        let Search { range, selection, ends_at_last } = search;
        let selection = match selection.checked() {
            Ok(selection) => selection,
            Err(error) => return futures::stream::iter([Err(error)]).boxed(),
        };
        let reader = RangeReader {
            fails_at_gaps: range.resumes(),
            client: self.clone(),
            range: Some(range),
            call: None,
            selection,
            ends_at_last,
        };
        futures::stream::try_unfold(reader, |mut reader| async move {
            Ok(reader.next_page().await?.map(|page| (page, reader)))
        })
        .boxed()
    }

    /// Returns the newest entry of a stream; `None` if it has none.
    ///
    /// # Errors
    ///
    /// No node serves the read, or the key is no stream.
    pub async fn last_entry(&self, stream: impl IntoBytes) -> Result<Option<Entry>, Error> {
        let stream = stream.into_bytes();
        let request = v1::LastEntryRequest { stream_bytes: stream.clone(), ..Default::default() };
        if let Some(ReadResult::LastEntry(last)) =
            self.read_shared(&stream, Read::LastEntry(request)).await?
        {
            return Ok(last.entry.map(Entry::from));
        }
        self.range(Range::of(stream).reverse().limit(1)).try_next().await
    }

    /// Returns the entry with this id; `None` if the stream has none.
    ///
    /// # Errors
    ///
    /// No node serves the read, or the key is no stream.
    pub async fn get(&self, stream: impl IntoBytes, id: EntryId) -> Result<Option<Entry>, Error> {
        let stream = stream.into_bytes();
        let request = v1::GetEntryRequest {
            stream_bytes: stream.clone(),
            id: Some(id.into()),
            ..Default::default()
        };
        if let Some(ReadResult::GetEntry(found)) =
            self.read_shared(&stream, Read::GetEntry(request)).await?
        {
            return Ok(found.entry.map(Entry::from));
        }
        self.range(Range { start: Some(id), end: Some(id), allows_gaps: true, ..Range::of(stream) })
            .try_next()
            .await
    }
}

impl RangeReader {
    async fn next_page(&mut self) -> Result<Option<EntryPage>, Error> {
        if self.range.as_ref().is_none_or(Range::is_empty) {
            return Ok(None);
        }
        let client = self.client.clone();
        client.check_cluster().await?;
        let response = if self.call.is_some() {
            self.next_response(Retries::new(&client)).await?
        } else {
            client
                .0
                .gates
                .ranges
                .in_turn(client.0.timeout, |deadline| {
                    self.next_response(Retries::until(&client, deadline))
                })
                .await?
        };
        let Some(response) = response else { return Ok(None) };
        self.range = self.range.take().and_then(|range| range.after(&response));
        let page = EntryPage::new(response);
        if self.fails_at_gaps {
            page.check_trimmed()?;
            page.check_position()?;
        }
        Ok(Some(page))
    }

    /// Gets the next page from the current node, or from another one if that fails. `None` is the
    /// end.
    async fn next_response(
        &mut self,
        mut retries: Retries,
    ) -> Result<Option<v1::RangeResponse>, Error> {
        let mut may_restart_timeout = true;
        loop {
            let node = match &self.call {
                Some((node, _)) => node.clone(),
                None => self.client.chosen_node(),
            };
            // A healthy node starts the call at once. A large page may need the whole timeout.
            let until = match self.call {
                None => retries.attempt_until(Effect::Read),
                Some(_) => retries.deadline,
            };
            let status = match tokio::time::timeout_at(until, self.advance(&node)).await {
                Ok(Ok(RangeStep::Page(page))) => return Ok(page),
                Ok(Ok(RangeStep::Started)) => continue,
                Ok(Err(status)) => status,
                Err(_) => {
                    self.client.leave(&node, None);
                    if !self.end_call(&mut retries, &mut may_restart_timeout) {
                        retries.check_timeout(Effect::Read)?;
                    }
                    continue;
                }
            };
            self.end_call(&mut retries, &mut may_restart_timeout);
            match next_step(&status, Effect::Read) {
                NextStep::Fail(error) => return Err(error),
                NextStep::Retry { error, leader, pause } => {
                    self.client.leave(&node, leader.as_deref());
                    retries.pause(pause, error).await?;
                }
            }
        }
    }

    /// Drops the current call. A running call may have used up the whole timeout before it failed, so the
    /// timeout restarts for the other nodes, at most once per page. Returns whether the timeout restarted.
    fn end_call(&mut self, retries: &mut Retries, may_restart_timeout: &mut bool) -> bool {
        let was_running = self.call.is_some();
        self.call = None;
        let restarts = was_running && *may_restart_timeout;
        if restarts {
            *may_restart_timeout = false;
            *retries = Retries::new(&self.client);
        }
        restarts
    }

    /// Starts a call at `node`, or receives the next page if a call is running.
    async fn advance(&mut self, node: &ChosenNode) -> Result<RangeStep, tonic::Status> {
        if let Some((_, pages)) = &mut self.call {
            return pages.message().await.map(RangeStep::Page);
        }
        let Some(range) = &self.range else { return Ok(RangeStep::Page(None)) };
        let request = self.client.request(range.message(&self.selection, self.ends_at_last));
        let node = self.client.for_open_call(node);
        let response = node.streams().range(request).await?;
        self.call = Some((node, response.into_inner()));
        Ok(RangeStep::Started)
    }
}

/// The result of one step of a range call.
enum RangeStep {
    /// The node accepted the call.
    Started,
    /// The next page; `None` is the end.
    Page(Option<v1::RangeResponse>),
}
