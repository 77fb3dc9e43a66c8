//! The entries of a stream as a file of JSON lines, which `weir append --json` reads.

use std::io;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use base::EntryId;
use futures::stream;
use port_common::backend::Backend;
use port_common::entry_json;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::Operation;
use tokio::sync::OwnedSemaphorePermit;

use super::scan::Filter;
use super::visit::Visit;

const FILE_NAME_BYTES_MAX: usize = 100;

/// A running export. It is dropped when its client disconnects.
struct Export {
    backend: Backend,
    cursor: Cursor,
    filter: Filter,
    _place: OwnedSemaphorePermit,
}

pub(super) async fn download(visit: &Visit<'_>) -> Result<Response, CallFailure> {
    let key = visit.name("key")?;
    let backend = visit.client.doing(Operation::Range)?;
    let place = visit.site.take_place()?;
    let from = visit.place("from")?.unwrap_or(EntryId::MIN);
    // Otherwise the export of a busy stream might never end.
    let last = backend.last_id(&key).await?;
    let until = visit.place("until")?.map_or(last, |until| until.min(last));
    let cursor = Cursor::new(key.clone(), Some(from), until);
    let export = Export { backend, cursor, filter: visit.filter(), _place: place };
    let headers = [
        (header::CONTENT_TYPE, "application/x-ndjson".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{}\"", file_name(&key))),
    ];
    let lines = stream::try_unfold(export, Export::next_lines);
    Ok((headers, Body::from_stream(lines)).into_response())
}

impl Export {
    /// The lines of the next page. An error breaks the connection, so that the browser shows the
    /// download as failed.
    async fn next_lines(mut self) -> io::Result<Option<(String, Self)>> {
        // A search without matches writes nothing. Then hyper notices that the client has gone only
        // while the body is pending.
        tokio::task::yield_now().await;
        let read = self.cursor.read(&self.backend).await;
        let entries = read.map_err(|failure| io::Error::other(failure.message()))?;
        if entries.is_empty() {
            return Ok(None);
        }
        let mut lines = String::new();
        for entry in &entries {
            if entry.fields.as_ref().is_some_and(|fields| self.filter.matches(fields)) {
                lines += &entry_json::line_of(entry);
                lines.push('\n');
            }
        }
        Ok(Some((lines, self)))
    }
}

fn file_name(key: &[u8]) -> String {
    let letter = |byte: &u8| if byte.is_ascii_alphanumeric() { char::from(*byte) } else { '_' };
    let stem: String = key.iter().take(FILE_NAME_BYTES_MAX).map(letter).collect();
    stem + ".jsonl"
}
