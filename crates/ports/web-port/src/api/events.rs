//! `GET /v1/streams/{name}/events`: a stream's entries as server-sent events.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::EntryId;
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use port_common::access::caller::Caller;
use port_common::backend::Backend;
use port_common::entry_json;
use port_common::failure::{CallFailure, Code};
use port_common::follower::{Follower, News, Start};
use port_common::range::Page;
use port_common::rights::Operation;
use port_common::search::Search;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::{read, response};
use crate::guard;
use crate::params::{self, Params};
use crate::site::{Client, Site};

const MEDIA_TYPE: &str = "text/event-stream";

/// The query parameters that the events endpoint accepts. Those from `lastEventId` on are added by polyfills of
/// `EventSource`. Those that name no position in the stream only defeat caches and buffers, and are
/// ignored.
pub(super) const PARAMS: &[&str] = &[
    "after",
    "since",
    "where",
    "having",
    "token",
    "until",
    "end_at_last",
    "caught_up",
    "lastEventId",
    "evs_last_event_id",
    "r",
    "evs_buffer_size_limit",
    "evs_preamble",
];

/// Proxies close connections that are silent for a minute or so. A write also finds out that the
/// client has gone.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// An empty comment that keeps an event stream alive. Clients ignore it.
const COMMENT: &str = ":\n\n";

const END: &str = "event: end\ndata: {}\n\n";

/// A browser reconnects after this time, instead of its own three seconds.
const RETRY_MS: u64 = 500;

/// The last event id of a response that has ended for good, but not at an entry. A browser sends it when it
/// reconnects, and gets the status 204, which stops it.
const FINAL_ID: EntryId = EntryId::MAX;

/// Where the client wants a response to end. With an end, it must not wait for ever.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Never,
    /// After the entry that `until` describes.
    AtMatch,
    /// After the entries that the stream had at the start, or earlier at a match.
    AtLastEntry,
}

impl End {
    fn of(params: &Params) -> Result<Self, CallFailure> {
        Ok(if params.flag("end_at_last")? {
            Self::AtLastEntry
        } else if params.has("until") {
            Self::AtMatch
        } else {
            Self::Never
        })
    }
}

/// An open response.
struct Events {
    backend: Backend,
    caller: Arc<Caller>,
    follower: Follower,
    end: End,
    reports_caught_up: bool,
    _place: OwnedSemaphorePermit,
}

pub(super) async fn follow(
    site: &Site,
    client: &Client,
    key: Bytes,
    params: &Params,
    headers: &HeaderMap,
) -> Result<Response, CallFailure> {
    let backend = client.doing(Operation::Follow)?;
    let end = End::of(params)?;
    let reports_caught_up = params.flag("caught_up")?;
    let since = read::start(site, params)?.map(Start::AfterTime);
    let start = position(params, headers)?.or(since).unwrap_or(Start::Now);
    let place = site.take_place()?;
    let mut follower = Follower::start(&backend, key, start, read::selection(params)).await?;
    if follower.has_ended() || end != End::Never && follower.after == FINAL_ID {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let after = match start {
        // As an id, it would count as a lost position when the client reconnects.
        Start::AfterTime(EntryId { ms, seq: 0 }) if follower.begins_beyond_end() => ms.to_string(),
        _ => follower.after.to_string(),
    };
    if end == End::AtLastEntry {
        follower.search.cursor.end_at_last(&backend).await?;
    }
    let events = Events {
        backend,
        caller: client.caller.clone(),
        follower,
        end,
        reports_caught_up,
        _place: place,
    };
    // Before the response begins, so that a failure of this read gets its status code.
    let (found, rest) = events.next().await?;
    // An id without data is no event. It lets a client resume that has received none yet.
    let first = format!("retry: {RETRY_MS}\nid: {after}\n\n{found}");
    let rest = stream::unfold(rest, async |events| {
        Some(events?.next().await.unwrap_or_else(|failure| (failure_event(&failure), None)))
    });
    let texts = stream::iter([first]).chain(kept_alive(rest));
    Ok(respond(Body::from_stream(texts.map(Ok::<_, Infallible>))))
}

/// The response to a request that has failed before its first event. A browser's `EventSource` never
/// reconnects after another status than 200, so it gets a temporary failure as an event.
pub(super) fn refuse(headers: &HeaderMap, failure: &CallFailure) -> Response {
    let accepted = guard::text(headers, header::ACCEPT.as_str()).unwrap_or_default();
    let is_temporary = matches!(failure.code(), Code::Unavailable | Code::ResourceExhausted);
    if is_temporary && accepted.contains(MEDIA_TYPE) {
        respond(failure_event(failure).into())
    } else {
        response::failure(failure)
    }
}

/// The id after which the client wants to begin. The last event id that the client has seen takes precedence
/// over `after`, because a browser reconnects with the same URL. Milliseconds alone are a time.
fn position(params: &Params, headers: &HeaderMap) -> Result<Option<Start>, CallFailure> {
    let positions = [
        ("Last-Event-ID", guard::text(headers, "last-event-id")),
        ("lastEventId", params.get("lastEventId")),
        ("evs_last_event_id", params.get("evs_last_event_id")),
        ("after", params.get("after")),
    ];
    for (name, text) in positions {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            let start = if text.contains('-') { Start::after } else { Start::AfterTime };
            return params::id(name, text).map(start).map(Some);
        }
    }
    Ok(None)
}

