//! The root record, which names a shard's current checkpoint. Writing it switches to a new checkpoint.
//!
//! ```text
//! key:   2
//! value: version (12 bytes) | abandoned: count (2, little endian), versions (12 each)
//!        | where the meta is (1: 0 here, 1 in an entry) | the meta, if here
//! ```
//!
//! Abandoned versions are lower ones that never became current and may still have records.

use super::fields::Fields;
use super::{FormatError, Version};

pub(crate) const KIND: u8 = 2;
pub(crate) const KEY: &[u8] = &[KIND];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RootRecord {
    pub(crate) version: Version,
    pub(crate) abandoned: Vec<Version>,
    /// The checkpoint's metadata; `None` if that is stored in an entry of its own
    /// ([`super::entry::meta_name`]).
    pub(crate) meta: Option<Vec<u8>>,
}

impl RootRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let count = u16::try_from(self.abandoned.len()).expect("ABANDONED_MAX limits them");
        let mut payload = self.version.encode().to_vec();
        payload.extend_from_slice(&count.to_le_bytes());
        for version in &self.abandoned {
            payload.extend_from_slice(&version.encode());
        }
        match &self.meta {
            Some(meta) => {
                payload.push(0);
                payload.extend_from_slice(meta);
            }
            None => payload.push(1),
        }
        payload
    }

    pub(crate) fn decode(payload: &[u8]) -> Result<Self, FormatError> {
        let mut fields = Fields::new(payload);
        let version = Version::take(&mut fields)?;
        let count = fields.u16()?;
        let abandoned: Result<_, FormatError> =
            (0..count).map(|_| Version::take(&mut fields)).collect();
        let meta = match fields.u8()? {
            0 => Some(fields.take_rest().to_vec()),
            1 => None,
            _ => return Err(FormatError("has an unknown tag")),
        };
        fields.end()?;
        Ok(Self { version, abandoned: abandoned?, meta })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(root: &RootRecord, golden: &str) {
        let payload = root.encode();
        assert_eq!(payload.escape_ascii().to_string(), golden);
        assert_eq!(RootRecord::decode(&payload).as_ref(), Ok(root));
        for length in 0..14 {
            assert!(RootRecord::decode(&payload[..length]).is_err());
        }
    }

    #[test]
    fn golden() {
        let version = Version { number: 258, attempt: 3 };
        let meta = Some(b"meta".to_vec());
        check(
            &RootRecord { version, abandoned: Vec::new(), meta },
            r"\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00\x00\x03\x00\x00\x00meta",
        );
        let abandoned = vec![Version { number: 7, attempt: 0 }];
        check(
            &RootRecord { version, abandoned, meta: None },
            r"\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00\x00\x03\x01\x00\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x01",
        );
    }
}
