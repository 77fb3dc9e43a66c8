//! `EntryId`: its order and its text form.

use std::fmt;
use std::str::FromStr;

use weir_proto::v1;

/// The id of an entry: Unix milliseconds and a sequence number. Ids order by milliseconds, then by
/// sequence number. The text form is `ms-seq`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    /// Unix time in milliseconds, unless a client has chosen the id.
    pub ms: u64,
    /// Orders the entries with the same `ms`.
    pub seq: u64,
}

impl EntryId {
    /// `0-0`, which is below the id of every entry.
    pub const MIN: EntryId = EntryId { ms: 0, seq: 0 };
    /// The greatest id, for a range without an end.
    pub const MAX: EntryId = EntryId { ms: u64::MAX, seq: u64::MAX };

    /// Creates an id.
    pub const fn new(ms: u64, seq: u64) -> Self {
        Self { ms, seq }
    }

    /// The smallest greater id; `None` for [`EntryId::MAX`].
    pub fn next(self) -> Option<Self> {
        match self.seq.checked_add(1) {
            Some(seq) => Some(Self { seq, ..self }),
            None => self.ms.checked_add(1).map(|ms| Self { ms, seq: 0 }),
        }
    }

    /// The greatest smaller id; `None` for [`EntryId::MIN`].
    pub fn previous(self) -> Option<Self> {
        match self.seq.checked_sub(1) {
            Some(seq) => Some(Self { seq, ..self }),
            None => self.ms.checked_sub(1).map(|ms| Self { ms, seq: u64::MAX }),
        }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

/// The text is not an entry id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not an entry id: write milliseconds-sequence, for example 1526919030474-0")]
pub struct EntryIdError(String);

impl FromStr for EntryId {
    type Err = EntryIdError;

    fn from_str(text: &str) -> Result<Self, EntryIdError> {
        let invalid = || EntryIdError(text.to_owned());
        let (ms, seq) = text.split_once('-').ok_or_else(invalid)?;
        let number = |digits: &str| digits.parse().map_err(|_| invalid());
        Ok(Self { ms: number(ms)?, seq: number(seq)? })
    }
}

/// In its text form.
#[cfg(feature = "serde")]
impl serde::Serialize for EntryId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for EntryId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl From<v1::EntryId> for EntryId {
    fn from(id: v1::EntryId) -> Self {
        Self { ms: id.ms, seq: id.seq }
    }
}

impl From<EntryId> for v1::EntryId {
    fn from(id: EntryId) -> Self {
        Self { ms: id.ms, seq: id.seq }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_parses_from_its_text_form() {
        for id in [EntryId::MIN, EntryId::new(5, 7), EntryId::MAX] {
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        for text in ["", "5", "5-", "-5", "5-7-9", "5-x", "18446744073709551616-0"] {
            assert!(text.parse::<EntryId>().is_err(), "{text}");
        }
    }

    #[test]
    fn next_and_previous_carry_between_milliseconds_and_sequence() {
        assert_eq!(EntryId::new(1, u64::MAX).next(), Some(EntryId::new(2, 0)));
        assert_eq!(EntryId::new(2, 0).previous(), Some(EntryId::new(1, u64::MAX)));
        assert_eq!((EntryId::MAX.next(), EntryId::MIN.previous()), (None, None));
    }
}
