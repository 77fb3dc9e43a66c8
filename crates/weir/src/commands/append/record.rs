//! An entry of the input, and the trait of the readers of input formats.

use std::fmt;

use weir_client::EntryId;

use super::error::InputError;
use port_common::entry_json::Fields;

/// The place of an entry in the input, for error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InputPosition {
    /// The number of its first line.
    Line(u64),
    /// Its number within a JSON list, which may be a single line.
    Listed(u64),
}

impl fmt::Display for InputPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "line {line}"),
            Self::Listed(number) => write!(f, "entry {number} of the list"),
        }
    }
}

/// An entry of the input.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) place: InputPosition,
    pub(super) id: Option<EntryId>,
    pub(super) fields: Fields,
}

/// A reader of one input format.
pub(super) trait Records {
    /// Returns the next entry as soon as it is complete, and `None` at the end.
    fn next(&mut self) -> Result<Option<Record>, InputError>;
}

#[cfg(test)]
pub(super) mod tests {
    use std::io::Read;

    use bytes::Bytes;

    use super::*;

    /// Reads all entries up to the end or the first error.
    pub(in super::super) fn all(records: &mut dyn Records) -> (Vec<Record>, Option<String>) {
        let mut found = Vec::new();
        loop {
            match records.next() {
                Ok(Some(record)) => found.push(record),
                Ok(None) => return (found, None),
                Err(error) => return (found, Some(error.to_string())),
            }
        }
    }

    /// Formats each entry as a line `name=value ...`.
    pub(in super::super) fn text_of(records: &[Record]) -> String {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let line = |record: &Record| {
            let fields = record.fields.iter().map(|(name, value)| text(name) + "=" + &text(value));
            fields.collect::<Vec<_>>().join(" ")
        };
        records.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// The output of a program that is still running. Reading past these bytes would block, so it
    /// fails the test.
    pub(in super::super) struct Unfinished<'a>(pub(in super::super) &'a [u8]);

    impl Read for Unfinished<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            assert!(!self.0.is_empty(), "it reads more than it needs");
            self.0.read(buffer)
        }
    }
}
