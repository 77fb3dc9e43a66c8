//! What commands find in the value of a string: its digest, an integer, whether it meets a condition.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::api::string::Condition;

/// The reply to DIGEST: 16 hexadecimal digits.
pub(crate) fn digest(value: &[u8]) -> Bytes {
    format!("{:016x}", xxh3_64(value)).into()
}

/// The integer that a value spells. As in Redis, it has no plus sign, leading zero or space.
pub(crate) fn integer(value: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(value).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == value).then_some(number)
}

impl Condition {
    /// Whether a key with this value meets the condition; `None` is a missing key.
    pub(crate) fn is_met_by(&self, value: Option<&Bytes>) -> bool {
        let has_digest = |text| value.is_some_and(|value| digest(value).eq_ignore_ascii_case(text));
        match self {
            Self::Always => true,
            Self::Missing => value.is_none(),
            Self::Exists => value.is_some(),
            Self::Equal(other) => value == Some(other),
            Self::NotEqual(other) => value != Some(other),
            Self::DigestEqual(text) => has_digest(text),
            Self::DigestNotEqual(text) => !has_digest(text),
        }
    }
}
