//! The version of a record: the checkpoint number that wrote it, and the attempt at that number.
//!
//! ```text
//! number (8 bytes, big endian) | attempt (4, big endian)
//! ```
//!
//! A crash or an abandoned transfer leaves records of a number that may be reused; the attempt
//! distinguishes them from new ones. Versions sort by their bytes.

use super::FormatError;
use super::fields::Fields;

/// A checkpoint number and the attempt at writing it. Ordered by number, then attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Version {
    pub(crate) number: u64,
    pub(crate) attempt: u32,
}

/// Length of an encoded version.
pub(crate) const VERSION_BYTES: usize = 12;

impl Version {
    pub(crate) fn encode(self) -> [u8; VERSION_BYTES] {
        let mut bytes = [0; VERSION_BYTES];
        bytes[..8].copy_from_slice(&self.number.to_be_bytes());
        bytes[8..].copy_from_slice(&self.attempt.to_be_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: [u8; VERSION_BYTES]) -> Self {
        let [a, b, c, d, e, f, g, h, i, j, k, l] = bytes;
        Self {
            number: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
            attempt: u32::from_be_bytes([i, j, k, l]),
        }
    }

    pub(crate) fn take(fields: &mut Fields<'_>) -> Result<Self, FormatError> {
        fields.array().map(Self::decode)
    }

    /// Encodes the version so that the newest one sorts first.
    pub(crate) fn encode_newest_first(self) -> [u8; VERSION_BYTES] {
        self.encode().map(|byte| !byte)
    }

    pub(crate) fn decode_newest_first(bytes: [u8; VERSION_BYTES]) -> Self {
        Self::decode(bytes.map(|byte| !byte))
    }
}

/// `kind | version`: the common prefix of a version's records of that kind.
pub(crate) fn prefix(kind: u8, version: Version) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + VERSION_BYTES + 8);
    key.push(kind);
    key.extend_from_slice(&version.encode());
    key
}

/// `kind | version | sequence (4, big endian)`: the key of one of a version's records.
pub(crate) fn key(kind: u8, version: Version, sequence: u32) -> Vec<u8> {
    let mut key = prefix(kind, version);
    key.extend_from_slice(&sequence.to_be_bytes());
    key
}

/// Reads the version and sequence from the front of a key of the form `kind | version | sequence`.
pub(crate) fn take_key(fields: &mut Fields<'_>) -> Result<(Version, u32), FormatError> {
    fields.u8()?;
    Ok((Version::take(fields)?, fields.array().map(u32::from_be_bytes)?))
}
