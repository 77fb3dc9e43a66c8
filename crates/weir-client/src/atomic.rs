//! Appending several entries to one stream or to several, all or none.

use bytes::Bytes;
use weir_proto::v1;

use crate::call::{Route, method};
use crate::entry::{Fields, field_messages};
use crate::{Client, Conditions, EntryId, Error, IntoBytes, random};

/// The producer of all random request ids. A stream bounds the ids of each producer, so these never crowd out others.
const SHARED_PRODUCER: &str = "weir-client";

/// Entries to append to one stream together, for [`Client::append_all`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct AppendAll {
    stream: Bytes,
    entries: Vec<Vec<(Bytes, Bytes)>>,
}

impl AppendAll {
    /// Creates an append to `stream` that has no entries yet.
    pub fn to(stream: impl IntoBytes) -> Self {
        Self { stream: stream.into_bytes(), entries: Vec::new() }
    }

    /// Adds an entry with these names and values.
    pub fn entry<N: IntoBytes, V: IntoBytes>(
        mut self,
        fields: impl IntoIterator<Item = (N, V)>,
    ) -> Self {
        let fields =
            fields.into_iter().map(|(name, value)| (name.into_bytes(), value.into_bytes()));
        self.entries.push(fields.collect());
        self
    }
}

/// Entries to append to several streams together, for [`Client::append_multi`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct AppendMulti {
    /// Each with the last id that its stream must have.
    appends: Vec<(AppendAll, Option<EntryId>)>,
    /// Only its request id counts.
    conditions: Conditions,
}

impl AppendMulti {
    /// Adds the entries for one stream.
    pub fn append(mut self, append: AppendAll) -> Self {
        self.appends.push((append, None));
        self
    }

    /// As [`AppendMulti::append`], but nothing is appended to any stream unless this one has `last_id`.
    pub fn append_after(mut self, last_id: EntryId, append: AppendAll) -> Self {
        self.appends.push((append, Some(last_id)));
        self
    }

    /// Uses a request id of your own, as [`Conditions::once`] does, in place of a random one.
    pub fn once(self, producer: impl Into<String>, request_id: impl Into<String>) -> Self {
        Self { conditions: self.conditions.once(producer, request_id), ..self }
    }

    /// As [`Conditions::first_wins`].
    pub fn first_wins(self) -> Self {
        Self { conditions: self.conditions.first_wins(), ..self }
    }
}

impl Client {
    /// Appends to up to 16 streams, all or none, and once even if a node fails. Returns the ids for each stream. The
    /// streams must share a slot, as `{bank}:ada` and `{bank}:feed` do.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] with the reason `LAST_ID_DIFFERS` has the `stream` and its `last_id` in its metadata.
    /// [`Error::Unknown`]: either all entries were appended, or none. Its metadata has the `producer` and the `request_id`
    /// with which [`AppendMulti::once`] repeats the call.
    pub async fn append_multi(&self, multi: AppendMulti) -> Result<Vec<Vec<EntryId>>, Error> {
        let AppendMulti { mut appends, conditions } = multi;
        let open = |(it, _): &(AppendAll, _)| {
            self.0.open_requests.open(&it.stream, conditions.request.as_ref())
        };
        let _open = Vec::from_iter(appends.iter().map(open));
        let first_wins = conditions.first_wins;
        let (producer, request_id) = request_of(conditions)?;
        let streams = Vec::from_iter(appends.iter().map(|(it, _)| &it.stream[..])).join(&b',');
        let route =
            appends.first().map_or(Route::AnyNode, |(it, _)| Route::LeaderOf(it.stream.clone()));
        let counts = Vec::from_iter(appends.iter().map(|(it, _)| it.entries.len()));
        let span = self
            .tracing()
            .sending(&streams, appends.iter_mut().flat_map(|(it, _)| &mut it.entries));
        let appends = appends.into_iter().map(|(append, last_id)| v1::StreamAppend {
            stream_bytes: append.stream,
            entries: new_entries(append.entries),
            last_id: last_id.map(Into::into),
            ..Default::default()
        });
        let message = v1::AppendMultiRequest {
            appends: appends.collect(),
            producer: producer.clone(),
            request_id: request_id.clone(),
            first_wins,
        };
        let response = self.idempotent_on(route, message, method!(streams, append_multi)).await;
        let response =
            span.end(response.map_err(|it| it.with_request_id(&producer, &request_id)))?;
        let mut ids = response.ids.into_iter().map(EntryId::from);
        Ok(counts.into_iter().map(|count| ids.by_ref().take(count).collect()).collect())
    }

    /// Appends all entries if the conditions hold, and otherwise none. Returns their ids, which are
    /// consecutive. They are stored once even if a node fails meanwhile.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] with the reason `LAST_ID_DIFFERS` has the actual `last_id` in its metadata.
    /// [`Error::Unknown`]: either all entries were appended, or none. Its metadata has the `producer` and the `request_id`
    /// with which [`Conditions::once`] repeats the call.
    pub async fn append_all(
        &self,
        mut append: AppendAll,
        conditions: Conditions,
    ) -> Result<Vec<EntryId>, Error> {
        let _open = self.0.open_requests.open(&append.stream, conditions.request.as_ref());
        let span = self.tracing().sending(&append.stream, &mut append.entries);
        let route = Route::LeaderOf(append.stream.clone());
        let message = v1::AppendAllRequest {
            stream_bytes: append.stream,
            entries: new_entries(append.entries),
            last_id: conditions.last_id.map(Into::into),
            first_wins: conditions.first_wins,
            ..Default::default()
        };
        let (producer, request_id) = request_of(conditions)?;
        let message = v1::AppendAllRequest {
            producer: producer.clone(),
            request_id: request_id.clone(),
            ..message
        };
        let response = self.idempotent_on(route, message, method!(streams, append_all)).await;
        let response = response.map_err(|it| it.with_request_id(&producer, &request_id));
        Ok(span.end(response)?.ids.into_iter().map(EntryId::from).collect())
    }
}

/// The caller's producer and request id, or else random ones.
fn request_of(conditions: Conditions) -> Result<(String, String), Error> {
    Ok(conditions.into_request()?.unwrap_or_else(|| (SHARED_PRODUCER.to_owned(), random::name())))
}

fn new_entries(entries: Vec<Fields>) -> Vec<v1::NewEntry> {
    let entry = |fields| v1::NewEntry { fields: field_messages(fields), ..Default::default() };
    entries.into_iter().map(entry).collect()
}
