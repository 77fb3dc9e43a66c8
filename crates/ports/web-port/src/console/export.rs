//! The entries of a stream as a file of JSON lines, which `weir append --json` reads.

use std::io;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use base::EntryId;
use bytes::Bytes;
use futures::stream;
use port_common::backend::Backend;
use port_common::entry_json;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::rights::Operation;
use port_common::search::{Search, Selection};
use tokio::sync::OwnedSemaphorePermit;

use super::scan::Filter;
use super::visit::Visit;

const FILE_NAME_BYTES_MAX: usize = 100;

/// A running export. It is dropped when its client disconnects.
struct Export {
    backend: Backend,
    key: Bytes,
    search: Search,
    /// The stream's last id at the beginning.
    last_id: EntryId,
    filter: Filter,
    _place: OwnedSemaphorePermit,
}

pub(super) async fn download(visit: &Visit<'_>) -> Result<Response, CallFailure> {
    let key = visit.name("key")?;
    let backend = visit.client.doing(Operation::Range)?;
    let place = visit.site.take_place()?;
    let range = visit.range()?;
    // Otherwise the export of a busy stream might never end.
    let last_id = backend.last_id(&key).await?;
    let cursor = Cursor::new(key.clone(), Some(*range.start()), last_id.min(*range.end()));
    let search = Search::new(cursor, Selection::default(), None);
    let filter = visit.filter().for_stream(&backend, &key).await?;
    let export = Export { backend, key: key.clone(), search, last_id, filter, _place: place };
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
        let failed = |failure: CallFailure| io::Error::other(failure.message());
        let has_begun = self.search.examined.count > 0;
        let Some(page) = self.search.read(&self.backend).await.map_err(failed)? else {
            let is_deleted = self.backend.last_id(&self.key).await.map_err(failed)? < self.last_id;
            return if is_deleted {
                Err(io::Error::other("the stream was deleted during its export"))
            } else {
                Ok(None)
            };
        };
        if has_begun && page.trimmed_id.is_some() {
            return Err(io::Error::other("a trim has overtaken the export"));
        }
        let mut lines = String::new();
        for entry in &page.entries {
            if entry.fields.as_ref().is_some_and(|fields| self.filter.matches(entry.id, fields)) {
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
