//! The two forms in which XRANGE and XREAD return their entries. A transaction's reply is kept, so
//! it only names them. A query alone takes their fields at once, and decodes each block only once.

use base::EntryId;

use crate::api::error::Fault;
use crate::api::reply::{Entry, EntryRef, Reply};
use crate::data::blocks::block::{Blocks, RawEntry};
use crate::data::stream::Stream;

/// The form in which a query returns an entry: a reference to it, or the entry with its fields.
pub(crate) trait Found: Sized {
    fn of(stream: &Stream, entry: &RawEntry<'_>) -> Self;

    /// The entry with an id that the stream has.
    fn with_id(stream: &Stream, blocks: &dyn Blocks, id: EntryId) -> Result<Option<Self>, Fault>;

    /// Converts a reply with entries of this form into the reply type that all queries return.
    fn reply(reply: Reply<Self>) -> Reply<EntryRef>;
}

impl Found for EntryRef {
    fn of(stream: &Stream, entry: &RawEntry<'_>) -> Self {
        stream.entry_ref(entry.id)
    }

    fn with_id(stream: &Stream, _: &dyn Blocks, id: EntryId) -> Result<Option<Self>, Fault> {
        Ok(Some(stream.entry_ref(id)))
    }

    fn reply(reply: Reply<Self>) -> Reply<EntryRef> {
        reply
    }
}

impl Found for Entry {
    fn of(_: &Stream, entry: &RawEntry<'_>) -> Self {
        Self { id: entry.id, fields: Some(entry.texts()) }
    }

    fn with_id(stream: &Stream, blocks: &dyn Blocks, id: EntryId) -> Result<Option<Self>, Fault> {
        stream.find(blocks, id, |entry| Self::of(stream, entry))
    }

    fn reply(reply: Reply<Self>) -> Reply<EntryRef> {
        Reply::Resolved(Box::new(reply))
    }
}
