//! `EntryPage`: one response of a read, with its progress and what it has missed.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use weir_proto::v1;

use crate::warning::warn;
use crate::{Detail, Entry, EntryId, Error};

/// The next entries of [`Client::range_pages`](crate::Client::range_pages) or
/// [`Client::tail_pages`](crate::Client::tail_pages).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EntryPage {
    /// The entries that match the filter. There may be none.
    pub entries: Vec<Entry>,
    /// The number of entries that the node has examined since the last page.
    pub examined_count: u64,
    /// Set if trims or retention have removed entries that the read had yet to return: the greatest id
    /// that they have removed.
    pub trimmed_id: Option<EntryId>,
    /// For a follower: it has received all matches up to this id, so a later one can begin after it.
    pub position: Option<EntryId>,
    /// Set if the followed stream was deleted, has expired, or was restored to an earlier state: its last id now, which
    /// is 0-0 if it is gone. The follower goes on waiting at its position.
    pub position_lost: Option<EntryId>,
    /// With [`Follow::report_caught_up`](crate::Follow::report_caught_up): the follower has now received all entries
    /// that existed at its start.
    pub is_caught_up: bool,
}

impl EntryPage {
    pub(crate) fn new(response: v1::RangeResponse) -> Self {
        Self {
            examined_count: response.examined.map_or(response.entries.len() as u64, |it| it.count),
            entries: response.entries.into_iter().map(Entry::from).collect(),
            trimmed_id: response.trimmed_id.map(EntryId::from),
            position: None,
            position_lost: response
                .position_lost
                .map(|it| EntryId::from(it.last_id.unwrap_or_default())),
            is_caught_up: false,
        }
    }

    pub(crate) fn check_position(&self) -> Result<(), Error> {
        let message = "the stream ends before the position of this read: it was deleted, has expired or was restored";
        self.position_lost
            .map_or(Ok(()), |_| Err(Error::NotFound(Detail::because("POSITION_LOST", message))))
    }

    /// Returns the entries, for a reader that must miss none.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] with the reason `TRIMMED`, if the page has a `trimmed_id`.
    pub fn without_gap(self) -> Result<Vec<Entry>, Error> {
        self.check_trimmed().map(|()| self.entries)
    }

    pub(crate) fn check_trimmed(&self) -> Result<(), Error> {
        let Some(id) = self.trimmed_id else { return Ok(()) };
        let message = format!("entries up to {id} were trimmed before they were read");
        Err(Error::NotFound(Detail::because("TRIMMED", message)))
    }
}

/// Flattens pages of the stream `key` into entries. Logs a warning if entries were trimmed before they were
/// read, or if a follower's position is lost.
pub(crate) fn entries(
    key: Bytes,
    pages: BoxStream<'static, Result<EntryPage, Error>>,
) -> BoxStream<'static, Result<Entry, Error>> {
    let key = String::from_utf8_lossy(&key).into_owned();
    let entries_of = move |page: EntryPage| {
        if let Some(up_to) = page.trimmed_id {
            warn(format_args!(
                "entries of {key:?} up to {up_to} were trimmed before they were read"
            ));
        }
        if let Some(last_id) = page.position_lost {
            warn(format_args!(
                "the followed stream {key:?} was deleted, has expired or was restored, and now ends at {last_id}"
            ));
        }
        stream::iter(page.entries).map(Ok)
    };
    pages.map_ok(entries_of).try_flatten().boxed()
}
