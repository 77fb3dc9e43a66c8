//! Appending several entries to one stream, all or none.

use bytes::Bytes;
use weir_proto::v1;

use crate::call::method;
use crate::cluster::FORMAT_QUEUES;
use crate::entry::field_messages;
use crate::error::Effect;
use crate::{Client, Conditions, EntryId, Error};

/// Entries to append to one stream together, for [`Client::append_all`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct AppendAll {
    stream: Bytes,
    entries: Vec<Vec<(Bytes, Bytes)>>,
}

impl AppendAll {
    /// Creates an append to `stream` that has no entries yet.
    pub fn to(stream: impl Into<Bytes>) -> Self {
        Self { stream: stream.into(), entries: Vec::new() }
    }

    /// Adds an entry with these names and values.
    pub fn entry<N: Into<Bytes>, V: Into<Bytes>>(
        mut self,
        fields: impl IntoIterator<Item = (N, V)>,
    ) -> Self {
        let fields = fields.into_iter().map(|(name, value)| (name.into(), value.into()));
        self.entries.push(fields.collect());
        self
    }
}

impl Client {
    /// Appends all entries if the conditions hold, and otherwise none. Returns their ids, which are
    /// consecutive. With [`Conditions::once`], the client repeats the request when a node fails.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] with the reason `LAST_ID_DIFFERS` has the actual `last_id` in its metadata.
    /// [`Error::Unknown`]: either all entries were appended, or none.
    pub async fn append_all(
        &self,
        mut append: AppendAll,
        conditions: Conditions,
    ) -> Result<Vec<EntryId>, Error> {
        self.require_format(FORMAT_QUEUES).await?;
        let span = self.tracing().sending(&append.stream, &mut append.entries);
        let entry = |fields| v1::NewEntry { fields: field_messages(fields), ..Default::default() };
        let message = v1::AppendAllRequest {
            stream_bytes: append.stream,
            entries: append.entries.into_iter().map(entry).collect(),
            last_id: conditions.last_id.map(Into::into),
            ..Default::default()
        };
        let response = match conditions.into_request()? {
            None => self.unary(Effect::Write, message, method!(streams, append_all)).await,
            Some((producer, request_id)) => {
                let message = v1::AppendAllRequest { producer, request_id, ..message };
                self.idempotent(message, method!(streams, append_all)).await
            }
        };
        Ok(span.end(response)?.ids.into_iter().map(EntryId::from).collect())
    }
}
