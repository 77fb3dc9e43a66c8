//! `GET /v1/streams/{name}/events`: a stream's entries as server-sent events.

use std::convert::Infallible;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::EntryId;
use bytes::Bytes;
use futures::{StreamExt, stream};
use port_common::access::caller::Caller;
use port_common::backend::Backend;
use port_common::entry_json;
use port_common::failure::{CallFailure, Code};
use port_common::follower::{Follower, News, Start};
use port_common::heartbeat::with_heartbeats;
use port_common::range::Page;
use port_common::rights::Operation;
use port_common::search::Search;
use tokio::sync::OwnedSemaphorePermit;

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
    "heartbeat",
    "lastEventId",
    "evs_last_event_id",
    "r",
    "evs_buffer_size_limit",
    "evs_preamble",
];

/// A quiet response gets a heartbeat this often, so that a proxy or a page can soon give up a silent node. A write
/// also finds out that the client has gone.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);

/// The heartbeat that clients ignore: an empty comment.
const COMMENT: &str = ":\n\n";

/// The heartbeat for a page that asks for one. An `EventSource` shows no comments.
const HEARTBEAT: &str = "event: heartbeat\ndata: {}\n\n";

/// Turns an id into an event with empty data. Programs that read the lines with `data:` don't see it.
const POSITION: &str = "event: position\ndata\n";

const END: &str = "event: end\ndata: {}\n";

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
    let heartbeat = if params.flag("heartbeat")? { HEARTBEAT } else { COMMENT };
    let since = read::start(site, params)?.map(Start::AfterTime);
    let position = position(params, headers)?;
    let start = position.or(since).unwrap_or(Start::Now);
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
    // The id lets a client resume that has received no entry yet. npm's `eventsource` ignores it outside of an event.
    let event = if position.is_none() && is_event_source(headers) { POSITION } else { "" };
    let first = format!("retry: {RETRY_MS}\nid: {after}\n{event}\n{found}");
    let rest = stream::unfold(rest, async |events| {
        Some(events?.next().await.unwrap_or_else(|failure| (failure_event(&failure), None)))
    });
    let rest = with_heartbeats(Box::pin(rest), HEARTBEAT_INTERVAL, || heartbeat.to_owned());
    let texts = stream::iter([first]).chain(rest);
    Ok(respond(Body::from_stream(texts.map(Ok::<_, Infallible>))))
}

/// The response to a request that has failed before its first event. A browser's `EventSource` never
/// reconnects after another status than 200, so it gets a temporary failure as an event.
pub(super) fn refuse(headers: &HeaderMap, failure: &CallFailure) -> Response {
    let is_temporary = matches!(failure.code(), Code::Unavailable | Code::ResourceExhausted);
    if is_temporary && has_word(headers, &header::ACCEPT, MEDIA_TYPE) {
        respond(failure_event(failure).into())
    } else {
        response::failure(failure)
    }
}

/// Whether the request has the headers that the standard prescribes for an `EventSource`, which ignores events that
/// it doesn't listen for. Other programs may take any event for an entry.
fn is_event_source(headers: &HeaderMap) -> bool {
    has_word(headers, &header::ACCEPT, MEDIA_TYPE)
        && has_word(headers, &header::CACHE_CONTROL, "no-cache")
}

fn has_word(headers: &HeaderMap, name: &HeaderName, word: &str) -> bool {
    guard::text(headers, name.as_str()).is_some_and(|it| it.contains(word))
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
        // The id is part of the event, so that every client takes it.
        let last = |event: &str| Ok((format!("{event}id: {FINAL_ID}\n\n"), None));
        let text = match news {
            News::Entries(page) => events_of(&self.follower.search, &page),
            News::CaughtUp if self.end == End::AtLastEntry => return last(END),
            News::CaughtUp if self.reports_caught_up => "event: caught_up\ndata: {}\n\n".to_owned(),
            News::CaughtUp => COMMENT.to_owned(),
            News::PositionLost { last_id } => {
                let event = format!("event: position_lost\ndata: {{\"last_id\":\"{last_id}\"}}\n");
                if self.end != End::Never {
                    return last(&event);
                }
                event + "\n"
            }
            News::End => return Ok((format!("{END}\n"), None)),
        };
        Ok((text, Some(self)))
    }
}

/// Formats each entry as an event. Its JSON has no raw line end, so no entry can forge an event.
fn events_of(search: &Search, found: &Page) -> String {
    let trimmed =
        found.trimmed_id.map(|id| format!("event: trimmed\ndata: {{\"trimmed_id\":\"{id}\"}}\n\n"));
    let entries = found
        .entries
        .iter()
        .map(|it| format!("id: {}\ndata: {}\n\n", it.id, in_ascii(entry_json::line_of(it))));
    // A client that reconnects need not search the same entries again.
    let progress =
        search.examined.last_id.filter(|_| search.has_filter()).map(|id| format!("id: {id}\n\n"));
    trimmed.into_iter().chain(entries).chain(progress).collect()
}

fn failure_event(failure: &CallFailure) -> String {
    format!("event: failure\ndata: {}\n\n", in_ascii(response::error(failure).to_string()))
}

/// Escapes all other characters in a text of JSON, where only strings can have them. Python's `requests` reads events as
/// Latin-1, and it and `httpx` take U+2028 for the end of a line.
fn in_ascii(json: String) -> String {
    if json.is_ascii() {
        return json;
    }
    let mut escaped = String::with_capacity(json.len());
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => escaped.push(byte.into()),
            _ => write!(escaped, "\\u{unit:04x}").expect("writing to a string does not fail"),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_in_ascii_has_the_same_value() {
        let text = String::from_iter(('\0'..=char::MAX).step_by(97)) + "Zoë\u{85}\u{2028}\\é";
        let escaped = in_ascii(serde_json::to_string(&text).unwrap());
        assert!(escaped.is_ascii());
        assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), text);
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
