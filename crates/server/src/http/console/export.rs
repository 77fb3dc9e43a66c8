//! The entries of a stream as a file of JSON lines, which `weir append --json` reads.

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use base::EntryId;
use futures::stream;

use super::visit::Visit;
use crate::entry_json;
use crate::service::failure::CallFailure;
use crate::service::range::Cursor;
use crate::service::rights::Operation;

const FILE_NAME_BYTES_MAX: usize = 100;

pub(super) async fn download(visit: &Visit<'_>) -> Result<Response, CallFailure> {
    let key = visit.name("key")?;
    let backend = visit.client.doing(Operation::Range)?;
    let place = visit.site.take_place()?;
    // Otherwise the export of a busy stream might never end.
    let last = backend.last_id(&key).await?;
    let from = visit.place("from")?.unwrap_or(EntryId::MIN);
    let cursor = Cursor::new(key.clone(), Some(from), visit.place("until")?.unwrap_or(last));
    let reading = (backend, cursor, visit.filter(), place);
    let lines = stream::try_unfold(reading, async |(backend, mut cursor, filter, place)| {
        // An error breaks the connection, so that the browser shows the download as failed.
        let entries =
            cursor.read(&backend).await.map_err(|it| std::io::Error::other(it.message()))?;
        let matches =
            entries.iter().filter(|it| it.fields.as_ref().is_some_and(|it| filter.matches(it)));
        let lines: String = matches.map(|entry| entry_json::line_of(entry) + "\n").collect();
        Ok::<_, std::io::Error>(
            (!entries.is_empty()).then_some((lines, (backend, cursor, filter, place))),
        )
    });
    let letter = |byte: &u8| if byte.is_ascii_alphanumeric() { char::from(*byte) } else { '_' };
    let name: String = key.iter().take(FILE_NAME_BYTES_MAX).map(letter).collect();
    let headers = [
        (header::CONTENT_TYPE, "application/x-ndjson".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.jsonl\"")),
    ];
    Ok((headers, Body::from_stream(lines)).into_response())
}
