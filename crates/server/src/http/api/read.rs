//! `GET /v1/streams/{name}/entries`, and `/events`: the same as server-sent events, without end.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base::EntryId;
use bytes::Bytes;
use futures::{StreamExt, stream};
use streams::reply::Entry;
use tokio::time::timeout;

use super::response;
use crate::entry_json;
use crate::http::guard;
use crate::http::params::{self, Params};
use crate::http::site::{Client, Site};
use crate::service::backend::Backend;
use crate::service::failure::CallFailure;
use crate::service::limits::ITEMS_MAX;
use crate::service::range::Cursor;
use crate::service::rights::Operation;

const LIMIT_DEFAULT: u64 = 100;

/// A page ends once it has this size, whatever its limit.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// Proxies close connections that are silent for a minute or so. A write also finds out that the
/// client has gone.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// A browser reconnects after this time, instead of its own three seconds.
const RETRY_MS: u64 = 500;

pub(super) async fn page(
    client: &Client,
    key: Bytes,
    params: &Params,
) -> Result<Response, CallFailure> {
    let backend = client.doing(Operation::Range)?;
    let limit = params.number("limit")?.unwrap_or(LIMIT_DEFAULT);
    if !(1..=ITEMS_MAX.into()).contains(&limit) {
        return Err(params::invalid(
            "limit",
            &limit.to_string(),
            &format!("from 1 to {ITEMS_MAX}"),
        ));
    }
    let mut cursor = Cursor::after(key, params.id("after")?.unwrap_or(EntryId::MIN)).at_most(limit);
    let mut list = String::new();
    while list.len() < PAGE_BYTES_MAX {
        let entries = cursor.read(&backend).await?;
        if entries.is_empty() {
            break;
        }
        for entry in &entries {
            if list.len() < PAGE_BYTES_MAX {
                list.push_str(if list.is_empty() { "" } else { "," });
                list.push_str(&entry_json::line_of(entry));
            }
        }
    }
    Ok(response::json(StatusCode::OK, format!("{{\"entries\":[{list}]}}")))
}

pub(super) async fn follow(
    site: &Site,
    client: &Client,
    key: Bytes,
    params: &Params,
    headers: &HeaderMap,
) -> Result<Response, CallFailure> {
    let backend = client.doing(Operation::Follow)?;
    // A browser repeats the URL when it reconnects, so the header counts before `after`.
    let resumed = guard::text(headers, "last-event-id").filter(|it| !it.is_empty());
    let resumed = resumed.map(|text| params::id("Last-Event-ID", text)).transpose()?;
    let given = resumed.or(params.id("after")?);
    let place = site.take_place()?;
    // Also shows that this node can read at all, while a failure can still have a status code.
    let last = backend.last_id(&key).await?;
    let after = given.unwrap_or(last);

    // An id without data is no event. It lets a client resume that has received none yet.
    let first = format!("retry: {RETRY_MS}\nid: {after}\n\n");
    let following = Some((backend, Cursor::after(key, after), place));
    let rest = stream::unfold(following, async |following| {
        let (backend, mut cursor, place) = following?;
        Some(match next_events(&backend, &mut cursor).await {
            Ok(events) => (events?, Some((backend, cursor, place))),
            Err(failure) => {
                (format!("event: failure\ndata: {}\n\n", response::error(&failure)), None)
            }
        })
    });
    let body = Body::from_stream(stream::iter([first]).chain(rest).map(Ok::<_, Infallible>));
    // Otherwise nginx holds the events back.
    let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
    Ok(([(header::CONTENT_TYPE, "text/event-stream"), unbuffered], body).into_response())
}

/// The text of the next events, or of a comment if there are none for long. `None` if no id is left.
async fn next_events(
    backend: &Backend,
    cursor: &mut Cursor,
) -> Result<Option<String>, CallFailure> {
    // The cursor moves only when it returns entries, so the timeout loses none.
    let Ok(entries) = timeout(KEEP_ALIVE, cursor.follow(backend)).await else {
        return Ok(Some(":\n\n".to_owned()));
    };
    // JSON has no raw line end, so no entry can forge an event.
    let event =
        |entry: &Entry| format!("id: {}\ndata: {}\n\n", entry.id, entry_json::line_of(entry));
    let events: String = entries?.iter().map(event).collect();
    Ok((!events.is_empty()).then_some(events))
}
