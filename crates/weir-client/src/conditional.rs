//! Single appends, and their conditions: that they happen at most once, or only if the stream has a given last id.

use weir_proto::v1;

use crate::call::{Route, method};
use crate::error::Effect;
use crate::{Append, Client, Detail, EntryId, Error, IdChoice};

/// The conditions of an append. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    pub(crate) last_id: Option<EntryId>,
    pub(crate) request: Option<(String, String)>,
    pub(crate) first_wins: bool,
}

impl Conditions {
    /// Appends only if this is the stream's last id, which is 0-0 for a missing stream.
    #[must_use]
    pub fn last_id(self, id: EntryId) -> Self {
        Self { last_id: Some(id), ..self }
    }

    /// Appends only if the stream doesn't remember this request of this producer. Otherwise the append
    /// returns the id of the earlier entry, whatever the last id is. If its fields differ from those of that entry, it fails
    /// with [`Error::Refused`] and the reason `REQUEST_ID_REUSED`.
    #[must_use]
    pub fn once(self, producer: impl Into<String>, request_id: impl Into<String>) -> Self {
        Self { request: Some((producer.into(), request_id.into())), ..self }
    }

    /// Lets a repeat of the request succeed although its fields differ. The first entry stays.
    #[must_use]
    pub fn first_wins(self) -> Self {
        Self { first_wins: true, ..self }
    }

    /// The producer's name and the request id, which make an append safe to retry. Fails if the name is empty.
    pub(crate) fn into_request(self) -> Result<Option<(String, String)>, Error> {
        match self.request {
            // With an empty request id too, a node would take it for a plain append.
            Some((producer, _)) if producer.is_empty() => {
                Err(Error::Invalid(Detail::new("the producer's name is empty")))
            }
            request => Ok(request),
        }
    }
}

impl Client {
    /// Appends one entry and returns its id. The entry is then on disk on a majority of the shard's replicas. As with a
    /// [`Producer`](crate::Producer), it is stored once even if a node fails meanwhile, and dropping the future withdraws
    /// nothing. Only an entry with an id of your own is never sent again.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the entry may have been appended. Its metadata has the `producer` and the `request_id` with which
    /// [`Client::append_once`] repeats it. After any other error it was not appended.
    pub async fn append(&self, append: Append) -> Result<EntryId, Error> {
        self.append_if(append, Conditions::default()).await
    }

    /// Appends an entry once, however often the request is repeated. The client therefore repeats it
    /// by itself when a node fails.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: no node answered before the timeout. Repeat the call.
    pub async fn append_once(
        &self,
        append: Append,
        producer: impl Into<String>,
        request_id: impl Into<String>,
    ) -> Result<EntryId, Error> {
        self.append_if(append, Conditions::default().once(producer, request_id)).await
    }

    /// Appends an entry if the conditions hold.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] with the reason `LAST_ID_DIFFERS` has the actual `last_id` in its metadata.
    pub async fn append_if(
        &self,
        append: Append,
        conditions: Conditions,
    ) -> Result<EntryId, Error> {
        if conditions.request.is_none() && append.id == IdChoice::Auto {
            return self.own_producer().queue(append, conditions.last_id).await;
        }
        let _open = self.0.open_requests.open(&append.stream, conditions.request.as_ref());
        self.append_alone(append, conditions).await
    }

    /// Sends an append that the client's producer cannot number, because it has an id or a request id.
    async fn append_alone(
        &self,
        mut append: Append,
        conditions: Conditions,
    ) -> Result<EntryId, Error> {
        let span = self.tracing().sending(&append.stream, [&mut append.fields]);
        let route = Route::LeaderOf(append.stream.clone());
        let message = v1::AppendRequest {
            last_id: conditions.last_id.map(Into::into),
            first_wins: conditions.first_wins,
            ..append.into()
        };
        let response = match conditions.into_request()? {
            None => self.unary_on(route, Effect::Write, message, method!(streams, append)).await,
            Some((producer, request_id)) => {
                let message = v1::AppendRequest { producer, request_id, ..message };
                self.idempotent_on(route, message, method!(streams, append)).await
            }
        };
        Ok(span.end(response)?.id.unwrap_or_default().into())
    }
}
