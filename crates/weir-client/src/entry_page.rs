//! `EntryPage`: one response of a read, with its progress and what it has missed.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use weir_proto::v1;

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
    /// that they have removed. Clusters report this from format 15 on.
    pub trimmed_id: Option<EntryId>,
}

impl EntryPage {
    pub(crate) fn new(response: v1::RangeResponse, filter: &str) -> Result<Self, Error> {
        if !filter.is_empty() && response.examined.is_none() {
            let detail = Detail::new("the node is too old for filters");
            return Err(Error::Refused(Detail { reason: "NO_FILTERS".to_owned(), ..detail }));
        }
        Ok(Self {
            examined_count: response.examined.map_or(response.entries.len() as u64, |it| it.count),
            entries: response.entries.into_iter().map(Entry::from).collect(),
            trimmed_id: response.trimmed_id.map(EntryId::from),
        })
    }

    /// Returns the entries, for a reader that must miss none.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] with the reason `TRIMMED`, if the page has a `trimmed_id`.
    pub fn without_gap(self) -> Result<Vec<Entry>, Error> {
        let Some(id) = self.trimmed_id else { return Ok(self.entries) };
        let detail = Detail::new(format!("entries up to {id} were trimmed before they were read"));
        Err(Error::NotFound(Detail { reason: "TRIMMED".to_owned(), ..detail }))
    }
}

/// Flattens pages of the stream `key` into entries. Logs a warning if entries were trimmed before they were
/// read.
pub(crate) fn entries(
    key: Bytes,
    pages: BoxStream<'static, Result<EntryPage, Error>>,
) -> BoxStream<'static, Result<Entry, Error>> {
    let entries_of = move |page: EntryPage| {
        if let Some(up_to) = page.trimmed_id {
            tracing::warn!(stream = ?key, %up_to, "entries were trimmed before they were read");
        }
        stream::iter(page.entries).map(Ok)
    };
    pages.map_ok(entries_of).try_flatten().boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node of version 0.5.0 ignores the filter, and would return every entry as a match.
    #[test]
    fn a_search_fails_at_a_node_that_reports_no_examined_entries() {
        let failure = EntryPage::new(v1::RangeResponse::default(), "order=4711").unwrap_err();
        assert!(matches!(failure, Error::Refused(detail) if detail.reason == "NO_FILTERS"));
        assert!(EntryPage::new(v1::RangeResponse::default(), "").is_ok());
    }
}
