//! What a blocked client waits for, and how its wait ends early.

use bytes::Bytes;
use streams::command::ReadGroup;
use streams::query::Query;

/// A read that may block.
pub(crate) enum StreamRead {
    /// XREAD, or XGROUP STATE.
    Plain(Query),
    /// XREADGROUP.
    InGroup(ReadGroup),
}

impl StreamRead {
    /// The key of every stream that is read.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let (plain, in_group) = match self {
            Self::Plain(query) => (Some(query.keys()), None),
            Self::InGroup(read) => (None, Some(read.streams.iter().map(|(key, _)| key))),
        };
        plain.into_iter().flatten().chain(in_group.into_iter().flatten())
    }
}

/// How a blocked request ends before its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unblock {
    /// The client gets the same reply as after a timeout.
    Timeout,
    /// With an error: `CLIENT UNBLOCK id ERROR`.
    Error,
    /// The request ends as after a timeout, because its user has lost the permission to read. The client
    /// gets no entries, even if its standing read (which the leader repeats) has taken some.
    Denied,
}
