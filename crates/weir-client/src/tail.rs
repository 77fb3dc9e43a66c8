//! `Tail`: following a stream.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Response, Status, Streaming};
use weir_proto::v1;

use crate::call::Route;
use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, next_step};
use crate::heartbeat::Heartbeats;
use crate::selection::Selection;
use crate::{Client, Entry, EntryId, EntryPage, Error, IntoBytes, entry_page, limits, policy};

/// A stream to follow, for [`Client::follow`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Follow {
    stream: Bytes,
    /// Every entry up to this id was received.
    after: Option<EntryId>,
    selection: Selection,
    until: String,
    reports_caught_up: bool,
    allows_gaps: bool,
}

impl Follow {
    /// Follows a stream from the next entry that is appended.
    pub fn of(stream: impl IntoBytes) -> Self {
        Self { stream: stream.into_bytes(), ..Self::default() }
    }

    /// Begins after this id. 0-0 is the beginning of the stream.
    ///
    /// A read that begins after any other id must miss nothing. It fails with [`Error::NotFound`] and the reason `TRIMMED`
    /// if later entries were trimmed, or `POSITION_LOST` if the stream was deleted, has expired or was restored.
    pub fn after(self, id: EntryId) -> Self {
        Self { after: Some(id), ..self }
    }

    /// Begins with the first entry that was appended at this time or later. Entries that were trimmed are no error.
    pub fn since(self, time: SystemTime) -> Self {
        let first = EntryId::new(time.duration_since(UNIX_EPOCH).map_or(0, policy::ms), 0);
        self.after(first.previous().unwrap_or(EntryId::MIN)).allow_gaps()
    }

    /// Lets the read go on after a gap, which its pages then report.
    pub fn allow_gaps(self) -> Self {
        Self { allows_gaps: true, ..self }
    }

    /// Selects the entries that contain this text, or that have the field `NAME=VALUE`.
    pub fn containing(self, text: impl Into<String>) -> Self {
        Self { selection: self.selection.containing(text), ..self }
    }

    /// Selects the entries with exactly the field `NAME=VALUE`, or with any field `NAME`.
    pub fn having(self, field: impl Into<String>) -> Self {
        Self { selection: self.selection.having(field), ..self }
    }

    /// Ends after the first entry with exactly `NAME=VALUE`, or whose `NAME` is not `false` or `0`. If the stream is deleted, expires
    /// or is restored to an earlier state, the read fails with [`Error::NotFound`] and the reason `POSITION_LOST`.
    pub fn until(self, field: impl Into<String>) -> Self {
        Self { until: field.into(), ..self }
    }

    /// Asks for one page with [`EntryPage::is_caught_up`].
    pub fn report_caught_up(self) -> Self {
        Self { reports_caught_up: true, ..self }
    }
}

/// The state of one `Client::follow`.
struct TailReader {
    selection: v1::Selection,
    client: Client,
    /// What is left to do.
    follow: Follow,
    /// The current gRPC call and its node.
    call: Option<(ChosenNode, Streaming<v1::TailResponse>)>,
    heartbeats: Heartbeats,
    fails_at_gaps: bool,
}