fn respond(body: Body) -> Response {
    // Otherwise nginx holds the events back.
    let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
    ([(header::CONTENT_TYPE, MEDIA_TYPE), unbuffered], body).into_response()
}

impl Events {
    /// The next events, and the response unless they end it. Each read checks the user's current permissions.
    async fn next(mut self) -> Result<(String, Option<Self>), CallFailure> {
        let news = tokio::select! {
            biased;
            ended = self.caller.token_ended() => return Err(ended.into()),
            news = self.follower.next(&self.backend) => news?,
        };
        let last = |event: &str| Ok((format!("{event}id: {FINAL_ID}\n\n"), None));
        let text = match news {
            News::Entries(page) => events_of(&self.follower.search, &page),
            News::CaughtUp if self.end == End::AtLastEntry => return last(END),
            News::CaughtUp if self.reports_caught_up => "event: caught_up\ndata: {}\n\n".to_owned(),
            News::CaughtUp => COMMENT.to_owned(),
            News::PositionLost { last_id } => {
                let event =
                    format!("event: position_lost\ndata: {{\"last_id\":\"{last_id}\"}}\n\n");
                if self.end != End::Never {
                    return last(&event);
                }
                event
            }
            News::End => return Ok((END.to_owned(), None)),
        };
        Ok((text, Some(self)))
    }
}

/// Sends a keep-alive comment whenever `events` is silent for `KEEP_ALIVE`. The pending read is not restarted,
/// so it can still report a failure.
fn kept_alive(events: impl Stream<Item = String>) -> impl Stream<Item = String> {
    stream::unfold(Box::pin(events), async |mut events| {
        let text = match timeout(KEEP_ALIVE, events.next()).await {
            Ok(text) => text?,
            Err(_) => COMMENT.to_owned(),
        };
        Some((text, events))
    })
}

/// Formats each entry as an event. Its JSON has no raw line end, so no entry can forge an event.
fn events_of(search: &Search, found: &Page) -> String {
    let trimmed =
        found.trimmed_id.map(|id| format!("event: trimmed\ndata: {{\"trimmed_id\":\"{id}\"}}\n\n"));
    let entries = found
        .entries
        .iter()
        .map(|it| format!("id: {}\ndata: {}\n\n", it.id, entry_json::line_of(it)));
    // A client that reconnects need not search the same entries again.
    let progress =
        search.examined.last_id.filter(|_| search.has_filter()).map(|id| format!("id: {id}\n\n"));
    trimmed.into_iter().chain(entries).chain(progress).collect()
}

fn failure_event(failure: &CallFailure) -> String {
    format!("event: failure\ndata: {}\n\n", response::error(failure))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_read_that_outlasts_the_keep_alive_still_ends() {
        let slow = stream::once(async {
            tokio::time::sleep(KEEP_ALIVE * 5 / 2).await;
            "late".to_owned()
        });
        let texts: Vec<String> = kept_alive(slow).take(4).collect().await;
        assert_eq!(texts, [COMMENT, COMMENT, "late"]);
    }

    #[test]
    fn the_last_id_that_a_polyfill_has_seen_counts_before_after() {
        let of = |query| position(&Params::of_query(Some(query)), &HeaderMap::new()).unwrap();
        assert_eq!(
            of("after=1-0&lastEventId=7-1&r=123"),
            Some(Start::AfterEntry(EntryId::new(7, 1)))
        );
        assert_eq!(
            of("after=1-0&evs_last_event_id=7-1"),
            Some(Start::AfterEntry(EntryId::new(7, 1)))
        );
        assert_eq!(of("after=1-0&lastEventId="), Some(Start::AfterEntry(EntryId::new(1, 0))));
        assert_eq!(of("lastEventId="), None);
    }

    #[test]
    fn a_browser_is_made_to_reconnect_after_a_temporary_failure_only() {
        let browser = HeaderMap::from_iter([(header::ACCEPT, MEDIA_TYPE.parse().unwrap())]);
        let temporary = CallFailure::stopping();
        let lasting = CallFailure::invalid("BAD_PARAMETER", "");
        assert_eq!(refuse(&browser, &temporary).status(), StatusCode::OK);
        assert_eq!(refuse(&browser, &lasting).status(), StatusCode::BAD_REQUEST);
        assert_eq!(refuse(&HeaderMap::new(), &temporary).status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
