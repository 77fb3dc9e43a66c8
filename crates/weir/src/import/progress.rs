//! The steps that an import reports. Showing them is the command's job.

/// [`Step::Entries`] comes at least at each multiple of this count, and after the last entry.
pub(crate) const REPORTED_ENTRIES: u64 = 500;

/// Receives each step.
pub(crate) type Observer<'a> = &'a mut dyn FnMut(Step<'_>);

/// A stream, and its place among all streams.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Numbered<'a> {
    pub(crate) key: &'a [u8],
    /// The stream's position among all streams of the import, counted from 1.
    pub(crate) number: usize,
    pub(crate) total: usize,
}

/// A kind of keys other than streams. Each kind is selected by a command-line option of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    Strings,
    Collections,
}

impl ValueKind {
    pub(crate) fn singular(self) -> &'static str {
        match self {
            Self::Strings => "string",
            Self::Collections => "collection",
        }
    }

    /// The kind's name in the plural, which is also the name of its command-line option.
    pub(crate) fn plural(self) -> &'static str {
        match self {
            Self::Strings => "strings",
            Self::Collections => "collections",
        }
    }
}

/// What an import leaves out of a key that it copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Omission {
    /// The time to live of a stream.
    StreamExpiry,
    /// The ids that producers have given to their appends. No command of Redis lists them.
    RequestIds,
    /// The times to live of a hash's fields. In Weir only whole keys expire.
    FieldExpiry,
}

/// A progress event of an import. Counts are running totals, not increments.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step<'a> {
    /// This key has something that is not copied.
    Omitted(Omission, &'a [u8]),
    /// The target's defaults for `prefix` may remove entries from `count` streams, of which `key` is
    /// one.
    Limited { prefix: &'a [u8], key: &'a [u8], count: usize },
    /// No stream is in conflict with the target. About this many entries are missing there.
    Planned { entries: u64 },
    /// This many entries of the stream were copied.
    Entries(Numbered<'a>, u64),
    /// The stream's groups were copied, which ends its copy.
    Groups(Numbered<'a>, usize),
    /// The comparison of the stream begins.
    Comparing(Numbered<'a>),
    /// One more entry is equal on both sides.
    Compared,
    /// Keys of one pattern were copied.
    Values { kind: ValueKind, copied: usize, total: usize },
}
