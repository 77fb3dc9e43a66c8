//! Listing streams, and removing their entries at once or by retention.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use weir_proto::v1;

use crate::call::method;
use crate::error::Effect;
use crate::policy::ms;
use crate::shared_reads::{Read, ReadResult};
use crate::{Client, EntryId, Error, IntoBytes, Trim, pages};

/// A stream's retention limits. The cluster removes the oldest entries once any limit is exceeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The age beyond which entries are removed. An entry's age is taken from the time in its id.
    pub age: Option<Duration>,
    /// The size of the newest entries that stay.
    pub bytes: Option<u64>,
    /// The number of newest entries that stay.
    pub entries: Option<u64>,
}

/// A stream in the list of streams.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamStatus {
    /// The stream's key.
    pub stream: Bytes,
    /// The number of entries.
    pub length: u64,
    /// The stored size of the entries on each replica.
    pub bytes: u64,
    /// The greatest id ever added or set.
    pub last_id: EntryId,
    /// The number of consumer groups.
    pub groups_count: u64,
    /// The limits beyond which old entries are removed.
    pub retention: Retention,
    /// The shard that owns the stream.
    pub shard: Option<u32>,
}

impl From<Retention> for v1::Retention {
    fn from(Retention { age, bytes, entries }: Retention) -> Self {
        Self { age_ms: age.map(ms), bytes, entries }
    }
}

impl From<v1::Retention> for Retention {
    fn from(v1::Retention { age_ms, bytes, entries }: v1::Retention) -> Self {
        Self { age: age_ms.map(Duration::from_millis), bytes, entries }
    }
}

impl From<v1::StreamStatus> for StreamStatus {
    fn from(status: v1::StreamStatus) -> Self {
        Self {
            stream: pages::name(status.stream, status.stream_bytes),
            length: status.length,
            shard: status.shard,
            bytes: status.bytes,
            last_id: status.last_id.unwrap_or_default().into(),
            groups_count: status.groups_count,
            retention: status.retention.unwrap_or_default().into(),
        }
    }
}

impl Client {
    /// Lists the streams whose keys begin with `prefix`, ordered by key.
    pub fn streams(
        &self,
        prefix: impl IntoBytes,
    ) -> BoxStream<'static, Result<StreamStatus, Error>> {
        let client = self.clone();
        let prefix = prefix.into_bytes();
        pages::items(move |page_token| {
            let client = client.clone();
            let prefix_bytes = prefix.clone();
            let message = v1::ListStreamsRequest { prefix_bytes, page_token, ..Default::default() };
            async move {
                let page =
                    client.unary(Effect::Read, message, method!(streams, list_streams)).await?;
                Ok((page.streams, page.next_page_token))
            }
        })
    }

    /// Changes the retention of a stream. A limit that is `None` stays as it is, and zero removes one.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn set_retention(
        &self,
        stream: impl IntoBytes,
        changes: Retention,
    ) -> Result<(), Error> {
        let message = v1::SetRetentionRequest {
            stream_bytes: stream.into_bytes(),
            retention: Some(changes.into()),
            ..Default::default()
        };
        self.idempotent(message, method!(streams, set_retention)).await.map(drop)
    }

    /// Removes the oldest entries of a stream, and returns their number.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn trim(&self, stream: impl IntoBytes, trim: Trim) -> Result<u64, Error> {
        let stream_bytes = stream.into_bytes();
        let trim = Some(trim.into());
        let message = v1::TrimStreamRequest { stream_bytes, trim, ..Default::default() };
        Ok(self.unary(Effect::Write, message, method!(streams, trim_stream)).await?.removed)
    }

    /// Counts the entries in a range of ids, without reading them. A missing stream has none.
    ///
    /// # Errors
    ///
    /// If no node answers.
    pub async fn count(
        &self,
        stream: impl IntoBytes,
        ids: RangeInclusive<EntryId>,
    ) -> Result<u64, Error> {
        let (start, end) = ids.into_inner();
        let message = v1::CountEntriesRequest {
            stream_bytes: stream.into_bytes(),
            start: Some(start.into()),
            end: Some(end.into()),
            ..Default::default()
        };
        let shared = self.read_shared(&message.stream_bytes, Read::CountEntries(message.clone()));
        if let Some(ReadResult::CountEntries(response)) = shared.await? {
            return Ok(response.count);
        }
        Ok(self.unary(Effect::Read, message, method!(streams, count_entries)).await?.count)
    }

    /// Removes entries by their ids, and returns how many of them existed.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn delete_entries(
        &self,
        stream: impl IntoBytes,
        ids: &[EntryId],
    ) -> Result<u64, Error> {
        let stream_bytes = stream.into_bytes();
        let ids = ids.iter().copied().map(Into::into).collect();
        let message = v1::DeleteEntriesRequest { stream_bytes, ids, ..Default::default() };
        Ok(self.unary(Effect::Write, message, method!(streams, delete_entries)).await?.removed)
    }

    /// Sets a time to live: the stream is deleted after this time, whatever is appended meanwhile.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`]: the stream does not exist yet. [`Error::Unknown`]: the change may have happened.
    pub async fn expire_stream(&self, stream: impl IntoBytes, ttl: Duration) -> Result<(), Error> {
        let message = v1::ExpireStreamRequest {
            stream_bytes: stream.into_bytes(),
            ttl_ms: ms(ttl),
            ..Default::default()
        };
        self.idempotent(message, method!(streams, expire_stream)).await.map(drop)
    }

    /// Removes a stream with its entries and groups, and returns whether it existed.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn delete_stream(&self, stream: impl IntoBytes) -> Result<bool, Error> {
        let message =
            v1::DeleteStreamRequest { stream_bytes: stream.into_bytes(), ..Default::default() };
        Ok(self.unary(Effect::Write, message, method!(streams, delete_stream)).await?.existed)
    }
}
