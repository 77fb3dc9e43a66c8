//! The name of a zone: machines that may fail together. Weir only compares these names.

use borsh::{BorshDeserialize, BorshSerialize};
use std::fmt;
use std::io;
use std::str::FromStr;

/// The limit of a label's value in Kubernetes, where most names come from.
const NAME_BYTES_MAX: usize = 63;

/// The name of a zone, in lower case: `EU-1a` and `eu-1a` must not count as two zones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize)]
pub struct Zone(String);

/// The error for a text that is not a valid name of a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be 1 to {NAME_BYTES_MAX} letters, digits, `-`, `.` or `_`")]
pub struct InvalidZone;

impl BorshDeserialize for Zone {
    fn deserialize_reader<R: io::Read>(from: &mut R) -> io::Result<Self> {
        String::deserialize_reader(from)?.parse().map_err(io::Error::other)
    }
}

impl Zone {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Zone {
    type Err = InvalidZone;

    fn from_str(text: &str) -> Result<Self, InvalidZone> {
        let name = text.trim();
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.bytes().all(is_allowed) {
            return Err(InvalidZone);
        }
        Ok(Self(name.to_ascii_lowercase()))
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_and_surrounding_space_make_no_other_zone() {
        assert_eq!(" EU-1a\n".parse::<Zone>(), "eu-1a".parse());
        for text in ["", " ", "a b", "a,b", "zoné", &"x".repeat(64)] {
            assert_eq!(text.parse::<Zone>(), Err(InvalidZone), "{text}");
        }
    }
}