impl Client {
    /// Follows a stream: returns the entries after this id as they are appended, and waits for
    /// more. `EntryId::new(0, 0)` begins with the stream's first entry, `None` with the next one
    /// that is appended after the first poll: see [`Client::start_following`]. If a node fails, the read continues at another one without a gap. If entries
    /// after its position were trimmed, or the stream is deleted or restored, a read that began after an id fails, as
    /// [`Follow::after`] says. Any other logs a warning through `tracing`.
    ///
    /// The stream ends after its first error.
    pub fn tail(
        &self,
        stream: impl IntoBytes,
        after: Option<EntryId>,
    ) -> BoxStream<'static, Result<Entry, Error>> {
        let stream = stream.into_bytes();
        entry_page::entries(stream.clone(), self.follow(Follow { after, ..Follow::of(stream) }))
    }

    /// As [`Client::tail`], but it fixes its position before it returns. So it misses nothing that is appended
    /// afterwards, such as the reply to a request, however late it is first polled.
    ///
    /// # Errors
    ///
    /// No node answers. A gap, which [`Follow::after`] describes, may fail this call or the returned stream.
    pub async fn start_following(
        &self,
        follow: Follow,
    ) -> Result<BoxStream<'static, Result<Entry, Error>>, Error> {
        let stream = follow.stream.clone();
        let mut pages = self.follow(follow);
        let first = pages.next().await.transpose()?;
        Ok(entry_page::entries(stream, futures::stream::iter(first.map(Ok)).chain(pages).boxed()))
    }

    /// As [`Client::tail`], with the pages and the filter of [`Client::range_pages`].
    pub fn tail_pages(
        &self,
        stream: impl IntoBytes,
        after: Option<EntryId>,
        filter: impl Into<String>,
    ) -> BoxStream<'static, Result<EntryPage, Error>> {
        let follow = Follow { after, ..Follow::of(stream).allow_gaps() };
        let filter = filter.into();
        self.follow(if filter.is_empty() { follow } else { follow.containing(filter) })
    }

    /// As [`Client::tail`], in pages and with further options.
    pub fn follow(&self, follow: Follow) -> BoxStream<'static, Result<EntryPage, Error>> {
        let selection = match follow.selection.clone().checked() {
            Ok(selection) => selection,
            Err(error) => return futures::stream::iter([Err(error)]).boxed(),
        };
        let reader = TailReader {
            selection,
            client: self.clone(),
            fails_at_gaps: !follow.allows_gaps && follow.after > Some(EntryId::MIN),
            follow,
            call: None,
            heartbeats: Heartbeats::default(),
        };
        futures::stream::try_unfold(reader, |mut reader| async move {
            Ok(reader.next_page().await?.map(|page| (page, reader)))
        })
        .fuse()
        .boxed()
    }
}

impl TailReader {
    /// `None` at the end.
    async fn next_page(&mut self) -> Result<Option<EntryPage>, Error> {
        let v1::TailResponse {
            entries,
            after,
            trimmed_id,
            examined,
            position_lost,
            caught_up,
            ended,
            knows_options,
            heartbeat_ms: _,
        } = self.next_response().await?;
        if ended {
            return Ok(None);
        }
        let follow = &mut self.follow;
        let response = v1::RangeResponse {
            entries,
            trimmed_id,
            examined,
            knows_options,
            position_lost,
            end: None,
        };
        let page = EntryPage::new(response);
        if self.fails_at_gaps {
            page.check_trimmed()?;
        }
        if !follow.until.is_empty() || self.fails_at_gaps {
            page.check_position()?;
        }
        follow.after = after.map(EntryId::from).or(follow.after);
        follow.reports_caught_up &= !caught_up;
        Ok(Some(EntryPage { position: follow.after, is_caught_up: caught_up, ..page }))
    }

    async fn next_response(&mut self) -> Result<v1::TailResponse, Error> {
        loop {
            let Some((node, responses)) = &mut self.call else { return self.start().await };
            let status = match self.heartbeats.next(responses).await {
                Ok(Some(response)) if is_heartbeat(&response) => continue,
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
        let Follow { stream, after, until, reports_caught_up, .. } = self.follow.clone();
        let message = v1::TailRequest {
            stream_bytes: stream,
            filter: self.selection.filter.clone(),
            having: self.selection.having.clone(),
            until,
            report_caught_up: reports_caught_up,
            after: after.map(v1::EntryId::from),
            message_bytes_max: limits::MESSAGE_BYTES_MAX as u64,
            heartbeat_ms: limits::HEARTBEAT_MS,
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
            client.open(Route::AnyNode, deadline, &self.heartbeats, attempt, |_, _| {})
        });
        let (node, responses, first) = started.await?;
        self.call = Some((node, responses));
        self.heartbeats.begin(first.heartbeat_ms);
        Ok(first)
    }
}

/// Whether a response has no news, and therefore makes no page.
fn is_heartbeat(response: &v1::TailResponse) -> bool {
    let without_news = v1::TailResponse {
        after: response.after,
        examined: response.examined.map(|_| v1::Examined::default()),
        knows_options: response.knows_options,
        ..Default::default()
    };
    *response == without_news
}
