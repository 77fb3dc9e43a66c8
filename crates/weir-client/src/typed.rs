//! Streams whose entries have a type. `docs/reference/payloads.md` has the mapping, which all libraries share.

mod decode;
mod encode;

use std::marker::PhantomData;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::entry::Fields;
use crate::worker::Conversion;
use crate::{
    Append, AppendAll, Client, Detail, Entry, EntryId, Error, Follow, IntoBytes, Range, Schedule,
    When, Worker,
};

/// The only field of a payload whose members are all `None`, since an entry needs one.
const EMPTY: &str = "weir-empty";

const NOT_EQUAL: &str = "the data would not read back equal; give an untagged enum a tag, make `None` the default of an \
                         optional member, and store only finite floats";

/// The data of an entry: a struct or a map.
pub trait Payload: Serialize + DeserializeOwned + PartialEq {}

impl<T: Serialize + DeserializeOwned + PartialEq> Payload for T {}

/// A stream whose entries are of the type `T`, from [`Client::stream`].
///
/// Its methods return [`Error::Invalid`] with the reason `INVALID_PAYLOAD` for data that would not read back equal, and
/// for an entry that doesn't fit the type. In a worker, such an entry fails as if its handler had.
#[derive(Debug)]
pub struct TypedStream<T> {
    client: Client,
    name: Bytes,
    payload: PhantomData<fn(T) -> T>,
}

/// An entry of a [`TypedStream`].
#[derive(Clone, Debug, PartialEq)]
pub struct TypedEntry<T> {
    /// Its payload.
    pub data: T,
    /// Its id, and all its fields.
    pub entry: Entry,
}

impl Client {
    /// Returns a stream whose entries are of the type `T`. The stream need not exist yet.
    pub fn stream<T: Payload>(&self, name: impl IntoBytes) -> TypedStream<T> {
        TypedStream { client: self.clone(), name: name.into_bytes(), payload: PhantomData }
    }
}

impl<T: Payload> TypedStream<T> {
    /// Returns the append of `data`, for a [`Producer`](crate::Producer) or for [`Client::append_if`].
    ///
    /// # Errors
    ///
    /// The data would not read back equal.
    pub fn to_append(&self, data: &T) -> Result<Append, Error> {
        Ok(Append { fields: checked_fields(data)?, ..Append::to(self.name.clone()) })
    }

    /// Returns the append of several entries, for [`Client::append_all`] or an [`AppendMulti`](crate::AppendMulti).
    ///
    /// # Errors
    ///
    /// The data would not read back equal.
    pub fn to_append_all(&self, entries: &[T]) -> Result<AppendAll, Error> {
        entries.iter().try_fold(AppendAll::to(self.name.clone()), |all, data| {
            Ok(all.entry(checked_fields(data)?))
        })
    }

    /// Returns the schedule of `data`, for [`Client::schedule`].
    ///
    /// # Errors
    ///
    /// The data would not read back equal.
    pub fn to_schedule(&self, data: &T, when: When) -> Result<Schedule, Error> {
        let empty = Schedule::to(self.name.clone(), when);
        Ok(checked_fields(data)?
            .into_iter()
            .fold(empty, |schedule, (name, value)| schedule.field(name, value)))
    }

    /// As [`Client::append`].
    ///
    /// # Errors
    ///
    /// Also those of [`TypedStream::to_append`].
    pub async fn append(&self, data: &T) -> Result<EntryId, Error> {
        self.client.append(self.to_append(data)?).await
    }

    /// As [`Client::get`].
    ///
    /// # Errors
    ///
    /// Also if the entry doesn't fit the type.
    pub async fn get(&self, id: EntryId) -> Result<Option<TypedEntry<T>>, Error> {
        self.client.get(self.name.clone(), id).await?.map(TypedEntry::try_from).transpose()
    }

    /// As [`Client::range`], for what `select` makes of the whole stream, such as `|all| all.limit(10)`.
    pub fn range(
        &self,
        select: impl FnOnce(Range) -> Range,
    ) -> BoxStream<'static, Result<TypedEntry<T>, Error>> {
        self.client
            .range(select(Range::of(self.name.clone())))
            .map(|entry| entry?.try_into())
            .boxed()
    }

    /// As [`Client::tail`]. An entry that doesn't fit the type is an error with the reason `INVALID_PAYLOAD`, and the stream
    /// goes on after it.
    pub fn tail(&self, after: Option<EntryId>) -> BoxStream<'static, Result<TypedEntry<T>, Error>> {
        self.client.tail(self.name.clone(), after).map(|entry| entry?.try_into()).boxed()
    }

    /// As [`Client::start_following`], for what `select` makes of a follower of this stream, such as `|new| new`.
    ///
    /// # Errors
    ///
    /// Those of [`Client::start_following`].
    pub async fn start_following(
        &self,
        select: impl FnOnce(Follow) -> Follow,
    ) -> Result<BoxStream<'static, Result<TypedEntry<T>, Error>>, Error> {
        let entries = self.client.start_following(select(Follow::of(self.name.clone()))).await?;
        Ok(entries.map(|entry| entry?.try_into()).boxed())
    }

    /// Returns a worker for a group of this stream.
    pub fn worker(&self, group: impl IntoBytes) -> Worker<TypedEntry<T>> {
        let conversion = Conversion { job_of: TypedEntry::try_from, entry_of: |it| &it.entry };
        self.client.group(self.name.clone(), group).worker_with(conversion)
    }
}

impl<T> Clone for TypedStream<T> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), name: self.name.clone(), payload: PhantomData }
    }
}

impl<T: Payload> TypedEntry<T> {
    /// Creates an entry without a server, to test a handler with.
    ///
    /// # Errors
    ///
    /// The data would not read back equal.
    pub fn new(data: T) -> Result<Self, Error> {
        Ok(Self { entry: Entry { id: EntryId::new(1, 0), fields: checked_fields(&data)? }, data })
    }
}

impl<T: Payload> TryFrom<Entry> for TypedEntry<T> {
    type Error = Error;

    fn try_from(entry: Entry) -> Result<Self, Error> {
        match decode::data_of(&entry.fields) {
            Ok(data) => Ok(Self { data, entry }),
            Err(error) => Err(invalid(format!("entry {} doesn't fit the type: {error}", entry.id))),
        }
    }
}

fn checked_fields<T: Payload>(data: &T) -> Result<Fields, Error> {
    let fields = encode::fields_of(data)
        .map_err(|error| invalid(format!("the data cannot be stored: {error}")))?;
    match decode::data_of::<T>(&fields) {
        Ok(read_back) if read_back == *data => Ok(fields),
        Ok(_) => Err(invalid(NOT_EQUAL.to_owned())),
        Err(error) => Err(invalid(format!("the data would not read back: {error}"))),
    }
}

fn invalid(message: String) -> Error {
    Error::Invalid(Detail::because("INVALID_PAYLOAD", message))
}
